package scalar

import "reflect"

// Canonical returns a copy of a value whose durations have no spelling. Use it before you hash a spec or write it to a config file,
// so that 60s and 1m give the same result. It follows pointers, slices and exported fields. The copy shares maps with the original.
func Canonical[T any](value T) T {
	removeSpellings(reflect.ValueOf(&value).Elem())
	return value
}

// removeSpellings changes a value in place. It first copies what pointers and slices refer to, because the original shares that.
func removeSpellings(value reflect.Value) {
	if !value.CanSet() || value.IsZero() {
		return
	}
	switch value.Kind() {
	case reflect.Pointer:
		copied := reflect.New(value.Type().Elem())
		copied.Elem().Set(value.Elem())
		value.Set(copied)
		removeSpellings(value.Elem())
	case reflect.Slice:
		value.Set(reflect.AppendSlice(reflect.MakeSlice(value.Type(), 0, value.Len()), value))
		for i := range value.Len() {
			removeSpellings(value.Index(i))
		}
	case reflect.Struct:
		if duration, ok := value.Addr().Interface().(*Duration); ok {
			duration.Spelling = ""
			return
		}
		for _, field := range value.Fields() {
			removeSpellings(field)
		}
	}
}
