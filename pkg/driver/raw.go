package driver

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// Raw converts a string in engineering units to a raw value of type t. It rounds scaled integers. Without a type, the text decides. The
// error is the rule that the text breaks.
func (s Scaling) Raw(text string, t DataType) (any, error) {
	switch t {
	case String:
		return text, nil
	case Bool:
		switch text {
		case "true", "1":
			return true, nil
		case "false", "0":
			return false, nil
		}
		return nil, errors.New("must be a bool: true, false, 1 or 0")
	}
	asFloat, err := strconv.ParseFloat(text, 64)
	if err != nil || !Finite(asFloat) {
		return s.rawOfText(text, t)
	}
	if s.invalid() {
		return nil, errors.New("cannot be scaled: scaling.factor must not be 0, and its numbers must be finite")
	}

	// Without scaling, most strings can be parsed directly. The others, such as "1e3" for an integer, need the exact arithmetic below.
	if !s.on {
		if raw, ok := parsePlain(text, t); ok {
			return raw, nil
		}
	}
	exact := s.toRaw(parseExact(text, asFloat))
	if raw, ok := s.nearestRaw(exact, t); ok {
		return raw, nil
	}
	return nil, errors.New(s.rule(t))
}

// rawOfText is Raw for a string that is not a number. Only a value without a type and without scaling accepts it, as a bool or a string.
func (s Scaling) rawOfText(text string, t DataType) (any, error) {
	// Manuals write command codes in hexadecimal: as 0x8B94, or in the notation of IEC 61131-3, 16#8B94.
	hexadecimal := strings.NewReplacer("16#", "0x", "0X", "0x", "_", "").Replace(text)
	if strings.HasPrefix(hexadecimal, "0x") && t.Integer() && !s.on {
		if value, err := ParseNoValue(hexadecimal, t); err == nil {
			return nil, fmt.Errorf("must be a decimal number: write %v", value)
		}
	}
	switch {
	case t != "" && strings.Contains(text, ","):
		return nil, errors.New("must be a number without commas: write the decimal point as in 42.5")
	case t != "":
		return nil, errors.New("must be a decimal number without a unit")
	case s.on:
		return nil, errors.New("must be a decimal number without a unit, because it is scaled")
	case text == "true" || text == "false":
		return text == "true", nil
	default:
		return text, nil
	}
}

// parsePlain parses a float, or an integer without point and exponent. It returns false for other strings, and if the number does not fit.
func parsePlain(text string, t DataType) (any, bool) {
	if t.Float() {
		asFloat, err := strconv.ParseFloat(text, t.size())
		if err != nil {
			return nil, false
		}
		return asType(asFloat, t)
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return asType(n, cmp.Or(t, Int64))
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return asType(n, cmp.Or(t, Uint64))
	}
	return nil, false
}

// nearestRaw rounds an exact raw value to type t. It returns false if the value does not fit.
//
//	float type                 the nearest float
//	integer type, scaled       the nearest integer: 21.57 with the factor 0.1 becomes 216
//	integer type, not scaled   only a whole number: 21.57 is refused
//	no type                    a float64, or from 2^53 on an integer of 64 bits, because a float64 would lose digits
func (s Scaling) nearestRaw(exact *big.Rat, t DataType) (any, bool) {
	asFloat, _ := exact.Float64()
	switch t {
	case Float32:
		narrow, _ := exact.Float32()
		return narrow, Finite(float64(narrow))
	case Float64:
		return asFloat, Finite(asFloat)
	case "":
		if whole, fits := nearestInteger(exact, t); fits && math.Abs(asFloat) >= 1<<53 {
			return whole, true
		}
		return asFloat, Finite(asFloat)
	default:
		if !s.on && !exact.IsInt() {
			return nil, false
		}
		return nearestInteger(exact, t)
	}
}

// nearestInteger rounds halves away from zero. It returns false if the integer does not fit type t.
func nearestInteger(exact *big.Rat, t DataType) (any, bool) {
	return parsePlain(exact.FloatString(0), t)
}

func asType(value any, t DataType) (any, bool) {
	bits, fits := ToBits(t, value)
	if !fits {
		return nil, false
	}
	return FromBits(t, bits)
}

// rule describes the numbers that fit a data type. It uses engineering units, because an operator sees neither raw values nor the type.
func (s Scaling) rule(t DataType) string {
	switch limit, ok := integers[t]; {
	case ok && s.on:
		raw := Range{Low: float64(limit.low), High: float64(limit.high)}
		return "must be from " + raw.Convert(Scaling{}, s).String()
	case ok:
		return fmt.Sprintf("must be a whole number from %d to %d", limit.low, limit.high)
	case t.Float() || t == "":
		return "is too large"
	default:
		return fmt.Sprintf("must have another dataType: %s is unknown", t)
	}
}
