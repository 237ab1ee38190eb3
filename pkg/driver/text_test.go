package driver

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: F-12
func TestStringsLoseNoCharacter(t *testing.T) {
	for raw, want := range map[string]string{"Größe": "Größe", "Gr\xf6\xdfe": "Größe", "\x80/kWh": "€/kWh", "a\x81": "a\uFFFD"} {
		assert.Equal(t, want, Text([]byte(raw)))
	}
	for b := 0x80; b <= 0xFF; b++ {
		// The soft hyphen is invisible.
		if b != 0xAD {
			assert.Len(t, []rune(Printable([]byte{'a', byte(b)}, 10)), 2, "byte %#x", b)
		}
	}
}
