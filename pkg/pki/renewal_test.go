package pki

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// installation is a server with its Secret, and a clock.
type installation struct {
	t      *testing.T
	client *corefake.Clientset
	clock  *clocktesting.FakeClock
	*Keeper
}

func startKeeper(t *testing.T, client *corefake.Clientset, clock *clocktesting.FakeClock) *installation {
	t.Helper()
	names := ServingNames("fieldplane-apiserver", system)
	secrets := client.CoreV1().Secrets(system)
	credentials, err := EnsureServing(t.Context(), secrets, clock, names...)
	require.NoError(t, err)
	serving, err := NewServingCertificate(credentials.Serving)
	require.NoError(t, err)
	return &installation{t: t, client: client, clock: clock, Keeper: &Keeper{
		Secrets: secrets, Names: names, Clock: clock, Credentials: credentials, Serving: serving,
	}}
}

func newInstallation(t *testing.T) *installation {
	t.Helper()
	return startKeeper(t, corefake.New(), clocktesting.NewFakeClock(begin()))
}

// pass advances the time and runs one check.
func (i *installation) pass(d time.Duration) {
	i.t.Helper()
	i.clock.Step(d)
	require.NoError(i.t, i.renewAndReload(i.t.Context()))
}

func (i *installation) served() []byte {
	cert, _ := i.Serving.CurrentCertKeyContent()
	return cert
}

func (i *installation) annotate() {
	i.t.Helper()
	secret := servingSecret(i.t, i.client)
	secret.Annotations = map[string]string{RotateAnnotation: "please", "kept": "yes"}
	_, err := i.Secrets.Update(i.t.Context(), secret, metav1.UpdateOptions{})
	require.NoError(i.t, err)
}

func certificates(t *testing.T, bundle []byte) []*x509.Certificate {
	t.Helper()
	var certs []*x509.Certificate
	for {
		var block *pem.Block
		if block, bundle = pem.Decode(bundle); block == nil {
			return certs
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		require.NoError(t, err)
		certs = append(certs, cert)
	}
}

// verifies checks whether a client that trusts the bundle accepts the certificate.
func verifies(t *testing.T, bundle, cert []byte, now time.Time) error {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	_, err := certificates(t, cert)[0].Verify(x509.VerifyOptions{
		Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err
}

// notifications counts the calls of a listener.
type notifications int

func (n *notifications) Enqueue() { *n++ }

// Req: A-09
func TestKeeperRenewsCertificateAfterTwoThirds(t *testing.T) {
	i := newInstallation(t)
	listener := new(notifications)
	i.Serving.AddListener(listener)
	first := i.served()
	ca := i.Credentials.Authority.CertificatePEM()
	i.pass(authority.ServingLifetime*2/3 - time.Hour)
	require.Equal(t, first, i.served(), "the certificate was renewed before two thirds of its lifetime")
	require.Zero(t, *listener)
	i.pass(2 * time.Hour)
	second := i.served()
	require.False(t, bytes.Equal(second, first))
	require.EqualValues(t, 1, *listener)
	require.NoError(t, verifies(t, ca, second, i.clock.Now()), "the certificate is from another CA")
	assert.Equal(t, ca, i.Credentials.Authority.CertificatePEM(), "the certificate is from another CA")
	assert.Equal(t, second, servingSecret(t, i.client).Data[certKey], "the served certificate differs from the stored one")

	t.Run("certificate of another replica is served", func(t *testing.T) {
		other := startKeeper(t, i.client, i.clock)
		i.clock.Step(authority.ServingLifetime)
		require.NoError(t, other.renewAndReload(t.Context()))
		require.False(t, bytes.Equal(other.served(), second), "the other replica created no certificate")
		writesBefore := len(writes(i.client))
		require.NoError(t, i.renewAndReload(t.Context()))
		assert.Equal(t, other.served(), i.served(), "two replicas serve with different certificates")
		assert.Len(t, writes(i.client), writesBefore)
	})
}

// Req: A-09
func TestCAIsReplacedInSteps(t *testing.T) {
	for name, begin := range map[string]func(i *installation){
		"one third of the lifetime left": func(i *installation) { i.clock.Step(authority.Lifetime*2/3 + time.Hour) },
		"replacement requested":          func(i *installation) { i.annotate() },
	} {
		t.Run(name, func(t *testing.T) {
			i := newInstallation(t)
			i.pass(24 * time.Hour)
			previous := i.Credentials.Authority.CertificatePEM()
			require.Equal(t, previous, i.Credentials.Authority.TrustPEM(), "more than one CA is trusted without a rotation")
			begin(i)
			i.pass(0)

			trusted := i.Credentials.Authority.TrustPEM()
			require.Len(t, certificates(t, trusted), 2)
			require.Equal(t, previous, i.Credentials.Authority.CertificatePEM())
			secret := servingSecret(t, i.client)
			_, asked := secret.Annotations[RotateAnnotation]
			assert.False(t, asked, secret.Annotations)
			assert.NotEmpty(t, secret.Data[nextCertKey])
			for range int(Overlap/time.Hour) - 1 {
				i.pass(time.Hour)
			}
			require.Equal(t, previous, i.Credentials.Authority.CertificatePEM(), "the new CA signs before all clients trust it")
			i.pass(time.Hour)

			next := i.Credentials.Authority.CertificatePEM()
			require.False(t, bytes.Equal(next, previous), "the new CA does not sign")
			assert.Equal(t, trusted, i.Credentials.Authority.TrustPEM(), "the trusted CAs change with the signing CA")
			assert.NoError(t, verifies(t, next, i.served(), i.clock.Now()), "the serving certificate")
			data := servingSecret(t, i.client).Data
			assert.Equal(t, next, data[caCertKey])
			assert.Equal(t, previous, data[previousCertKey])
			assert.Empty(t, data[nextCertKey])
			assert.Empty(t, data[nextKeyKey])
			// The private key of the old CA must be deleted.
			for key, value := range data {
				if key != caKeyKey && key != keyKey && bytes.Contains(value, []byte("PRIVATE KEY")) {
					t.Errorf("%s holds a private key", key)
				}
			}
			i.pass(Overlap - time.Minute)
			assert.Equal(t, trusted, i.Credentials.Authority.TrustPEM(), "the previous CA was removed too early")
			i.pass(2 * time.Minute)
			assert.Equal(t, next, i.Credentials.Authority.TrustPEM(), "the previous CA is still trusted")
			assert.Equal(t, []string{caCertKey, caKeyKey, certKey, keyKey}, slices.Sorted(maps.Keys(servingSecret(t, i.client).Data)))
		})
	}
}

// Req: A-09
func TestRotationDoesNotStartDuringAnother(t *testing.T) {
	i := newInstallation(t)
	i.annotate()
	i.pass(0)
	next := servingSecret(t, i.client).Data[nextCertKey]
	i.annotate()
	i.pass(time.Minute)
	secret := servingSecret(t, i.client)
	assert.Equal(t, next, secret.Data[nextCertKey], "another CA was created")
	assert.NotEmpty(t, next)
	_, asked := secret.Annotations[RotateAnnotation]
	assert.False(t, asked)
	assert.Equal(t, "yes", secret.Annotations["kept"])
}

// Req: A-09. A server that did not run when the next CA was created has not published it yet.
func TestNextCASignsOnlyAfterPublication(t *testing.T) {
	i := newInstallation(t)
	i.annotate()
	i.pass(0)
	previous := i.Credentials.Authority.CertificatePEM()
	i.clock.Step(30 * 24 * time.Hour)

	restarted := startKeeper(t, i.client, i.clock)
	require.Equal(t, previous, restarted.Credentials.Authority.CertificatePEM(),
		"a start must trust both CAs and sign with the previous one")
	require.Len(t, certificates(t, restarted.Credentials.Authority.TrustPEM()), 2)
	restarted.pass(0)
	restarted.pass(trustDelay - time.Second)
	assert.Equal(t, previous, restarted.Credentials.Authority.CertificatePEM(), "the next CA signs before its publication")
	restarted.pass(2 * time.Second)
	assert.False(t, bytes.Equal(restarted.Credentials.Authority.CertificatePEM(), previous), "the next CA does not sign")
}

// Req: A-09. During a rotation, all clients and servers trust each other at every minute. Servers restart, the leader renews
// the namespaces every 10 minutes, and kubelets need 2 minutes to update pods.
func TestAllConnectionsWorkDuringRotation(t *testing.T) {
	i := newInstallation(t)
	i.pass(time.Hour)
	ensure := func() map[string][]byte {
		require.NoError(t, EnsureNamespaceCertificate(t.Context(), i.client.CoreV1(), i.Credentials.Authority, i.clock, "site-north"))
		secret, err := i.client.CoreV1().Secrets("site-north").Get(t.Context(), NamespaceSecretName, metav1.GetOptions{})
		require.NoError(t, err)
		return maps.Clone(secret.Data)
	}
	namespace := ensure()
	pod := namespace
	published := i.Credentials.Authority.TrustPEM()
	controllers := authority.NewControllerClient(i.Credentials.Authority, i.clock)
	i.annotate()
	// The signatures of equal certificates need only one check, until the first of them expires.
	validUntil := map[[2]string]time.Time{}
	trusts := func(bundle, cert []byte, now time.Time) error {
		key := [2]string{string(bundle), string(cert)}
		if now.Before(validUntil[key]) {
			return nil
		}
		all := certificates(t, slices.Concat(bundle, cert))
		validUntil[key] = slices.MinFunc(all, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
		return verifies(t, bundle, cert, now)
	}
	signers := map[string]bool{}
	for minute := range int(2*Overlap/time.Minute) + 60 {
		// The clients still have the state of the previous minute.
		i.pass(time.Minute)
		if minute%997 == 500 {
			restarted := startKeeper(t, i.client, i.clock)
			i.Keeper = restarted.Keeper
			controllers = authority.NewControllerClient(restarted.Credentials.Authority, i.clock)
		}
		now := i.clock.Now()
		signers[string(i.Credentials.Authority.CertificatePEM())] = true
		require.NoError(t, trusts(published, i.served(), now), "minute %d", minute)
		config := controllers.TLSConfig("site-north")
		shown, err := config.GetClientCertificate(nil)
		require.NoError(t, err)
		shownPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: shown.Certificate[0]})
		require.NoError(t, trusts(pod[caCertKey], shownPEM, now), "minute %d", minute)
		require.NoError(t, trusts(i.Credentials.Authority.TrustPEM(), pod[certKey], now), "minute %d", minute)
		// Two pods of a namespace: one is updated, the other not yet.
		require.NoError(t, trusts(pod[caCertKey], namespace[certKey], now), "minute %d", minute)
		published = i.Credentials.Authority.TrustPEM()
		switch minute % 10 {
		case 2:
			pod = namespace
		case 0:
			namespace = ensure()
		}
	}
	assert.Len(t, signers, 2)
	assert.Len(t, certificates(t, i.Credentials.Authority.TrustPEM()), 1)
}

// Req: A-09
func TestKeeperRestoresDeletedSecret(t *testing.T) {
	i := newInstallation(t)
	i.pass(time.Minute)
	before := servingSecret(t, i.client).Data
	require.NoError(t, i.Secrets.Delete(t.Context(), ServingSecretName, metav1.DeleteOptions{}))
	i.pass(time.Minute)
	if after := servingSecret(t, i.client).Data; !maps.EqualFunc(before, after, bytes.Equal) {
		t.Errorf("the Secret has the keys %q, and had %q", slices.Sorted(maps.Keys(after)), slices.Sorted(maps.Keys(before)))
	}
}

// Req: A-09
func TestUnreadableNextCADoesNotStopServer(t *testing.T) {
	for name, spoil := range map[string]func(data map[string][]byte){
		"next CA damaged, no replacement requested": func(data map[string][]byte) { data[nextCertKey] = []byte("x") },
		"previous CA damaged": func(data map[string][]byte) {
			data[previousCertKey] = []byte("x")
			data[previousUntilKey] = []byte("2026-03-02T12:00:00Z")
		},
		"previous CA without an end of trust": func(data map[string][]byte) { data[previousCertKey] = data[caCertKey] },
	} {
		t.Run(name, func(t *testing.T) {
			i := newInstallation(t)
			secret := servingSecret(t, i.client)
			spoil(secret.Data)
			_, err := i.Secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
			require.NoError(t, err)
			i.pass(time.Minute)
			if trusted := i.Credentials.Authority.TrustPEM(); !bytes.Equal(trusted, i.Credentials.Authority.CertificatePEM()) {
				t.Errorf("%d CAs are trusted", len(certificates(t, trusted)))
			}
		})
	}
}

// Req: A-09
func TestKeeperContinuesAfterFailure(t *testing.T) {
	i := newInstallation(t)
	first := i.served()
	refused := make(chan struct{}, 100)
	var fails atomic.Bool
	fails.Store(true)
	i.client.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		if fails.Load() {
			refused <- struct{}{}
			return true, nil, apierrors.NewInternalError(context.DeadlineExceeded)
		}
		return false, nil, nil
	})
	renewed := make(chan struct{}, 100)
	i.client.PrependReactor("update", "secrets", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if !strings.Contains(string(action.(clienttesting.UpdateAction).GetObject().(*corev1.Secret).Data[certKey]), string(first)) {
			renewed <- struct{}{}
		}
		return false, nil, nil
	})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); i.Run(ctx) }()
	<-refused
	for !i.clock.HasWaiters() {
		time.Sleep(time.Millisecond)
	}
	i.clock.Step(keepPeriod)
	<-refused
	fails.Store(false)
	i.clock.Step(authority.ServingLifetime * 3 / 4)
	<-renewed
	stop()
	<-ended
	assert.False(t, bytes.Equal(i.served(), first), "the server uses the previous certificate")
}
