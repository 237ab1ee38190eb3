// Package digits rounds measured values for display. Machine-readable output and user input keep all digits.
package digits

import (
	"math"
	"strconv"
)

// Round keeps six significant digits, and at least three decimals, so that a large meter reading still shows a small rise.
func Round(number float64) float64 {
	text := strconv.FormatFloat(number, 'f', 3, 64)
	if math.Abs(number) < 100 {
		text = strconv.FormatFloat(number, 'g', 6, 64)
	}
	rounded, _ := strconv.ParseFloat(text, 64) // The text is always a number.
	return rounded
}

// Format returns a rounded number without an exponent.
func Format(number float64) string { return strconv.FormatFloat(Round(number), 'f', -1, 64) }

// Shorten rounds a value of an unknown type if it is a real number with nearly all digits of a float64, such as 2687.736324101625.
// A shorter value is unchanged, because it may be a string, such as the lot number 20260302.0815.
func Shorten(text string) string {
	const minLength = 16
	number, err := strconv.ParseFloat(text, 64)
	if err != nil || len(text) < minLength {
		return text
	}
	for _, format := range []byte{'f', 'e'} {
		if text == strconv.FormatFloat(number, format, -1, 64) {
			return strconv.FormatFloat(Round(number), format, -1, 64)
		}
	}
	return text
}
