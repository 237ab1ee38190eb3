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

// Req: F-12
func TestEachByteIsOneCharacter(t *testing.T) {
	// The other bytes have the numbers of their characters.
	from0x80 := []rune("€\uFFFD‚ƒ„…†‡ˆ‰Š‹Œ\uFFFDŽ\uFFFD\uFFFD‘’“”•–—˜™š›œ\uFFFDžŸ")
	for b := range 256 {
		want := rune(b)
		if b >= 0x80 && b < 0xA0 {
			want = from0x80[b-0x80]
		}
		assert.Equal(t, "ÿ"+string(want), Text([]byte{0xFF, byte(b)}), "byte %#x", b)
	}
}
