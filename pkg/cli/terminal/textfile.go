package terminal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding marks a text with bytes that are invalid in its encoding.
var ErrEncoding = errors.New("save the file as UTF-8")

// ReadFile returns the bytes of a file of at most maxMiB. If stdin is not nil, the name "-" stands for it.
func ReadFile(name string, stdin io.Reader, maxMiB int) ([]byte, error) {
	in := stdin
	if name != "-" || stdin == nil {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	// Pipes and devices have no size that could be checked first.
	data, err := io.ReadAll(io.LimitReader(in, int64(maxMiB)<<20+1))
	if len(data) > maxMiB<<20 {
		return nil, fmt.Errorf("%s is larger than %d MiB", name, maxMiB)
	}
	return data, err
}

// ReadText is ReadFile followed by DecodeText, for a file that must be Unicode.
func ReadText(name string, stdin io.Reader, maxMiB int) ([]byte, error) {
	data, err := ReadFile(name, stdin, maxMiB)
	if err != nil {
		return nil, err
	}
	text, err := DecodeText(data, nil)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return text, err
}

// DecodeText returns UTF-8 without a byte order mark. Such a mark or valid UTF-8 decides the encoding. Otherwise the encoding that the
// user has named applies, which may be nil. With ErrEncoding, it still returns the text, as kubectl would read it.
func DecodeText(data []byte, named encoding.Encoding) ([]byte, error) {
	isUTF8 := utf8.Valid(data)
	if isUTF8 || named == nil {
		named = unicode.UTF8
	}
	// The decoders return no errors: they replace invalid bytes with U+FFFD.
	text, _, _ := transform.Bytes(unicode.BOMOverride(named.NewDecoder()), data)
	if at := bytes.IndexRune(text, utf8.RuneError); at >= 0 && !isUTF8 {
		return text, fmt.Errorf("line %d has a character in another encoding: %w", bytes.Count(text[:at], []byte("\n"))+1, ErrEncoding)
	}
	return text, nil
}
