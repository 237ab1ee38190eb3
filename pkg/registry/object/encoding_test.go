package object_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

// setTexts gives each list and map in a value one entry, and sets each string. It returns the number of strings.
func setTexts(value reflect.Value, text string) (count int) {
	switch kind := value.Kind(); {
	case !value.CanSet() || value.Type().Name() == "Duration":
	case kind == reflect.String:
		value.SetString(text)
		return 1
	case kind == reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		return setTexts(value.Elem(), text)
	case kind == reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		return setTexts(value.Index(0), text)
	case kind == reflect.Map:
		value.Set(reflect.ValueOf(map[string]string{"1": text}))
		return 1
	case kind == reflect.Struct:
		for _, field := range value.Fields() {
			count += setTexts(field, text)
		}
	}
	return count
}

// Req: A-14
func TestEachNewGarbledTextIsRefused(t *testing.T) {
	each(t, func(t *testing.T, _ *runtime.Scheme, k kind) {
		if !slices.Contains(manifest.Kinds(), k.gvk.Kind) {
			return // Users do not declare it.
		}
		texts := 0
		with := func(text string) object.Object {
			obj := named(k.main.New().(object.Object))
			texts = setTexts(reflect.ValueOf(obj).Elem().FieldByName("Spec"), text)
			return obj
		}
		garbled := func(errs field.ErrorList) field.ErrorList {
			return slices.DeleteFunc(errs, func(err *field.Error) bool { return !strings.Contains(err.Detail, "save the file as UTF-8") })
		}
		update := func(text, stored string) field.ErrorList {
			return garbled(k.main.UpdateStrategy.ValidateUpdate(request(k, "update", ""), with(text), with(stored)))
		}
		for _, text := range []string{"St\uFFFDrung", "St\xf6rung"} {
			errs := garbled(k.main.CreateStrategy.Validate(request(k, "create", ""), with(text)))
			require.NotZero(t, texts)
			assert.Len(t, errs, texts)
			assert.Len(t, update(text, "Störung"), texts)
			assert.Len(t, update(text, "\uFFFDl"), texts, "another garbled text")
			assert.Empty(t, update(text, text), "a stored text")
			assert.Empty(t, update("Störung", text), "the correction")
		}
		assert.Empty(t, update(`\ufffd`, ""))
	})
}
