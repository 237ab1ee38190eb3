package channellist

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// entry is a line of the list while it is converted to a channel. Methods such as readType fill the channel from the cells.
//
// They look up a cell by its meaning, which is the purpose of its column, such as columnFactor. If a cell is not clear, they call one of
// the ask methods.
type entry struct {
	*parser
	row      record
	channel  v1alpha1.Channel
	encoding encoding
	location location
	// registers is the size of the value, or 0 while it is unknown.
	registers int
	// awaitsAnswer is set if the channel depends on an open question.
	awaitsAnswer bool
	// asksForSpan is set if one of these questions is about the rawSpan.
	asksForSpan bool
	// scaledSpan has the values to which the raw span is scaled, or nil without one.
	scaledSpan *span
}

// source finds the line's raw text for a meaning, which is the purpose of a column. Some meanings have alternatives: a list can state a
// factor also as a divisor. The results are the text, the alternative that was found, and its column.
//
// The last --set for the line wins over the file. The column is nil for a value from --set, and if the list has no such column.
func (e *entry) source(m meaning) (string, meaning, *column) {
	for _, o := range slices.Backward(e.overrides) {
		if o.lines.has(e.row.line) && slices.Contains(m.group(), o.meaning) {
			return o.value, o.meaning, nil
		}
	}
	if c := e.column(m); c != nil {
		return c.cell(e.row), c.meaning, c
	}
	return "", m, nil
}

// cell returns the line's text for a meaning or one of its alternatives.
//
// If the user still has to explain the column, its text cannot be interpreted. cell then returns "", and sets awaitsAnswer as a side
// effect, so that later checks do not report the value as missing.
func (e *entry) cell(m meaning) string {
	text, _, c := e.source(m)
	unclear := c != nil && c.unclear
	// Addresses are read anyway, so that the other questions about the line are found.
	needsAnswer := text != "" && m != columnAddress
	if unclear && needsAnswer {
		e.awaitsAnswer = true
		return ""
	}
	if !e.exported && isLiteral(text) {
		text = strings.TrimSpace(text)
	}
	return terminal.UnescapeCell(text)
}

// variant returns the alternative of a meaning that the line has. For columnFactor, that may be columnDivisor.
func (e *entry) variant(m meaning) meaning {
	_, actual, _ := e.source(m)
	return actual
}

// isAnswered reports whether the text for a meaning comes from --set or --cell.
func (e *entry) isAnswered(m meaning) bool {
	text, _, c := e.source(m)
	if c == nil {
		return text != ""
	}
	_, replaced := c.replacements[printable(e.row.at(c.index))]
	return replaced
}

// askCell asks for another text for a cell, and for all equal cells of its column.
func (e *entry) askCell(m meaning, problem string) {
	text, actual, c := e.source(m)
	if c == nil || text == "" {
		e.askLine(actual, fmt.Sprintf("%s %q %s", actual, text, problem))
		return
	}
	key := c.key
	// Name the column by its position if its header has a colon, because --cell COLUMN:TEXT=NEW is split at the first colon.
	if strings.Contains(key, ":") {
		key = c.position()
	}
	e.awaitsAnswer = true
	e.ask(fmt.Sprintf("%q in column %q %s", texts.ShortenRunes(text, 40), c.key, problem),
		"cell", key+":"+printable(e.row.at(c.index))+"=<"+strings.ToUpper(string(actual))+">", e.row.line)
}

// askLine asks for a value for this line.
func (e *entry) askLine(m meaning, problem string) {
	e.awaitsAnswer = true
	e.ask(problem, "set", string(m)+"=<VALUE>", e.row.line)
}

// askToConfirmColumn asks for the meaning of a column, unless the user has chosen it.
func (e *entry) askToConfirmColumn(m meaning, question string) {
	text, _, c := e.source(m)
	unconfirmed := c != nil && !c.confirmed
	if unconfirmed && text != "" {
		e.awaitsAnswer = true
		e.askColumn(c, question)
	}
}

// lookUp translates a cell with a map of known words, and reports whether the map has the word. For an unknown word, it records a question
// with the text problem. An empty cell causes no question.
func lookUp[T any](e *entry, m meaning, words map[string]T, problem string) (T, bool) {
	text := e.cell(m)
	value, found := words[normalize(text)]
	if !found && text != "" {
		e.askCell(m, problem)
	}
	return value, found
}
