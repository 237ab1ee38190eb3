package opcua

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"time"
)

// applicationYears is the validity of a self-signed certificate. It is long, because a user must install the next one on each server.
const applicationYears = 20

// maxCommonName is the maximum length of the name in a certificate (RFC 5280).
const maxCommonName = 64

// Application is the client's application instance with its certificate and key. Servers identify us by it.
type Application struct {
	certificate *x509.Certificate
	key         *rsa.PrivateKey
}

// NewApplication creates an application with a 2048-bit key and a self-signed certificate. Its URI name is the application's URI, because
// servers check that.
func NewApplication(name, uri string, now time.Time) (*Application, error) {
	parsed, err := url.Parse(uri)
	if err != nil {
		return nil, fmt.Errorf("application URI: %w", err)
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	keyID := sha256.Sum256(x509.MarshalPKCS1PublicKey(&key.PublicKey))
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: clip(name, maxCommonName), Organization: []string{"fieldplane"}},
		// OPC 10000-6, 6.2.2 requires the identifiers. They also distinguish certificates with the same name.
		SubjectKeyId:   keyID[:20],
		AuthorityKeyId: keyID[:20],
		// Begin the validity far in the past, because a controller's clock may be reset by years after a loss of power.
		NotBefore: time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:  now.AddDate(applicationYears, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageContentCommitment | x509.KeyUsageKeyEncipherment |
			x509.KeyUsageDataEncipherment | x509.KeyUsageCertSign,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
		URIs:                  []*url.URL{parsed},
		DNSNames:              []string{"fieldplane"},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &Application{certificate: certificate, key: key}, nil
}

// ParseApplication parses an application's PEM certificate and RSA key. The URI name of the certificate is the application's URI.
func ParseApplication(pemData []byte) (*Application, error) {
	a, err := parseKeyPair(pemData)
	if err == nil && len(a.certificate.URIs) == 0 {
		return nil, errors.New("the certificate has no URI name, which is the application's URI")
	}
	return a, err
}

// Thumbprint returns the SHA-256 of the application's certificate. Operators use it to find the certificate among those that a server has
// rejected.
func (a *Application) Thumbprint() string { return thumbprint(a.certificate.Raw) }

// Certificate returns the application's certificate in DER.
func (a *Application) Certificate() []byte { return a.certificate.Raw }

// KeyPair returns the certificate and the private key for ParseApplication.
func (a *Application) KeyPair() []byte {
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw})
	key := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(a.key)})
	return append(certificate, key...)
}

// parseKeyPair parses a PEM certificate and its RSA key (PKCS #1 or #8), in any order. Errors never contain parts of the key.
func parseKeyPair(pemData []byte) (*Application, error) {
	pair, err := tls.X509KeyPair(pemData, pemData)
	if err != nil {
		return nil, fmt.Errorf("it must have a PEM certificate and its private key (%w)", err)
	}
	key, ok := pair.PrivateKey.(*rsa.PrivateKey)
	if !ok {
		return nil, errors.New("its private key is not RSA")
	}
	certificate, err := x509.ParseCertificate(pair.Certificate[0])
	return &Application{certificate: certificate, key: key}, err
}

func thumbprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}
