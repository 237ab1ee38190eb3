//go:build extended

package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// stopLimit is the time for a stop with open watches.
const stopLimit = 30 * time.Second

// Req
func TestStopUnderLoadLosesNoWrites(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	client := env.Admin(t)
	withoutAggregator := directClient(t, env.Installation.Address())
	logged := logLength(t)

	// These watches never end by themselves. The host's garbage collector has more.
	ended := watchers(t, namespace, map[versioned.Interface]int{client: 20, withoutAggregator: 5})
	factory := informers.NewSharedInformerFactory(client, 0)
	for _, informer := range []interface{ HasSynced() bool }{
		factory.Physical().V1alpha1().ControlModules().Informer(), factory.Talos().V1alpha1().TalosMachines().Informer(),
	} {
		factory.Start(t.Context().Done())
		harness.Within(20*time.Second).NoError(t, func() error {
			if !informer.HasSynced() {
				return errors.New("an informer has not synced")
			}
			return nil
		})
	}
	throughAggregator := newLoad(namespace, "aggregator")
	directly := newLoad(namespace, "direct")
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	writers.Go(func() { throughAggregator.run(ctx, client, 16) })
	writers.Go(func() { directly.run(ctx, withoutAggregator, 8) })
	harness.Within(time.Minute).NoError(t, func() error {
		if a, d := throughAggregator.acknowledged.Load(), directly.acknowledged.Load(); a < 200 || d < 100 {
			return fmt.Errorf("%d and %d writes were acknowledged", a, d)
		}
		return nil
	})

	server := env.Installation.Server()
	asked := time.Now()
	server.Signal(syscall.SIGTERM)
	testkit.Receive(t, stopLimit, server.Done(), "the server's end after SIGTERM")
	t.Logf("stopped in %v", time.Since(asked).Round(time.Millisecond))
	assert.Zero(t, server.ExitCode())
	stop()
	writers.Wait()
	testkit.Receive(t, 20*time.Second, ended, "the end of all watches")

	log := logSince(t, logged)
	inOrder(t, log, "Controllers stopped", `"InFlightRequestsDrained"`)
	inOrder(t, log, "Controllers stopped", "pre-shutdown hooks completed", "apiserver is exiting", "Embedded etcd closed")

	ensureRunning(t)
	t.Run("nothing that was written through the aggregator is lost", func(t *testing.T) { throughAggregator.verify(t, client) })
	t.Run("nothing that was written directly is lost", func(t *testing.T) { directly.verify(t, client) })
}

// watchers opens watches with each client. The channel is closed when all watches have ended.
func watchers(t *testing.T, namespace string, counts map[versioned.Interface]int) <-chan struct{} {
	t.Helper()
	var open sync.WaitGroup
	for client, count := range counts {
		for range count {
			watching, err := client.PhysicalV1alpha1().ControlModules(namespace).Watch(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			open.Go(func() {
				for range watching.ResultChan() {
				}
			})
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		open.Wait()
	}()
	return ended
}

// Req: A-06. With the shutdown delay of several replicas, the server fails its readiness check while it still serves requests.
func TestReadinessFailsWhileRequestsAreStillServed(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	ensureStopped(t)
	server := startServer(t, freePort(t), "--shutdown-delay-duration=2s")
	server.waitReady(t)
	client := probeClient(t)
	withoutAggregator := directClient(t, server.address)
	ended := watchers(t, namespace, map[versioned.Interface]int{withoutAggregator: 5})

	asked := time.Now()
	server.Signal(syscall.SIGTERM)
	harness.Within(20*time.Second).NoError(t, func() error {
		status, text, err := client.get(t.Context(), server.address, "/readyz?verbose")
		require.NoError(t, err)
		if status != http.StatusInternalServerError || !strings.Contains(text, "[-]shutdown failed") {
			return fmt.Errorf("readyz is %d: %s", status, text)
		}
		return nil
	})
	require.NoError(t, isOK(client.get(t.Context(), server.address, "/livez")))
	_, err := withoutAggregator.PhysicalV1alpha1().ControlModules(namespace).Create(t.Context(),
		controlModule(metav1.ObjectMeta{Name: "late"}), metav1.CreateOptions{})
	require.NoError(t, err)

	// The server must not become ready again before it closes its port.
	harness.Within(stopLimit).NoError(t, func() error {
		status, text, err := client.get(t.Context(), server.address, "/readyz?verbose")
		if err == nil {
			require.NotEqual(t, http.StatusOK, status, "readyz is ok again: %s", text)
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("readyz is %d: %v", status, err)
		}
		return nil
	})
	testkit.Receive(t, stopLimit, server.Done(), "the server's end")
	t.Logf("stopped in %v", time.Since(asked).Round(time.Millisecond))
	testkit.Receive(t, 20*time.Second, ended, "the end of all watches")
	assert.Zero(t, server.ExitCode())

	ensureRunning(t)
	_, err = env.Admin(t).PhysicalV1alpha1().ControlModules(namespace).Get(t.Context(), "late", metav1.GetOptions{})
	assert.NoError(t, err, "what was written after SIGTERM")
}

// Req: A-06
func TestStopDuringStartSucceeds(t *testing.T) {
	ensureRunning(t)
	ensureStopped(t)
	// No server listens at this address.
	unreachable := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, localcluster.WriteKubeconfig(unreachable, &rest.Config{
		Host: fmt.Sprintf("https://127.0.0.1:%d", freePort(t)), BearerToken: "none",
	}))

	for _, tc := range []struct {
		name string
		args []string
		// reached reports whether the start has reached the point for the signal.
		reached func(server *process, dataDir string) bool
	}{
		{
			name: "when it has just locked its data directory",
			reached: func(server *process, dataDir string) bool {
				text, _ := os.ReadFile(filepath.Join(dataDir, "LOCK"))
				return strings.HasPrefix(string(text), fmt.Sprintf("pid %d ", server.Pid()))
			},
		},
		{
			name: "when its store answers",
			reached: func(_ *process, dataDir string) bool {
				connection, err := net.Dial("unix", filepath.Join(dataDir, "client.sock"))
				if err == nil {
					connection.Close()
				}
				return err == nil
			},
		},
		{
			name: "when its port accepts connections",
			reached: func(server *process, _ string) bool {
				connection, err := net.Dial("tcp", server.address)
				if err == nil {
					connection.Close()
				}
				return err == nil
			},
		},
		{
			name:    "when its controllers start",
			reached: func(server *process, _ string) bool { return strings.Contains(server.log(), "Controllers started") },
		},
		{
			name: "while the host cluster does not answer",
			args: []string{"--kubeconfig=" + unreachable},
			reached: func(server *process, _ string) bool {
				return strings.Contains(server.log(), "Waiting for the serving certificate")
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dataDir := emptyStore(t)
			server := startServer(t, freePort(t), append(tc.args, "--data-dir="+dataDir)...)
			// A pause could miss a short state.
			harness.Within(20*time.Second).Every(0).For(t, "the stage of the start", func() bool { return tc.reached(server, dataDir) })
			asked := time.Now()
			server.Signal(syscall.SIGTERM)
			testkit.Receive(t, stopLimit, server.Done(), "the server's end after SIGTERM")
			t.Logf("stopped in %v", time.Since(asked).Round(time.Millisecond))
			assert.Zero(t, server.ExitCode())

			lock, err := os.Open(filepath.Join(dataDir, "LOCK"))
			require.NoError(t, err)
			defer lock.Close()
			assert.NoError(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), "the data directory is still locked")
		})
	}
}
