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

// CheckProtobuf checks an object in Kubernetes' envelope. The envelope must name a kind of the scheme.
func CheckProtobuf(body []byte, scheme runtime.ObjectCreater) error {
	content, hasPrefix := bytes.CutPrefix(body, []byte("k8s\x00"))
	var envelope runtime.Unknown
	if !hasPrefix || envelope.Unmarshal(content) != nil {
		return errNotProtobuf
	}
	object, err := scheme.New(envelope.GroupVersionKind())
	if err != nil {
		if len(content) <= maxItems && envelope.Kind == "DeleteOptions" {
			return nil // Clients send it in any version.
		}
		return fmt.Errorf("has the unknown kind %.64q in %.64q", envelope.Kind, envelope.APIVersion)
	}
	reader := protobufReader{fields: map[reflect.Type]map[protowire.Number]protobufField{}}
	return reader.message(envelope.Raw, reflect.TypeOf(object).Elem(), map[string]int{}, "", 0)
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
	// repeated is true for a list or a map. packed is true if one field can have many items.
	repeated, packed bool
}

// message counts the fields of an encoded struct. items has the length of each list so far, by path. The caller passes it in, because
// protobuf allows a struct field to appear twice, and the decoder then concatenates the lists of both.
func (r *protobufReader) message(data []byte, structType reflect.Type, items map[string]int, path string, depth int) error {
	fields := r.fieldsOf(structType)
	for len(data) > 0 {
		number, kind, tagLength := protowire.ConsumeTag(data)
		if tagLength < 0 || kind == protowire.StartGroupType {
			return errNotProtobuf
		}
		length := protowire.ConsumeFieldValue(number, kind, data[tagLength:])
		if length < 0 {
			return errNotProtobuf
		}
		var content []byte
		if kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(data[tagLength:])
		}
		data = data[tagLength+length:]
		// Do not count single numbers and empty texts: the encoder writes them even for unset fields, and decoding them costs nothing.
		field := fields[number]
		if !field.repeated && len(content) == 0 {
			continue
		}
		if err := r.field(field, content, items, path, depth); err != nil {
			return err
		}
	}
	return nil
}

func (r *protobufReader) field(field protobufField, content []byte, items map[string]int, path string, depth int) error {
	if err := r.addValue(depth); err != nil {
		return err
	}
	path += "." + field.name
	if field.repeated {
		items[path]++
		if field.packed {
			items[path] += len(content) // An upper bound: each packed item takes at least one byte.
		}
		if err := checkItems(field.name, items[path]); err != nil {
			return err
		}
	}
	switch {
	case field.name == "fieldsV1":
		return r.fieldsV1(content)
	case field.message == nil:
		return nil
	case field.repeated:
		// Each list item is a separate struct, so the lengths of its lists start at zero.
		return r.message(content, field.message, map[string]int{}, "", depth+1)
	default:
		return r.message(content, field.message, items, path, depth+1)
	}
}

// fieldsV1 counts the JSON that an entry of managedFields contains.
func (r *protobufReader) fieldsV1(content []byte) error {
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
