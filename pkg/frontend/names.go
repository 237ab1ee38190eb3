package frontend

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
	"k8s.io/apimachinery/pkg/util/validation"
)

// spellings has the letters that are more than an ASCII letter with an accent, each followed by its spelling.
const spellings = "ä ae ö oe ü ue ß ss æ ae ø oe œ oe å aa ð d þ th đ d ħ h ı i ł l " +
	"а a б b в v г g ґ g д d е e є ie ж zh з z и i і i ј j к k л l м m н n о o п p р r с s т t у u ф f " +
	"х kh ц ts ч ch ш sh щ shch ъ  ы y ь  э e ю iu я ia"

// ObjectName returns a valid name for an object, or "": "Härteofen 2" gives "haerteofen-2". If the text has letters without a Latin
// spelling, the name ends with a hash, so that such texts do not all get the same name.
func ObjectName(text string) string {
	text = strings.ToLower(norm.NFC.String(text))
	spell := strings.NewReplacer(strings.Split(spellings, " ")...)
	var name strings.Builder
	lost := false
	for _, r := range text {
		if !unicode.In(r, unicode.Letter, unicode.Digit) {
			name.WriteByte('-')
			continue
		}
		// The decomposition separates the accents, and can reveal another letter with a spelling: ё becomes е.
		for _, part := range spell.Replace(strings.ToLower(norm.NFKD.String(spell.Replace(string(r))))) {
			if 'a' <= part && part <= 'z' || '0' <= part && part <= '9' {
				name.WriteRune(part)
			} else if !unicode.IsMark(part) {
				lost = true
			}
		}
	}
	if lost {
		return withSuffix(name.String(), shortHash(text))
	}
	return withSuffix(name.String(), "")
}

// withSuffix joins a name and a suffix with a hyphen, and shortens the name so that both fit into the name of an object.
func withSuffix(name, suffix string) string {
	name = strings.TrimRight(name[:min(len(name), validation.DNS1123SubdomainMaxLength-len(suffix)-1)], "-.")
	return strings.Trim(name+"-"+suffix, "-")
}

// shortHash returns six hexadecimal digits that differ for different texts.
func shortHash(texts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", texts))
	return fmt.Sprintf("%x", sum[:3])
}

// checkName returns an error if a user's text is not a valid name for an object of a kind.
func checkName(kind, text string) error {
	if len(validation.IsDNS1123Subdomain(text)) == 0 {
		return nil
	}
	problem := fmt.Sprintf("%q is not the name of a %s: use only lower-case letters, digits, hyphens and dots", text, kind)
	if name := ObjectName(text); name != "" {
		problem += ", such as " + name
	}
	return NewError(problem, "Correct the name.")
}
