//go:build extended

package server

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	aggregator "k8s.io/kube-aggregator/pkg/client/clientset_generated/clientset"
	apiregistrationclient "k8s.io/kube-aggregator/pkg/client/clientset_generated/clientset/typed/apiregistration/v1"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

func apiServices(t *testing.T) apiregistrationclient.APIServiceInterface {
	t.Helper()
	client, err := aggregator.NewForConfig(env.Cluster.AdminConfig())
	require.NoError(t, err)
	return client.ApiregistrationV1().APIServices()
}

// checkCABundles returns an error unless all APIServices trust only this CA.
func checkCABundles(t *testing.T, ca []byte) error {
	t.Helper()
	for _, name := range apiserver.APIServiceNames() {
		service, err := apiServices(t).Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		require.False(t, service.Spec.InsecureSkipTLSVerify, "APIService %s has insecureSkipTLSVerify", name)
		if !bytes.Equal(service.Spec.CABundle, ca) {
			return fmt.Errorf("APIService %s has the caBundle %q", name, service.Spec.CABundle)
		}
	}
	return nil
}

// servingCertificate returns the server's certificate. The CA must verify it for the name that the aggregator uses.
func servingCertificate(t *testing.T, ca []byte) *x509.Certificate {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	connection, err := tls.Dial("tcp", env.Installation.Address(), &tls.Config{
		RootCAs: roots, ServerName: servingName(), MinVersion: tls.VersionTLS12,
	})
	require.NoError(t, err)
	defer connection.Close()
	return connection.ConnectionState().PeerCertificates[0]
}

// forbidInsecureTLS fails the test if an APIService skips verification at any moment before stop.
func forbidInsecureTLS(t *testing.T) (stop func()) {
	t.Helper()
	watching, err := apiServices(t).Watch(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for event := range watching.ResultChan() {
			if service, ok := event.Object.(*apiregistrationv1.APIService); ok && service.Spec.InsecureSkipTLSVerify {
				t.Errorf("APIService %s has insecureSkipTLSVerify", service.Name)
			}
		}
	}()
	return func() {
		watching.Stop()
		<-done
	}
}

// Req: A-09
func TestAPIServicesTrustOnlyServersCA(t *testing.T) {
	ensureRunning(t)
	ca := servingSecret(t)["ca.crt"]
	require.NoError(t, checkCABundles(t, ca))
	servingCertificate(t, ca)
	defer forbidInsecureTLS(t)()

	// Break both at the same time, because the server checks them only every 10 s.
	services := apiServices(t)
	names := apiserver.APIServiceNames()
	_, err := services.Patch(t.Context(), names[0], types.JSONPatchType, []byte(`[{"op":"remove","path":"/spec/caBundle"}]`),
		metav1.PatchOptions{})
	require.NoError(t, err)
	require.NoError(t, services.Delete(t.Context(), names[1], metav1.DeleteOptions{}))

	harness.Within(25*time.Second).NoError(t, func() error { return checkCABundles(t, ca) })
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	_, err = env.Admin(t).PhysicalV1alpha1().Units("default").List(t.Context(), metav1.ListOptions{})
	assert.NoError(t, err, "the aggregator does not route")
}

// The kube-apiserver checks an absent server only every 30 s, but at once if its APIService changes.
//
// Req: A-09
func TestAggregatorRoutesToReadyServerImmediately(t *testing.T) {
	ensureRunning(t)
	client := env.Admin(t)
	ensureStopped(t)
	waitUnavailable(t)

	started := time.Now()
	require.NoError(t, env.Installation.StartServer(t.Context()))
	harness.Within(20*time.Second).NoError(t, func() error {
		for _, name := range apiserver.APIServiceNames() {
			service, err := apiServices(t).Get(t.Context(), name, metav1.GetOptions{})
			require.NoError(t, err)
			announced, err := time.Parse(time.RFC3339Nano, service.Annotations["fieldplane.dev/ready-at"])
			require.NoError(t, err)
			if announced.Before(started) {
				return fmt.Errorf("the server has not changed APIService %s", name)
			}
		}
		_, err := client.PhysicalV1alpha1().Units("default").List(t.Context(), metav1.ListOptions{})
		return err
	})
}

// waitUnavailable waits until the kube-apiserver has noticed that the server is unavailable. It checks every 30 s, and immediately when an
// APIService changes.
func waitUnavailable(t *testing.T) {
	t.Helper()
	services := apiServices(t)
	for _, name := range apiserver.APIServiceNames() {
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"test/looked-at":%q}}}`, time.Now().String())
		_, err := services.Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{})
		require.NoError(t, err)
		harness.Within(45*time.Second).NoError(t, func() error {
			service, err := services.Get(t.Context(), name, metav1.GetOptions{})
			require.NoError(t, err)
			for _, condition := range service.Status.Conditions {
				if condition.Type == apiregistrationv1.Available && condition.Status == apiregistrationv1.ConditionFalse {
					return nil
				}
			}
			return fmt.Errorf("APIService %s is %v", name, service.Status.Conditions)
		})
	}
}

// Req. What the operations guide warns of, and that it heals.
func TestNamespaceDeletionWaitsForAbsentServer(t *testing.T) {
	ensureRunning(t)
	ensureStopped(t)
	waitUnavailable(t)
	namespaces := env.Host().CoreV1().Namespaces()
	namespace := env.Namespace(t)
	require.NoError(t, namespaces.Delete(t.Context(), namespace, metav1.DeleteOptions{}))
	harness.Within(30*time.Second).NoError(t, func() error {
		object, err := namespaces.Get(t.Context(), namespace, metav1.GetOptions{})
		require.NoError(t, err)
		for _, condition := range object.Status.Conditions {
			if condition.Type == corev1.NamespaceDeletionDiscoveryFailure && condition.Status == corev1.ConditionTrue &&
				strings.Contains(condition.Message, "fieldplane.dev") {
				return nil
			}
		}
		return fmt.Errorf("the deletion does not say what it waits for: %v", object.Status.Conditions)
	})

	require.NoError(t, env.Installation.StartServer(t.Context()))
	began := time.Now()
	harness.Within(time.Minute).NoError(t, func() error {
		_, err := namespaces.Get(t.Context(), namespace, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return fmt.Errorf("the namespace is still there (%v)", err)
	})
	t.Logf("deleted %v after the server was ready", time.Since(began).Round(time.Millisecond))
}

// Req: A-09
func TestStartRenewsInvalidCertificate(t *testing.T) {
	testkit.Nightly(t, "pkg/pki")
	for _, tc := range []struct {
		name string
		// change breaks the Secret. It returns the CA that must be published afterwards, or nil if the server must create a new one.
		change func(t *testing.T, data map[string][]byte) (ca []byte)
	}{
		{"that has expired", func(t *testing.T, data map[string][]byte) []byte {
			issueCertificate(t, data, data["ca.crt"], time.Now().Add(-authority.ServingLifetime-time.Hour),
				pki.ServingNames(installation.ServiceAccount, installation.Namespace))
			return data["ca.crt"]
		}},
		{"that is for another server", func(t *testing.T, data map[string][]byte) []byte {
			issueCertificate(t, data, data["ca.crt"], time.Now(), []string{"elsewhere.example"})
			return data["ca.crt"]
		}},
		{"together with its CA when the Secret is empty", func(_ *testing.T, data map[string][]byte) []byte {
			clear(data)
			data[corev1.TLSCertKey] = []byte{}
			data[corev1.TLSPrivateKeyKey] = []byte{}
			return nil
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ensureRunning(t)
			defer forbidInsecureTLS(t)()
			ensureStopped(t)
			secrets := env.Host().CoreV1().Secrets(installation.Namespace)
			secret, err := secrets.Get(t.Context(), pki.ServingSecretName, metav1.GetOptions{})
			require.NoError(t, err)
			oldCA := slices.Clone(secret.Data["ca.crt"])
			wantCA := tc.change(t, secret.Data)
			brokenCertificate := slices.Clone(secret.Data[corev1.TLSCertKey])
			_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
			require.NoError(t, err)

			ensureRunning(t)
			data := servingSecret(t)
			if wantCA == nil {
				wantCA = data["ca.crt"]
				assert.False(t, bytes.Equal(wantCA, oldCA), "the CA is the old one")
			}
			assert.Equal(t, wantCA, data["ca.crt"], "another CA was made")
			assert.False(t, bytes.Equal(data[corev1.TLSCertKey], brokenCertificate), "the Secret still holds the old certificate")
			require.NoError(t, checkCABundles(t, wantCA))
			certificate := servingCertificate(t, wantCA)
			assert.GreaterOrEqual(t, time.Until(certificate.NotAfter), authority.ServingLifetime-time.Hour)
			block, _ := pem.Decode(data[corev1.TLSCertKey])
			require.NotNil(t, block, "the certificate that is served is not the Secret's")
			assert.Equal(t, certificate.Raw, block.Bytes)
		})
	}
}

// issueCertificate replaces the certificate in the Secret. Its CA signs it for these names at this time.
func issueCertificate(t *testing.T, data map[string][]byte, ca []byte, at time.Time, names []string) {
	t.Helper()
	signer, err := authority.Load(authority.KeyPair{CertPEM: ca, KeyPEM: data["ca.key"]})
	require.NoError(t, err)
	pair, err := signer.Issue(at, authority.Serving(names...))
	require.NoError(t, err)
	data[corev1.TLSCertKey] = pair.CertPEM
	data[corev1.TLSPrivateKeyKey] = pair.KeyPEM
}
