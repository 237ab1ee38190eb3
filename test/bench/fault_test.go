package bench

import (
	"maps"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// moments records when each of n devices or Units first reached a state.
type moments struct {
	mu sync.Mutex
	at map[string]time.Time
	n  int
	// all is closed when all n times are recorded.
	all chan struct{}
}

func newMoments(n int) *moments {
	return &moments{at: map[string]time.Time{}, n: n, all: make(chan struct{})}
}

func (m *moments) recordFirst(name string, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.at[name]; known {
		return
	}
	m.at[name] = at
	if len(m.at) == m.n {
		close(m.all)
	}
}

func (m *moments) copy() map[string]time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[string]time.Time, len(m.at))
	maps.Copy(out, m.at)
	return out
}

// probeOf returns a client for a probe pod. It uses the certificate of the probe's namespace, which the probe
// accepts.
func probeOf(b *testing.B, site, name string) *probeclient.Client {
	b.Helper()
	secret, err := env.Host().CoreV1().Secrets(site).Get(b.Context(), pki.NamespaceSecretName, metav1.GetOptions{})
	require.NoError(b, err)
	credentials, err := wire.StaticCredentials(secret.Data["ca.crt"], secret.Data["tls.crt"], secret.Data["tls.key"])
	require.NoError(b, err)
	pod, err := env.Host().CoreV1().Pods(site).Get(b.Context(), name, metav1.GetOptions{})
	require.NoError(b, err)
	return probeclient.New(net.JoinHostPort(pod.Status.PodIP, "9443"), site, credentials, (&net.Dialer{}).DialContext, clock.RealClock{})
}
