package setting

import (
	"encoding/base64"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

// A value is certainly secret (IsSecret), certainly public (IsPublic), or neither. For example, the content of a file is neither.
// Its author may put it into an inline patch, but the server never shows it on its own. Package kinds decides this for each
// field. The patterns here find secrets in free text, and under free keys.

// secretWord is the end of the names of secret fields and variables.
const secretWord = `(password|passwd|passphrase|secret|token|(private|preshared|api|auth|access|secret)[-_]?key)`

var (
	// secretField matches paths that end in the name of a secret.
	secretField = regexp.MustCompile(`(?i)(` + secretWord + `|\.auth|\.authorization)$`)
	// secretText matches free text that contains a secret.
	secretText = regexp.MustCompile(strings.Join([]string{
		`PRIVATE KEY-----`,
		// A URL with a password.
		`://[^/@:\s]*:[^/@\s]+@`,
		// An assignment in an environment, a command line, a query or a file. Paths, variables and booleans do not match.
		`(?i:` + secretWord + `)[ \t]*=[ \t]*["']?[^\s"'$/{<][^\s"']{5,}`,
		// A line of YAML or JSON, such as password: "abcdef".
		`(?im:(password|passphrase)["']?:[ \t]+["']?[^\s"'$/{<][^\s"']{5,}["']?,?$)`,
	}, "|"))
	// secretManifest and manifestData together match the manifest of a Kubernetes Secret that has data.
	secretManifest = regexp.MustCompile(`(?m)^kind:[ \t]+["']?Secret["']?$`)
	manifestData   = regexp.MustCompile(`(?m)^(data|stringData):`)

	// noSecret matches strings that are too short or too regular for a secret: booleans, small numbers and durations.
	noSecret = regexp.MustCompile(`^(|true|false|\d{1,3}|(\d{1,3}[hms])+)$`)
)

// IsSecret reports whether a value is a password, a key or a token, or contains one.
func (s Setting) IsSecret() bool {
	if noSecret.MatchString(s.Value) || strings.HasSuffix(s.Path, ".$patch") {
		return false
	}
	if s.Field().Decisions().Values == kinds.Secret {
		return true
	}
	return secretField.MatchString(strings.TrimSuffix(s.Path, "[]")) || containsSecret(s.Value)
}

// Secrets returns the settings that are secret, or that the author of their document has declared secret.
func Secrets(settings []Setting) []Setting {
	declared := map[string]bool{}
	for _, s := range settings {
		document, field := s.split()
		var isSet bool
		if field != "" && field == kinds.EntryOf(s.Field().Kind).SecretFlag && yaml.Unmarshal([]byte(s.Value), &isSet) == nil && isSet {
			declared[document] = true
		}
	}
	return xslices.Filter(settings, func(s Setting) bool {
		document, field := s.split()
		isFlag := field == kinds.EntryOf(s.Field().Kind).SecretFlag
		return s.IsSecret() || declared[document] && !isFlag && !s.IsPublic()
	})
}

func containsSecret(text string) bool {
	// Also search the decoded text, because Talos encodes keys in base64.
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil && secretText.Match(decoded) {
		return true
	}
	for manifest := range strings.SplitSeq(text, "\n---") {
		if secretManifest.MatchString(manifest) && manifestData.MatchString(manifest) {
			return true
		}
	}
	return secretText.MatchString(text)
}

// IsPublic reports whether a value cannot be a secret, because of its field or its form.
func (s Setting) IsPublic() bool {
	switch {
	case s.IsSecret():
		return false
	case s.NamesDocument() || strings.HasSuffix(s.Path, ".$patch"):
		return true // It belongs to the structure of the document.
	case noSecret.MatchString(s.Value) || isAddress(s.Value):
		return true
	case strings.Contains(s.Value, "://") && strings.ContainsAny(s.Value, "?@"):
		return false // The user or the query of a URL can be a token.
	}
	return s.Field().Decisions().Values == kinds.Public
}

// AllPublic reports whether each of the settings is public.
func AllPublic(settings []Setting) bool {
	return !slices.ContainsFunc(settings, func(s Setting) bool { return !s.IsPublic() })
}

// NamesDocument reports whether a setting is the API version, the kind or the name of its document. These are part of all its paths.
func (s Setting) NamesDocument() bool {
	document, field := s.split()
	kind, _, _ := strings.Cut(document, "/")
	header := map[string]string{"apiVersion": "v1alpha1", "kind": kind, "name": s.Name}
	if document == "" || s.Value == "" {
		return false
	}
	return header[field] == s.Value
}

func isAddress(text string) bool {
	if _, err := netip.ParsePrefix(text); err == nil {
		return true
	}
	address, err := netip.ParseAddr(text)
	return err == nil && address.Zone() == ""
}
