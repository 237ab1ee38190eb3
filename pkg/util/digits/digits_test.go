package digits_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

func TestRoundingKeepsSmallAndLargeNumbers(t *testing.T) {
	for number, want := range map[float64]string{
		0: "0", 94.6: "94.6", 2687.736324101625: "2687.736", -12.3456789: "-12.3457", 99.9999999: "100",
		0.0000123456789: "0.0000123457", 123456789.125: "123456789.125",
	} {
		assert.Equal(t, want, digits.Format(number))
	}
}

func TestOnlyLongRealNumbersAreShortened(t *testing.T) {
	assert.Equal(t, "2687.736", digits.Shorten("2687.736324101625"))
	assert.Equal(t, "2.68774e-09", digits.Shorten("2.687736324101e-09"))
	for _, text := range []string{"", "true", "NaN", "20260302.0815", "18446744073709551615", "1234567890123456", "0002687.7363241016"} {
		assert.Equal(t, text, digits.Shorten(text))
	}
}
