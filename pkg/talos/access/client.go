package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/client-go/rest"
)

const (
	// ServerUser is the server's name in a managed cluster. Users get no certificates with its prefix.
	ServerUser = "system:fieldplane"

	serverLifetime  = 10 * time.Minute
	requestTimeout  = 10 * time.Second
	maxResponseSize = 16 << 20
	maxHeaderSize   = 64 << 10
)

var (
	errNotTLS   = errors.New("the endpoint must start with https://")
	errRedirect = errors.New("the endpoint responds with a redirect")
)

// RESTConfig returns the server's own access to the Kubernetes API of a managed cluster, as an administrator for ten minutes. Users choose
// the endpoint. So the client trusts only the bundle's CA, uses no proxy, follows no redirect, and limits time and size of responses.
// It keeps no connection open.
func RESTConfig(bundle *secrets.Bundle, endpoint string, now time.Time) (*rest.Config, error) {
	authority, err := KubernetesCA(bundle)
	if err != nil {
		return nil, err
	}
	subject := Subject{Name: ServerUser, Groups: []string{constants.KubernetesAdminCertOrganization}}
	credentials, err := authority.Issue(subject, now, serverLifetime)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(credentials.Certificate, credentials.Key)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority.certificate)
	return &rest.Config{
		Host:           endpoint,
		Timeout:        requestTimeout,
		WarningHandler: rest.NoWarnings{},
		Transport: boundedTransport{&http.Transport{
			TLSClientConfig:        &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12},
			TLSHandshakeTimeout:    requestTimeout,
			DisableKeepAlives:      true,
			MaxResponseHeaderBytes: maxHeaderSize,
		}},
	}, nil
}

// boundedTransport refuses plain HTTP, redirects and large responses.
type boundedTransport struct{ next http.RoundTripper }

func (t boundedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Scheme != "https" {
		return nil, errNotTLS
	}
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices && response.StatusCode < http.StatusBadRequest {
		response.Body.Close()
		return nil, errRedirect
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponseSize)
	return response, nil
}
