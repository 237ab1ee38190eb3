package channellist

import (
	"archive/zip"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// maxUnpacked is the maximum size in bytes of all files in a workbook, which is a zip archive. It does not bound the memory of excelize
// for a crafted file, because excelize builds a whole line or sheet before the budget can count it.
const maxUnpacked = 32 << 20

var errUnreadable = errors.New("open it in a spreadsheet program, and save only the list in a new xlsx or CSV file")

// unreadable adds advice to a problem that excelize has found. It shortens the problem, which may quote the file.
func unreadable(problem any) error {
	return fmt.Errorf("%s: %w", texts.ShortenRunes(fmt.Sprint(problem), 100), errUnreadable)
}

// readWorkbook returns the records of one sheet of an xlsx file.
func (p *parser) readWorkbook(data []byte) (all []record, err error) {
	defer func() {
		// excelize panics on some invalid files.
		if recover() != nil {
			err = unreadable("it is damaged")
		}
	}()
	// With two equal limits, excelize writes no temporary files.
	book, err := excelize.OpenReader(bytes.NewReader(data), excelize.Options{UnzipSizeLimit: maxUnpacked, UnzipXMLSizeLimit: maxUnpacked})
	if err != nil {
		return nil, unreadable(err)
	}
	defer func() { _ = book.Close() }()
	if err := verifyChecksums(data); err != nil {
		return nil, unreadable(err)
	}
	names := book.GetSheetList()
	switch {
	case len(names) == 0:
		return nil, unreadable("it has no sheets")
	case p.sheet == "" && slices.Contains(names, tiaSheet):
		p.sheet = tiaSheet
	case p.sheet == "" && len(names) > 1:
		p.ask("The workbook has several sheets. Which one has the channels?", "sheet", "<"+strings.Join(names, "|")+">")
		return nil, nil
	case p.sheet != "" && !slices.Contains(names, p.sheet):
		return nil, fmt.Errorf("--sheet %s must be one of %q", p.sheet, names)
	}
	s := &sheet{budget: &p.budget, book: book, name: cmp.Or(p.sheet, names[0])}
	// The name of the sheet may name the Modbus table of its lines, like the title of a section.
	p.rememberSectionTable(s.name)
	for _, step := range []func() error{s.readRows, s.inspectCells, s.repeatMergedCells} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	for _, row := range s.rows {
		all = appendRecord(all, row)
	}
	return all, nil
}

// verifyChecksums finds damage that could change an address or a factor. excelize ignores the checksums of the archive.
func verifyChecksums(data []byte) error {
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return err
	}
	for _, file := range archive.File {
		content, err := file.Open()
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, io.LimitReader(content, maxUnpacked))
		if err := errors.Join(err, content.Close()); err != nil {
			return err
		}
	}
	return nil
}

// sheet collects the cells of one sheet of a workbook.
type sheet struct {
	*budget
	book *excelize.File
	name string
	// rows has the lines that have cells, in their order.
	rows []record
}

// readRows reads each line twice: as the file stores it, and as a spreadsheet shows it.
func (s *sheet) readRows() error {
	storedRows, storedErr := s.book.Rows(s.name)
	shownRows, shownErr := s.book.Rows(s.name)
	if err := cmp.Or(storedErr, shownErr); err != nil {
		return unreadable(err)
	}
	for line := 1; storedRows.Next() && shownRows.Next(); line++ {
		stored, storedErr := storedRows.Columns(excelize.Options{RawCellValue: true})
		shown, shownErr := shownRows.Columns()
		if err := cmp.Or(storedErr, shownErr); err != nil {
			return unreadable(err)
		}
		if len(stored) == 0 {
			continue
		}
		if err := s.spend(1, lineCost); err != nil {
			return err
		}
		row := record{line: line, cells: shown, shown: map[int]string{}}
		for index, value := range stored {
			// inspectCells sorts out the texts and dates. A whole number without a format is the same in any type of cell.
			_, err := strconv.ParseFloat(value, 64)
			if text := row.at(index); err == nil && (text != value || atoi(value) < 0) {
				row.shown[index] = strings.TrimSpace(text)
			}
			if err := cmp.Or(s.set(&row, index, value), s.spend(len(row.shown[index]), textCost)); err != nil {
				return err
			}
		}
		s.rows = append(s.rows, row)
	}
	if err := cmp.Or(storedRows.Close(), shownRows.Close()); err != nil {
		return unreadable(err)
	}
	return nil
}

// shownAddress returns the text that an address shows, such as "0100" or "40001.10". But if the cell's format only hides, rounds or groups
// the digits, it returns the value.
func shownAddress(value, shown string) string {
	storedNumber, _ := strconv.ParseFloat(value, 64)
	shownNumber, err := strconv.ParseFloat(strings.ReplaceAll(shown, ",", ""), 64)
	if err != nil {
		return cmp.Or(shown, value)
	}
	// Rounding changes a number by less than 1, except in scientific notation. With a larger difference, the format shows another number,
	// for example 1 as 40001. The author then means the shown number.
	roundedOrGrouped := shownNumber != storedNumber || strings.Contains(shown, ",")
	if strings.Contains(shown, "E") || roundedOrGrouped && math.Abs(shownNumber-storedNumber) < 1 {
		return value
	}
	return shown
}

// inspectCells looks up the cells whose text is not enough: numbers and empty cells.
func (s *sheet) inspectCells() error {
	if err := s.spendOnGaps(s.rows); err != nil {
		return err
	}
	width := maxWidth(s.rows)
	for i := range s.rows {
		row := &s.rows[i]
		for index := range width {
			name, err := excelize.CoordinatesToCellName(index+1, row.line)
			switch {
			case err != nil:
				return unreadable(err)
			case row.isNumber(index):
				err = s.readNumber(row, index, name)
			case row.at(index) == "":
				err = s.markUncomputedFormula(row, index, name)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// readNumber gives a number cell its stored value. It unmarks the other cells that store digits: texts, booleans and dates.
func (s *sheet) readNumber(row *record, index int, name string) error {
	kind, err := s.book.GetCellType(s.name, name)
	if err != nil {
		return unreadable(err)
	}
	isNumber := kind == excelize.CellTypeNumber || kind == excelize.CellTypeUnset
	switch {
	case kind == excelize.CellTypeBool, isNumber && row.shown[index] != row.cells[index] && s.isDate(name):
		// Spreadsheets turn a typed 1/10 or 4-6 into a date. Its count of days must not become a factor.
		row.cells[index] = row.shown[index]
	case isNumber:
		value, _ := strconv.ParseFloat(row.cells[index], 64)
		return s.set(row, index, strconv.FormatFloat(rounded(value), 'f', -1, 64))
	}
	delete(row.shown, index)
	return nil
}

// formatLiteral matches the parts of a number format whose letters are no placeholders: "mA", [Red], \m or General.
var formatLiteral = regexp.MustCompile(`"[^"]*"|\[[^\]]*\]|[\\_*].|(?i:general)`)

// isDate reports whether a cell has the format of a date or a time.
func (s *sheet) isDate(name string) bool {
	id, idErr := s.book.GetCellStyle(s.name, name)
	style, err := s.book.GetStyle(id)
	switch {
	case idErr != nil || err != nil:
		return false
	case style.CustomNumFmt != nil:
		return strings.ContainsAny(formatLiteral.ReplaceAllString(*style.CustomNumFmt, ""), "dmyhsDMYHS")
	}
	// These are the built-in formats for dates and times (ECMA-376, part 1, 18.8.30).
	return lineSet{{14, 22}, {27, 36}, {45, 47}, {50, 58}, {71, 81}}.has(style.NumFmt)
}

// markUncomputedFormula writes "=FORMULA" into a cell whose formula has no saved result. Otherwise it would count as empty.
func (s *sheet) markUncomputedFormula(row *record, index int, name string) error {
	// Unlike Rows, GetCellValue reports a damaged cell. Inside a merged area, it returns the value of the area.
	value, valueErr := s.book.GetCellValue(s.name, name, excelize.Options{RawCellValue: true})
	formula, formulaErr := s.book.GetCellFormula(s.name, name)
	if err := cmp.Or(valueErr, formulaErr); err != nil {
		return unreadable(err)
	}
	if value != "" || formula == "" {
		return nil
	}
	return s.set(row, index, "="+formula)
}

// repeatMergedCells repeats the text of a merged area in each of its lines, in the first column of the area.
func (s *sheet) repeatMergedCells() error {
	const withoutValues = true
	areas, err := s.book.GetMergeCells(s.name, withoutValues)
	if err != nil {
		return unreadable(err)
	}
	for _, area := range areas {
		left, top, startErr := excelize.CellNameToCoordinates(area.GetStartAxis())
		_, bottom, endErr := excelize.CellNameToCoordinates(area.GetEndAxis())
		if err := cmp.Or(startErr, endErr); err != nil {
			return unreadable(err)
		}
		index := left - 1 // excelize counts columns from 1.
		if err := s.fillDown(index, top, bottom); err != nil {
			return err
		}
	}
	return nil
}

// fillDown copies the cell at an index from the line top to the lines below it, up to and including bottom.
func (s *sheet) fillDown(index, top, bottom int) error {
	start, hasTop := slices.BinarySearchFunc(s.rows, top, func(row record, line int) int { return row.line - line })
	var source record // s.rows lacks the top line if it is empty.
	if hasTop {
		source = s.rows[start]
		start++
	}
	for i := start; i < len(s.rows) && s.rows[i].line <= bottom; i++ {
		if err := cmp.Or(s.set(&s.rows[i], index, source.at(index)), s.spend(len(source.shown[index]), textCost)); err != nil {
			return err
		}
		delete(s.rows[i].shown, index)
		if source.isNumber(index) {
			s.rows[i].shown[index] = source.shown[index]
		}
	}
	return nil
}

// set stores a cell, and adds missing cells before it. It charges all of them to the budget.
func (s *sheet) set(row *record, index int, text string) error {
	missing := max(0, index+1-len(row.cells))
	if err := cmp.Or(s.spend(max(1, missing), cellCost), s.spend(len(text), textCost)); err != nil {
		return err
	}
	row.cells = append(row.cells, make([]string, missing)...)
	row.cells[index] = text
	return nil
}
