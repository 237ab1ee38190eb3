package terminal

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Spreadsheets execute a cell that begins with =, +, - or @ as a formula. Exported cells contain texts from devices and users, so the
// functions in this file escape such cells (CSV injection).
var (
	// formula matches the first character of a formula, also in its full-width form. It also matches a leading quote, which could hide
	// a formula or be mistaken for the apostrophe that LiteralCell adds.
	formula = regexp.MustCompile(`^[-=+@'"＝＋－＠]`)
	// innerFormula matches a formula after a semicolon, as in "a;=1". In some locales, spreadsheets begin a new cell at a semicolon.
	innerFormula = regexp.MustCompile(`;[ "]*[-=+@＝＋－＠]`)
	// signedNumber matches a number such as -1.5. It begins like a formula, but is harmless and must stay a number.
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
	// Drop the outer quotes, and escape semicolons so that no spreadsheet splits the cell.
	cell = strings.ReplaceAll(quoted[1:len(quoted)-1], ";", `\x3b`)
	// Escape a final space, because "device import" trims the spaces around a cell.
	if rest, found := strings.CutSuffix(cell, " "); found {
		cell = rest + `\x20`
	}
	return "'" + cell
}
