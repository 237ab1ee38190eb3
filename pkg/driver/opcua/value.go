package opcua

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// builtinTypes has a row for every ua.TypeID. The rows of invalid types are empty.
var builtinTypes = [math.MaxUint8 + 1]struct {
	name string
	// size is the minimum encoded size.
	size int
	// channelType is empty if values of the type are not supported.
	channelType driver.DataType
}{
	ua.TypeIDBoolean:         {"Boolean", 1, driver.Bool},
	ua.TypeIDSByte:           {"SByte", 1, driver.Int8},
	ua.TypeIDByte:            {"Byte", 1, driver.Uint8},
	ua.TypeIDInt16:           {"Int16", 2, driver.Int16},
	ua.TypeIDUint16:          {"UInt16", 2, driver.Uint16},
	ua.TypeIDInt32:           {"Int32", 4, driver.Int32},
	ua.TypeIDUint32:          {"UInt32", 4, driver.Uint32},
	ua.TypeIDInt64:           {"Int64", 8, driver.Int64},
	ua.TypeIDUint64:          {"UInt64", 8, driver.Uint64},
	ua.TypeIDFloat:           {"Float", 4, driver.Float32},
	ua.TypeIDDouble:          {"Double", 8, driver.Float64},
	ua.TypeIDString:          {"String", 4, driver.String},
	ua.TypeIDDateTime:        {"DateTime", 8, driver.String},
	ua.TypeIDGUID:            {"Guid", 16, driver.String},
	ua.TypeIDByteString:      {"ByteString", 4, driver.String},
	ua.TypeIDXMLElement:      {"XmlElement", 4, driver.String},
	ua.TypeIDNodeID:          {"NodeId", 2, ""},
	ua.TypeIDExpandedNodeID:  {"ExpandedNodeId", 2, ""},
	ua.TypeIDStatusCode:      {"StatusCode", 4, driver.Uint32},
	ua.TypeIDQualifiedName:   {"QualifiedName", 6, driver.String},
	ua.TypeIDLocalizedText:   {"LocalizedText", 1, driver.String},
	ua.TypeIDExtensionObject: {"Structure", 3, ""},
	ua.TypeIDDataValue:       {"DataValue", 1, ""},
	ua.TypeIDVariant:         {"BaseDataType", 1, ""},
	ua.TypeIDDiagnosticInfo:  {"DiagnosticInfo", 1, ""},
}

// valueOf converts a scalar to type want. If want is empty, it uses the nearest channel type.
func valueOf(v variant, want driver.DataType) (any, error) {
	natural := builtinTypes[v.typeID].channelType
	switch {
	case v.array:
		return nil, deviceError(driver.ReasonNotSupported, "the value is an array: name one of its elements, for example [0] for the first")
	case v.typeID == ua.TypeIDVariant:
		inner, _ := v.value.(variant)
		return valueOf(inner, want)
	case v.typeID == 0:
		return nil, deviceError(driver.ReasonDeviceFailure, "the server currently has no value")
	case v.typeID == ua.TypeIDExtensionObject:
		return nil, deviceError(driver.ReasonNotSupported, "the value is a structure: name one of its members, for example .Speed")
	case natural == "":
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
	return convert(raw, cmp.Or(want, natural))
}

// convert converts a value to type want without loss, except that a float may lose digits.
func convert(raw any, want driver.DataType) (any, error) {
	have := driver.TypeOf(raw)
	number := raw
	switch {
	case raw == nil:
		return nil, deviceError(driver.ReasonDeviceFailure, "the device has no value")
	case have == want:
		return raw, nil
	case want == driver.String:
		return fmt.Sprint(raw), nil
	case have == driver.Float32 && want == driver.Float64:
		return driver.Widen(raw.(float32)), nil
	case have.Integer() && want.Float():
		number, _ = numberOf(raw)
	}
	if bits, fits := driver.ToBits(want, number); fits && !want.BCD() {
		value, _ := driver.FromBits(want, bits)
		return value, nil
	}
	return nil, deviceError(driver.ReasonConfigurationError,
		"the value %v is a %T and does not fit a %s", clip(fmt.Sprint(raw), 40), raw, want)
}

// variantOf converts a value to a variant of a built-in type. Servers reject other types.
func variantOf(value any, t ua.TypeID) (*ua.Variant, error) {
	natural := builtinTypes[t].channelType
	onlyReadable := t == ua.TypeIDXMLElement || t == ua.TypeIDQualifiedName
	if natural == "" || onlyReadable {
		return nil, deviceError(driver.ReasonNotSupported, "values of type %s cannot be written", typeName(t))
	}
	converted, err := convert(value, natural)
	if err != nil {
		return nil, err
	}
	switch text, _ := converted.(string); t {
	case ua.TypeIDStatusCode:
		converted = ua.StatusCode(converted.(uint32))
	case ua.TypeIDLocalizedText:
		converted = ua.NewLocalizedText(text)
	case ua.TypeIDDateTime:
		converted, err = time.Parse(time.RFC3339Nano, text)
	case ua.TypeIDByteString:
		converted, err = base64.StdEncoding.DecodeString(text)
	case ua.TypeIDGUID:
		guid := ua.NewGUID(text)
		if guid == nil {
			err = strconv.ErrSyntax
		}
		converted = guid
	}
	var v *ua.Variant
	if err == nil {
		v, err = ua.NewVariant(converted)
	}
	if err != nil {
		return nil, deviceError(driver.ReasonConfigurationError, "the value %v does not fit a %s", clip(fmt.Sprint(value), 40), typeName(t))
	}
	return v, nil
}

func typeName(t ua.TypeID) string { return cmp.Or(builtinTypes[t].name, strconv.Itoa(int(t))) }

// deviceError returns an error of the device itself, which does not concern the link.
func deviceError(reason driver.Reason, format string, args ...any) *driver.Error {
	return &driver.Error{Reason: reason, Responded: true, Err: fmt.Errorf(format, args...)}
}
