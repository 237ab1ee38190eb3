package opcua

import (
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// trust has the trusted certificates.
type trust struct {
	// thumbprint is the SHA-1 or SHA-256 of the trusted certificate in lower-case hexadecimal.
	thumbprint   string
	certificates []*x509.Certificate
}

// configured reports whether anything is trusted.
func (t trust) configured() bool { return t.thumbprint != "" || len(t.certificates) > 0 }

// maxServerCertificates is how many certificates are tried with a server.
const maxServerCertificates = 4

// serverCertificates returns the trusted certificates that may belong to the server itself, and not to a CA.
func (t trust) serverCertificates() []*x509.Certificate {
	var matching []*x509.Certificate
	for _, certificate := range t.certificates {
		ofServer := !certificate.IsCA || len(t.certificates) == 1
		pinned := t.thumbprint == "" || t.pins(certificate.Raw)
		if ofServer && len(matching) < maxServerCertificates && pinned {
			matching = append(matching, certificate)
		}
	}
	return matching
}

// pins reports whether the thumbprint belongs to a certificate.
func (t trust) pins(certificate []byte) bool {
	sha1Sum := sha1.Sum(certificate)
	sha256Sum := sha256.Sum256(certificate)
	return t.thumbprint == hex.EncodeToString(sha256Sum[:]) || t.thumbprint == hex.EncodeToString(sha1Sum[:])
}

// parseTrusted parses trusted PEM certificates.
func parseTrusted(pemData []byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for rest := pemData; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, errors.New("it has an invalid certificate: " + unreadable(err))
		}
		all = append(all, certificate)
	}
	if len(all) == 0 {
		return nil, errors.New("it has no PEM certificate")
	}
	return all, nil
}

// verify checks the certificate or chain that the server presents, and returns the server's certificate. A pinned certificate is trusted
// even if it has expired.
func (t trust) verify(presented []byte, now time.Time) (*x509.Certificate, error) {
	leaf := leafOf(presented)
	if len(leaf) == 0 {
		return nil, &driver.Error{Reason: driver.ReasonCertificateUntrusted, Err: errors.New("the server presents no certificate")}
	}
	certificate, err := x509.ParseCertificate(leaf)
	if err != nil {
		return nil, untrusted(leaf, "the server's certificate cannot be read: "+unreadable(err))
	}
	if t.thumbprint != "" {
		if t.pins(leaf) {
			return certificate, nil
		}
		return nil, untrusted(leaf, "the server's certificate is not the pinned one")
	}
	roots := x509.NewCertPool()
	intermediates := x509.NewCertPool()
	for _, trusted := range t.certificates {
		if trusted.Equal(certificate) {
			return certificate, nil
		}
		if trusted.IsCA {
			roots.AddCert(trusted)
		}
	}
	for rest := presented[len(leaf):]; len(rest) > 0; {
		next := leafOf(rest)
		if issuer, err := x509.ParseCertificate(next); err == nil {
			intermediates.AddCert(issuer)
		}
		rest = rest[len(next):]
	}
	if len(t.certificates) == 0 {
		return nil, untrusted(leaf, "the module trusts no certificate yet")
	}
	// Do not compare host names: the server may have several addresses.
	if _, err := certificate.Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}); err != nil {
		return nil, untrusted(leaf, "the server's certificate is not trusted")
	}
	return certificate, nil
}

// maxSubject is the maximum length of a certificate's subject.
const maxSubject = 256

// identifyCertificate describes a certificate, which may be invalid.
func identifyCertificate(certificate []byte) *driver.Certificate {
	described := &driver.Certificate{Thumbprint: thumbprint(certificate)}
	if parsed, err := x509.ParseCertificate(certificate); err == nil {
		described.Subject = clip(parsed.Subject.String(), maxSubject)
		described.ExpiresAt = parsed.NotAfter.UTC()
	}
	return described
}

// maxUnreadable limits the error of an invalid certificate.
const maxUnreadable = 120

// unreadable returns the error of an invalid certificate without control characters.
func unreadable(err error) string {
	return clip(strings.TrimPrefix(err.Error(), "x509: "), maxUnreadable)
}

// untrusted returns the error for an untrusted server certificate. It has the thumbprint, so that the operator can compare and pin it.
func untrusted(leaf []byte, cause string) *driver.Error {
	return &driver.Error{
		Reason: driver.ReasonCertificateUntrusted,
		Err:    fmt.Errorf("%s; its SHA-256 thumbprint is %s", cause, thumbprint(leaf)),
	}
}
