package channellist

import (
	"cmp"
	"encoding/xml"
	"math"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

const (
	// maxFormatCode is the length in bytes of the longest format: Excel allows 255 characters.
	maxFormatCode = 1024
	// formatCost is for each different format, and formatByteCost for each byte of the format of each cell.
	formatCost     = 256 << 10
	formatByteCost = 64
	scratchSheet   = "Sheet1"
	scratchCell    = "A1"
)

// numberFormats shows numbers as a spreadsheet does. It formats each number in an empty workbook.
type numberFormats struct {
	*budget
	// ids has the id of the format of each style, and codes the formats that are not built in.
	ids   []int
	codes map[int]string

	scratch *excelize.File
	// scratchStyles has the styles of scratch by the id of their format.
	scratchStyles map[int]int
}

// handlers read the styles of a workbook.
func (f *numberFormats) handlers() handlers {
	f.codes = map[int]string{}
	type format struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	return handlers{
		"numFmts": func(decoder *xml.Decoder, start xml.StartElement) error {
			var list struct {
				Formats []format `xml:"numFmt"`
			}
			err := decoder.DecodeElement(&list, &start)
			for _, format := range list.Formats {
				f.codes[format.ID] = format.Code
			}
			return err
		},
		"cellXfs": func(decoder *xml.Decoder, start xml.StartElement) error {
			var list struct {
				Styles []format `xml:"xf"`
			}
			err := decoder.DecodeElement(&list, &start)
			for _, style := range list.Styles {
				f.ids = append(f.ids, style.ID)
			}
			return err
		},
	}
}

// text returns the text that a cell shows, such as "0100" or a date. If the format only rounds a number, it returns all digits.
func (f *numberFormats) text(stored string, style int) (string, error) {
	value, err := strconv.ParseFloat(stored, 64)
	if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
		return stored, nil
	}
	digits := strconv.FormatFloat(rounded(value), 'f', -1, 64)
	if style <= 0 || style >= len(f.ids) || f.isGeneral(f.ids[style]) {
		return digits, nil
	}
	// excelize copies the text for each digit that it adds.
	if err := f.spend(len(digits), len(digits)); err != nil {
		return "", err
	}
	shown, err := f.show(value, f.ids[style])
	if err != nil || shown == "" || shown == stored {
		return cmp.Or(shown, digits), err
	}
	visible, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSpace(shown), ",", ""), 64)
	isClose := err == nil && math.Abs(visible-value) < 1
	if isClose && (visible != value || thousands.MatchString(shown)) {
		return digits, nil
	}
	return shown, nil
}

func (f *numberFormats) isGeneral(id int) bool {
	code, custom := f.codes[id]
	return strings.EqualFold(code, "General") || (id == 0 && !custom)
}

func (f *numberFormats) show(value float64, id int) (shown string, err error) {
	defer func() {
		// excelize trusts the format.
		if recover() != nil {
			err = errDamaged
		}
	}()
	length := len(f.codes[id])
	if length > maxFormatCode {
		return "", errDamaged
	}
	style, err := f.scratchStyle(id)
	// excelize parses the format for each cell, and copies a token for each of its characters.
	if err := cmp.Or(err, f.spend(1+length, formatByteCost+length)); err != nil {
		return "", err
	}
	if err := f.scratch.SetCellFloat(scratchSheet, scratchCell, value, -1, 64); err != nil {
		return "", err
	}
	if err := f.scratch.SetCellStyle(scratchSheet, scratchCell, scratchCell, style); err != nil {
		return "", err
	}
	return f.scratch.GetCellValue(scratchSheet, scratchCell)
}

func (f *numberFormats) scratchStyle(id int) (int, error) {
	if style, found := f.scratchStyles[id]; found {
		return style, nil
	}
	if err := f.spend(1, formatCost); err != nil {
		return 0, err
	}
	if f.scratch == nil {
		f.scratch = excelize.NewFile()
		f.scratchStyles = map[int]int{}
	}
	format := &excelize.Style{NumFmt: id}
	if code := f.codes[id]; code != "" {
		format = &excelize.Style{CustomNumFmt: &code}
	}
	style, err := f.scratch.NewStyle(format)
	f.scratchStyles[id] = style
	return style, err
}

func (f *numberFormats) close() error {
	if f.scratch == nil {
		return nil
	}
	return f.scratch.Close()
}
