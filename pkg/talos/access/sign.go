// Package access creates short-lived credentials for a Talos cluster from its secrets bundle. Its errors contain no part of the bundle.
package access

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
)

// clockSkew is the time by which a certificate is backdated, because the cluster's clock may be behind.
const clockSkew = 5 * time.Minute

// Authority is one CA of a bundle.
type Authority struct {
	name        string
	certificate *x509.Certificate
	key         crypto.PrivateKey
}

// KubernetesCA returns the CA that the cluster's Kubernetes API trusts.
func KubernetesCA(bundle *secrets.Bundle) (*Authority, error) {
	return newAuthority("Kubernetes CA", certificatesOf(bundle).K8s)
}

// TalosCA returns the CA that the Talos API of the cluster's machines trusts.
func TalosCA(bundle *secrets.Bundle) (*Authority, error) {
	return newAuthority("OS CA", certificatesOf(bundle).OS)
}

func certificatesOf(bundle *secrets.Bundle) *secrets.Certs {
	if bundle == nil || bundle.Certs == nil {
		return &secrets.Certs{}
	}
	return bundle.Certs
}

func newAuthority(name string, encoded *talosx509.PEMEncodedCertificateAndKey) (*Authority, error) {
	if encoded == nil {
		return nil, fmt.Errorf("the secrets bundle has no %s", name)
	}
	pair, err := tls.X509KeyPair(encoded.Crt, encoded.Key)
	if err != nil {
		// Leave out the cause, because it may quote the bundle.
		return nil, fmt.Errorf("the %s of the secrets bundle is not a certificate with its key", name)
	}
	return &Authority{name: name, certificate: pair.Leaf, key: pair.PrivateKey}, nil
}

// PEM returns the CA's certificate.
func (a *Authority) PEM() []byte { return CertificatePEM(a.certificate) }

// Subject is the owner of a certificate.
type Subject struct {
	Name string
	// Groups are groups in Kubernetes, and roles in Talos.
	Groups []string
}

// Sign returns a client certificate that ends after the lifetime, or with the CA. It signs any subject: the caller decides who gets what.
func (a *Authority) Sign(key crypto.PublicKey, subject Subject, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	if err := checkKey(key); err != nil {
		return nil, fmt.Errorf("the public key %w", err)
	}
	if !now.Before(a.certificate.NotAfter) {
		return nil, fmt.Errorf("the %s of the secrets bundle expired on %s", a.name, a.certificate.NotAfter.Format(time.DateOnly))
	}
	// A template without a serial number gets a random one.
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: subject.Name, Organization: subject.Groups},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(lifetime),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if template.NotAfter.After(a.certificate.NotAfter) {
		template.NotAfter = a.certificate.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, key, a.key)
	if err != nil {
		return nil, fmt.Errorf("the %s cannot sign a certificate for %q: %w", a.name, subject.Name, err)
	}
	return x509.ParseCertificate(der)
}

// Issue creates a key and signs it.
func (a *Authority) Issue(subject Subject, now time.Time, lifetime time.Duration) (Credentials, error) {
	key, err := NewKey()
	if err != nil {
		return Credentials{}, err
	}
	certificate, err := a.Sign(key.public, subject, now, lifetime)
	if err != nil {
		return Credentials{}, err
	}
	return Credentials{CA: a.PEM(), Certificate: CertificatePEM(certificate), Key: key.PrivatePEM}, nil
}

// CertificatePEM encodes a certificate.
func CertificatePEM(certificate *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})
}
