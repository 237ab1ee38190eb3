package terminal

import (
	"strings"

	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// Value returns a value of a device with its text. Quotes make empty strings and outer spaces visible.
func Value(value *string, text string) string {
	switch {
	case value == nil:
		return ""
	case *value == "" || strings.TrimSpace(*value) != *value:
		return `"` + *value + `"`
	case text != "":
		return *value + " " + text
	default:
		return *value
	}
}

// ShortValue is like Value, but rounds a real number with many digits.
func ShortValue(value *string, text string) string {
	if value == nil {
		return ""
	}
	return Value(new(digits.Shorten(*value)), text)
}

// Value returns a value for a cell. Only a wide table has all digits.
func (t *Table) Value(value *string, text string) string {
	if t.Wide {
		return Value(value, text)
	}
	return ShortValue(value, text)
}

// Quality returns the quality of a value in its severity.
func Quality(quality string) Span {
	severity := Alarm
	switch quality {
	case "Good":
		severity = Good
	case "Uncertain":
		severity = Warning
	}
	return Span{Text: quality, Severity: severity}
}
