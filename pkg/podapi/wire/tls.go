package wire

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
)

// Credentials returns the current certificate of this process and the authorities that it trusts.
type Credentials func() (*tls.Certificate, *x509.CertPool, error)

// ServerConfig accepts only the controllers, peers of the namespace, and clients with one of the URIs in also. It reads the credentials
// again for every handshake.
func ServerConfig(namespace string, credentials Credentials, also ...string) *tls.Config {
	accepted := append([]string{authority.ControllersURI, authority.NamespaceURI(namespace)}, also...)
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			certificate, roots, err := credentials()
			if err != nil {
				return nil, err
			}
			return &tls.Config{
				MinVersion:   tls.VersionTLS13,
				Certificates: []tls.Certificate{*certificate},
				ClientAuth:   tls.RequireAndVerifyClientCert,
				ClientCAs:    roots,
				NextProtos:   []string{"http/1.1"},
				// Disable resumption, because a resumed session would not be verified against the current authorities.
				SessionTicketsDisabled: true,
				VerifyConnection: func(s tls.ConnectionState) error {
					return acceptPeer(s.PeerCertificates, accepted...)
				},
			}, nil
		},
	}
}

// ClientConfig trusts only probes and runtimes of the namespace. It is valid for one connection.
func ClientConfig(namespace string, credentials Credentials) (*tls.Config, error) {
	certificate, roots, err := credentials()
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{*certificate},
		RootCAs:      roots,
		ServerName:   authority.ProbeServerName(namespace),
		NextProtos:   []string{"http/1.1"},
	}, nil
}

// IsFrom reports whether the client's verified certificate has a URI.
func IsFrom(r *http.Request, uri string) bool {
	return r.TLS != nil && acceptPeer(r.TLS.PeerCertificates, uri) == nil
}

// CertificateExpired reports whether the client's certificate has expired. A stream must not outlive it.
func CertificateExpired(r *http.Request, now time.Time) bool {
	hasCertificate := r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	return hasCertificate && now.After(r.TLS.PeerCertificates[0].NotAfter)
}

// PeerError means that the peer's certificate is valid but not for an allowed peer.
type PeerError struct{ URIs []string }

// Error returns the URIs of the peer's certificate.
func (e *PeerError) Error() string {
	return fmt.Sprintf("the peer's certificate is for %q, which has no access", e.URIs)
}

func acceptPeer(chain []*x509.Certificate, allowed ...string) error {
	if len(chain) == 0 {
		return &PeerError{}
	}
	refused := &PeerError{}
	for _, u := range chain[0].URIs {
		for _, a := range allowed {
			if u.String() == a {
				return nil
			}
		}
		refused.URIs = append(refused.URIs, u.String())
	}
	return refused
}

// Keys of Secret fieldplane-tls, and files of a TLS directory.
const (
	caFile          = "ca.crt"
	certificateFile = "tls.crt"
	keyFile         = "tls.key"
)

// FileCredentials reads ca.crt, tls.crt and tls.key in dir at each call. If the new files do not fit together, for example during an
// update, it calls onError and returns the previous credentials.
func FileCredentials(dir string, onError func(error)) Credentials {
	var (
		mu          sync.Mutex
		lastParsed  [3][]byte
		certificate *tls.Certificate
		roots       *x509.CertPool
	)
	load := func() error {
		var current [3][]byte
		for i, name := range []string{caFile, certificateFile, keyFile} {
			var err error
			if current[i], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		// Parse the files only if their content has changed.
		if certificate != nil && slices.EqualFunc(current[:], lastParsed[:], bytes.Equal) {
			return nil
		}
		caPEM, certificatePEM, keyPEM := current[0], current[1], current[2]
		c, p, err := parse(caPEM, certificatePEM, keyPEM)
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		lastParsed = current
		certificate = c
		roots = p
		return nil
	}
	return func() (*tls.Certificate, *x509.CertPool, error) {
		mu.Lock()
		defer mu.Unlock()
		if err := load(); err != nil {
			if certificate == nil {
				return nil, nil, err
			}
			onError(err)
		}
		return certificate, roots, nil
	}
}

// CredentialsOf returns the controllers' credentials for the peers of one namespace. Certificates of other namespaces are rejected.
func CredentialsOf(controllers *authority.ControllerClient, namespace string) Credentials {
	return func() (*tls.Certificate, *x509.CertPool, error) {
		config := controllers.TLSConfig(namespace)
		certificate, err := config.GetClientCertificate(&tls.CertificateRequestInfo{})
		return certificate, config.RootCAs, err
	}
}

// StaticCredentials returns credentials from PEM texts.
func StaticCredentials(ca, certificate, key []byte) (Credentials, error) {
	c, roots, err := parse(ca, certificate, key)
	if err != nil {
		return nil, err
	}
	return func() (*tls.Certificate, *x509.CertPool, error) { return c, roots, nil }, nil
}

func parse(ca, certificate, key []byte) (*tls.Certificate, *x509.CertPool, error) {
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s and %s: %w", certificateFile, keyFile, err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, nil, errors.New(caFile + " has no PEM certificate")
	}
	return &pair, roots, nil
}
