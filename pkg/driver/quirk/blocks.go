package quirk

import (
	"cmp"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// wantedLoad is the share of a line's time that reads should need with a proposed gap. The rest is for checks and writes.
const wantedLoad = 0.5

// Setting is a field of an IOModule, such as spec.modbus.maxReadGap, with its value. Field is empty if users cannot change the value.
type Setting struct {
	Field string
	Value int
}

// Span is the position of a channel in the memory of a device, in registers, bits or bytes.
type Span struct {
	Area         string
	First, Count int
	// Limit is the size of the largest request.
	Limit Setting
	// Dense is true if the device declares all addresses of the area, as in a SunSpec model. Then no setting limits the gaps.
	Dense bool
}

// Blocks describes how a driver joins neighbouring addresses into blocks, and blocks into requests.
//
// It is a model of the driver's planning: a diagnosis uses it to predict the requests for other settings, such as a larger gap.
type Blocks struct {
	// Locate returns false for an invalid channel.
	Locate func(driver.Channel) (Span, bool)
	// Gap is the largest number of unused addresses between two values of a block. It can be raised to MaxGap.
	Gap    Setting
	MaxGap int
	// PerRequest is the largest number of blocks in a request.
	PerRequest int
	// PauseField is the field for a pause between two requests, or empty.
	PauseField string
}

// Group has channels that a runtime reads together. Period is 0 if no runtime reads them.
type Group struct {
	Period   time.Duration    `json:"period,omitempty"`
	Channels []driver.Channel `json:"channels"`
}

// value is a channel with its position.
type value struct {
	channel driver.Channel
	Span
}

// locatedGroup has the valid channels of a group in the order of their addresses.
type locatedGroup struct {
	period time.Duration
	values []value
}

func (b Blocks) locate(groups []Group) []locatedGroup {
	located := make([]locatedGroup, len(groups))
	for i, group := range groups {
		var values []value
		for _, channel := range group.Channels {
			if span, valid := b.Locate(channel); valid {
				values = append(values, value{channel, span})
			}
		}
		slices.SortStableFunc(values, func(a, b value) int { return cmp.Or(cmp.Compare(a.Area, b.Area), cmp.Compare(a.First, b.First)) })
		located[i] = locatedGroup{group.Period, values}
	}
	return located
}

// request has values that a driver reads at once. size includes the gaps.
type request struct {
	values       []value
	size, blocks int
	hasGap       bool
}

// firstRequest returns the request that begins with the first value. It adds values until the request would become too large.
//
// For example, with a Gap of 2, single registers at 10, 13 and 20 form the blocks 10-13 and 20. A request with both has the size 5.
func (b Blocks) firstRequest(values []value) request {
	var r request
	end := 0
	for i, v := range values {
		// next is the request with v added. It replaces r unless it is too large. end is the address after the current block.
		next := r
		far := v.First > end+b.Gap.Value && !v.Dense
		continuesArea := i > 0 && v.Area == values[i-1].Area
		if !continuesArea || far {
			next.blocks++
			end = v.First
		}
		next.values = values[:i+1]
		if v.First > end && !v.Dense {
			next.hasGap = true
		}
		// Add the addresses by which v extends the block. There are none if earlier values already cover v.
		next.size += max(0, v.First+v.Count-end)
		// The first value is always accepted, even above the limit. So is a value that needs no further addresses.
		growsBeyondLimit := next.size > r.size && next.size > v.Limit.Value
		tooLarge := next.blocks > b.PerRequest || growsBeyondLimit
		if i > 0 && tooLarge {
			break
		}
		r = next
		end = max(end, v.First+v.Count)
	}
	return r
}

// rate returns the number of requests in each second.
func (b Blocks) rate(groups []locatedGroup) float64 {
	var rate float64
	for _, group := range groups {
		if group.period <= 0 {
			continue
		}
		for rest := group.values; len(rest) > 0; {
			next := b.firstRequest(rest)
			rest = rest[len(next.values):]
			rate += 1 / group.period.Seconds()
		}
	}
	return rate
}

// betterGap returns the smallest gap with which the groups fit into their periods, or else the one that saves most requests. load is the
// time that their reads need now, as a share of their periods. It returns false if no gap saves a request.
func (b Blocks) betterGap(groups []locatedGroup, load float64) (Setting, bool) {
	presentRate := b.rate(groups)
	best := b.Gap
	lowestRate := presentRate
	// The load is proportional to the rate of requests. Widen the gap until load × lowestRate / presentRate is at most wantedLoad.
	for b.Gap.Value < b.MaxGap && load*lowestRate > wantedLoad*presentRate {
		// b is a copy, so this does not change the caller's setting.
		b.Gap.Value++
		if rate := b.rate(groups); rate < lowestRate {
			best = b.Gap
			lowestRate = rate
		}
	}
	return best, lowestRate < presentRate
}
