// Package reading converts the samples of drivers to values in engineering units with a status (requirements P-15, F-03). The probe and
// the runtime of a Unit share it, so that both show the same value.
package reading

import (
	"fmt"
	"math"
	"strconv"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// Kind is the type of a value.
type Kind uint8

// The kinds of values.
const (
	KindNone Kind = iota
	KindBool
	KindInt
	KindUint
	KindFloat32
	KindFloat64
	KindString
)

// Value is a value in engineering units. The zero value means that there is none.
type Value struct {
	kind Kind
	bits uint64
	// str is a string, or a scaled integer that has more digits than the float64 in bits.
	str string
}

// Exists reports whether there is a value.
func (v Value) Exists() bool { return v.kind != KindNone }

// Parts returns the value without a conversion. bits has a bool as 0 or 1, an integer, or a real number in IEEE 754.
// text is a string, or the digits of a scaled integer that do not fit into bits.
func (v Value) Parts() (kind Kind, bits uint64, text string) { return v.kind, v.bits, v.str }

// Text returns the value as text. Numbers have as many digits as necessary to distinguish them.
func (v Value) Text() string {
	if v.str != "" {
		return v.str
	}
	var buffer [32]byte
	return string(v.Append(buffer[:0]))
}

// Rounded returns the value as a message shows it. Only a real number with many digits changes.
func (v Value) Rounded() Value {
	number, _ := v.Number()
	if rounded := digits.Round(number); rounded != number {
		return Value{kind: KindFloat64, bits: math.Float64bits(rounded)}
	}
	return v
}

// Append appends the Text of the value.
func (v Value) Append(b []byte) []byte {
	switch {
	case v.kind == KindBool:
		return strconv.AppendBool(b, v.bits != 0)
	case v.kind == KindInt:
		return strconv.AppendInt(b, int64(v.bits), 10)
	case v.kind == KindUint:
		return strconv.AppendUint(b, v.bits, 10)
	case v.kind == KindFloat32:
		return AppendReal(b, float64(math.Float32frombits(uint32(v.bits))), 32)
	case v.kind == KindFloat64 && v.str == "":
		return AppendReal(b, math.Float64frombits(v.bits), 64)
	default:
		return append(b, v.str...)
	}
}

// Number returns the value as a number. A bool is 0 or 1. A string has none.
func (v Value) Number() (number float64, ok bool) {
	switch v.kind {
	case KindBool, KindUint:
		return float64(v.bits), true
	case KindInt:
		return float64(int64(v.bits)), true
	case KindFloat32:
		return driver.Widen(math.Float32frombits(uint32(v.bits))), true
	case KindFloat64:
		return math.Float64frombits(v.bits), true
	default:
		return 0, false
	}
}

// FormatReal returns a real number as text, with as many digits as necessary to distinguish it.
func FormatReal(f float64, bits int) string {
	var buffer [32]byte
	return string(AppendReal(buffer[:0], f, bits))
}

// AppendReal appends the text of FormatReal.
func AppendReal(b []byte, f float64, bits int) []byte {
	format := byte('f')
	// Like JSON, use an exponent only for very small and very large numbers.
	magnitude := math.Abs(f)
	extreme := magnitude < 1e-6 || magnitude >= 1e21
	if f != 0 && extreme {
		format = 'e'
	}
	return strconv.AppendFloat(b, f, format, -1, bits)
}

// maxText is the maximum length of a string from a device.
const maxText = 1024

// rawWithExponent is a raw value with the power of ten from its device.
type rawWithExponent struct {
	raw      any
	exponent int
}

// ValueOf converts a driver's raw value to engineering units.
func ValueOf(raw any, s driver.Scaling) (Value, *Error) {
	withExponent, hasExponent := raw.(rawWithExponent)
	if hasExponent {
		raw = withExponent.raw
	}
	scaled := hasExponent || s.On()
	var v Value
	// The next switch sets number only for floats, because only they can be NaN or infinite.
	var number float64
	switch r := raw.(type) {
	case bool:
		if r {
			v.bits = 1
		}
		v.kind = KindBool
	case int8:
		v = Value{kind: KindInt, bits: uint64(r)}
	case int16:
		v = Value{kind: KindInt, bits: uint64(r)}
	case int32:
		v = Value{kind: KindInt, bits: uint64(r)}
	case int64:
		v = Value{kind: KindInt, bits: uint64(r)}
	case uint8:
		v = Value{kind: KindUint, bits: uint64(r)}
	case uint16:
		v = Value{kind: KindUint, bits: uint64(r)}
	case uint32:
		v = Value{kind: KindUint, bits: uint64(r)}
	case uint64:
		v = Value{kind: KindUint, bits: r}
	case float32:
		v = Value{kind: KindFloat32, bits: uint64(math.Float32bits(r))}
		number = float64(r)
	case float64:
		v = Value{kind: KindFloat64, bits: math.Float64bits(r)}
		number = r
	case string:
		if len(r) > maxText {
			return Value{}, &Error{
				driver.StatusBadConfigurationError, fmt.Sprintf("the device sent a string with more than %d bytes", maxText),
			}
		}
		v = Value{kind: KindString, str: r}
	default:
		return Value{}, &Error{driver.StatusBadConfigurationError, fmt.Sprintf("the device sent a %T, which is not a single value", raw)}
	}
	switch {
	case v.kind == KindBool || v.kind == KindString:
		if scaled {
			return Value{}, &Error{driver.StatusBadConfigurationError, fmt.Sprintf("the device sent a %T, which cannot be scaled", raw)}
		}
	case !driver.Finite(number):
		// Devices use these values to report a broken sensor.
		return Value{}, &Error{driver.StatusBadSensorFailure, fmt.Sprintf("the device sent %v instead of a number", raw)}
	case scaled:
		var exact string
		number, exact = v.scale(s, withExponent.exponent)
		if !driver.Finite(number) {
			return Value{}, &Error{driver.StatusBadConfigurationError, fmt.Sprintf("the scaled value of %v is out of range", raw)}
		}
		v = Value{kind: KindFloat64, bits: math.Float64bits(number), str: exact}
	}
	return v, nil
}

// scale applies a scaling and a power of ten to a number. exact is set if the result has more digits than a float64.
func (v Value) scale(s driver.Scaling, exponent int) (number float64, exact string) {
	switch v.kind {
	case KindInt:
		return s.ScaleInt(int64(v.bits), exponent)
	case KindUint:
		return s.ScaleUint(v.bits, exponent)
	case KindFloat32:
		return s.ScaleFloat(float64(math.Float32frombits(uint32(v.bits))), 32, exponent), ""
	default:
		return s.ScaleFloat(math.Float64frombits(v.bits), 64, exponent), ""
	}
}

// Error explains why a raw value is not usable.
type Error struct {
	Status  driver.StatusCode
	Message string
}
