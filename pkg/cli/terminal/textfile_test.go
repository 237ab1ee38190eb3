package terminal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
)

// Req: F-11
func TestMarkOrValidUTF8DecidesTheEncoding(t *testing.T) {
	for data, want := range map[string]string{
		"": "", "°C": "°C", "\uFEFF°C": "°C", "\uFFFD": "\uFFFD", "\xFF\xFE": "",
		"\xFF\xFE\xB0\x00C\x00": "°C", "\xFE\xFF\x00\xB0\x00C": "°C", "\xFF\xFE\x3D\xD8\x27\xDD": "\U0001F527",
	} {
		for _, named := range []encoding.Encoding{nil, charmap.Windows1251} {
			text, err := DecodeText([]byte(data), named)
			assert.NoError(t, err, "%q", data)
			assert.Equal(t, want, string(text))
		}
	}
}

// Req: F-11
func TestInvalidBytesAreReportedWithTheirLine(t *testing.T) {
	for _, data := range []string{"a\r\n\xB0C", "\uFEFFa\n\xB0C", "\xFF\xFE\n\x00\x3D\xD8,\x00", "\xFF\xFE\n\x00a"} {
		_, err := DecodeText([]byte(data), nil)
		assert.ErrorIs(t, err, ErrEncoding, "%q", data)
		assert.ErrorContains(t, err, "line 2 ", "%q", data)
	}
}
