package apid

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestStringsFromTheNetworkAreCleaned(t *testing.T) {
	for in, want := range map[string]string{
		"  PowerEdge R650 \x00":           "PowerEdge R650",
		"a\x1b[31mred\nline":              "a[31mredline",
		"ARK\u202e3534\u200b\u2028\ufeff": "ARK3534",
		"caf\xe9":                         "caf",
		"Größe":                           "Größe",
		strings.Repeat("x", 1000):         strings.Repeat("x", MaxText),
		strings.Repeat("x", 255) + "ö":    strings.Repeat("x", 255),
	} {
		assert.Equal(t, want, Clean(in), "%q", in)
	}
}
