//go:build extended

package units

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/test/harness"
	"github.com/fieldplane/fieldplane/test/localcluster"
)

// lossLimit is the time until all outputs have their hold values, unless the command reports that they do not.
const lossLimit = 2 * time.Minute

// loss is something that a plant can lose while a Unit runs.
type loss struct {
	name string
	// inflict causes the loss for one cell. It is nil if all cells share the loss.
	inflict func(*testing.T, *cell)
}

const (
	lostServer = "server"
	lostVolume = "volume of the server"
)

func losses() []loss {
	return []loss{
		{name: lostServer},
		{name: lostVolume},
		{"probe", func(t *testing.T, c *cell) {
			c.hang(t, c.site.waitForModule(t, settleLimit, "pump", v1alpha1.ModuleOnline).Status.ProbePodName)
		}},
		{"runtime", func(t *testing.T, c *cell) { c.hang(t, c.site.unit(t, "mixing").Status.RuntimePodName) }},
		{"node", func(t *testing.T, c *cell) { must(t, env.Cluster.KillNode(c.node)) }},
		{"kubelet", func(t *testing.T, c *cell) { must(t, env.Cluster.LoseNode(c.node)) }},
		{"network to the device", func(t *testing.T, c *cell) { must(t, c.network.Cut("field")) }},
		{"network to the server", func(t *testing.T, c *cell) {
			must(t, env.Cluster.LoseNode(c.node))
			must(t, c.network.Cut("office"))
		}},
	}
}

// cell is one combination of losses: a Unit on its own node that drives a pump. A second node takes over its pods when the first one is
// lost.
type cell struct {
	lost    []loss
	site    site
	node    string
	network *harness.Network
	// pump has the output. The Unit also requires level, a second device.
	pump, level device
	result      string
}

func newCell(t *testing.T, number int, lost []loss) *cell {
	t.Helper()
	c := &cell{lost: lost, site: newSite(t), node: fmt.Sprintf("cell-%d", number)}
	var err error
	c.network, err = harness.NewNetwork(number)
	t.Cleanup(c.network.Remove)
	must(t, err)
	field, err := c.network.Connect("field")
	must(t, err)
	c.pump, c.level = newDeviceAt(t, field+"1:5020"), newDeviceAt(t, field+"1:5021")
	place := map[string]string{"cell": fmt.Sprint(number)}
	c.join(t, localcluster.Node{Name: c.node, Labels: place, Network: &c.network.Network})

	placed := func(spec *v1alpha1.IOModuleSpec) { spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: place} }
	c.site.addModule(t, "pump", c.pump, 1, placed)
	c.site.addModule(t, "level", c.level, 1, placed)
	c.site.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: place}, outputTag("speed", "pump", speed, "5"), readOnlyTag("level", "level", temperature))
	c.site.ready(t, "mixing")
	c.site.run(t, "mixing", v1alpha1.CommandStart)
	c.site.set(t, "mixing", "speed", "1200")
	c.join(t, localcluster.Node{Name: c.node + "-spare", Labels: place})
	return c
}

func (c *cell) join(t *testing.T, node localcluster.Node) {
	t.Helper()
	must(t, env.Cluster.JoinNode(t.Context(), node))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := env.Cluster.RemoveNode(ctx, node.Name); err != nil {
			t.Error(err)
		}
	})
}

// hang stops the process of a pod without ending it. It keeps its connections but does not answer.
func (c *cell) hang(t *testing.T, pod string) {
	t.Helper()
	must(t, syscall.Kill(pidOf(t, c.site.pod(t, pod)), syscall.SIGSTOP))
}

func (c *cell) name() string {
	var names []string
	for _, l := range c.lost {
		names = append(names, l.name)
	}
	return strings.Join(names, " and ")
}

func (c *cell) isHeld() bool { return c.pump.Unit(1).Holding(speedRegister) == 5 }

// holdAndMeasure makes the second device fail and sends HOLD. The test fails if the command reports success while the output keeps its old
// value.
func (c *cell) holdAndMeasure(t *testing.T) {
	began := time.Now()
	c.level.Blackhole(true)
	command := c.site.plugin(t, "hold", "mixing", "--timeout", "60s")
	ended := make(chan int, 1)
	go func() {
		output, _ := command.CombinedOutput()
		code := command.ProcessState.ExitCode()
		if code == 0 && !c.isHeld() {
			t.Errorf("%s: the command says that the Unit is held, and the output has its old value", c.name())
		}
		t.Logf("%s: hold ended with exit code %d after %s\n%s", c.name(), code, time.Since(began).Round(time.Second), output)
		ended <- code
	}()
	held, code := time.Duration(0), -1
	for limit := lossLimit; (held == 0 || code < 0) && time.Since(began) < limit; {
		if held == 0 && c.isHeld() {
			held = time.Since(began)
		}
		select {
		case code = <-ended:
			if code != 0 {
				// The runtime may still hold without the command.
				limit = min(limit, time.Since(began)+settleLimit)
			}
		case <-time.After(100 * time.Millisecond):
		}
	}
	c.result = fmt.Sprintf("no: `hold` ends with exit code %d", code)
	if held > 0 {
		c.result = fmt.Sprintf("%d s", int(held.Seconds())+1)
	}
	t.Logf("%s: %s", c.name(), c.result)
}

// rounds groups the cells by their shared loss: none, the server, or its volume. Each cell has one loss. With pairs, there are also cells
// with two.
func rounds(pairs bool) map[string][][]loss {
	cells := map[string][][]loss{}
	add := func(lost ...loss) {
		shared := ""
		for _, l := range lost {
			if l.inflict == nil {
				shared = l.name // the volume comes last and includes the server
			}
		}
		cells[shared] = append(cells[shared], lost)
	}
	every := losses()
	for i, a := range every {
		add(a)
		for _, b := range every[i+1:] {
			if pairs {
				add(a, b)
			}
		}
	}
	return cells
}

// Each test case takes one thing from a running Unit. Then a device fails and an operator sends HOLD. `make test-losses` also tests every
// pair.
//
// Req: S-01, S-02, S-03, S-04, S-11
func TestOutputsAreHeldWhateverIsLost(t *testing.T) {
	// "pairs" also tests every pair, "single" only single losses. Both update the table in docs/.
	mode := os.Getenv("FIELDPLANE_LOSSES")
	cells := rounds(mode == "pairs")
	var all []*cell
	for _, shared := range []string{"", lostServer, lostVolume} {
		t.Run("shared loss: "+cmp.Or(shared, "none"), func(t *testing.T) {
			made := make([]*cell, len(cells[shared]))
			var group sync.WaitGroup
			for i, lost := range cells[shared] {
				group.Go(func() { made[i] = newCell(t, len(all)+i, lost) })
			}
			group.Wait()
			if t.Failed() {
				return
			}
			all = append(all, made...)
			for _, c := range made {
				for _, l := range c.lost {
					if l.inflict != nil {
						l.inflict(t, c)
					}
				}
			}
			defer loseShared(t, shared)()
			for _, c := range made {
				group.Go(func() { c.holdAndMeasure(t) })
			}
			group.Wait()
		})
	}
	if mode != "" && !t.Failed() {
		writeLosses(t, all)
	}
}

// loseShared causes a loss that all cells share. It returns the function that restores it.
func loseShared(t *testing.T, what string) (restore func()) {
	t.Helper()
	store := env.Installation.DataDir()
	start := func() {
		env.Installation.Kill()
		if what == lostVolume {
			must(t, os.RemoveAll(store))
			must(t, os.Rename(store+".away", store))
		}
		must(t, env.Installation.StartServer(t.Context()))
		must(t, env.Installation.WaitAvailable(t.Context()))
	}
	switch what {
	case lostServer:
		env.Installation.Kill()
		return start
	case lostVolume:
		env.Installation.Kill()
		must(t, os.Rename(store, store+".away"))
		// The server starts but must not become ready.
		ctx, cancel := context.WithTimeout(t.Context(), settleLimit)
		defer cancel()
		if err := env.Installation.StartServer(ctx); err == nil {
			t.Error("a server with an empty store is ready, although its installation runs")
		}
		return start
	default:
		return func() {}
	}
}

// lossesDocument is the page with the results.
const lossesDocument = "docs/reference/losses.md"

func writeLosses(t *testing.T, cells []*cell) {
	t.Helper()
	file := filepath.Join(filepath.Dir(filepath.Dir(env.BinDir)), lossesDocument)
	stored, err := os.ReadFile(file)
	must(t, err)
	const head = "| lost | outputs are at their hold values after |\n|---|---|\n"
	text, _, found := strings.Cut(string(stored), head)
	if !found {
		t.Fatalf("%s has no table that begins with %q", lossesDocument, head)
	}
	text += head
	for _, c := range cells {
		text += fmt.Sprintf("| %s | %s |\n", c.name(), c.result)
	}
	must(t, os.WriteFile(file, []byte(text), 0o644))
}

// Req: S-11. The node of a runtime loses the server, and its kubelet. A successor takes over. Then the former runtime loses a device, and
// holds by itself.
func TestOutputOverwrittenByOldRuntimeHoldsUnit(t *testing.T) {
	network, err := harness.NewNetwork(100)
	t.Cleanup(network.Remove)
	must(t, err)
	devices := map[string]device{}
	for _, wire := range []string{"pump", "valve"} {
		prefix, err := network.Connect(wire)
		must(t, err)
		devices[wire] = newDeviceAt(t, prefix+"1:5020")
	}
	pool := map[string]string{"pool": "doubled"}
	must(t, env.Cluster.JoinNode(t.Context(), localcluster.Node{Name: "doubled-1", Labels: pool, Network: &network.Network}))
	s := newSite(t)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: pool}, outputTag("speed", "pump", speed, "5"), outputTag("valve", "valve", valve, "7"))
	s.waitForConditions(t, contactLimit, "mixing", "RuntimeReady True RuntimeInContact")
	// The probe must run on another node.
	env.MustKubectl(t, "", "taint", "node", "doubled-1", "test.fieldplane.dev/full=:NoSchedule")
	must(t, env.Cluster.AddNode(t.Context(), "doubled-2", pool))
	for wire, device := range devices {
		s.addModule(t, wire, device, 1)
	}
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "valve", "50")
	t.Parallel()

	former := s.runtimePod(t, "mixing")
	must(t, env.Cluster.LoseNode("doubled-1"))
	must(t, network.Cut("office"))
	if unit := s.waitForSuccessor(t, "mixing", former); unit.Status.State != v1alpha1.UnitRunning {
		t.Fatalf("replaced, the Unit is %s: %+v", unit.Status.State, unit.Status.Hold)
	}
	s.set(t, "mixing", "valve", "60")
	s.ready(t, "mixing")

	must(t, network.Cut("pump"))
	unit := s.waitForHoldCause(t, replaceLimit, "mixing", v1alpha1.HoldCauseOutputOverwritten)
	t.Logf("held: %+v", unit.Status.Hold)
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)

	// The former runtime learns of its successor and disconnects from its devices.
	must(t, network.Mend("pump"))
	must(t, network.Mend("office"))
	valves := devices["valve"]
	harness.Eventually(t, replaceLimit, func() string {
		// One connection of the successor, one of the probe.
		if open := valves.Open(); open > 2 {
			return fmt.Sprintf("%d connections to the device are open", open)
		}
		return ""
	})
}

// newDeviceAt starts a device with one Modbus unit at an address that nodes in network namespaces can reach.
func newDeviceAt(t *testing.T, address string) device {
	t.Helper()
	d := modbustest.New(address)
	d.Unit(1).SetHolding(0, 215, 1480, 0, 0)
	must(t, d.Start())
	t.Cleanup(func() { _ = d.Close() })
	return device{Device: d}
}
