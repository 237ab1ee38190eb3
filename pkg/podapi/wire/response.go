package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
)

// maxValues limits the number of values in one document, counted by its commas. Three bytes of JSON ("{},") can take hundreds of bytes of
// memory. A probe with 1000 IOModules needs 20,000 values, a runtime with 20,000 lost tags 240,000.
const maxValues = 400_000

// ReadResponse decodes a whole response of at most limit bytes. Users who can edit the namespace control the pod, and this process serves
// all namespaces. So both the text and the decoded value are limited.
func ReadResponse(body io.Reader, limit int, into any) error {
	var text bytes.Buffer
	n, err := text.ReadFrom(io.LimitReader(body, int64(limit)+1))
	switch {
	case err != nil:
		return err
	case n > int64(limit):
		return fmt.Errorf("exceeds %d MiB", limit>>20)
	}
	return decode(text.Bytes(), into)
}

// decode decodes one document.
func decode(text []byte, into any) error {
	if n := bytes.Count(text, []byte{','}); n > maxValues {
		return fmt.Errorf("has %d values, the maximum is 400,000", n)
	}
	return json.Unmarshal(text, into)
}
