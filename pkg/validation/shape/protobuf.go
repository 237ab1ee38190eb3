package shape

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

var errNotProtobuf = errors.New("is not an object in protobuf")

// CheckProtobuf refuses a body that has too many values, too long lists or too many levels, before the server spends memory on decoding it.
// The body is in Kubernetes' format: a magic prefix, and an envelope with the kind and the encoded object. The kind must be in the scheme,
// because only the Go type shows which bytes are lists and nested structs.
func CheckProtobuf(body []byte, scheme runtime.ObjectCreater) error {
	content, hasPrefix := bytes.CutPrefix(body, []byte("k8s\x00"))
	var envelope runtime.Unknown
	if !hasPrefix || envelope.Unmarshal(content) != nil {
		return errNotProtobuf
	}
	object, err := scheme.New(envelope.GroupVersionKind())
	if err != nil {
		// Clients send DeleteOptions with any apiVersion, so the scheme may not know it. Accept it without counting if it is small: each
		// item takes at least one byte, so maxItems bytes cannot contain more than maxItems items.
		if len(content) <= maxItems && envelope.Kind == "DeleteOptions" {
			return nil
		}
		return fmt.Errorf("has the unknown kind %.64q in %.64q", envelope.Kind, envelope.APIVersion)
	}
	reader := protobufReader{fields: map[reflect.Type]map[protowire.Number]protobufField{}}
	return reader.countMessage(envelope.Raw, reflect.TypeOf(object).Elem(), map[string]int{}, "", 0)
}

// protobufReader walks the wire format of an object without decoding it, and counts its values. fields caches the fields of each Go type.
type protobufReader struct {
	budget
	fields map[reflect.Type]map[protowire.Number]protobufField
}

type protobufField struct {
	name string
	// message is the type of the field or its items if that is a struct.
	message reflect.Type
	// repeated is true for a list or a map. packed is true for a list of numbers, which protobuf can encode as one run of bytes.
	repeated, packed bool
}

// countMessage counts the fields of an encoded struct. listLengths has the length of each list so far, by path. It is shared with the
// caller, because a sender could otherwise evade the limit: protobuf allows "metadata" to appear twice with 30 finalizers each, and the
// decoder merges them into one list of 60.
func (r *protobufReader) countMessage(data []byte, structType reflect.Type, listLengths map[string]int, path string, depth int) error {
	fields := r.fieldsOf(structType)
	for len(data) > 0 {
		number, content, rest, err := nextField(data)
		if err != nil {
			return err
		}
		data = rest
		// Do not count single numbers and empty strings: the encoder writes them even for unset fields, and decoding them costs nothing.
		field := fields[number]
		if !field.repeated && len(content) == 0 {
			continue
		}
		if err := r.countField(field, content, listLengths, path, depth); err != nil {
			return err
		}
	}
	return nil
}

// nextField splits the first field off an encoded struct. content has the bytes of a string, a struct or a packed list. It is nil for a
// single number.
func nextField(data []byte) (number protowire.Number, content, rest []byte, err error) {
	number, kind, tagLength := protowire.ConsumeTag(data)
	// A negative length means malformed data. Groups are an obsolete encoding that Kubernetes does not write.
	if tagLength < 0 || kind == protowire.StartGroupType {
		return 0, nil, nil, errNotProtobuf
	}
	length := protowire.ConsumeFieldValue(number, kind, data[tagLength:])
	if length < 0 {
		return 0, nil, nil, errNotProtobuf
	}
	if kind == protowire.BytesType {
		content, _ = protowire.ConsumeBytes(data[tagLength:])
	}
	return number, content, data[tagLength+length:], nil
}

// countField counts one occurrence of a field, and the values inside it. A list that is not packed occurs once for each of its items.
func (r *protobufReader) countField(field protobufField, content []byte, listLengths map[string]int, path string, depth int) error {
	if err := r.addValue(depth); err != nil {
		return err
	}
	path += "." + field.name
	if field.repeated {
		listLengths[path]++
		if field.packed {
			listLengths[path] += len(content) // An upper bound: each packed item takes at least one byte.
		}
		if err := checkItems(field.name, listLengths[path]); err != nil {
			return err
		}
	}
	switch {
	case field.name == "fieldsV1":
		return r.countFieldsV1(content)
	case field.message == nil:
		return nil
	case field.repeated:
		// Each list item is a separate struct, so the lengths of its lists start at zero.
		return r.countMessage(content, field.message, map[string]int{}, "", depth+1)
	default:
		return r.countMessage(content, field.message, listLengths, path, depth+1)
	}
}

// countFieldsV1 counts the JSON that an entry of managedFields contains.
func (r *protobufReader) countFieldsV1(content []byte) error {
	var fields metav1.FieldsV1
	if fields.Unmarshal(content) != nil || !json.Valid(fields.GetRawBytes()) {
		return errNotProtobuf
	}
	_, err := readJSON(fields.GetRawBytes(), &r.budget)
	return err
}

func (r *protobufReader) fieldsOf(structType reflect.Type) map[protowire.Number]protobufField {
	if r.fields[structType] != nil {
		return r.fields[structType]
	}
	fields := map[protowire.Number]protobufField{}
	for member := range structType.Fields() {
		// The struct tag looks like "bytes,2,opt,name=spec". Its second part is the field number.
		tag := strings.Split(member.Tag.Get("protobuf"), ",")
		if len(tag) < 2 {
			continue
		}
		number, _ := strconv.ParseInt(tag[1], 10, 32)
		fields[protowire.Number(number)] = describe(member)
	}
	r.fields[structType] = fields
	return fields
}

func describe(member reflect.StructField) protobufField {
	name, _, _ := strings.Cut(member.Tag.Get("json"), ",")
	field := protobufField{name: name, repeated: member.Type.Kind() == reflect.Map}
	item := member.Type
	if item.Kind() == reflect.Slice && item.Elem().Kind() != reflect.Uint8 {
		item = item.Elem()
		field.repeated = true
		field.packed = item.Kind() != reflect.String && item.Kind() != reflect.Struct
	}
	if item.Kind() == reflect.Pointer {
		item = item.Elem()
	}
	if item.Kind() == reflect.Struct {
		field.message = item
	}
	return field
}
