package channellist

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// workbook has what the sheets of an xlsx file share. excelize cannot read the file for us: it builds whole rows and merged areas, and
// copies a shared text for each cell, before its caller can count anything.
type workbook struct {
	archive
	// sheets has the names of the sheets, and sheetParts their files.
	sheets, sheetParts []string
	texts              []string
	formats            numberFormats
}

// readWorkbook returns the records of one sheet of an xlsx file.
func (p *parser) readWorkbook(data []byte) ([]record, error) {
	files, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	book := &workbook{archive: archive{&p.budget, files.File}, formats: numberFormats{budget: &p.budget}}
	if err := book.open(); err != nil {
		return nil, err
	}
	switch {
	case len(book.sheets) == 0:
		return nil, errors.New("it has no sheets: save it as xlsx or CSV")
	case p.sheet == "" && slices.Contains(book.sheets, tiaSheet):
		p.sheet = tiaSheet
	case p.sheet == "" && len(book.sheets) > 1:
		p.ask("The workbook has several sheets. Which one has the channels?", "sheet", "<"+strings.Join(book.sheets, "|")+">")
		return nil, nil
	case p.sheet != "" && !slices.Contains(book.sheets, p.sheet):
		return nil, fmt.Errorf("--sheet %s must be one of %q", p.sheet, book.sheets)
	}
	name := cmp.Or(p.sheet, book.sheets[0])
	p.findSectionTable(name)
	return book.readSheet(book.sheetParts[slices.Index(book.sheets, name)])
}

// open reads the names of the sheets, the shared texts and the formats of numbers.
func (w *workbook) open() error {
	root, err := w.relationsOf("")
	if err != nil {
		return err
	}
	main := root.byType["officeDocument"]
	parts, err := w.relationsOf(main)
	if err != nil {
		return err
	}
	err = w.read(main, handlers{"sheet": func(_ *xml.Decoder, sheet xml.StartElement) error {
		name := attribute(sheet, "name")
		w.sheets = append(w.sheets, name)
		w.sheetParts = append(w.sheetParts, parts.byID[attribute(sheet, "id")])
		return w.spend(len(name), textCost)
	}})
	if part, found := parts.byType["sharedStrings"]; found && err == nil {
		err = w.read(part, handlers{"si": func(decoder *xml.Decoder, start xml.StartElement) error {
			var text richText
			err := decoder.DecodeElement(&text, &start)
			w.texts = append(w.texts, text.String())
			return err
		}})
	}
	if part, found := parts.byType["styles"]; found && err == nil {
		err = w.read(part, w.formats.handlers())
	}
	return err
}

// relations has the files to which a file refers.
type relations struct{ byID, byType map[string]string }

func (w *workbook) relationsOf(part string) (relations, error) {
	found := relations{byID: map[string]string{}, byType: map[string]string{}}
	folder, name := path.Split(part)
	return found, w.read(folder+"_rels/"+name+".rels", handlers{"Relationship": func(_ *xml.Decoder, relation xml.StartElement) error {
		target, absolute := strings.CutPrefix(attribute(relation, "Target"), "/")
		if !absolute {
			target = path.Join(folder, target)
		}
		found.byID[attribute(relation, "Id")] = target
		found.byType[path.Base(attribute(relation, "Type"))] = target
		return w.spend(len(target), textCost)
	}})
}

// richText is a text, or its parts with different fonts.
type richText struct {
	Text  string   `xml:"t"`
	Parts []string `xml:"r>t"`
}

// escapedCharacter matches the form in which a workbook stores characters that XML does not allow.
var escapedCharacter = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

func (r richText) String() string {
	return escapedCharacter.ReplaceAllStringFunc(r.Text+strings.Join(r.Parts, ""), func(escaped string) string {
		code, _ := strconv.ParseUint(escaped[2:6], 16, 16)
		return string(rune(code))
	})
}
