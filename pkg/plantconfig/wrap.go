package plantconfig

import (
	"math"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// CountsThroughWrap reports whether a reference is a Total counter that wraps, and whose range allows each value of its type. The limit of
// such a counter can be above all its readings.
func (l Logic) CountsThroughWrap(r Reference, tag *Resolved) bool {
	when := l.CompleteWhen
	if when == nil || when.Counter != v1alpha1.CounterTotal || r.Parent.String() != "spec.completeWhen" {
		return false
	}
	rawLow, rawHigh := driver.DataType(tag.DataType).Limits()
	if rawHigh == 0 || rawHigh > math.MaxUint32 {
		return false
	}
	scaling := ScalingOf(tag.Scaling)
	first, _ := scaling.ScaleInt(rawLow, noExponent)
	last, _ := scaling.ScaleUint(rawHigh, noExponent)
	for _, declared := range tag.Limits {
		if values := declared.In(scaling); values.Low > min(first, last) || values.High < max(first, last) {
			return false
		}
	}
	return true
}
