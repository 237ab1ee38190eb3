package probeapi

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Value is a raw value with its type. The value is a text, because JSON numbers cannot hold all 64-bit integers or infinity.
type Value struct {
	Type driver.DataType `json:"type"`
	Text string          `json:"text"`
}

// ValueOf converts a bool, number or string of any Go type. It returns false for other types.
func ValueOf(value any) (Value, bool) {
	v := reflect.ValueOf(value)
	switch v.Kind() {
	case reflect.Bool:
		return Value{driver.Bool, strconv.FormatBool(v.Bool())}, true
	case reflect.Int8:
		return Value{driver.Int8, strconv.FormatInt(v.Int(), 10)}, true
	case reflect.Int16:
		return Value{driver.Int16, strconv.FormatInt(v.Int(), 10)}, true
	case reflect.Int32:
		return Value{driver.Int32, strconv.FormatInt(v.Int(), 10)}, true
	case reflect.Int, reflect.Int64:
		return Value{driver.Int64, strconv.FormatInt(v.Int(), 10)}, true
	case reflect.Uint8:
		return Value{driver.Uint8, strconv.FormatUint(v.Uint(), 10)}, true
	case reflect.Uint16:
		return Value{driver.Uint16, strconv.FormatUint(v.Uint(), 10)}, true
	case reflect.Uint32:
		return Value{driver.Uint32, strconv.FormatUint(v.Uint(), 10)}, true
	case reflect.Uint, reflect.Uint64:
		return Value{driver.Uint64, strconv.FormatUint(v.Uint(), 10)}, true
	case reflect.Float32:
		return Value{driver.Float32, strconv.FormatFloat(v.Float(), 'g', -1, 32)}, true
	case reflect.Float64:
		return Value{driver.Float64, strconv.FormatFloat(v.Float(), 'g', -1, 64)}, true
	case reflect.String:
		return Value{driver.String, v.String()}, true
	default:
		return Value{}, false
	}
}

// Raw returns the value in the Go type that package driver uses for its type.
func (v Value) Raw() (any, error) {
	raw, err := v.raw()
	if err != nil {
		if e, ok := errors.AsType[*strconv.NumError](err); ok {
			err = e.Err
		}
		return nil, fmt.Errorf("value of type %q: %w", v.Type, err)
	}
	return raw, nil
}

func (v Value) raw() (any, error) {
	switch v.Type {
	case driver.Bool:
		switch v.Text {
		case "true":
			return true, nil
		case "false":
			return false, nil
		}
		return nil, strconv.ErrSyntax
	case driver.Int8:
		n, err := strconv.ParseInt(v.Text, 10, 8)
		return int8(n), err
	case driver.Int16:
		n, err := strconv.ParseInt(v.Text, 10, 16)
		return int16(n), err
	case driver.Int32:
		n, err := strconv.ParseInt(v.Text, 10, 32)
		return int32(n), err
	case driver.Int64:
		return strconv.ParseInt(v.Text, 10, 64)
	case driver.Uint8:
		n, err := strconv.ParseUint(v.Text, 10, 8)
		return uint8(n), err
	case driver.Uint16:
		n, err := strconv.ParseUint(v.Text, 10, 16)
		return uint16(n), err
	case driver.Uint32:
		n, err := strconv.ParseUint(v.Text, 10, 32)
		return uint32(n), err
	case driver.Uint64:
		return strconv.ParseUint(v.Text, 10, 64)
	case driver.Float32:
		n, err := strconv.ParseFloat(v.Text, 32)
		return float32(n), err
	case driver.Float64:
		return strconv.ParseFloat(v.Text, 64)
	case driver.String:
		return v.Text, nil
	default:
		return nil, errors.New("unknown type")
	}
}
