package texts

import (
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
)

func TestLimitsCountBytesOrRunes(t *testing.T) {
	for _, test := range []struct{ text, cutBytes, shortenBytes, shortenRunes, firstRunes string }{
		{"", "", "", "", ""},
		{"abcde", "abcde", "abcde", "abcde", "abcde"},
		{"abcdef", "abcde", "ab…", "abcd…", "abcde…"},
		{"aößüä", "aöß", "a…", "aößüä", "aößüä"},
		{"äöüäöü", "äö", "ä…", "äöüä…", "äöüäö…"},
		{"a\xff", "a", "a\xff", "a\xff", "a\xff"},
		{"a\xffcdef", "acde", "a…", "a\ufffdcd…", "a\xffcde…"},
	} {
		const limit = 5
		assert.Equal(t, test.cutBytes, CutBytes(test.text, limit))
		assert.Equal(t, test.shortenBytes, ShortenBytes(test.text, limit))
		assert.Equal(t, test.shortenRunes, ShortenRunes(test.text, limit))
		assert.Equal(t, test.firstRunes, FirstRunes(test.text, limit))
	}
}

func TestFilterCountsOnlyAllowedRunes(t *testing.T) {
	for _, test := range []struct{ text, graphic, validGraphic, validPrint string }{
		{"a b", "a b", "a b", "a b"},
		{"\x1bä\n\u202eößü", "äöß", "äöß", "äöß"},
		{"a\u00a0bc", "a\u00a0b", "a\u00a0b", "abc"},
		{"a\xff", "a\ufffd", "a", "a"},
		{"\ufffd", "\ufffd", "", ""},
	} {
		const limit = 3
		assert.Equal(t, test.graphic, FilterRunes(test.text, limit, unicode.IsGraphic))
		assert.Equal(t, test.validGraphic, FilterRunes(test.text, limit, IsValidGraphic))
		assert.Equal(t, test.validPrint, FilterRunes(test.text, limit, IsValidPrint))
	}
}
