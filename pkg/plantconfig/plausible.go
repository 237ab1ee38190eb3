package plantconfig

import (
	"math"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A reading far outside the range of its tag is implausible. It keeps its value and its quality, because it may be real, but conditions and
// alarms do not rely on it. This file computes where that begins.

// The margins are in percent of the span. A broken 4 to 20 mA wire reads 25 % below the range, or 18 % above it at a Siemens input.
const (
	marginBelow = 20
	marginAbove = 15
	// marginAtZero covers the noise of a meter at rest, whose range does not include 0.
	marginAtZero = 1
)

// Plausibility has the readings that a working sensor can have.
type Plausibility struct {
	// Declared is the range of the tag or its channel.
	Declared driver.Range
	// Low and High are the last plausible readings. They are infinite on a side that validRange bounds.
	Low, High float64
}

// Excludes reports whether a reading is implausible. p may be nil.
func (p *Plausibility) Excludes(reading float64) bool {
	return p != nil && (reading < p.Low || reading > p.High)
}

// Plausibility returns nil if all readings of the tag are plausible.
func (r *Resolved) Plausibility() *Plausibility {
	declared, exists := r.MeasuringRange()
	if !exists || r.Access.Writable() || r.OptsOut() {
		return nil
	}
	span := declared.High - declared.Low
	p := &Plausibility{Declared: declared, Low: declared.Low - span*marginBelow/100, High: declared.High + span*marginAbove/100}
	if !r.HasOffset() {
		p.Low = min(p.Low, -span*marginAtZero/100)
		p.High = max(p.High, span*marginAtZero/100)
	}
	valid := r.ValidReadings()
	if driver.Finite(valid.Low) {
		p.Low = math.Inf(-1)
	}
	if driver.Finite(valid.High) {
		p.High = math.Inf(1)
	}
	return p
}

// MeasuringRange returns the range of the tag if it has both bounds, and otherwise that of its channel.
func (r *Resolved) MeasuringRange() (declared driver.Range, exists bool) {
	limits := r.Limits
	if r.Declared != nil && r.Declared.ScaleFrom != r.ScaleFrom {
		// The range of the channel cannot be converted, because only the device knows the factor.
		limits = limitsOf(r.Range, "the tag", ScalingOf(r.Scaling))
	}
	for _, limit := range limits {
		declared = limit.In(ScalingOf(r.Scaling))
		if driver.Finite(declared.Low) && driver.Finite(declared.High) && declared.Low < declared.High {
			return declared, true
		}
	}
	return driver.Range{}, false
}

// OptsOut reports whether the tag has "validRange: {}", which declares every reading valid and plausible.
func (r *Resolved) OptsOut() bool { return r.ValidRange != nil && !r.HasValidRange() }

// HasOffset reports whether the raw value 0 is scaled to another value.
func (r *Resolved) HasOffset() bool { return r.Scaling != nil && ptr.Deref(r.Scaling.Offset, 0) != 0 }

// AtRawZero returns the reading for the raw value 0, which a broken wire gives at most inputs.
func (r *Resolved) AtRawZero() float64 {
	reading, _ := ScalingOf(r.Scaling).ScaleInt(0, noExponent)
	return reading
}

// PassesRawZero reports whether a read-only tag scales the raw value 0 to another reading, whose quality is Good.
func (r *Resolved) PassesRawZero() bool {
	valid := r.ValidReadings()
	isValid := valid.Low <= r.AtRawZero() && r.AtRawZero() <= valid.High
	return r.HasOffset() && !r.Access.Writable() && isValid && !driver.IsNoValue(0.0, r.NoValue)
}

// ReliesOnPlausibility returns the first tag of a condition whose broken wire shows only as an implausible reading, or "".
func (c Config) ReliesOnPlausibility(channelsOf func(module string) Channels) string {
	references := c.Logic.References()
	tags := c.FindTags(references, channelsOf)
	for _, r := range references {
		tag := tags[r.Tag]
		if r.Condition == nil || tag == nil {
			continue
		}
		resolved, problem := channelsOf(tag.IOModule).Resolve(tag)
		if problem == nil && resolved.PassesRawZero() && resolved.Plausibility().Excludes(resolved.AtRawZero()) {
			return tag.Path()
		}
	}
	return ""
}
