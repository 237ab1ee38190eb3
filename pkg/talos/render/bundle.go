package render

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/multidoc"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

const redacted = "***"

const (
	// minSecretLength is the length below which a value is not redacted, because it may be an ordinary word.
	minSecretLength = 6
	// A token has the form ID.SECRET, with these lengths.
	tokenIDLength        = 6
	minTokenSecretLength = 8
)

var errNotABundle = errorf("the secrets bundle must be the YAML output of `talosctl gen secrets`")

// ParseBundle parses a secrets bundle, the YAML output of `talosctl gen secrets`, and checks that it is complete. Its errors
// contain no secrets.
func ParseBundle(data []byte) (*secrets.Bundle, error) {
	if plainyaml.CheckDocuments(data) != nil {
		return nil, errNotABundle
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	bundle := &secrets.Bundle{}
	if err := decoder.Decode(bundle); err != nil {
		return nil, errNotABundle
	}
	// Refuse a second document.
	if err := decoder.Decode(&yaml.Node{}); !errors.Is(err, io.EOF) {
		return nil, errNotABundle
	}
	// Talos needs a clock for the certificates that it creates.
	bundle.Clock = secrets.NewClock()
	if err := bundle.Validate(&newestContract); err != nil {
		return nil, errorf("the secrets bundle is incomplete: %s", Redact(oneLine(err), bundle))
	}
	return bundle, nil
}

// GenerateBundle creates the secrets bundle of a new cluster, like `talosctl gen secrets`.
func GenerateBundle(talosVersion string) ([]byte, error) {
	contract, err := parseContract(talosVersion)
	if err != nil {
		return nil, errorf("%w", err)
	}
	bundle, err := secrets.NewBundle(secrets.NewClock(), contract)
	if err != nil {
		return nil, errorf("%w", err)
	}
	return yaml.Marshal(bundle)
}

// BundleMaterial returns all values of a bundle in all forms in which they could appear in a text: plain, as base64, and for
// certificates and keys each line. Tests search for them in events, conditions and logs.
func BundleMaterial(bundle *secrets.Bundle) []string {
	if bundle == nil {
		return nil
	}
	var values []string
	if c := bundle.Cluster; c != nil {
		values = append(values, c.ID, c.Secret)
	}

	if s := bundle.Secrets; s != nil {
		values = append(values, s.BootstrapToken, s.AESCBCEncryptionSecret, s.SecretboxEncryptionSecret)
	}
	if t := bundle.TrustdInfo; t != nil {
		values = append(values, t.Token)
	}
	if c := bundle.Certs; c != nil {
		for _, pair := range []*x509.PEMEncodedCertificateAndKey{c.Etcd, c.K8s, c.K8sAggregator, c.OS} {
			if pair != nil {
				values = append(values, pemForms(pair.Crt)...)
				values = append(values, pemForms(pair.Key)...)
			}
		}
		if c.K8sServiceAccount != nil {
			values = append(values, pemForms(c.K8sServiceAccount.Key)...)
		}
	}

	// The second half of a token is a secret by itself, because Talos checks only that half.
	for _, value := range slices.Clone(values) {
		if id, secret, _ := strings.Cut(value, "."); len(id) == tokenIDLength && len(secret) >= minTokenSecretLength {
			values = append(values, secret)
		}
	}
	values = slices.DeleteFunc(values, func(v string) bool { return len(v) < minSecretLength })
	// Sort the longest values first, because one value may contain another.
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) })
	return slices.Compact(values)
}

func pemForms(data []byte) []string {
	forms := []string{string(data), base64.StdEncoding.EncodeToString(data)}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "-----") {
			forms = append(forms, line)
		}
	}
	return forms
}

// HasKeys reports whether a configuration contains the key of the cluster's OS CA. Only control plane machines have it.
func HasKeys(config []byte, bundle *secrets.Bundle) bool {
	if !hasOSCA(bundle) || len(bundle.Certs.OS.Key) == 0 {
		return false
	}
	provider, _, _, err := multidoc.Load(config)
	if err != nil {
		return false
	}
	machine := rawOf(provider).MachineConfig
	hasCA := machine != nil && machine.MachineCA != nil
	return hasCA && bytes.Equal(machine.MachineCA.Key, bundle.Certs.OS.Key)
}

// hasOSCA reports whether a bundle, which may be nil, has the CA of the Talos API.
func hasOSCA(bundle *secrets.Bundle) bool {
	hasCertificates := bundle != nil && bundle.Certs != nil
	return hasCertificates && bundle.Certs.OS != nil
}

// hasPostQuantumCA reports whether the CA of the Talos API has an ML-DSA key, which Talos can read since 1.15.
func hasPostQuantumCA(bundle *secrets.Bundle) bool {
	if !hasOSCA(bundle) {
		return false
	}
	certificate, err := bundle.Certs.OS.GetCert()
	return err == nil && secrets.IsPQC(certificate)
}

// Redact removes all values of a bundle from a text. It also removes the beginning of a value at the end of the text, because strings from
// nodes may be truncated.
func Redact(text string, bundle *secrets.Bundle) string {
	values := BundleMaterial(bundle)
	for _, value := range values {
		text = strings.ReplaceAll(text, value, redacted)
	}
	// Ignore shorter beginnings, because ordinary words can end with them.
	const minPrefixLength = 8
	longestPrefix := 0
	for _, value := range values {
		for n := min(len(value)-1, len(text)); n >= minPrefixLength && n > longestPrefix; n-- {
			if strings.HasSuffix(text, value[:n]) {
				longestPrefix = n
			}
		}
	}
	if longestPrefix > 0 {
		text = text[:len(text)-longestPrefix] + redacted
	}
	return text
}

// oneLine converts a machinery error with several lines and bullets to one line, for conditions and events.
func oneLine(err error) string {
	// A line that ends with a colon introduces the next one.
	return strings.ReplaceAll(strings.Join(errorLines(err), "; "), ":; ", ": ")
}

// errorLines returns the lines of a machinery error, without bullets.
func errorLines(err error) []string {
	var lines []string
	for line := range strings.Lines(err.Error()) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "* ")
		// Remove the number of errors.
		for _, count := range []string{" error occurred:", " errors occurred:"} {
			if before, ok := strings.CutSuffix(line, count); ok {
				line = strings.TrimRight(before, "0123456789")
			}
		}
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
