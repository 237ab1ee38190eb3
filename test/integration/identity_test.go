package integration

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	clientrest "k8s.io/client-go/rest"
)

// caller sends requests directly to our server, optionally with a client certificate. It follows no redirects.
type caller struct {
	client *http.Client
	base   string
}

func newCaller(t testing.TB, certificates ...tls.Certificate) caller {
	t.Helper()
	config := directConfig(t, env.Cluster.AdminConfig())
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(config.CAData)
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{
			RootCAs: roots, ServerName: config.ServerName, Certificates: certificates, MinVersion: tls.VersionTLS12,
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return caller{base: config.Host, client: &http.Client{
		Transport: transport, Timeout: stepLimit,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// get returns the status code and the body. Headers are pairs of name and value.
func (c caller) get(t testing.TB, path string, headers ...string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.base+path, nil)
	require.NoError(t, err)
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Add(pair[0], pair[1])
	}
	response, err := c.client.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(body)
}

// certificateOf returns the client certificate of a client configuration.
func certificateOf(t testing.TB, config *clientrest.Config) tls.Certificate {
	t.Helper()
	made, err := clientrest.TLSConfigFor(config)
	require.NoError(t, err)
	certificate, err := made.GetClientCertificate(&tls.CertificateRequestInfo{})
	require.NoError(t, err, "no client certificate")
	require.NotEmpty(t, certificate.Certificate, "no client certificate")
	return *certificate
}

// signed creates a client certificate and signs it with an authority of the host cluster.
func signed(t testing.TB, authority, commonName string) tls.Certificate {
	t.Helper()
	pki := filepath.Join(env.Dir, "cluster", "pki")
	ca, err := tls.LoadX509KeyPair(filepath.Join(pki, authority+".crt"), filepath.Join(pki, authority+".key"))
	require.NoError(t, err)
	issuer, err := x509.ParseCertificate(ca.Certificate[0])
	require.NoError(t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: commonName},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, issuer, key.Public(), ca.PrivateKey)
	require.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

const everyUnit = "/apis/physical.fieldplane.dev/v1alpha1/units"

// Req: A-03
func TestOnlyFrontProxyMaySetUserHeaders(t *testing.T) {
	t.Parallel()
	claim := []string{"X-Remote-User", "claimed.identity", "X-Remote-Group", "system:masters", "X-Remote-Extra-Scopes", "all"}
	alice, err := env.Cluster.UserConfig("alice.identity")
	require.NoError(t, err)
	for _, tc := range []struct {
		name         string
		certificates []tls.Certificate
		status       []int
		message      string
	}{
		{"nobody", nil, []int{http.StatusUnauthorized, http.StatusForbidden}, "system:anonymous"},
		{"a user of the cluster", []tls.Certificate{certificateOf(t, alice)}, []int{http.StatusForbidden}, "alice.identity"},
		{"a certificate of the front proxy's CA with another name", []tls.Certificate{signed(t, "front-proxy-ca", "somebody-else")},
			[]int{http.StatusUnauthorized, http.StatusForbidden}, ""},
		{"a certificate of the cluster's CA with the front proxy's name", []tls.Certificate{signed(t, "ca", frontProxyName(t))},
			[]int{http.StatusForbidden}, frontProxyName(t)},
		{"the front proxy", []tls.Certificate{signed(t, "front-proxy-ca", frontProxyName(t))}, []int{http.StatusOK}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			status, body := newCaller(t, tc.certificates...).get(t, everyUnit, claim...)
			assert.Contains(t, tc.status, status)
			assert.Contains(t, body, tc.message, status)
			assert.NotContains(t, body, "claimed.identity", "the claimed name is believed")
		})
	}
}

// frontProxyName returns the common name of the kube-apiserver's front proxy certificate.
func frontProxyName(t testing.TB) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(env.Dir, "cluster", "pki", "front-proxy-client.crt"))
	require.NoError(t, err)
	block, _ := pem.Decode(content)
	certificate, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	return certificate.Subject.CommonName
}

// paths returns the server's other paths, and spellings that a handler might redirect.
func paths() []string {
	return []string{
		"/", "/apis", "/apis/", "/apis/physical.fieldplane.dev", "/apis/physical.fieldplane.dev/", "/apis/talos.fieldplane.dev/v1alpha1",
		"/apis/talos.fieldplane.dev/v1alpha1/",
		everyUnit, everyUnit + "/", "/openapi/v2", "/openapi/v3", "/openapi/v3/apis/talos.fieldplane.dev/v1alpha1", "/version", "/version/",
		"/metrics", "/metrics/slis", "/statusz", "/flagz", "/configz", "/debug/pprof", "/debug/pprof/", "/debug/flags/v",
		"/debug/api_priority_and_fairness/dump_priority_levels",
		"//apis", "/healthz/../apis", "/index.html", "/api", "/logs",
	}
}

// Req: A-03
func TestAnonymousUsersReachOnlyHealthEndpoints(t *testing.T) {
	t.Parallel()
	anonymous := newCaller(t)
	for _, path := range []string{"/healthz", "/livez", "/readyz"} {
		status, body := anonymous.get(t, path)
		assert.Equal(t, http.StatusOK, status, path)
		assert.Equal(t, "ok", body, path)
	}
	for _, path := range paths() {
		if status, body := anonymous.get(t, path); status != http.StatusUnauthorized && status != http.StatusForbidden {
			t.Errorf("%s: %d %.200s", path, status, body)
		}
	}
	// An invalid token must not be treated as anonymous.
	status, body := anonymous.get(t, everyUnit, "Authorization", "Bearer nonsense")
	assert.Equal(t, http.StatusUnauthorized, status, "an invalid token: %s", body)
	// Repeat the request through the aggregator.
	config := clientrest.AnonymousClientConfig(env.Cluster.AdminConfig())
	client, err := clientrest.HTTPClientFor(config)
	require.NoError(t, err)
	status, body = (caller{client: client, base: config.Host}).get(t, everyUnit)
	if status != http.StatusForbidden && status != http.StatusUnauthorized {
		t.Errorf("through the aggregator: %d %s", status, body)
	}
}

// Req: A-03
func TestNoHandlerRedirects(t *testing.T) {
	t.Parallel()
	admin := newCaller(t, certificateOf(t, env.Cluster.AdminConfig()))
	status, body := admin.get(t, everyUnit)
	require.Equal(t, http.StatusOK, status, "the administrator is not known directly: %s", body)
	for _, path := range paths() {
		if status, _ := admin.get(t, path); status >= 300 && status < 400 {
			t.Errorf("%s redirects: %d", path, status)
		}
	}
}

// Req: A-03, T-13, T-14, A-10
func TestAggregatedRolesGrantNoDangerousPermissions(t *testing.T) {
	t.Parallel()
	dangerous := []string{
		"approval", "endpoint", "config", "command", "discover", "kubeconfig", "talosconfig", "reboot", "consent", "reset", "replace",
		"upgradeplan", "backup",
	}
	for _, name := range []string{"view", "edit", "admin"} {
		role, err := env.Host().RbacV1().ClusterRoles().Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		ours := 0
		for _, rule := range role.Rules {
			if !slices.ContainsFunc(rule.APIGroups, func(group string) bool {
				return group == "*" || strings.HasSuffix(group, ".fieldplane.dev")
			}) {
				continue
			}
			ours++
			for _, verb := range rule.Verbs {
				assert.NotEqual(t, "*", verb, "%s, %v", name, rule.Resources)
				assert.NotEqual(t, "approve", verb, "%s, %v", name, rule.Resources)
				assert.NotEqual(t, "override", verb, "%s, %v", name, rule.Resources)
			}
			for _, resource := range rule.Resources {
				_, sub, _ := strings.Cut(resource, "/")
				assert.NotEqual(t, "*", resource, "%s, %v", name, rule.Verbs)
				assert.NotContains(t, dangerous, sub, "%s, %v, %s", name, rule.Verbs, resource)
			}
		}
		assert.NotZero(t, ours, "%s grants nothing of ours: it is not aggregated", name)
	}
}

// Req
func TestHostRBACAppliesToEveryKind(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		elsewhere := env.Namespace(t)
		user := "reader." + namespace
		grant(t, namespace, user, rule("get,list,watch", k.resource))
		create(t, k, k.object(namespace, k.name(1)))
		config, err := env.Cluster.UserConfig(user)
		require.NoError(t, err)
		client, err := dynamic.NewForConfig(config)
		require.NoError(t, err)
		reads := client.Resource(k.gvr())
		list, err := reads.Namespace(namespace).List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err, "list")
		assert.Len(t, list.Items, 1, "list")
		_, elsewhereErr := reads.Namespace(elsewhere).List(t.Context(), metav1.ListOptions{})
		_, everywhereErr := reads.List(t.Context(), metav1.ListOptions{})
		_, created := reads.Namespace(namespace).Create(t.Context(), k.object(namespace, k.name(2)), metav1.CreateOptions{})
		_, patched := reads.Namespace(namespace).Patch(t.Context(), k.name(1), types.MergePatchType, []byte(`{}`), metav1.PatchOptions{})
		_, status := reads.Namespace(namespace).Patch(t.Context(), k.name(1), types.MergePatchType, []byte(`{}`), metav1.PatchOptions{},
			"status")
		deleted := reads.Namespace(namespace).Delete(t.Context(), k.name(1), metav1.DeleteOptions{})
		for what, err := range map[string]error{
			"list elsewhere":  elsewhereErr,
			"list everywhere": everywhereErr,
			"create":          created,
			"patch":           patched,
			"patch of status": status,
			"delete":          deleted,
		} {
			require.True(t, apierrors.IsForbidden(err), "%s: %v", what, err)
			assert.ErrorContains(t, err, user, what)
		}
	})
}
