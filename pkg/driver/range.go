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

// Excludes reports whether a string is a number outside the range. It compares exactly, even digits that a float64 would lose.
func (r Range) Excludes(text string) bool {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return false
	}
	outside := value < r.Low || value > r.High
	if outside || !Finite(value) {
		return true
	}
	// For example, "80.00000000000000001" is above the range 0 to 80, although its float64 is 80. rounding is positive if the text is
	// greater than its float64, and negative if it is less.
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
	// If the factors have opposite signs, the ends change places: from factor 1 to factor -1, "at least 5" becomes "at most -5". An
	// infinite end cannot be scaled, so only its sign changes.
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
