package driver

import (
	"math"
	"strconv"
)

// Range is a range of values in engineering units. Its ends may be infinite.
type Range struct {
	Low  float64 `json:"low"`
	High float64 `json:"high"`
}

// Excludes reports whether a text is a number outside the range. All its digits count.
func (r Range) Excludes(text string) bool {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return false
	}
	outside := value < r.Low || value > r.High
	if outside || !Finite(value) {
		return true
	}
	// A text with many digits can be just outside the range, although its float64 is exactly at an end.
	rounding := parseExact(text, value).Cmp(decimalOf(value, 64).rat())
	belowLow := value == r.Low && rounding < 0
	aboveHigh := value == r.High && rounding > 0
	return belowLow || aboveHigh
}

// Convert returns the range of the same raw values in the units of another scaling.
func (r Range) Convert(from, to Scaling) Range {
	if from == to || from.invalid() {
		return r
	}
	reversed := (from.factor.numerator < 0) != (to.factor.numerator < 0)
	convert := func(end float64) float64 {
		if Finite(end) {
			end, _ = to.toEngineering(from.toRaw(decimalOf(end, 64).rat())).Float64()
		} else if reversed {
			end = -end
		}
		return end
	}
	if reversed {
		return Range{convert(r.High), convert(r.Low)}
	}
	return Range{convert(r.Low), convert(r.High)}
}

// String returns the range for messages, such as "0 to 80" or "at least 5".
func (r Range) String() string {
	low := strconv.FormatFloat(r.Low, 'f', -1, 64)
	high := strconv.FormatFloat(r.High, 'f', -1, 64)
	switch {
	case math.IsInf(r.Low, -1) && math.IsInf(r.High, 1):
		return "any value"
	case math.IsInf(r.Low, -1):
		return "at most " + high
	case math.IsInf(r.High, 1):
		return "at least " + low
	default:
		return low + " to " + high
	}
}
