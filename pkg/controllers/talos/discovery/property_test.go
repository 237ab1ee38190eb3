package discovery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// chance makes the random choices of one run.
type chance struct{ *rand.Rand }

func one[T any](c chance, of ...T) T { return of[c.IntN(len(of))] }

// hardware returns a random machine. It has few possible parts, so that many are shared, missing or placeholders.
func (c chance) hardware() maintenance.Hardware {
	read := maintenance.Hardware{
		UUID: one(c, uuidOf(1), uuidOf(2), uuidOf(3), uuidOf(4), swappedA, uuidA, strings.ToUpper(uuidOf(5)), "", "rack 7",
			"03000200-0400-0500-0006-000700080009"),
		Serial:       one(c, "SN-1", "SN-2", "SN-3", "SN-4", "SN-5", "SN-6", "", "Default string"),
		Manufacturer: one(c, "QEMU", "Example Inc."),
	}
	for range c.IntN(4) {
		read.Links = append(read.Links, maintenance.Link{Physical: true, Driver: one(c, "igb", "igb", "cdc_ether"),
			PermanentAddr: fmt.Sprintf("b4:45:06:00:00:%02x", c.IntN(8))})
	}
	return read
}

func (c chance) node() *node {
	switch c.IntN(12) {
	case 0:
		return nil
	case 1:
		return &node{silent: true}
	case 2:
		return &node{readErr: &nodeerror.Error{Class: one(c, nodeerror.IdentityAbsent, nodeerror.NotInMaintenance, nodeerror.NodeError)}}
	default:
		return &node{hardware: c.hardware(), dialTakes: c.upTo(700 * time.Millisecond), readTakes: c.upTo(time.Second)}
	}
}

func (c chance) upTo(d time.Duration) time.Duration {
	if c.IntN(2) == 0 {
		return 0
	}
	return time.Duration(c.Int64N(int64(d)))
}

// trouble disturbs some API calls: they are slow, fail, or lose their response.
func (c chance) trouble(ctx context.Context) error {
	switch c.IntN(30) {
	case 0, 1, 2:
		return wait(ctx, c.upTo(3*time.Second))
	case 3:
		return errors.New("connection reset")
	case 4:
		return apierrors.NewServiceUnavailable("busy")
	}
	return nil
}

// In random order, machines appear, disappear, move and are replaced, users register machines, delete them and request sweeps,
// and the API is slow and loses responses. After that, nothing changes for some time.
// Req: T-04, T-05, T-06, T-07, T-09, P-12
func TestClassificationHoldsForRandomPlants(t *testing.T) {
	seen := make(map[string]int)
	for run := range testkit.Cases[uint64](20, 150) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := chance{rand.New(rand.NewPCG(run, 7))}
				w := live(t, c)
				for what, n := range w.check(t) {
					seen[what] += n
				}
			})
		})
	}
	for _, what := range []string{
		"weak", "shared", v1alpha1.ReasonIdentityClaimed, v1alpha1.ReasonIdentityCollision, v1alpha1.ReasonSharesHardware,
	} {
		assert.NotZero(t, seen[what], "want each kind at least once")
	}
}

// life is one run, with the facts that check needs.
type life struct {
	*fixture

	// byHand has the machines that users registered.
	byHand map[string]v1alpha1.TalosMachineSpec
	// reported has all identities that were read at each address.
	reported map[string]map[string]bool
}

const others = "site-b"

// put sets the machine or other device at an address, or removes it.
func (w *life) put(addr string, n *node) {
	w.plant.put(addr, n)
	if n == nil {
		return
	}
	if w.reported[addr] == nil {
		w.reported[addr] = make(map[string]bool)
	}
	w.reported[addr][fmt.Sprint(inventory.Identity(n.hardware))] = true
}

func live(t *testing.T, c chance) *life {
	t.Helper()
	addrs := make([]string, 12)
	for i := range addrs {
		addrs[i] = fmt.Sprintf("192.0.2.%d", i+1)
	}
	p := newPlant()
	w := &life{byHand: make(map[string]v1alpha1.TalosMachineSpec), reported: make(map[string]map[string]bool)}
	w.fixture = &fixture{plant: p}
	for _, addr := range addrs {
		w.put(addr, c.node())
	}

	clusters := []runtime.Object{
		clusterOf("c", v1alpha1.TalosDiscovery{Addresses: addrs[:8]}),
		clusterOf("d", v1alpha1.TalosDiscovery{Addresses: addrs[4:]}),
		in(others, clusterOf("e", v1alpha1.TalosDiscovery{Addresses: addrs[c.IntN(12):]})),
	}
	w.fixture = start(t, p, clusters...)
	var mu sync.Mutex // several goroutines call the hooks
	seeds := rand.New(rand.NewPCG(c.Uint64(), 0))
	trouble := func(ctx context.Context, _ fakeapi.Call) error {
		mu.Lock()
		own := chance{rand.New(rand.NewPCG(seeds.Uint64(), 0))}
		mu.Unlock()
		return own.trouble(ctx)
	}

	w.api.Before(func(ctx context.Context, call fakeapi.Call) error {
		if call.Resource == "talosmachines" && call.Verb == "update" {
			t.Errorf("have an update of the specification of %s, want none", call.Name)
		}
		return trouble(ctx, call)
	})
	w.api.After(trouble)
	hands := w.api.Fake.TalosV1alpha1()
	for range 40 {
		switch c.IntN(10) {
		case 0, 1, 2, 3:
			w.put(one(c, addrs...), c.node())
		case 4: // two machines exchange their addresses
			a := one(c, addrs...)
			b := one(c, addrs...)
			p.mu.Lock()
			na := p.nodes[a]
			nb := p.nodes[b]
			p.mu.Unlock()
			w.put(a, nb)
			w.put(b, na)
		case 5: // a user registers a machine
			machine := byHand(c.hardware())
			machine.Namespace = one(c, namespace, namespace, others)
			if machine.Name = machine.Spec.Identity.UUID; machine.Name != "" {
				if _, err := hands.TalosMachines(machine.Namespace).Create(t.Context(), machine, metav1.CreateOptions{}); err == nil {
					w.byHand[machine.Namespace+"/"+machine.Name] = machine.Spec
				}
			}
		case 6:
			if machines := w.machines(); len(machines) > 0 {
				gone := one(c, machines...)
				_ = hands.TalosMachines(gone.Namespace).Delete(t.Context(), gone.Name, metav1.DeleteOptions{})
				delete(w.byHand, gone.Namespace+"/"+gone.Name)
			}
		case 7:
			w.query(one(c, "c", "d"))
		case 8:
			w.change(one(c, "c", "d"), func(cluster *v1alpha1.TalosCluster) {
				from := c.IntN(8)
				cluster.Spec.Discovery = v1alpha1.TalosDiscovery{Addresses: addrs[from : from+1+c.IntN(len(addrs)-from)]}
			})
		case 9:
			time.Sleep(Interval)
		}

		time.Sleep(c.upTo(3 * time.Second))
	}
	// Nothing changes any more, and discovery dials every address again.
	w.api.Before(nil)
	w.api.After(nil)
	w.change("c", func(cluster *v1alpha1.TalosCluster) {
		cluster.Spec.Discovery = v1alpha1.TalosDiscovery{Addresses: addrs[:8]}
	})
	w.change("d", func(cluster *v1alpha1.TalosCluster) {
		cluster.Spec.Discovery = v1alpha1.TalosDiscovery{Addresses: addrs[4:]}
	})
	w.pass(10 * time.Minute)
	return w
}

// check verifies the properties of the final state, and returns the number of findings of each kind.
func (w *life) check(t *testing.T) map[string]int {
	t.Helper()
	seen := make(map[string]int)
	stored := w.machines()
	byNamespace := make(map[string][]*v1alpha1.TalosMachine)
	found := make(map[string][]string)
	for i := range stored {
		machine := &stored[i]
		byNamespace[machine.Namespace] = append(byNamespace[machine.Namespace], machine)
		key := machine.Namespace + "/" + machine.Name

		// The observed endpoint is an address where this identity was read.
		if at := machine.Status.ObservedEndpoint; at != "" && !w.reported[at][fmt.Sprint(inventory.FromStored(machine.Spec.Identity))] {
			t.Errorf("%s: have observed endpoint %s, where it never was", key, at)
		}
		spec, hand := w.byHand[key]
		switch {
		case hand && !equality.Semantic.DeepEqual(spec, machine.Spec):
			t.Errorf("%s: have a change of a manually registered machine:\n%+v\n%+v", key, spec, machine.Spec)
		case hand:
		default:
			found[machine.Name] = append(found[machine.Name], machine.Namespace)
			id := inventory.FromStored(machine.Spec.Identity)
			assert.True(t, id.Strong(), key)
			assert.Equal(t, machine.Name, machine.Spec.Identity.UUID, key)
			assert.Nil(t, machine.Spec.Approved, key)
			assert.Empty(t, machine.Spec.Role, key)
			assert.True(t, w.reported[machine.Spec.Endpoint][fmt.Sprint(id)], key)
			assert.LessOrEqual(t, len(machine.Labels)+len(machine.Annotations)+len(machine.Spec.ConfigPatches), 0,
				"%s: want only its identity", key)
			assert.Nil(t, machine.Spec.Install, key)
		}
	}

	for name, namespaces := range found {
		assert.LessOrEqual(t, len(namespaces), 1, "%s: have registrations in %v, want one", name, namespaces)
	}
	// If two machines in one namespace share hardware, only the later one has the condition.
	for ns, all := range byNamespace {
		for _, machine := range all {
			var earlier []string
			for _, other := range all {
				before := other.CreationTimestamp.Before(&machine.CreationTimestamp) ||
					(other.CreationTimestamp.Equal(&machine.CreationTimestamp) && other.Name < machine.Name)
				if before && haveCommonPart(machine.Spec.Identity, other.Spec.Identity) {
					earlier = append(earlier, other.Name)
				}
			}
			condition := sharesHardware(machine)
			assert.Equal(t, len(earlier) > 0, condition != "", "%s/%s shares hardware with %v", ns, machine.Name, earlier)
			for _, name := range earlier {
				assert.Contains(t, condition, name, "%s, %s", ns, machine.Name)
			}
			if condition != "" {
				seen["shared"]++
			}
		}
	}

	clusters, err := w.api.Fake.TalosV1alpha1().TalosClusters("").List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, cluster := range clusters.Items {
		require.NotNil(t, cluster.Status.Discovery, cluster.Name)
		require.False(t, cluster.Status.Discovery.CompletedAt == nil && cluster.Status.Discovery.StartedAt == nil,
			"%s: %+v", cluster.Name, cluster.Status)

		for _, one := range cluster.Status.Discovery.Collisions {
			seen[string(one.Reason)]++
		}
		seen["weak"] += len(cluster.Status.Discovery.Weak)
	}
	return seen
}

// haveCommonPart reports whether two machines share hardware. It does not use the product code.
func haveCommonPart(a, b v1alpha1.MachineIdentity) bool {
	genuine := map[string]bool{}
	for n := range 9 {
		genuine[fmt.Sprintf("SN-%d", n)] = true
	}
	return (genuine[a.Serial] && a.Serial == b.Serial) ||
		slices.ContainsFunc(a.MACAddresses, func(mac string) bool { return slices.Contains(b.MACAddresses, mac) }) ||
		(a.UUID == uuidA && b.UUID == swappedA) || (a.UUID == swappedA && b.UUID == uuidA)
}
