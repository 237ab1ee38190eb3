package channellist

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: F-11
func TestDecodeReadsTheEncodingsOfExcel(t *testing.T) {
	for name, tc := range map[string]struct {
		data, want    string
		isWindows1252 bool
	}{
		"empty file":                         {"", "", false},
		"UTF-8":                              {"°C", "°C", false},
		"UTF-8 with a byte order mark":       {"\uFEFF°C", "°C", false},
		"UTF-16, little endian":              {"\xFF\xFE\xB0\x00C\x00", "°C", false},
		"UTF-16, big endian":                 {"\xFE\xFF\x00\xB0\x00C", "°C", false},
		"UTF-16 without text":                {"\xFF\xFE", "", false},
		"UTF-16 with an odd length":          {"\xFF\xFE1\x00\n", "1", false},
		"UTF-16 with a surrogate pair":       {"\xFF\xFE\x3D\xD8\x27\xDD", "\U0001F527", false},
		"UTF-16 with half a surrogate pair":  {"\xFF\xFE\x3D\xD8,\x001\x00", "\uFFFD,1", false},
		"Windows-1252":                       {"\x80 \x96 \xB0C", "€ – °C", true},
		"Windows-1252 with undefined bytes":  {"\x81\x8D\x8F\x90\x9D1", "\uFFFD\uFFFD\uFFFD\uFFFD\uFFFD1", true},
		"Windows-1252 after a mark of UTF-8": {"\uFEFF\xB0C", "°C", true},
	} {
		text, isWindows1252 := decode([]byte(tc.data))
		assert.Equal(t, tc.want, text, name)
		assert.Equal(t, tc.isWindows1252, isWindows1252, name)
	}
}
