package reading

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Some values make sense only together with a second, "related" channel. For example, a meter reports 230.1 V as the value 2301 and the
// exponent -1. This file reads both, and combines them. A "point" is one value that the caller wants. It can have two related channels:
//
//	Exponent   has the power of ten
//	Whole      is the number that contains the point's bits. If it has the marker for "no value", these bits mean nothing
//
// To "check" a point is to read it again between two reads of its related channels, which must agree.
//
// The channels of a Batch, and the samples of a read, have the points first and the related channels after them. For two points that share
// an exponent, the layout is as follows, and b.related[i].exponent is 2 for both points:
//
//	index    0          1          2
//	sample   voltage1   voltage2   exponent

const (
	// maxExponent is the largest positive or negative power of ten that a device may report. SunSpec devices use up to 10.
	maxExponent = 30
	// maxPointsPerCheck is how many values are read between two reads of their related channels.
	maxPointsPerCheck = 8
	// maxAttempts is how often a value is read whose related channel changes meanwhile.
	maxAttempts = 5
)

// Read returns a sample for each of Channels. The first samples are those of the points, combined with their related channels.
//
// A value and its related channels must be from the same time, or the value could be wrong by a factor of ten. If they came in different
// responses, Read reads the value again, and checks that the related channels are the same before and after.
func (b Batch) Read(ctx context.Context, read Read) ([]driver.Sample, error) {
	samples, err := read(ctx, b.Channels)
	hasRelated := len(b.Channels) != len(b.points)
	if err != nil || !hasRelated {
		return samples, err
	}
	unchecked := b.groupsToCheck(samples)
	for i := range b.points {
		samples[i] = b.combine(i, samples)
	}
	for _, indices := range unchecked {
		if err := b.readUntilStable(ctx, read, indices, samples); err != nil {
			return nil, err
		}
	}
	return samples, nil
}

// readUntilStable reads some points again until their related channels stay the same during a read, and stores their samples in results.
// A point that is still unstable after maxAttempts keeps a Bad sample.
func (b Batch) readUntilStable(ctx context.Context, read Read, indices []int, results []driver.Sample) error {
	for range maxAttempts {
		changed, err := b.readChecked(ctx, read, indices, results)
		if err != nil || len(changed) == 0 {
			return err
		}
		indices = changed
	}
	return nil
}

// groupsToCheck returns the indices of the points that must be read again, in groups of at most maxPointsPerCheck. The values of a group
// came in one response, so one request can read them again. That matters because, during several requests, an exponent would have time to
// change and to change back.
func (b Batch) groupsToCheck(samples []driver.Sample) [][]int {
	var groups [][]int
	groupOfRequest := map[uint32]int{}
	for i := range b.points {
		if !b.needsCheck(i, samples) {
			continue
		}
		request := samples[i].Request
		group, known := groupOfRequest[request]
		if !known || len(groups[group]) == maxPointsPerCheck {
			group = len(groups)
			groupOfRequest[request] = group
			groups = append(groups, nil)
		}
		groups[group] = append(groups[group], i)
	}
	return groups
}

// readChecked reads some points between two reads of their related channels, and stores their samples in results. It returns the points
// whose related channels have changed. Their samples are Bad.
func (b Batch) readChecked(ctx context.Context, read Read, indices []int, results []driver.Sample) (changed []int, err error) {
	points := xslices.Map(indices, func(i int) *Point { return b.points[i] })
	part := NewBatch(points)
	before, samples, after, err := part.readThreeTimes(ctx, read)
	if err != nil {
		return nil, err
	}
	// A point has the index n in part, and the index i in the whole batch.
	for n, i := range indices {
		results[i] = part.combine(n, samples)
		unchanged := part.sameRelated(n, before, samples) && part.sameRelated(n, samples, after)
		if part.needsCheck(n, samples) && !unchanged {
			changed = append(changed, i)
			results[i] = driver.Refused(&driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: fmt.Errorf(
				"channel %s changes during each read of this value. For Modbus, raise maxReadGap until one request reads both",
				cmp.Or(points[n].Exponent.Name, points[n].Whole.Name))})
		}
	}
	return changed, nil
}

// readThreeTimes reads the related channels, then all channels, and then the related channels again.
func (b Batch) readThreeTimes(ctx context.Context, read Read) (before, samples, after []driver.Sample, err error) {
	related := b.Channels[len(b.points):]
	relatedBefore, err := read(ctx, related)
	if err != nil {
		return nil, nil, nil, err
	}
	samples, err = read(ctx, b.Channels)
	if err != nil {
		return nil, nil, nil, err
	}
	relatedAfter, err := read(ctx, related)
	if err != nil {
		return nil, nil, nil, err
	}
	// Give the first and the last read the layout of samples, so that the same indices apply to all three.
	before = slices.Concat(samples[:len(b.points)], relatedBefore)
	after = slices.Concat(samples[:len(b.points)], relatedAfter)
	return before, samples, after, nil
}

// needsCheck reports whether the value of point i and a related value may be from different times.
func (b Batch) needsCheck(i int, samples []driver.Sample) bool {
	value := &samples[i]
	if value.Value == nil {
		return false
	}
	apart := func(at int32) bool {
		hasRelated := at != noRelated && samples[at].Value != nil
		// Samples from the same response have the same number in Request, or 0 if the driver does not report it. Indexing with noRelated is
		// safe, because it is 0.
		oneResponse := value.Request != 0 && value.Request == samples[at].Request
		return hasRelated && !oneResponse
	}
	return apart(b.related[i].exponent) || apart(b.related[i].whole)
}

// sameRelated reports whether two reads agree on the related channels of point i. The Exponent must be equal. The Whole may differ, because
// it only decides whether the point has a value at all.
func (b Batch) sameRelated(i int, first, second []driver.Sample) bool {
	at := b.related[i]
	hasWhole := func(samples []driver.Sample) bool {
		if at.whole == noRelated {
			return true
		}
		whole := samples[at.whole].Value
		return whole != nil && !driver.IsNoValue(whole, b.points[i].WholeNoValue)
	}
	sameExponent := at.exponent == noRelated || reflect.DeepEqual(first[at.exponent].Value, second[at.exponent].Value)
	return sameExponent && hasWhole(first) == hasWhole(second)
}

// combine returns the sample of point i with its Whole and its Exponent.
func (b Batch) combine(i int, samples []driver.Sample) driver.Sample {
	p := b.points[i]
	at := b.related[i]
	value := samples[i]
	switch {
	case value.Value == nil:
		// The point itself was not read, so there is nothing to combine.
	case at.exponent != noRelated && samples[at.exponent].Pending():
		// The point is pending until its Exponent has been read.
		return samples[at.exponent]
	case at.whole != noRelated && samples[at.whole].Value == nil:
		// The Whole could not be read, so the point gets its error.
		return samples[at.whole]
	case at.whole != noRelated && driver.IsNoValue(samples[at.whole].Value, p.WholeNoValue):
		// The Whole has the number with which the device marks "no value", such as 0xFFFF. Its bits then mean nothing.
		value.Value = missingPart{}
	case at.exponent != noRelated && !driver.IsNoValue(value.Value, p.NoValue):
		// Only a real value is scaled. A marker for "no value" stays unchanged, so that it can be recognized later.
		return p.applyExponent(value, samples[at.exponent])
	}
	return value
}

// applyExponent returns the sample of a point with its power of ten. Without a valid power the sample is Bad.
func (p *Point) applyExponent(value, exponent driver.Sample) driver.Sample {
	readFailed := exponent.Err != nil || exponent.Status.Bad()
	if readFailed || exponent.Value == nil {
		if exponent.Err == nil {
			exponent.Err = driver.ConfigurationError("the device has no value")
		}
		return driver.Sample{Status: exponent.Status, Err: &driver.Error{
			Reason:    exponent.Err.Reason,
			Responded: exponent.Err.Responded,
			Err:       fmt.Errorf("scaleFrom channel %s: %s", p.Exponent.Name, driver.CauseOf(exponent.Err)),
		}}
	}
	if driver.IsNoValue(exponent.Value, p.ExponentNoValue) {
		return driver.Sample{Status: driver.StatusBadNoData, Err: &driver.Error{
			Reason:    driver.ReasonConfigurationError,
			Responded: true,
			Err:       fmt.Errorf("scaleFrom channel %s: the device has no value", p.Exponent.Name),
		}}
	}
	bits, fits := driver.ToBits(driver.Int64, exponent.Value)
	power := int64(bits)
	inRange := -maxExponent <= power && power <= maxExponent
	if !fits || !inRange {
		return driver.Refused(&driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: fmt.Errorf(
			"scaleFrom channel %s has %v: a power of ten must be from -%d to %d. "+
				"If that means that there is no value, add it to the noValue of the channel",
			p.Exponent.Name, exponent.Value, maxExponent, maxExponent)})
	}
	value.Value = rawWithExponent{value.Value, int(power)}
	// The result is only as reliable as its exponent, which may be Uncertain.
	if value.Status.Good() {
		value.Status = exponent.Status
	}
	return value
}
