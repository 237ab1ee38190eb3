// Package authority is the certificate authority of the installation. It defines which
// certificates exist, their names and their lifetimes.
//
// It imports no Kubernetes client or server code, which would make io-probe larger.
package authority

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// Lifetime is how long the authority itself is valid.
	Lifetime = 10 * 365 * 24 * time.Hour
	// ServingLifetime is how long the API server's serving certificate is
	// valid.
	ServingLifetime = 365 * 24 * time.Hour
	// ControllersLifetime is how long the client certificate of the server's
	// controllers is valid.
	ControllersLifetime = 90 * 24 * time.Hour
	// NamespaceLifetime is how long a namespace's probe certificate is valid.
	NamespaceLifetime = 90 * 24 * time.Hour

	// clockSkew is the maximum difference between clocks: a peer whose clock is late must
	// accept a new certificate.
	clockSkew = 5 * time.Minute
)

const (
	certificateBlock = "CERTIFICATE"
	privateKeyBlock  = "PRIVATE KEY"
)

// KeyPair is a certificate and its private key, both PEM-encoded.
type KeyPair struct {
	CertPEM []byte
	KeyPEM  []byte
}

// Authority signs the certificates of an installation: those of the API server, of its
// controllers and of the probes in all namespaces. It is safe for concurrent use. A new
// CA can replace the current one at any time.
type Authority struct{ current atomic.Pointer[generation] }

// generation is the state of an Authority.
type generation struct {
	cert *x509.Certificate
	key  crypto.Signer
	// trusted are the certificates of all trusted CAs, including this one, newest
	// first.
	trusted []*x509.Certificate
}

func authorityOf(cert *x509.Certificate, key crypto.Signer) *Authority {
	a := &Authority{}
	a.current.Store(&generation{cert: cert, key: key, trusted: []*x509.Certificate{cert}})
	return a
}

// New creates an authority with a new ECDSA P-256 key, valid from now.
func New(now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create the CA's key: %w", err)
	}
	template := &x509.Certificate{
		// The time in the name distinguishes two CAs in the output of openssl.
		Subject:               pkix.Name{CommonName: "fieldplane-ca@" + now.UTC().Format(time.RFC3339)},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(Lifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the CA's certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create the CA's certificate: %w", err)
	}
	return authorityOf(cert, key), nil
}

// Load reads an authority from a KeyPair. Its errors never contain the data.
func Load(pair KeyPair) (*Authority, error) {
	cert, err := parseCertificate(pair.CertPEM)
	if err != nil {
		return nil, fmt.Errorf("the CA's certificate: %w", err)
	}
	if !cert.IsCA {
		return nil, errors.New("the CA's certificate: is not a CA certificate")
	}
	key, err := parseKey(pair.KeyPEM)
	if err != nil {
		return nil, fmt.Errorf("the CA's key: %w", err)
	}
	if !sameKey(cert, key) {
		return nil, errors.New("the CA's key does not belong to its certificate")
	}
	return authorityOf(cert, key), nil
}

// Trust adds other trusted CAs, PEM-encoded: the predecessor or the successor of this
// one.
func (a *Authority) Trust(others ...[]byte) error {
	ca := *a.current.Load()
	ca.trusted = slices.Clone(ca.trusted)
	for _, other := range others {
		cert, err := parseCertificate(other)
		if err != nil {
			return fmt.Errorf("a CA's certificate: %w", err)
		}
		if !slices.ContainsFunc(ca.trusted, cert.Equal) {
			ca.trusted = append(ca.trusted, cert)
		}
	}
	// Sort the certificates, so that all replicas return the same bundle.
	slices.SortFunc(ca.trusted, func(x, y *x509.Certificate) int {
		if order := y.NotBefore.Compare(x.NotBefore); order != 0 {
			return order
		}
		return bytes.Compare(x.Raw, y.Raw)
	})
	a.current.Store(&ca)
	return nil
}

// Become replaces the state of this authority by that of another one.
func (a *Authority) Become(other *Authority) { a.current.Store(other.current.Load()) }

// KeyPair returns the authority's certificate and key for Load.
func (a *Authority) KeyPair() (KeyPair, error) {
	ca := a.current.Load()
	return encode(ca.cert.Raw, ca.key)
}

// CertificatePEM returns the certificate of the CA that signs.
func (a *Authority) CertificatePEM() []byte { return encodeCertificate(a.current.Load().cert.Raw) }

// TrustPEM returns the certificates of all trusted CAs, for peers and for the caBundle of
// the APIServices.
func (a *Authority) TrustPEM() []byte {
	return xslices.FlatMap(a.current.Load().trusted, func(cert *x509.Certificate) []byte { return encodeCertificate(cert.Raw) })
}

// Pool returns the certificates of TrustPEM as a pool.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range a.current.Load().trusted {
		pool.AddCert(cert)
	}
	return pool
}

// Made returns when the authority was created.
func (a *Authority) Made() time.Time { return a.current.Load().cert.NotBefore.Add(clockSkew) }

// NotAfter returns when the authority's certificate expires.
func (a *Authority) NotAfter() time.Time { return a.current.Load().cert.NotAfter }

// Expired reports whether the authority's certificate has expired.
func (a *Authority) Expired(now time.Time) bool { return !now.Before(a.current.Load().cert.NotAfter) }

// Aging reports whether less than a third of the authority's lifetime is left. It must
// then be replaced.
func (a *Authority) Aging(now time.Time) bool {
	return a.current.Load().cert.NotAfter.Sub(now) < Lifetime/3
}

// Leaf defines a certificate: its names, usages and lifetime.
type Leaf struct {
	CommonName string
	DNSNames   []string
	IPs        []net.IP
	URI        *url.URL
	Usages     []x509.ExtKeyUsage
	Lifetime   time.Duration
}

// Issue creates a new key and signs a certificate for it. The certificate does not
// outlive the authority.
func (a *Authority) Issue(now time.Time, leaf Leaf) (KeyPair, error) {
	ca := a.current.Load()
	if !now.Before(ca.cert.NotAfter) {
		return KeyPair{}, fmt.Errorf("issue a certificate for %s: the CA has expired on %s",
			leaf.CommonName, ca.cert.NotAfter.Format(time.RFC3339))
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return KeyPair{}, fmt.Errorf("create a key for %s: %w", leaf.CommonName, err)
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: leaf.CommonName},
		DNSNames:              leaf.DNSNames,
		IPAddresses:           leaf.IPs,
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              times.Earlier(now.Add(leaf.Lifetime), ca.cert.NotAfter),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           leaf.Usages,
		BasicConstraintsValid: true,
	}
	if leaf.URI != nil {
		template.URIs = []*url.URL{leaf.URI}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, key.Public(), ca.key)
	if err != nil {
		return KeyPair{}, fmt.Errorf("issue a certificate for %s: %w", leaf.CommonName, err)
	}
	return encode(der, key)
}

// Due returns why a certificate must be renewed, or "". A certificate is valid if this
// authority has signed it, it has all names and usages of the leaf, and more than a third
// of its lifetime is left.
func (a *Authority) Due(now time.Time, pair KeyPair, leaf Leaf) string {
	ca := a.current.Load().cert
	cert, err := parseCertificate(pair.CertPEM)
	if err != nil {
		return "the certificate " + err.Error()
	}
	key, err := parseKey(pair.KeyPEM)
	if err != nil {
		return "the key " + err.Error()
	}
	if !sameKey(cert, key) {
		return "the key does not belong to the certificate"
	}
	if err := cert.CheckSignatureFrom(ca); err != nil {
		return "the certificate is not from the installation's CA"
	}
	for _, name := range leaf.DNSNames {
		if cert.VerifyHostname(name) != nil {
			return "the certificate lacks the name " + name
		}
	}
	for _, ip := range leaf.IPs {
		if cert.VerifyHostname(ip.String()) != nil {
			return "the certificate lacks the address " + ip.String()
		}
	}
	if leaf.URI != nil && !hasOnlyURI(cert, leaf.URI) {
		return "the certificate lacks the URI " + leaf.URI.String()
	}
	for _, usage := range leaf.Usages {
		if !slices.Contains(cert.ExtKeyUsage, usage) {
			return "the certificate lacks a usage"
		}
	}
	if now.Before(cert.NotBefore) {
		return "the certificate is from the future"
	}
	// Shortly before the authority expires, no certificate can have a third of its usual
	// lifetime left. Renewing it would not help.
	remaining := cert.NotAfter.Sub(now)
	worthRenewing := remaining < leaf.Lifetime/3 && cert.NotAfter.Before(ca.NotAfter)
	if remaining <= 0 || worthRenewing {
		return "the certificate ends on " + cert.NotAfter.UTC().Format(time.RFC3339)
	}
	return ""
}

func hasOnlyURI(cert *x509.Certificate, uri *url.URL) bool {
	return len(cert.URIs) == 1 && cert.URIs[0].String() == uri.String()
}

func sameKey(cert *x509.Certificate, key crypto.Signer) bool {
	public, ok := cert.PublicKey.(*ecdsa.PublicKey)
	return ok && public.Equal(key.Public())
}

func encode(der []byte, key crypto.Signer) (KeyPair, error) {
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return KeyPair{}, fmt.Errorf("encode a key: %w", err)
	}
	return KeyPair{
		CertPEM: encodeCertificate(der),
		KeyPEM:  pem.EncodeToMemory(&pem.Block{Type: privateKeyBlock, Bytes: pkcs8}),
	}, nil
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: der})
}

func parseCertificate(data []byte) (*x509.Certificate, error) {
	if len(data) == 0 {
		return nil, errors.New("is missing")
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != certificateBlock {
		return nil, errors.New("is not PEM of type " + certificateBlock)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, errors.New("is not readable")
	}
	return cert, nil
}

func parseKey(data []byte) (crypto.Signer, error) {
	if len(data) == 0 {
		return nil, errors.New("is missing")
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != privateKeyBlock {
		return nil, errors.New("is not PEM of type " + privateKeyBlock)
	}
	// Do not return the cause, because a parser's message may contain the key.
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, errors.New("is not readable")
	}
	signer, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("is not an ECDSA key")
	}
	return signer, nil
}
