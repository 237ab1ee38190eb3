package access

import (
	"bytes"
	"crypto"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

func newBundle(t *testing.T) *secrets.Bundle {
	t.Helper()
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	return bundle
}

func poolOf(t *testing.T, text []byte) *x509.CertPool {
	t.Helper()
	pool := x509.NewCertPool()
	require.True(t, pool.AppendCertsFromPEM(text))
	return pool
}

// Req: L-04
func TestCertificatesOnlyAuthenticateClients(t *testing.T) {
	bundle := newBundle(t)
	key, err := NewKey()
	require.NoError(t, err)
	now := time.Now().Truncate(time.Second)
	serials := map[string]bool{}
	for _, test := range []struct {
		open       func(*secrets.Bundle) (*Authority, error)
		own, other []byte
	}{
		{KubernetesCA, bundle.Certs.K8s.Crt, bundle.Certs.OS.Crt},
		{TalosCA, bundle.Certs.OS.Crt, bundle.Certs.K8s.Crt},
	} {
		authority, err := test.open(bundle)
		require.NoError(t, err)
		// A name cannot add a group.
		for _, subject := range []Subject{{Name: "alice,O=system:masters"}, {Name: "jürgen", Groups: []string{"a", "b"}}} {
			certificate, err := authority.Sign(key.public, subject, now, time.Hour)
			require.NoError(t, err)
			assert.Equal(t, subject, Subject{certificate.Subject.CommonName, certificate.Subject.Organization})
			assert.False(t, certificate.IsCA)
			assert.WithinDuration(t, now.Add(-clockSkew), certificate.NotBefore, 0)
			assert.WithinDuration(t, now.Add(time.Hour), certificate.NotAfter, 0)
			serials[certificate.SerialNumber.String()] = true
			verify := func(ca []byte, usage x509.ExtKeyUsage) error {
				_, err := certificate.Verify(x509.VerifyOptions{Roots: poolOf(t, ca), KeyUsages: []x509.ExtKeyUsage{usage}})
				return err
			}
			assert.NoError(t, verify(test.own, x509.ExtKeyUsageClientAuth))
			assert.Error(t, verify(test.own, x509.ExtKeyUsageServerAuth))
			assert.Error(t, verify(test.other, x509.ExtKeyUsageClientAuth))
		}

		end := authority.certificate.NotAfter
		certificate, err := authority.Sign(key.public, Subject{Name: "alice"}, end.Add(-time.Minute), time.Hour)
		require.NoError(t, err)
		assert.Equal(t, end, certificate.NotAfter)
		_, err = authority.Sign(key.public, Subject{Name: "alice"}, end, time.Hour)
		assert.ErrorContains(t, err, "expired")
	}
	assert.Len(t, serials, 4)
}

func TestBrokenBundlesAreRefused(t *testing.T) {
	mixed := newBundle(t)
	mixed.Certs.K8s.Key = mixed.Certs.Etcd.Key
	for _, bundle := range []*secrets.Bundle{nil, {}, mixed} {
		_, err := KubernetesCA(bundle)
		assert.ErrorContains(t, err, "Kubernetes CA")
	}
}

// Req: L-04
func TestWeakKeysAreRefused(t *testing.T) {
	encode := func(key crypto.PublicKey) []byte {
		der, err := x509.MarshalPKIXPublicKey(key)
		require.NoError(t, err)
		return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
	}
	onCurve := func(curve elliptic.Curve) []byte {
		key, err := ecdsa.GenerateKey(curve, rand.Reader)
		require.NoError(t, err)
		return encode(key.Public())
	}
	withBits := func(bits, exponent int) []byte {
		return encode(&rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), bits-1, 1), E: exponent})
	}
	exchange, err := ecdh.X25519().GenerateKey(rand.Reader)
	require.NoError(t, err)
	own, err := NewKey()
	require.NoError(t, err)
	for name, test := range map[string]struct {
		text []byte
		want error
	}{
		"our own":        {own.PublicPEM, nil},
		"Ed25519":        {encode(make(ed25519.PublicKey, ed25519.PublicKeySize)), nil},
		"P-384":          {onCurve(elliptic.P384()), nil},
		"RSA 2048":       {withBits(2048, 65537), nil},
		"P-224":          {onCurve(elliptic.P224()), errWeakKey},
		"RSA 2047":       {withBits(2047, 65537), errWeakKey},
		"RSA 8193":       {withBits(8193, 65537), errWeakKey},
		"small exponent": {withBits(2048, 3), errWeakKey},
		"X25519":         {encode(exchange.PublicKey()), errWeakKey},
		"private key":    {own.PrivatePEM, errNotAKey},
		"two blocks":     {bytes.Repeat(own.PublicPEM, 2), errNotAKey},
		"no PEM":         {[]byte("key"), errNotAKey},
	} {
		_, err := ParsePublicKey(test.text)
		assert.Equal(t, test.want, err, name)
	}
}

// serve starts a server that has a certificate of the bundle's Kubernetes CA, and requires one.
func serve(t *testing.T, bundle *secrets.Bundle, handler http.Handler) string {
	t.Helper()
	authority, err := KubernetesCA(bundle)
	require.NoError(t, err)
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, authority.certificate, public, authority.key)
	require.NoError(t, err)
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    poolOf(t, authority.PEM()),
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

func TestServerClientDistrustsItsEndpoint(t *testing.T) {
	bundle := newBundle(t)
	var reached atomic.Int32
	count := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached.Add(1) })
	plain := httptest.NewServer(count)
	defer plain.Close()
	mux := http.NewServeMux()
	mux.Handle("/count", count)
	mux.Handle("/redirect", http.RedirectHandler("/count", http.StatusTemporaryRedirect))
	mux.HandleFunc("/large", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, maxResponseSize+1)) })
	mux.HandleFunc("/user", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.TLS.PeerCertificates[0].Subject.String())
	})
	endpoint := serve(t, bundle, mux)
	config, err := RESTConfig(bundle, endpoint, time.Now())
	require.NoError(t, err)
	client, err := rest.HTTPClientFor(config)
	require.NoError(t, err)
	get := func(url string) (string, error) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		require.NoError(t, err)
		response, err := client.Do(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return string(body), err
	}

	user, err := get(endpoint + "/user")
	require.NoError(t, err)
	assert.Equal(t, "CN=system:fieldplane,O=system:masters", user)
	for url, want := range map[string]string{
		endpoint + "/redirect":        "redirect",
		endpoint + "/large":           "too large",
		plain.URL:                     "https://",
		serve(t, newBundle(t), count): "unknown authority",
	} {
		_, err := get(url)
		assert.ErrorContains(t, err, want)
	}
	assert.Zero(t, reached.Load())
}
