package terminal

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Spreadsheets execute a cell that begins with =, +, - or @ as a formula. Exported cells contain texts from devices and users, so the
// functions in this file put an apostrophe before each formula (CSV injection). The text itself stays as it was typed.
const (
	formulaSign   = `[-+@＋－＠]`
	formulaEquals = `[=＝]`
)

var (
	// formula matches the beginning of a formula. It also matches a quote, which could be mistaken for the apostrophe that we add.
	formula = regexp.MustCompile(`^\pZ*(?:['"]|` + formulaSign + `|` + formulaEquals + `)`)
	// innerFormula matches a formula after a semicolon, as in "a;=1". In some locales, spreadsheets begin a new cell there, even between
	// quotes. After a space, a sign begins ordinary text, as in "Frost; -5 °C", unless a function call or a link to a program follows.
	// The group that has matched ends where the formula begins.
	innerFormula = regexp.MustCompile(`;(?:(['"]*)` + formulaSign +
		`|([\pZ'"]*)(?:` + formulaEquals + `|` + formulaSign + `[^;]*(?:[\pL\pN]\(|\|)))`)
	// signedNumber matches a number such as -1.5. It begins like a formula, but is harmless and must stay a number.
	signedNumber = regexp.MustCompile(`^[-+][0-9]+([.,][0-9]+)?([eE][-+]?[0-9]+)?$`)
	// characterCode matches the codes that escapeControls writes.
	characterCode = regexp.MustCompile(`\\(x[0-9a-f]{2}|u[0-9a-f]{4}|U[0-9a-f]{8})`)
)

// EscapeCell makes a cell of a CSV file harmless in spreadsheets and terminals. It changes only formulas and control characters.
func EscapeCell(text string) string {
	isFormula := formula.MatchString(text) && !signedNumber.MatchString(text)
	if isFormula || escapeControls(text) != text {
		return LiteralCell(text)
	}
	return replaceInnerPrefixes(text, addApostrophe)
}

// LiteralCell is EscapeCell, but always begins with an apostrophe, so that spreadsheets read the cell as text.
func LiteralCell(text string) string {
	return "'" + replaceInnerPrefixes(escapeControls(text), addApostrophe)
}

// ReversibleCell is LiteralCell for a file that UnescapeCell reads again. It also escapes a backslash that looks like the code of a
// character.
func ReversibleCell(text string) string {
	return LiteralCell(characterCode.ReplaceAllString(text, `\x5c$1`))
}

// UnescapeCell reverses ReversibleCell.
func UnescapeCell(cell string) string {
	text, isLiteral := strings.CutPrefix(cell, "'")
	text = replaceInnerPrefixes(text, func(prefix string) string { return strings.TrimSuffix(prefix, "'") })
	if !isLiteral {
		return text
	}
	return characterCode.ReplaceAllStringFunc(text, func(code string) string {
		if character, err := strconv.Unquote(`"` + code + `"`); err == nil {
			return character
		}
		return code
	})
}

func addApostrophe(prefix string) string { return prefix + "'" }

// replaceInnerPrefixes replaces the text from each semicolon to the formula that follows it.
func replaceInnerPrefixes(text string, replace func(prefix string) string) string {
	return innerFormula.ReplaceAllStringFunc(text, func(match string) string {
		at := innerFormula.FindStringSubmatchIndex(match)
		start := max(at[3], at[5])
		return replace(match[:start]) + match[start:]
	})
}

// escapeControls writes invalid bytes and invisible characters as codes, such as \x1b. The server accepts none of them in a reason or a
// description. So a cell has no tab and no line break at which a spreadsheet could split it.
func escapeControls(text string) string {
	var escaped strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		invalid := r == utf8.RuneError && size == 1
		switch {
		case unicode.IsGraphic(r) && !invalid:
			escaped.WriteString(text[:size])
		case size == 1:
			fmt.Fprintf(&escaped, `\x%02x`, text[0])
		default:
			escaped.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
		text = text[size:]
	}
	return escaped.String()
}

// CSV returns the lines of a CSV file. Unlike encoding/csv, it also quotes cells with a semicolon, because LibreOffice can split at
// semicolons and commas together. The cells must be escaped.
func CSV(rows [][]string) []byte {
	var out []byte
	for _, row := range rows {
		for i, cell := range row {
			if i > 0 {
				out = append(out, ',')
			}
			if strings.ContainsAny(cell, `,;"`) || strings.TrimSpace(cell) != cell {
				cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
			}
			out = append(out, cell...)
		}
		out = append(out, '\n')
	}
	return out
}
