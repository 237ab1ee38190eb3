package physicalrules

import (
	"strconv"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// validateText checks a string that is shown on terminals.
func validateText(path *field.Path, text string, maximum int) field.ErrorList {
	switch {
	case !utf8.ValidString(text):
		return field.ErrorList{field.Invalid(path, strconv.QuoteToASCII(Cut(text)), "must be valid UTF-8")}
	case utf8.RuneCountInString(text) > maximum:
		return field.ErrorList{field.TooLongCharacters(path, Cut(text), maximum)}
	}
	for _, r := range text {
		if !unicode.IsPrint(r) {
			return field.ErrorList{
				field.Invalid(path, strconv.QuoteToASCII(Cut(text)), "must contain only printable characters and spaces"),
			}
		}
	}
	return nil
}

// Cut truncates a string for an error message.
func Cut(text string) string {
	const maximum = 64
	count := 0
	for i := range text {
		count++
		if count > maximum {
			return text[:i] + "…"
		}
	}
	return text
}

// validatePrintable is validateText without a maximum length. It is for fields whose length the generated validation checks.
func validatePrintable(path *field.Path, text string) field.ErrorList {
	return validateText(path, text, len(text))
}

// validateDescription checks the field "description" below parent.
func validateDescription(text string, parent *field.Path) field.ErrorList {
	return validatePrintable(parent.Child("description"), text)
}
