// Package notice prepares strings for conditions and Events.
package notice

import (
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// Max is the maximum length of a text in bytes. The API refuses longer Events.
const Max = 1000

// volatileParts are the parts of errors that differ at each try. The slow pattern is applied only to a text that contains the mark.
var volatileParts = []struct {
	mark        string
	pattern     *regexp.Regexp
	replacement string
}{
	// The local address of a connection has a new port each time: "10.0.0.1:51234->10.0.0.2:502" becomes "10.0.0.2:502".
	{"->", regexp.MustCompile(`[\w.:%\[\]]+:\d+->`), ""},
	// The error for an expired certificate has the time: "current time 2026-01-02T03:04:05Z is after" becomes "now is after".
	{"current time ", regexp.MustCompile(`current time \S+ is `), "now is "},
	// Modbus TCP numbers its messages.
	{"transaction id ", regexp.MustCompile(`transaction id '\d+' does not match request '\d+'`),
		"transaction id does not match the request"},
}

// Stable returns a text without details that differ at each try. Otherwise each retry writes the status again. Logs have the details.
func Stable(text string) string {
	for _, detail := range volatileParts {
		if strings.Contains(text, detail.mark) {
			text = detail.pattern.ReplaceAllString(text, detail.replacement)
		}
	}

	return text
}

// Bounded returns a stable text of at most Max bytes.
func Bounded(text string) string {
	return texts.ShortenBytes(Stable(text), Max)
}

// Redacted returns a bounded text without the secrets of a bundle. Errors should not contain secrets. This is the last check.
func Redacted(text string, bundle *secrets.Bundle) string {
	return Bounded(render.Redact(text, bundle))
}

// Sentence returns a text that begins with a capital letter.
func Sentence(text string) string { return prose.Capitalize(text) }

// Nameplate limits an identity to printable characters and the length that drivers use. The identity is untrusted, because a pod in the
// namespace of a tenant reports it.
func Nameplate(identity v1alpha1.DeviceIdentity) *v1alpha1.DeviceIdentity {
	for _, text := range []*string{&identity.Vendor, &identity.Product, &identity.Serial, &identity.Revision} {
		// Stored baselines have no other space than U+0020.
		*text = texts.FilterRunes(*text, plantconfig.MaxIdentityField, texts.IsValidPrint)
	}
	return &identity
}

// Printable returns at most limit characters of a text, without control characters.
func Printable(text string, limit int) string {
	return texts.FilterRunes(text, limit, texts.IsValidGraphic)
}
