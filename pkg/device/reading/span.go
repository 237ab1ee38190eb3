package reading

import (
	"cmp"
	"math"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Span returns the amount in engineering units after which a counter wraps, such as 655.36 for a uint16 with the factor 0.01. raw is a raw
// value of the point, for the data type and the exponent that only the device knows. Span returns 0 unless the type is an integer of at
// most 32 bits. A larger one never fills up.
func (p *Point) Span(raw any) float64 {
	withExponent, hasExponent := raw.(rawWithExponent)
	if hasExponent {
		raw = withExponent.raw
	}
	low, high := cmp.Or(p.Channel.DataType, driver.TypeOf(raw)).Limits()
	if high == 0 || high > math.MaxUint32 {
		return 0
	}
	from, _ := p.Scaling.ScaleInt(low, withExponent.exponent)
	to, _ := p.Scaling.ScaleInt(int64(high)+1, withExponent.exponent)
	// A scaling subtracts without binary rounding errors.
	return math.Abs(driver.NewScaling(1, -from).ScaleFloat(to, 64, 0))
}
