package pki

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

const system = "fieldplane-system"

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

func servingSecret(t *testing.T, client *corefake.Clientset) *corev1.Secret {
	t.Helper()
	secret, err := client.CoreV1().Secrets(system).Get(t.Context(), ServingSecretName, metav1.GetOptions{})
	require.NoError(t, err)
	return secret
}

// writes returns the verbs of all write requests to Secrets.
func writes(client *corefake.Clientset) []string {
	var verbs []string
	for _, action := range client.Actions() {
		if action.GetVerb() != "get" {
			verbs = append(verbs, action.GetVerb())
		}
	}
	return verbs
}

// Req: A-09
func TestEnsureServing(t *testing.T) {
	names := ServingNames("fieldplane-apiserver", system)
	// Each case begins with the Secret that a first start creates.
	first := corefake.New()
	_, err := EnsureServing(t.Context(), first.CoreV1().Secrets(system), clocktesting.NewFakePassiveClock(begin()), names...)
	require.NoError(t, err)
	original := servingSecret(t, first).Data

	for _, tc := range []struct {
		name string
		now  time.Time
		// spoil changes the stored data. If the data are nil, there is no Secret.
		spoil      func(data map[string][]byte) map[string][]byte
		wantWrites string
		wantErr    string
		sameCA     bool
		sameLeaf   bool
	}{
		{
			name:       "first start creates CA and certificate",
			now:        begin(),
			spoil:      func(map[string][]byte) map[string][]byte { return nil },
			wantWrites: "create",
		},
		{name: "later start writes nothing", now: begin().Add(24 * time.Hour), sameCA: true, sameLeaf: true},
		{
			name:       "empty Secret is filled",
			now:        begin(),
			spoil:      func(map[string][]byte) map[string][]byte { return map[string][]byte{} },
			wantWrites: "update",
		},
		{
			name:       "old certificate is renewed under the same CA",
			now:        begin().Add(authority.ServingLifetime * 3 / 4),
			wantWrites: "update",
			sameCA:     true,
		},
		{
			name:       "expired certificate is renewed under the same CA",
			now:        begin().Add(2 * authority.ServingLifetime),
			wantWrites: "update",
			sameCA:     true,
		},
		{name: "damaged certificate is renewed under the same CA", now: begin(), wantWrites: "update", sameCA: true,
			spoil: func(data map[string][]byte) map[string][]byte { data[certKey] = []byte("x"); return data }},
		{name: "expired CA is replaced with its certificates", now: begin().Add(authority.Lifetime), wantWrites: "update"},
		{
			name:    "CA without a key is an error",
			now:     begin(),
			wantErr: "the CA's key: is missing (keys ca.crt and ca.key): restore the Secret, or delete it",
			spoil:   func(data map[string][]byte) map[string][]byte { delete(data, caKeyKey); return data },
		},
		{name: "certificate without a CA is not overwritten", now: begin(), wantErr: "the CA's certificate: is missing",
			spoil: func(data map[string][]byte) map[string][]byte {
				delete(data, caKeyKey)
				delete(data, caCertKey)
				return data
			}},
		{name: "damaged CA is an error", now: begin(), wantErr: "secret fieldplane-apiserver-tls: the CA's certificate: is not PEM",
			spoil: func(data map[string][]byte) map[string][]byte { data[caCertKey] = []byte("x"); return data }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			client := corefake.New()
			data := maps.Clone(original)
			if tc.spoil != nil {
				data = tc.spoil(data)
			}
			if data != nil {
				require.NoError(t, client.Tracker().Add(&corev1.Secret{
					ObjectMeta: metav1.ObjectMeta{Namespace: system, Name: ServingSecretName}, Data: data,
				}))
			}

			got, err := EnsureServing(t.Context(), client.CoreV1().Secrets(system), clocktesting.NewFakePassiveClock(tc.now), names...)

			assert.Equal(t, tc.wantWrites, strings.Join(writes(client), ","))
			if tc.wantErr != "" {
				require.ErrorContains(t, err, tc.wantErr)
				return
			}
			require.NoError(t, err)
			stored := servingSecret(t, client).Data
			assert.Equal(t, stored[caCertKey], got.Authority.CertificatePEM(), "the returned data differ from the stored data")
			assert.Equal(t, stored[certKey], got.Serving.CertPEM)
			assert.Equal(t, stored[keyKey], got.Serving.KeyPEM)
			assert.Equal(t, tc.sameCA, bytes.Equal(original[caCertKey], stored[caCertKey]), "the same CA")
			assert.Equal(t, tc.sameLeaf, bytes.Equal(original[certKey], stored[certKey]), "the same certificate")
			assert.Empty(t, got.Authority.Due(tc.now, got.Serving, authority.Serving(names...)), "the certificate does not serve")
		})
	}
}

// slowCreate delays each create until all replicas have seen that the Secret does not
// exist.
type slowCreate struct {
	typedcorev1.SecretInterface
	arrived *sync.WaitGroup
}

func (s *slowCreate) Create(ctx context.Context, secret *corev1.Secret, opts metav1.CreateOptions) (*corev1.Secret, error) {
	s.arrived.Done()
	s.arrived.Wait()
	return s.SecretInterface.Create(ctx, secret, opts)
}

// Req: A-09
func TestSimultaneousStartsAgreeOnCA(t *testing.T) {
	client := corefake.New()
	clock := clocktesting.NewFakePassiveClock(begin())
	const replicas = 8
	got := make([]*Credentials, replicas)
	var arrived sync.WaitGroup
	arrived.Add(replicas)
	var group sync.WaitGroup
	for i := range replicas {
		group.Go(func() {
			var err error
			got[i], err = EnsureServing(t.Context(), &slowCreate{client.CoreV1().Secrets(system), &arrived}, clock, "a.svc")
			assert.NoError(t, err)
		})
	}
	group.Wait()
	for i := range replicas {
		require.NotNil(t, got[i], i)
		require.Equal(t, got[0].Serving.CertPEM, got[i].Serving.CertPEM, i)
	}
}

// Req: A-09
func TestConflictIsRetried(t *testing.T) {
	resource := schema.GroupResource{Resource: "secrets"}
	expired := begin().Add(2 * authority.ServingLifetime)
	for _, tc := range []struct {
		name    string
		verb    string
		answer  error
		times   int
		wantErr string
	}{
		{name: "conflict", verb: "update", answer: apierrors.NewConflict(resource, ServingSecretName, nil), times: 3},
		{name: "deletion during the update", verb: "update", answer: apierrors.NewNotFound(resource, ServingSecretName), times: 1},
		{
			name:    "endless conflicts",
			verb:    "update",
			answer:  apierrors.NewConflict(resource, ServingSecretName, nil),
			times:   1000,
			wantErr: "in a row",
		},
		{
			name:    "forbidden",
			verb:    "update",
			answer:  apierrors.NewForbidden(resource, ServingSecretName, nil),
			times:   1,
			wantErr: "forbidden",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			client := corefake.New()
			secrets := client.CoreV1().Secrets(system)
			_, err := EnsureServing(t.Context(), secrets, clocktesting.NewFakePassiveClock(begin()), "a.svc")
			require.NoError(t, err)
			left := tc.times
			client.PrependReactor(tc.verb, "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
				left--
				return left >= 0, nil, tc.answer
			})
			got, err := EnsureServing(t.Context(), secrets, clocktesting.NewFakePassiveClock(expired), "a.svc")
			if tc.wantErr != "" {
				require.ErrorContains(t, err, tc.wantErr)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, servingSecret(t, client).Data[certKey], got.Serving.CertPEM, "the returned data differ from the stored data")
		})
	}
}

// Req: P-11, P-12, A-10
func TestEnsureNamespaceCertificate(t *testing.T) {
	ca, err := authority.New(begin())
	require.NoError(t, err)
	newCA, err := authority.New(begin())
	require.NoError(t, err)
	ensure := func(t *testing.T, client *corefake.Clientset, ca *authority.Authority, now time.Time) map[string][]byte {
		t.Helper()
		require.NoError(t,
			EnsureNamespaceCertificate(t.Context(), client.CoreV1(), ca, clocktesting.NewFakePassiveClock(now), "site-north"))
		secret, err := client.CoreV1().Secrets("site-north").Get(t.Context(), NamespaceSecretName, metav1.GetOptions{})
		require.NoError(t, err)
		return secret.Data
	}
	for _, tc := range []struct {
		name    string
		later   time.Duration
		ca      *authority.Authority
		renewed bool
	}{
		{name: "valid certificate is kept", later: 24 * time.Hour, ca: ca},
		{name: "old certificate is renewed", later: 61 * 24 * time.Hour, ca: ca, renewed: true},
		{name: "certificate of another CA is renewed", ca: newCA, renewed: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			client := corefake.New()
			before := ensure(t, client, ca, begin())
			after := ensure(t, client, tc.ca, begin().Add(tc.later))
			assert.Equal(t, tc.renewed, !bytes.Equal(before[certKey], after[certKey]), "renewed")
			reason := tc.ca.Due(begin().Add(tc.later), authority.KeyPair{CertPEM: after[certKey], KeyPEM: after[keyKey]},
				authority.Namespace("site-north"))
			assert.Empty(t, reason)
			assert.Equal(t, tc.ca.CertificatePEM(), after[caCertKey], "the Secret has another CA than the one that signed the certificate")
			collector := authority.KeyPair{CertPEM: after[CollectorCertKey], KeyPEM: after[CollectorKeyKey]}
			assert.Empty(t, tc.ca.Due(begin().Add(tc.later), collector, authority.Collector("site-north")), "metrics collector")
			_, has := after[caKeyKey]
			assert.False(t, has, "want ca.crt and two certificates with their keys")
			assert.Len(t, after, 5)
			for _, action := range client.Actions() {
				named, ok := action.(interface{ GetName() string })
				switch action.GetVerb() {
				case "create":
				case "get", "update":
					if ok && named.GetName() != NamespaceSecretName {
						t.Errorf("%s of Secret %s", action.GetVerb(), named.GetName())
					}
				default:
					t.Errorf("%s of secrets needs permissions that resourceNames cannot restrict", action.GetVerb())
				}
				assert.Equal(t, "site-north", action.GetNamespace())
			}
		})
	}
	t.Run("error names the namespace", func(t *testing.T) {
		client := corefake.New()
		client.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, fmt.Errorf("refused")
		})
		err := EnsureNamespaceCertificate(t.Context(), client.CoreV1(), ca, clocktesting.NewFakePassiveClock(begin()), "site-north")
		assert.ErrorContains(t, err, "namespace site-north")
	})
}

// Req: A-09
func TestReadErrorDoesNotCreateSecret(t *testing.T) {
	client := corefake.New()
	client.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, context.DeadlineExceeded
	})
	var secrets typedcorev1.SecretInterface = client.CoreV1().Secrets(system)
	_, err := EnsureServing(t.Context(), secrets, clocktesting.NewFakePassiveClock(begin()), "a.svc")
	assert.Error(t, err, "want an error")
	assert.Empty(t, writes(client))
}
