package bench

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/probe/probeclient"
	"github.com/fieldplane/fieldplane/pkg/field/wire"
	"github.com/fieldplane/fieldplane/pkg/pki"
)

const (
	faultyDevices = 100
	// faultGap is the time between two faults: 10 faults per second.
	faultGap  = 100 * time.Millisecond
	faultyNet = 95
)

// BenchmarkFault measures how long it takes until a watch through the aggregator shows a lost module as Fault. The
// time starts when the probe reports the loss, by its own timestamp, and includes storing the status.
// It is the first of the two steps that BenchmarkHold measures.
func BenchmarkFault(b *testing.B) {
	devices := startDevices(b, faultyNet, faultyDevices)
	site := namespace(b)
	modules := env.Admin(b).PhysicalV1alpha1().IOModules(site)
	nameOf := func(i int) string { return fmt.Sprintf("module-%03d", i) }
	createModules(b, site, faultyDevices, func(i int) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: modbusSpec(devices[i])}
	})
	list, err := modules.List(b.Context(), metav1.ListOptions{})
	require.NoError(b, err)
	pod := list.Items[0].Status.ProbePodName

	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	verdicts := newMoments(faultyDevices)
	stored := newMoments(faultyDevices)
	probe := probeOf(b, site, pod)
	following.Go(func() {
		_ = probe.Watch(ctx, func(update probeclient.Update) {
			for _, name := range update.Changed {
				if module := update.Modules[name]; module.Found && !module.Connected {
					verdicts.recordFirst(name, module.Since)
				}
			}
		})
	})
	events, err := modules.Watch(ctx, metav1.ListOptions{})
	require.NoError(b, err)
	defer events.Stop()
	following.Go(func() {
		for event := range events.ResultChan() {
			module, ok := event.Object.(*v1alpha1.IOModule)
			if ok && event.Type != watch.Deleted && module.Status.State == v1alpha1.ModuleFault {
				stored.recordFirst(module.Name, time.Now())
			}
		}
	})

	for _, device := range devices {
		device.Stop()
		time.Sleep(faultGap)
	}
	for _, wanted := range []*moments{verdicts, stored} {
		select {
		case <-wanted.all:
		case <-ctx.Done():
			b.Fatalf("%d verdicts and %d stored faults of %d", len(verdicts.copy()), len(stored.copy()), faultyDevices)
		}
	}
	var delays []time.Duration
	verdictTimes := verdicts.copy()
	for name, at := range stored.copy() {
		delays = append(delays, at.Sub(verdictTimes[name]))
	}
	hideTotalTime(b)
	report(b, float64(len(delays)), "faults", "")
	report(b, milliseconds(delays, 0.5), "ms-p50", "")
	report(b, milliseconds(delays, 0.99), "ms-p99", "")
}

// moments records when each of n modules or Units first reached a state.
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
	for name, at := range m.at {
		out[name] = at
	}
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
