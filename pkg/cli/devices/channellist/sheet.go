package channellist

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"
)

// sheet collects the lines of a sheet that have text, in their order.
type sheet struct {
	*workbook
	rows []record
	// line and column are the position of the last cell, from 1.
	line, column int
}

type sheetCell struct {
	Position string   `xml:"r,attr"`
	Type     string   `xml:"t,attr"`
	Style    int      `xml:"s,attr"`
	Value    string   `xml:"v"`
	Formula  *string  `xml:"f"`
	Inline   richText `xml:"is"`
}

var errDamaged = errors.New("it is damaged: open it in a spreadsheet program, and save it again")

func (w *workbook) readSheet(part string) ([]record, error) {
	s := &sheet{workbook: w}
	err := w.read(part, handlers{"row": s.beginRow, "c": s.readCell, "mergeCell": s.fillMerged})
	if err := errors.Join(err, w.formats.close()); err != nil {
		return nil, err
	}
	var all []record
	for _, row := range s.rows {
		all = appendRecord(all, row.line, row.cells)
	}
	return all, nil
}

func (s *sheet) beginRow(_ *xml.Decoder, row xml.StartElement) error {
	line := s.line + 1
	if number := attribute(row, "r"); number != "" {
		line = atoi(strings.TrimSpace(number))
	}
	if line <= s.line {
		return errDamaged
	}
	s.line = line
	s.column = 0
	return nil
}

func (s *sheet) readCell(decoder *xml.Decoder, start xml.StartElement) error {
	var cell sheetCell
	err := decoder.DecodeElement(&cell, &start)
	s.column++
	if cell.Position != "" && err == nil {
		s.column, _, err = position(cell.Position)
	}
	if err != nil {
		return err
	}
	text, err := s.textOf(cell)
	if err != nil || text == "" {
		return err
	}
	if len(s.rows) == 0 || s.rows[len(s.rows)-1].line != s.line {
		if err := s.spend(1, lineCost); err != nil {
			return err
		}
		s.rows = append(s.rows, record{line: s.line})
	}
	return s.set(&s.rows[len(s.rows)-1], s.column, text)
}

func (s *sheet) textOf(cell sheetCell) (string, error) {
	switch {
	case cell.Type == "inlineStr":
		return cmp.Or(cell.Inline.String(), cell.Value), nil
	case cell.Value == "" && cell.Formula != nil:
		// A formula without a saved result is not an empty cell.
		return "=" + *cell.Formula, nil
	case cell.Value == "":
		return "", nil
	case cell.Type == "s":
		index := atoi(strings.TrimSpace(cell.Value))
		if index < 0 || index >= len(s.texts) {
			return "", errDamaged
		}
		return s.texts[index], nil
	case cell.Type == "b":
		return map[bool]string{false: "FALSE", true: "TRUE"}[cell.Value == "1" || cell.Value == "true"], nil
	case cell.Type == "" || cell.Type == "n":
		return s.formats.text(cell.Value, cell.Style)
	}
	return cell.Value, nil
}

// set pays for a cell and for the empty ones before it, and stores it.
func (s *sheet) set(row *record, column int, text string) error {
	missing := max(0, column-len(row.cells))
	if err := cmp.Or(s.spend(max(1, missing), cellCost), s.spend(len(text), textCost)); err != nil {
		return err
	}
	row.cells = append(row.cells, make([]string, missing)...)
	row.cells[column-1] = text
	return nil
}

// fillMerged repeats a merged cell in each of its lines. The merged areas follow the cells in the file.
func (s *sheet) fillMerged(_ *xml.Decoder, area xml.StartElement) error {
	first, last, _ := strings.Cut(attribute(area, "ref"), ":")
	column, top, firstErr := position(first)
	_, bottom, lastErr := position(cmp.Or(last, first))
	if err := cmp.Or(firstErr, lastErr); err != nil {
		return err
	}
	i, found := slices.BinarySearchFunc(s.rows, top, func(row record, line int) int { return row.line - line })
	text := ""
	if found {
		text = s.rows[i].at(column - 1)
		i++
	}
	for ; i < len(s.rows) && s.rows[i].line <= bottom; i++ {
		if err := s.set(&s.rows[i], column, text); err != nil {
			return err
		}
	}
	return nil
}

// position returns the numbers of a name such as B7, from 1.
func position(name string) (column, line int, err error) {
	if column, line, err = excelize.CellNameToCoordinates(name); err != nil || column < 1 {
		return 0, 0, fmt.Errorf("cell %.16q: %w", name, errDamaged)
	}
	return column, line, nil
}
