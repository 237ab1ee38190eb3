package physicalrules

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of texts: their number, and the characters of each.
const (
	maxTexts = 256
	maxText  = 64
)

// validateNoValue checks the raw values that mean "no value".
func validateNoValue(texts []string, dataType physical.DataType, path *field.Path) field.ErrorList {
	if len(texts) > 0 && dataType == physical.DataTypeBool {
		return field.ErrorList{field.Forbidden(path, "must be absent: every bool is a value")}
	}
	var errs field.ErrorList
	for i, text := range texts {
		if _, err := driver.ParseNoValue(text, driver.DataType(dataType)); err != nil {
			errs = append(errs, field.Invalid(path.Index(i), Cut(text), err.Error()))
		}
	}
	return errs
}

// validateValidRange checks the range outside which a reading is Bad.
func validateValidRange(r *physical.ValueRange, dataType physical.DataType, access physical.Access, path *field.Path) field.ErrorList {
	if r != nil && access.Writable() {
		return field.ErrorList{field.Forbidden(path, "must be absent for a writable value: set access to Read, or limit writes with range")}
	}
	return validateRange(r, dataType, path)
}

// validateTexts checks the display texts of a tag's values, such as {"0": "Off", "1": "On"}.
func validateTexts(texts map[string]string, dataType physical.DataType, path *field.Path) field.ErrorList {
	switch {
	case len(texts) > 0 && dataType == physical.DataTypeString:
		return field.ErrorList{field.Forbidden(path, "must be absent for a string")}
	case len(texts) > maxTexts:
		return field.ErrorList{field.TooMany(path, len(texts), maxTexts)}
	}
	var errs field.ErrorList
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		text := texts[key]
		at := path.Key(Cut(key))
		n, err := strconv.ParseInt(key, 10, 64)
		isBit := n == 0 || n == 1
		switch {
		case err != nil || strconv.FormatInt(n, 10) != key: // This also refuses other spellings, such as "03" and "+3".
			errs = append(errs, field.Invalid(at, Cut(key), `must be a whole number, such as "3"`))
		case dataType == physical.DataTypeBool && !isBit:
			errs = append(errs, field.Invalid(at, key, `must be "0" or "1" for dataType bool`))
		}
		if !isDisplayText(text) {
			errs = append(errs,
				field.Invalid(at, Cut(text), "must be 1 to 64 printable characters, without spaces at the beginning or end"))
		}
	}
	return errs
}

// isDisplayText reports whether clients can show a text beside a number.
func isDisplayText(text string) bool {
	if text == "" || utf8.RuneCountInString(text) > maxText {
		return false
	}
	printable := utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) })
	return printable && strings.TrimSpace(text) == text
}
