package driver

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// ParseNoValue parses a marker with which a device reports that it has no value, and returns it as a raw value. The text is a number,
// "NaN", or bits such as "0x8000". For a string, the marker is the text itself. The error is the rule that the text breaks.
func ParseNoValue(text string, t DataType) (any, error) {
	if t == String {
		return text, nil
	}
	if digits, hexadecimal := strings.CutPrefix(text, "0x"); hexadecimal {
		if t.BCD() {
			return nil, fmt.Errorf(`must be a decimal number such as "9999": a %s with a digit from A to F is always Bad`, t)
		}
		size := t.size()
		bits, err := strconv.ParseUint(digits, 16, 64)
		tooLarge := size < 64 && bits>>size != 0
		if err != nil || tooLarge {
			return nil, fmt.Errorf("must be 0x and 1 to %d hexadecimal digits", size/4)
		}
		if t == "" {
			return bits, nil
		}
		value, _ := FromBits(t, bits)
		return value, nil
	}
	if text == "NaN" && !t.Integer() {
		return math.NaN(), nil
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil {
		return nil, fmt.Errorf(`must be a number, "NaN", or bits such as "0x8000"`)
	}
	return Scaling{}.Raw(text, t)
}

// IsNoValue reports whether a raw value equals one of the texts that mean "no value".
func IsNoValue(raw any, texts []string) bool {
	for _, text := range texts {
		value, err := ParseNoValue(text, TypeOf(raw))
		if err != nil {
			continue
		}
		bothNaN := isNaN(value) && isNaN(raw)
		if value == raw || bothNaN {
			return true
		}
	}
	return false
}

func isNaN(value any) bool {
	switch v := value.(type) {
	case float32:
		return math.IsNaN(float64(v))
	case float64:
		return math.IsNaN(v)
	}
	return false
}
