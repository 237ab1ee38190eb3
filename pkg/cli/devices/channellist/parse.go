// Package channellist reads and writes channel lists in common vendor formats (requirements F-07, F-10). It never guesses: anything that
// could change a value is understood, or becomes a Question. The ask methods do not prompt. They record a Question and parsing continues.
// The user answers with flags in the next run.
//
// A file becomes records (text.go, workbook.go, studio.go). Each column gets a meaning (header.go, meanings.go, columns.go). Each line
// becomes a channel (row.go, address.go, encoding.go, scaling.go, rawspan.go, siemens.go). checks.go, remarks.go and rawremark.go look for
// contradictions. budget.go limits time and memory.
package channellist

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// List is the content of a file.
type List struct {
	// Channels is empty while there are questions.
	Channels []v1alpha1.Channel
	// Addressing is Reference if the list has reference numbers such as 40001.
	Addressing v1alpha1.ModbusAddressing
	Columns    []Column
	// Notes report conclusions, and lines that are left out.
	Notes     []string
	Questions []Question
}

// Column reports how a column was understood.
type Column struct {
	Position, Header, Meaning, Examples string
}

// Question is an ambiguity that the user must resolve.
type Question struct {
	// Lines is empty for a question about the whole list.
	Lines []int
	Text  string
	// Flag and Answer settle the question. Answer contains a placeholder in angle brackets.
	Flag, Answer string
}

func (q Question) String() string {
	if len(q.Lines) == 0 {
		return q.Text
	}
	return "line " + texts.ShortenRunes(FormatLines(q.Lines), 30) + ": " + q.Text
}

// parser reads one list. It does not stop at an ambiguity: it records a Question and continues, so that the user gets all questions at
// once.
type parser struct {
	Options
	budget
	// typeAnswers, skipped and overrides are the parsed flags --type, --skip-lines and --set.
	typeAnswers map[string]string
	skipped     lineSet
	overrides   []override

	header  record
	rows    []record
	columns []*column
	decimal decimal
	// exported is true for a list that Format has written. Such a list needs no questions about its notation.
	exported bool
	// kepware is true for an export of the OPC server Kepware, and workbook for an xlsx file.
	kepware  bool
	workbook bool
	// width is the usual number of cells in a line.
	width int
	// sectionTable is the table that the last title names.
	sectionTable string
	// listRemark and sectionRemark are what titles say about raw values. The section begins at the index sectionStart of entries.
	listRemark    rawRemark
	sectionRemark rawRemark
	sectionStart  int
	// addressUses counts the lines of each address.
	addressUses map[string]int
	// blockOffsets has the offset of the last line of each data block.
	blockOffsets map[string]int

	entries []*entry
	list    List
	// questionIndex has the index in list.Questions for the text, flag and answer of each question.
	questionIndex map[[3]string]int
	// lineNotes has the lines to which each note applies.
	lineNotes map[string][]int
}

// Parse reads a list. It returns an error for a wrong option or an unreadable file.
func Parse(data []byte, o Options) (List, error) {
	return parseWithBudget(data, o, budget{})
}

func parseWithBudget(data []byte, o Options, b budget) (List, error) {
	p := &parser{
		Options:       o,
		budget:        b,
		typeAnswers:   map[string]string{},
		addressUses:   map[string]int{},
		blockOffsets:  map[string]int{},
		questionIndex: map[[3]string]int{},
		lineNotes:     map[string][]int{},
	}
	if err := p.readOptions(); err != nil {
		return List{}, err
	}
	all, err := p.readRecords(data)
	if err != nil || len(p.list.Questions) > 0 {
		return p.list, err
	}
	if err := p.findHeader(all); err != nil {
		return List{}, err
	}
	if isTagTable(p.header) && !p.isS7() {
		p.ask("The file is a TIA Portal tag table. Only S7 can read its addresses", "protocol", "<s7>")
		return p.list, nil
	}
	if err := p.findColumns(); err != nil {
		return List{}, err
	}
	if p.column(columnAddress) != nil {
		if err := p.readRows(); err != nil {
			return List{}, err
		}
	}
	p.makeNamesUnique()
	p.checkOverlaps()
	if err := p.validate(); err != nil {
		return List{}, err
	}
	return p.result(), nil
}

// The first bytes of a file show its format.
const (
	zipSignature = "PK\x03\x04"       // xlsx
	oleSignature = "\xD0\xCF\x11\xE0" // xls, or encrypted xlsx
)

// readRecords returns the lines of a CSV or xlsx file, except those of --skip-lines.
func (p *parser) readRecords(data []byte) (all []record, err error) {
	switch {
	case bytes.HasPrefix(data, []byte(zipSignature)):
		p.workbook = true
		if all, err = p.readWorkbook(data); err != nil {
			return nil, fmt.Errorf("cannot read the workbook: %w", err)
		}
	case bytes.HasPrefix(data, []byte(oleSignature)), bytes.HasPrefix(data, []byte("%PDF")):
		return nil, errors.New("the file is PDF, xls or encrypted: save the list as xlsx or CSV")
	default:
		if all, err = p.readText(data); err != nil {
			return nil, err
		}
	}
	if err := p.spendOnGaps(all); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(row record) bool { return p.skipped.has(row.line) })
	if slices.ContainsFunc(all, isStudioHeader) {
		return p.convertStudio(all), nil
	}
	return all, nil
}

func (p *parser) result() List {
	for _, c := range p.columns {
		p.list.Columns = append(p.list.Columns, c.summary())
	}
	for _, text := range slices.Sorted(maps.Keys(p.lineNotes)) {
		p.note(text + ": line " + FormatLines(p.lineNotes[text]))
	}
	if len(p.list.Questions) > 0 {
		p.list.Channels = nil
	} else {
		p.noteMissingRange()
	}
	// An answer for --set begins with the lines of its question, which are complete only now: "7-9:factor=<VALUE>".
	for i, question := range p.list.Questions {
		if question.Flag == "set" {
			p.list.Questions[i].Answer = FormatLines(question.Lines) + ":" + question.Answer
		}
	}
	return p.list
}

func (p *parser) note(text string) { p.list.Notes = append(p.list.Notes, text) }

func (p *parser) noteLine(line int, text string) { p.lineNotes[text] = append(p.lineNotes[text], line) }

// ask adds a question, or adds lines to an equal question.
func (p *parser) ask(text, flag, answer string, lines ...int) {
	key := [3]string{text, flag, answer}
	i, found := p.questionIndex[key]
	if !found {
		i = len(p.list.Questions)
		p.questionIndex[key] = i
		p.list.Questions = append(p.list.Questions, Question{Text: text, Flag: flag, Answer: answer})
	}
	p.list.Questions[i].Lines = append(p.list.Questions[i].Lines, lines...)
}

func (p *parser) isModbus() bool { return p.Protocol == v1alpha1.ProtocolModbus }
