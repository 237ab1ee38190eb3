package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/discovery"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const (
	// candidates is the maximum for one cluster (T-01): 64 addresses and networks with 1024 addresses in total.
	candidates = 1088
	// sampleCandidates is the number of unresponsive addresses in a benchmark. The result is scaled to all candidates.
	sampleCandidates = 64
)

// The networks of the candidates, with five /24 networks each.
const (
	answeringNet  = 80
	silentNet     = 86
	blackHoledNet = 88
	refusingNet   = 100
)

// BenchmarkLongDiscovery measures one discovery sweep with the real controller and its real dialer. Only the API is a fake.
func BenchmarkLongDiscovery(b *testing.B) {
	b.Run("refusing", func(b *testing.B) {
		sweep(b, addresses(refusingNet, candidates), 0, 1, "<0.5")
	})
	// No packet comes back, as from an unused address.
	b.Run("black-holed", func(b *testing.B) {
		for _, addr := range addresses(blackHoledNet, sampleCandidates) {
			blackHole(b, addr)
		}
		sweep(b, addresses(blackHoledNet, sampleCandidates), 0, candidates/sampleCandidates, "≤70")
	})
	// The node accepts the connection and never answers, so each candidate takes the full timeout.
	b.Run("accepting-and-silent", func(b *testing.B) {
		for i, addr := range addresses(silentNet, sampleCandidates) {
			node, err := talosnode.Start(talosnode.Options{
				Address: netip.AddrPortFrom(addr, ranges.TalosPort).String(), Hardware: hardware(i),
			})
			require.NoError(b, err)
			b.Cleanup(node.Close)
			require.NoError(b, node.Inject(talosnode.FaultSilent))
		}
		sweep(b, addresses(silentNet, sampleCandidates), 0, candidates/sampleCandidates, "")
	})
	b.Run("answering", func(b *testing.B) {
		startNodes(b)
		sweep(b, addresses(answeringNet, candidates), candidates, 1, "≤2")
	})
}

// sweep probes all addresses once. It reports the duration, multiplied by scale, and the resources used.
func sweep(b *testing.B, addrs []netip.Addr, answering int32, scale float64, budget string) {
	klog.SetOutput(io.Discard)
	var took, computed time.Duration
	var inFlight flights
	var heap uint64
	// On a busy machine, some nodes may answer after the timeout.
	var answered int32
	n := 0
	for b.Loop() {
		client := fake.NewSimpleClientset()
		talos := informers.NewSharedInformerFactory(client, 0).Talos().V1alpha1()
		controller := discovery.New(discovery.Options{
			Dependencies: fleet.Dependencies{
				Client:   client,
				Clusters: caches.Of(talos.TalosClusters()),
				Machines: caches.Of(talos.TalosMachines()),
				Recorder: record.NewFakeRecorder(candidates),
				Clock:    clock.RealClock{},
			},
			Dial: inFlight.dial,
		})
		cluster := &v1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "plant", UID: "1"}}
		peak := watchHeap()
		began := time.Now()
		before := cpu(b, os.Getpid())
		result := controller.DiscoverAll(b.Context(), cluster, addrs, true)
		took += time.Since(began)
		computed += cpu(b, os.Getpid()) - before
		heap = max(heap, peak())
		n++
		answered = result.Answered
		if result.Answered > answering || result.Registered != result.Answered || result.Failure != nil {
			b.Fatalf("%d of %d answered, %d were registered: %v", result.Answered, answering, result.Registered, result.Failure)
		}
	}
	hideTotalTime(b)
	report(b, float64(len(addrs)), "candidates", "")
	report(b, float64(answered), "answered", "")
	if scale == 1 {
		report(b, took.Seconds()/float64(n), "s", budget)
	} else {
		report(b, took.Seconds()/float64(n), "s", "")
		report(b, took.Seconds()/float64(n)*scale, fmt.Sprintf("s-scaled-to-%d", candidates), budget)
	}
	report(b, computed.Seconds()/float64(n), "cpu-s", "")
	report(b, float64(inFlight.most.Load()), "in-flight", "≤32")
	report(b, float64(heap)/1e6, "MB-over-idle", "≤50")
}

// flights counts the candidates that are probed at the same time. A candidate counts until its dial fails or its
// session closes.
type flights struct{ now, most atomic.Int64 }

func (f *flights) start() {
	now := f.now.Add(1)
	most := f.most.Load()
	for now > most && !f.most.CompareAndSwap(most, now) {
		most = f.most.Load()
	}
}

func (f *flights) dial(ctx context.Context, address string) (maintenance.Client, error) {
	f.start()
	client, err := maintenance.Dial(ctx, address)
	if err != nil {
		f.now.Add(-1)
		return nil, err
	}
	return flight{client, f}, nil
}

type flight struct {
	maintenance.Client
	flights *flights
}

func (f flight) Close() error {
	defer f.flights.now.Add(-1)
	return f.Client.Close()
}

// watchHeap measures the heap, including garbage, until the caller calls the returned function. That function returns
// the maximum growth in bytes.
func watchHeap() (peak func() uint64) {
	read := func() uint64 {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	runtime.GC()
	idle := read()
	most := idle
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(2 * time.Millisecond)
		defer ticker.Stop()
		for {
			select {
			case <-stop:
				return
			case <-ticker.C:
				most = max(most, read())
			}
		}
	}()
	return sync.OnceValue(func() uint64 {
		close(stop)
		<-done
		return max(most, read()) - idle
	})
}

// startNodes runs one Talos node per candidate in a separate process, so that the benchmark does not measure their
// memory.
func startNodes(b *testing.B) {
	b.Helper()
	var spec plant.Spec
	addrs := addresses(answeringNet, candidates)
	for i, addr := range addrs {
		spec.Talos = append(spec.Talos, plant.TalosSpec{Name: fmt.Sprintf("node-%d", i), Address: addr.String(), Hardware: hardware(i)})
	}
	text, err := json.Marshal(spec)
	require.NoError(b, err)
	dir := b.TempDir()
	file := filepath.Join(dir, "plant.json")
	require.NoError(b, os.WriteFile(file, text, 0o600))
	log, err := os.Create(filepath.Join(dir, "plant.log"))
	require.NoError(b, err)
	defer log.Close()
	process, err := child.Start(child.Spec{
		Name: "plant", Path: filepath.Join(env.BinDir, "plant"),
		Args: []string{"--file", file, "--control", filepath.Join(dir, "plant.sock"), "run"}, Output: log,
	})
	require.NoError(b, err)
	b.Cleanup(process.Kill)
	remote := plant.Connect(filepath.Join(dir, "plant.sock"))
	testkit.Within(time.Minute).Every(200*time.Millisecond).Until(b, func() string {
		_, err := remote.List(b.Context())
		return testkit.Unless(err == nil, "the plant does not answer: %v\n%s", err, child.Tail(log.Name(), 5))
	})
}

// hardware returns the hardware of node i, with a strong identity.
func hardware(i int) talosnode.Hardware {
	return talosnode.Hardware{
		UUID:         fmt.Sprintf("3f1d2c4b-5a69-4788-9c0d-%012x", 1+i),
		Serial:       fmt.Sprintf("ADV%07d", i),
		Manufacturer: "Advantech",
		Product:      "ARK-3534",
		Links: []talosnode.Link{
			{Name: "eth0", MAC: fmt.Sprintf("c4:00:ad:10:%02x:%02x", i>>8, i&0xff), Driver: "igb"}, {Name: "lo0", Virtual: true},
		},
		Disks: []talosnode.Disk{{
			Path:      "/dev/nvme0n1",
			SizeBytes: 512_110_190_592,
			Model:     "SAMSUNG MZVL2512HCJQ",
			Serial:    fmt.Sprintf("S64KNX0T%06d", i),
			Transport: "nvme",
		}},
	}
}

func addresses(third, n int) []netip.Addr {
	out := make([]netip.Addr, n)
	for i := range out {
		out[i] = netip.MustParseAddr(loopback(third, i))
	}
	return out
}

// blackHole listens with a full backlog and accepts no connection. The kernel then drops all further SYN packets, as a
// network does for an unused address.
func blackHole(b *testing.B, addr netip.Addr) {
	b.Helper()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(b, err)
	b.Cleanup(func() { syscall.Close(socket) })
	require.NoError(b, syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	require.NoError(b, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: addr.As4(), Port: ranges.TalosPort}))
	require.NoError(b, syscall.Listen(socket, 0))
	for range 2 {
		conn, err := net.DialTimeout("tcp4", netip.AddrPortFrom(addr, ranges.TalosPort).String(), 20*time.Millisecond)
		if err != nil {
			return // full
		}
		b.Cleanup(func() { conn.Close() })
	}
}
