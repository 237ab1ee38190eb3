// Package notice prepares texts for conditions and Events.
package notice

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Max is the maximum length of a text in bytes. The API refuses longer Events.
const Max = 1000

const more = "…"

// details are the parts of errors that differ at each try. The slow pattern is applied only to a text that contains the mark.
var details = []struct {
	mark    string
	pattern *regexp.Regexp
	instead string
}{
	// The local address of a connection: its port is another one each time.
	{"->", regexp.MustCompile(`[\w.:%\[\]]+:\d+->`), ""},
	// A certificate that is not valid now.
	{"current time ", regexp.MustCompile(`current time \S+ is `), "now is "},
	// Modbus TCP numbers its messages.
	{"transaction id ", regexp.MustCompile(`transaction id '\d+' does not match request '\d+'`),
		"transaction id does not match the request"},
}

// Stable returns a text without details that differ at each try. Otherwise each retry writes the status again. Logs have the details.
func Stable(text string) string {
	for _, detail := range details {
		if strings.Contains(text, detail.mark) {
			text = detail.pattern.ReplaceAllString(text, detail.instead)
		}
	}

	return text
}

// Bounded returns a stable text of at most Max bytes.
func Bounded(text string) string {
	return Cut(Stable(text), Max)
}

// Cut returns a text of at most limit bytes.
func Cut(text string, limit int) string {
	if len(text) <= limit {
		return text
	}

	return strings.ToValidUTF8(text[:limit-len(more)], "") + more
}

// Redacted returns a bounded text without the secrets of a bundle. Errors should not contain secrets. This is the last check (T-15).
func Redacted(text string, bundle *secrets.Bundle) string {
	return Bounded(render.Redact(text, bundle))
}

// Sentence returns a text that begins with a capital letter.
func Sentence(text string) string { return prose.Capitalize(text) }

// Nameplate limits an identity to printable characters and the length that drivers use. A pod in the namespace of a tenant reports it.
func Nameplate(identity v1alpha1.DeviceIdentity) *v1alpha1.DeviceIdentity {
	for _, text := range []*string{&identity.Vendor, &identity.Product, &identity.Serial, &identity.Revision} {
		*text = Printable(*text, plantconfig.MaxIdentityField)
	}
	return &identity
}

// Printable returns at most limit characters of a text, without control characters.
func Printable(text string, limit int) string {
	kept := 0
	return strings.Map(func(r rune) rune {
		printable := unicode.IsPrint(r) && r != unicode.ReplacementChar
		if !printable || kept == limit {
			return -1
		}
		kept++
		return r
	}, text)
}
