package apid

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

const redacted = "***"

// minSecretLength is the length below which a value is not removed, because it may be an ordinary word.
const minSecretLength = 6

// keyMaterial matches strings that look like keys, certificates and tokens, or parts of them.
// Its alternatives are a PEM block, a token of the form ID.SECRET, and 24 or more characters of base64.
var keyMaterial = regexp.MustCompile(`-----BEGIN[\s\S]*?(-----END[^-]*-----|$)|[a-z0-9]{6}\.[a-z0-9]{8,}|[A-Za-z0-9+/_-]{24,}={0,2}`)

// MaxRemarks is the maximum number of a node's remarks on a configuration. It is limited because searching each remark for
// secrets takes time.
const MaxRemarks = 16

// ScrubAll scrubs the first MaxRemarks remarks of a node and omits empty ones.
func ScrubAll(messages []string, configs ...[]byte) []string {
	scrubbed := xslices.Map(messages[:min(len(messages), MaxRemarks)], func(message string) string { return Scrub(message, configs...) })
	return xslices.Filter(scrubbed, func(text string) bool { return text != "" })
}

// Scrub removes from a node's remark all secrets of the configurations and everything that looks like a secret. If a
// configuration is not readable, its secrets are unknown, and Scrub removes the whole
// remark.
func Scrub(message string, configs ...[]byte) string {
	var secrets []string
	for _, config := range configs {
		values, ok := secretValues(config)
		if !ok {
			return ""
		}
		secrets = append(secrets, values...)
	}
	// Replace the longest values first, because one value may contain another.
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		message = strings.ReplaceAll(message, secret, redacted)
	}
	return Clean(keyMaterial.ReplaceAllString(message, redacted))
}

// secretValues returns the values of a configuration that are not public, and their lines.
func secretValues(config []byte) ([]string, bool) {
	settings, err := setting.List(config)
	if err != nil {
		return nil, false
	}
	var secrets []string
	for _, s := range settings {
		if s.IsPublic() {
			continue
		}
		for line := range strings.Lines(s.Value) {
			if line = strings.TrimSpace(line); len(line) >= minSecretLength {
				secrets = append(secrets, line)
			}
		}
	}
	return secrets, true
}
