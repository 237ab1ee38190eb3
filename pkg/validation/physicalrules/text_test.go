package physicalrules

import (
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: A-04
func TestCleanReasonIsAlwaysValid(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "",
		"漏れ\u3000あり\u00a0!":       "漏れ\u3000あり\u00a0!",
		"two\r\nlines\n":          "two lines",
		"\x1b[2J\x00\u202eleak":   "[2J leak",
		"St\xf6rung \ufffd":       "St\ufffdrung \ufffd",
		strings.Repeat("泵", 1025): strings.Repeat("泵", 1024),
	} {
		assert.Equal(t, want, CleanReason(text))
	}
	for r := range rune(0x10000) {
		if errs := ValidateReason(nil, CleanReason("a"+string(r))); len(errs) > 0 {
			t.Fatalf("%U: %v", r, errs)
		}
	}
}

// Req
func TestOnlyProseAcceptsAllSpaces(t *testing.T) {
	path := field.NewPath("spec")
	for r := rune(0x80); r <= 0x3000; r++ {
		if !unicode.Is(unicode.Zs, r) {
			continue
		}
		text := "a" + string(r) + "b"
		command := physical.UnitCommandSpec{Command: physical.CommandStart, Reason: text}
		write := []physical.TagWrite{{Tag: "a/b", Value: "1"}}
		assert.Empty(t, ValidateUnitCommand(&physical.UnitCommand{Spec: command}), "%U", r)
		assert.Empty(t, ValidateUnitTags(&physical.UnitTags{Reason: text, Writes: write}), "%U", r)
		assert.Empty(t, validateDescription(text, path), "%U", r)
		assert.Empty(t, validateTexts(map[string]string{"1": text}, physical.DataTypeBool, path), "%U", r)

		command.ID = text
		assert.Len(t, ValidateUnitCommand(&physical.UnitCommand{Spec: command}), 1, "%U in an id", r)
		assert.Len(t, ValidateUnitTags(&physical.UnitTags{Writes: []physical.TagWrite{{Tag: "a/" + text, Value: text}}}), 2, "%U", r)
		alarm := &physical.TagAlarm{In: []string{text}, Instruction: text, Summary: text}
		assert.Len(t, validateAlarm(&physical.Tag{Alarm: alarm}, path), 1, "%U in an alarm", r)
	}
}
