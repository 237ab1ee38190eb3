package terminal

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	formula = regexp.MustCompile(`^[-=+@'"＝＋－＠]`)
	// innerFormula matches a formula for a spreadsheet that splits lines at semicolons.
	innerFormula = regexp.MustCompile(`;[ "]*[-=+@＝＋－＠]`)
	signedNumber = regexp.MustCompile(`^[-+][0-9]+([.,][0-9]+)?([eE][-+]?[0-9]+)?$`)
)

// EscapeCell makes a cell of a CSV file harmless in spreadsheets and terminals. It changes only formulas and unprintable texts.
func EscapeCell(cell string) string {
	isFormula := formula.MatchString(strings.TrimLeft(cell, " ")) && !signedNumber.MatchString(cell)
	unprintable := !utf8.ValidString(cell) || strings.ContainsFunc(cell, func(r rune) bool { return !unicode.IsPrint(r) })
	hasFormula := isFormula || innerFormula.MatchString(cell)
	if hasFormula || unprintable {
		return LiteralCell(cell)
	}
	return cell
}

// LiteralCell returns a cell that spreadsheets read as text: an apostrophe, and the text with the escapes of Go.
func LiteralCell(cell string) string {
	quoted := strconv.Quote(cell)
	cell = strings.ReplaceAll(quoted[1:len(quoted)-1], ";", `\x3b`)
	if rest, found := strings.CutSuffix(cell, " "); found {
		cell = rest + `\x20`
	}
	return "'" + cell
}
