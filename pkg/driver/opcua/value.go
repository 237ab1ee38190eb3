package opcua

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// dataTypes maps built-in types to channel types. Types without an entry are not supported.
var dataTypes = map[ua.TypeID]driver.DataType{
	ua.TypeIDBoolean:       driver.Bool,
	ua.TypeIDSByte:         driver.Int8,
	ua.TypeIDByte:          driver.Uint8,
	ua.TypeIDInt16:         driver.Int16,
	ua.TypeIDUint16:        driver.Uint16,
	ua.TypeIDInt32:         driver.Int32,
	ua.TypeIDUint32:        driver.Uint32,
	ua.TypeIDInt64:         driver.Int64,
	ua.TypeIDUint64:        driver.Uint64,
	ua.TypeIDFloat:         driver.Float32,
	ua.TypeIDDouble:        driver.Float64,
	ua.TypeIDString:        driver.String,
	ua.TypeIDDateTime:      driver.String,
	ua.TypeIDGUID:          driver.String,
	ua.TypeIDByteString:    driver.String,
	ua.TypeIDXMLElement:    driver.String,
	ua.TypeIDLocalizedText: driver.String,
	ua.TypeIDQualifiedName: driver.String,
	ua.TypeIDStatusCode:    driver.Uint32,
}

// goTypes are the Go types of the channel types.
var goTypes = map[driver.DataType]reflect.Type{
	driver.Bool:    reflect.TypeFor[bool](),
	driver.Int8:    reflect.TypeFor[int8](),
	driver.Uint8:   reflect.TypeFor[uint8](),
	driver.Int16:   reflect.TypeFor[int16](),
	driver.Uint16:  reflect.TypeFor[uint16](),
	driver.Int32:   reflect.TypeFor[int32](),
	driver.Uint32:  reflect.TypeFor[uint32](),
	driver.Int64:   reflect.TypeFor[int64](),
	driver.Uint64:  reflect.TypeFor[uint64](),
	driver.Float32: reflect.TypeFor[float32](),
	driver.Float64: reflect.TypeFor[float64](),
	driver.String:  reflect.TypeFor[string](),
}

// valueOf converts a scalar to type want. If want is empty, it uses the nearest channel type.
func valueOf(v variant, want driver.DataType) (any, error) {
	if v.array {
		return nil, deviceError(driver.ReasonNotSupported, "the value is an array: name one of its elements, for example [0] for the first")
	}
	if v.typeID == ua.TypeIDVariant {
		inner, _ := v.value.(variant)
		return valueOf(inner, want)
	}
	natural, ok := dataTypes[v.typeID]
	if !ok {
		if v.typeID == 0 {
			return nil, deviceError(driver.ReasonDeviceFailure, "the server currently has no value")
		}
		if v.typeID == ua.TypeIDExtensionObject {
			return nil, deviceError(driver.ReasonNotSupported, "the value is a structure: name one of its members, for example .Speed")
		}
		return nil, deviceError(driver.ReasonNotSupported, "the value has the unsupported type %s", typeName(v.typeID))
	}
	raw := v.value
	switch x := raw.(type) {
	case time.Time:
		raw = x.Format(time.RFC3339Nano)
	case []byte:
		raw = base64.StdEncoding.EncodeToString(x)
	case ua.StatusCode:
		raw = uint32(x)
	}
	want = cmp.Or(want, natural)
	return convert(raw, want)
}

// convert converts a value to type want without loss, except that a float may lose digits.
func convert(raw any, want driver.DataType) (any, error) {
	target, ok := goTypes[want]
	if !ok {
		return nil, deviceError(driver.ReasonConfigurationError, "%q is not a data type", want)
	}
	from := reflect.ValueOf(raw)
	if !from.IsValid() {
		return nil, deviceError(driver.ReasonDeviceFailure, "the device has no value")
	}
	if from.Type() == target {
		return raw, nil
	}
	mismatch := deviceError(driver.ReasonConfigurationError,
		"the value %v is a %s and does not fit a %s", clip(fmt.Sprint(raw), 40), from.Type(), want)
	to := reflect.New(target).Elem()
	if want == driver.String {
		if from.Kind() == reflect.String {
			return from.String(), nil
		}
		return fmt.Sprint(raw), nil
	}
	if target.Kind() == reflect.Bool || from.Kind() == reflect.Bool {
		if target.Kind() != from.Kind() {
			return nil, mismatch
		}
		return from.Bool(), nil
	}
	switch {
	case from.CanInt():
		return number(to, float64(from.Int()), from.Int(), from.Int() >= 0, uint64(from.Int()), mismatch)
	case from.CanUint():
		u := from.Uint()
		if u > math.MaxInt64 && to.CanInt() {
			return nil, mismatch
		}
		return number(to, float64(u), int64(u), true, u, mismatch)
	case from.CanFloat():
		f := from.Float()
		if to.CanFloat() {
			if to.OverflowFloat(f) && !math.IsInf(f, 0) {
				return nil, mismatch
			}
			if narrow, ok := raw.(float32); ok && want == driver.Float64 {
				f = driver.Widen(narrow)
			}
			to.SetFloat(f)
			return to.Interface(), nil
		}
		// Both limits are exact powers of two. Beyond them, the conversion is undefined.
		overflowsSigned := to.CanInt() && f >= math.MaxInt64
		if f != math.Trunc(f) || f < math.MinInt64 || f >= math.MaxUint64 || overflowsSigned {
			return nil, mismatch
		}
		if f < 0 {
			return number(to, f, int64(f), false, 0, mismatch)
		}
		return number(to, f, int64(min(f, math.MaxInt64/2)), true, uint64(f), mismatch)
	}
	return nil, mismatch
}

// number sets to to an integer, for any numeric type.
func number(to reflect.Value, f float64, i int64, positive bool, u uint64, mismatch error) (any, error) {
	switch {
	case to.CanFloat():
		to.SetFloat(f)
	case to.CanUint():
		if !positive || to.OverflowUint(u) {
			return nil, mismatch
		}
		to.SetUint(u)
	default:
		if positive {
			i = int64(u)
		}
		if to.OverflowInt(i) {
			return nil, mismatch
		}
		to.SetInt(i)
	}
	return to.Interface(), nil
}

// variantOf converts a value to a variant of a built-in type. Servers reject other types.
func variantOf(value any, t ua.TypeID) (*ua.Variant, error) {
	natural, ok := dataTypes[t]
	if !ok {
		return nil, deviceError(driver.ReasonNotSupported, "values of type %s cannot be written", typeName(t))
	}
	converted, err := convert(value, natural)
	if err != nil {
		return nil, err
	}
	misfit := deviceError(driver.ReasonConfigurationError, "the value %v does not fit a %s", clip(fmt.Sprint(value), 40), typeName(t))
	switch x := converted.(type) {
	case uint32:
		if t == ua.TypeIDStatusCode {
			converted = ua.StatusCode(x)
		}
	case string:
		switch t {
		case ua.TypeIDString:
		case ua.TypeIDLocalizedText:
			converted = ua.NewLocalizedText(x)
		case ua.TypeIDDateTime:
			parsed, err := time.Parse(time.RFC3339Nano, x)
			if err != nil {
				return nil, misfit
			}
			converted = parsed
		case ua.TypeIDByteString:
			parsed, err := base64.StdEncoding.DecodeString(x)
			if err != nil {
				return nil, misfit
			}
			converted = parsed
		case ua.TypeIDGUID:
			parsed := ua.NewGUID(x)
			if parsed == nil {
				return nil, misfit
			}
			converted = parsed
		default:
			return nil, deviceError(driver.ReasonNotSupported, "values of type %s cannot be written", typeName(t))
		}
	}
	v, err := ua.NewVariant(converted)
	if err != nil {
		return nil, misfit
	}
	return v, nil
}

// typeNames are the names of the built-in types.
var typeNames = [...]string{"", "Boolean", "SByte", "Byte", "Int16", "UInt16", "Int32", "UInt32", "Int64", "UInt64", "Float", "Double",
	"String", "DateTime", "Guid", "ByteString", "XmlElement", "NodeId", "ExpandedNodeId", "StatusCode", "QualifiedName", "LocalizedText",
	"Structure", "DataValue", "BaseDataType", "DiagnosticInfo"}

func typeName(t ua.TypeID) string {
	if int(t) < len(typeNames) && t > 0 {
		return typeNames[t]
	}
	return strconv.Itoa(int(t))
}

// deviceError returns an error of the device itself, which does not concern the link.
func deviceError(reason driver.Reason, format string, args ...any) *driver.Error {
	return &driver.Error{Reason: reason, Answered: true, Err: fmt.Errorf(format, args...)}
}
