package physicalrules

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// ValidateText checks a string that is compared or parsed, and shown on terminals. Its only space is U+0020, because others look the same.
func ValidateText(path *field.Path, text string, maximum int) field.ErrorList {
	return validateCharacters(path, text, maximum, unicode.IsPrint)
}

// ValidateReason checks a reason or a note. It accepts all kinds of spaces, such as no-break and full-width ones.
func ValidateReason(path *field.Path, text string) field.ErrorList {
	return validateCharacters(path, text, maxReason, unicode.IsGraphic)
}

// CleanReason returns a reason that ValidateReason accepts. It replaces each run of other characters by a space, and truncates the text.
func CleanReason(text string) string {
	parts := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) })
	characters := []rune(strings.Join(parts, " "))
	return string(characters[:min(len(characters), maxReason)])
}

func validateCharacters(path *field.Path, text string, maximum int, allowed func(rune) bool) field.ErrorList {
	switch {
	case !utf8.ValidString(text):
		return field.ErrorList{field.Invalid(path, strconv.QuoteToASCII(Cut(text)), "must be valid UTF-8")}
	case utf8.RuneCountInString(text) > maximum:
		return field.ErrorList{field.TooLongCharacters(path, Cut(text), maximum)}
	}
	for _, r := range text {
		if !allowed(r) {
			return field.ErrorList{
				field.Invalid(path, strconv.QuoteToASCII(Cut(text)), "must contain only printable characters and spaces"),
			}
		}
	}
	return nil
}

// ValidateEncoding refuses a text with U+FFFD. kubectl sends that character for the bytes of a file that are not UTF-8.
func ValidateEncoding(path *field.Path, text string) field.ErrorList {
	if !strings.ContainsRune(text, utf8.RuneError) {
		return nil
	}
	return field.ErrorList{field.Invalid(path, Cut(text), "has lost a character (U+FFFD): restore it, and save the file as UTF-8")}
}

// Cut truncates a string for an error message.
func Cut(text string) string {
	const maximum = 64
	return texts.FirstRunes(text, maximum)
}

// validatePrintable checks a help text or a caption, which may have all kinds of spaces. The generated validation checks its length.
func validatePrintable(path *field.Path, text string) field.ErrorList {
	return validateCharacters(path, text, len(text), unicode.IsGraphic)
}

// validateDescription checks the field "description" below parent.
func validateDescription(text string, parent *field.Path) field.ErrorList {
	return validatePrintable(parent.Child("description"), text)
}
