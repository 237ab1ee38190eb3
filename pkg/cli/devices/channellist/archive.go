package channellist

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// archive reads the XML files in an xlsx file.
type archive struct {
	*budget
	files []*zip.File
}

// handlers has a function for each element of interest. It may read the content of the element.
type handlers map[string]func(decoder *xml.Decoder, start xml.StartElement) error

// read passes the elements of a file to their handlers.
func (a archive) read(name string, handle handlers) error {
	i := slices.IndexFunc(a.files, func(file *zip.File) bool { return strings.EqualFold(strings.ReplaceAll(file.Name, `\`, "/"), name) })
	if i < 0 {
		return fmt.Errorf("it has no part %.64q: save it as xlsx or CSV", name)
	}
	content, err := a.unpack(a.files[i])
	if err != nil {
		return err
	}
	decoder := xml.NewDecoder(bytes.NewReader(content))
	for {
		token, err := decoder.Token()
		if start, isStart := token.(xml.StartElement); isStart && handle[start.Name.Local] != nil {
			err = handle[start.Name.Local](decoder, start)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (a archive) unpack(file *zip.File) ([]byte, error) {
	size := int(min(file.UncompressedSize64, totalBudget))
	if err := a.spend(size, xmlCost); err != nil {
		return nil, err
	}
	reader, err := file.Open()
	if err != nil {
		return nil, err
	}
	// The reader fails if the file is longer than its declared size, or has a wrong checksum.
	content := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = content.ReadFrom(reader)
	if err := errors.Join(err, reader.Close()); err != nil {
		return nil, err
	}
	markup := bytes.Count(content.Bytes(), []byte("<")) + bytes.Count(content.Bytes(), []byte("="))
	return content.Bytes(), a.spend(markup, markupCost)
}

func attribute(element xml.StartElement, name string) string {
	for _, attribute := range element.Attr {
		if attribute.Name.Local == name {
			return attribute.Value
		}
	}
	return ""
}
