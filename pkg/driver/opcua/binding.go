package opcua

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// BindingSuffix is the suffix of a binding's key. "press.endpoints" binds the credential "press". Each line names a server that may receive
// it, as opc.tcp://host:port or as sha256: with the thumbprint of the server's certificate.
const BindingSuffix = ".endpoints"

// thumbprintPrefix starts a line with a certificate's thumbprint.
const thumbprintPrefix = "sha256:"

// binding lists the servers that may receive a credential, according to its owner. Users who write IOModules choose the endpoint, the
// security policy and the trusted certificate, so these must not decide where a credential is sent.
type binding struct {
	key string
	// endpoint reports whether the binding names the endpoint of this device.
	endpoint bool
	// thumbprints are SHA-256, in lower-case hex.
	thumbprints map[string]bool
}

// parseBinding parses the binding of a credential for the server at hostPort. It ignores invalid lines.
func parseBinding(key, hostPort string, text []byte) binding {
	b := binding{key: key, thumbprints: map[string]bool{}}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if thumbprint, ok := strings.CutPrefix(strings.ToLower(line), thumbprintPrefix); ok {
			thumbprint = strings.ReplaceAll(thumbprint, ":", "")
			if raw, err := hex.DecodeString(thumbprint); err == nil && len(raw) == sha256.Size {
				b.thumbprints[thumbprint] = true
			}
			continue
		}
		if named, err := ParseEndpoint(line); err == nil && named == hostPort {
			b.endpoint = true
		}
	}
	return b
}

// readBinding reads the binding of the configured credential. It returns an error if no server with this configuration can match, so that
// the server is not contacted.
func readBinding(c Config, hostPort string, get func(key string) ([]byte, error)) (binding, error) {
	text, err := get(c.CredentialsKey + BindingSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return binding{}, err
	}
	b := parseBinding(c.CredentialsKey, hostPort, text)
	// Without security, a thumbprint can only protect a password that is encrypted for a trusted certificate.
	encryptsPassword := c.Identity != Certificate && c.trustsCertificate()
	switch {
	case b.endpoint:
		return b, nil
	case len(b.thumbprints) == 0:
		return b, b.refuse("this endpoint", "opc.tcp://"+hostPort)
	case c.SecurityPolicy == PolicyNone && !encryptsPassword:
		return b, b.refuse("this endpoint, and with security policy None no server proves its certificate", "opc.tcp://"+hostPort)
	}
	return b, nil
}

// allows checks the certificate that the server must prove before it receives the credential.
func (b binding) allows(server *x509.Certificate) error {
	// Without a key, there is no credential to protect. If the binding names the endpoint, it accepts any certificate there.
	if b.key == "" || b.endpoint {
		return nil
	}
	if presented := thumbprint(server.Raw); !b.thumbprints[presented] {
		return b.refuse("this server", thumbprintPrefix+presented)
	}
	return nil
}

func (b binding) refuse(what, line string) error {
	return &driver.Error{Reason: driver.ReasonCredentialsNotBound, Err: fmt.Errorf(
		"credentials %q are not bound to %s. If you trust it with them, add the line %s to key %q of Secret fieldplane-device-credentials",
		b.key, what, line, b.key+BindingSuffix)}
}
