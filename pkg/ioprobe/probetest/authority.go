// Package probetest creates certificates for tests.
package probetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Authority is a CA for tests.
type Authority struct {
	CA          []byte
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// Pair is a certificate and its key in PEM.
type Pair struct{ Certificate, Key []byte }

// NewAuthority creates a CA.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	key := newKey(t)
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "test CA"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(t, err)
	certificate, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &Authority{CA: encode("CERTIFICATE", der), certificate: certificate, key: key}
}

// Issue signs a certificate for a URI and an optional DNS name. It is valid for lifetime.
func (a *Authority) Issue(t testing.TB, dnsName, uri string, lifetime time.Duration) Pair {
	t.Helper()
	key := newKey(t)
	u, err := url.Parse(uri)
	require.NoError(t, err)
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: serial,
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(lifetime),
		URIs:         []*url.URL{u},
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if dnsName != "" {
		template.DNSNames = []string{dnsName}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, &key.PublicKey, a.key)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	return Pair{Certificate: encode("CERTIFICATE", der), Key: encode("PRIVATE KEY", keyDER)}
}

// Namespace issues the certificate of a namespace, like in Secret fieldplane-tls.
func (a *Authority) Namespace(t testing.TB, namespace string) Pair {
	t.Helper()
	return a.Issue(t, authority.ProbeServerName(namespace), authority.NamespaceURI(namespace), time.Hour)
}

// Controllers returns credentials of the controllers.
func (a *Authority) Controllers(t testing.TB) wire.Credentials {
	t.Helper()
	return a.Credentials(t, a.Issue(t, "", authority.ControllersURI, time.Hour))
}

// Credentials returns credentials with a pair that trust this authority.
func (a *Authority) Credentials(t testing.TB, p Pair) wire.Credentials {
	t.Helper()
	c, err := wire.StaticCredentials(a.CA, p.Certificate, p.Key)
	require.NoError(t, err)
	return c
}

// Write writes ca.crt, tls.crt and tls.key to dir.
func (a *Authority) Write(t testing.TB, dir string, p Pair) {
	t.Helper()
	for name, data := range map[string][]byte{"ca.crt": a.CA, "tls.crt": p.Certificate, "tls.key": p.Key} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return key
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
