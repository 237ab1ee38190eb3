package conditions

import (
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
)

// Compare applies a comparison to a value. Parameters must already be replaced by their values. limit is the threshold of a comparison
// with above or below. The caller passes it, because it can be the value of another tag.
// typeFits is false if the value has the wrong type.
func Compare(c v1alpha1.TagComparison, value reading.Value, limit float64) (matches, typeFits bool) {
	number, isNumber := value.Number()
	switch {
	case !value.Exists() || c.Parameter() != "":
		return false, false
	case c.IsAbove():
		return number > limit, isNumber
	case len(c.In) == 0:
		return number < limit, isNumber
	}
	for _, text := range c.In {
		equal, sameType := equals(value, text)
		matches = matches || equal
		typeFits = typeFits || sameType
	}
	return matches, typeFits
}

// equals compares a value with its text. Integers are compared with all their digits.
func equals(value reading.Value, text string) (equal, sameType bool) {
	const padding = " \x00"
	shown := value.Text()
	number, isNumber := value.Number()
	if !isNumber {
		return strings.TrimRight(shown, padding) == strings.TrimRight(text, padding), true
	}
	text = strings.TrimSpace(text)
	if shown == "true" || shown == "false" {
		wanted, err := strconv.ParseBool(strings.ToLower(text))
		return err == nil && wanted == (number != 0), err == nil
	}
	wanted, err := strconv.ParseFloat(text, 64)
	// Compare large integers as text, because from 2^53 on different integers can be the same float64.
	const exactIntegers = 1 << 53
	losesDigits := number >= exactIntegers || number <= -exactIntegers
	if losesDigits && !strings.ContainsAny(shown+text, ".eE") {
		return shown == strings.TrimPrefix(text, "+"), err == nil
	}
	return err == nil && wanted == number, err == nil
}
