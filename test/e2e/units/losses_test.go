//go:build extended

package units

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

const (
	// holdBound is the time from Holding until the outputs have their safe values. probeBound is the delay that a hanging probe may add.
	holdBound  = 10 * time.Second
	probeBound = 5 * time.Second
	// lossLimit ends a measurement.
	lossLimit = 50 * time.Second
)

// loss is something that a plant can lose while a Unit runs.
type loss struct {
	name string
	// inflict causes the loss for one cell. It is nil if all cells share the loss.
	inflict func(*testing.T, *cell)
}

const (
	lostServer  = "server"
	lostVolume  = "volume of the server"
	lostProbe   = "probe"
	lostRuntime = "runtime"
	lostNode    = "node"
	lostField   = "network to the device"
)

func losses() []loss {
	return []loss{
		{name: lostServer},
		{name: lostVolume},
		{lostProbe, func(t *testing.T, c *cell) {
			c.hang(t, c.site.waitForModule(t, settleLimit, "pump", v1alpha1.ModuleOnline).Status.ProbePodName)
		}},
		{lostRuntime, func(t *testing.T, c *cell) { c.hang(t, c.site.unit(t, "mixing").Status.RuntimePodName) }},
		{lostNode, func(t *testing.T, c *cell) { require.NoError(t, env.Cluster.KillNode(c.node)) }},
		{"kubelet", func(t *testing.T, c *cell) { require.NoError(t, env.Cluster.LoseNode(c.node)) }},
		{lostField, func(t *testing.T, c *cell) { require.NoError(t, c.network.Cut("field")) }},
		{"network to the server", func(t *testing.T, c *cell) {
			require.NoError(t, env.Cluster.LoseNode(c.node))
			require.NoError(t, c.network.Cut("office"))
		}},
	}
}

// trigger is the cause of a hold. Its value is the heading of its table in lossesDocument.
type trigger string

const (
	byFault    trigger = "Automatic holds"
	byOperator trigger = "Operator holds"
	// byBoth is for a server failure.
	byBoth trigger = "Server node failure"
)

// cell is one combination of losses: a Unit on its own node that drives a pump. A second node takes over its pods when the first one is
// lost.
type cell struct {
	lost    []loss
	trigger trigger
	// viaProbe is true if the runtime uses its devices through the probe.
	viaProbe bool

	site    site
	node    string
	network *harness.Network
	// pump has the output. The Unit also requires level, a second device.
	pump, level device
	versions    *kubekit.Recording[*v1alpha1.Unit]

	// stored and written are the times from the trigger until Holding, and until the pump has its safe value. 0 means never.
	stored, written time.Duration
	exitCode        int
}

// start builds the cell and runs its Unit.
func (c *cell) start(t *testing.T, number int) {
	t.Helper()
	c.site = newSite(t)
	c.node = fmt.Sprintf("cell-%d", number)
	var err error
	c.network, err = harness.NewNetwork(number)
	t.Cleanup(c.network.Remove)
	require.NoError(t, err)
	field, err := c.network.Connect("field")
	require.NoError(t, err)
	c.pump = newDeviceAt(t, field+"1:5020")
	c.level = newDeviceAt(t, field+"1:5021")
	place := map[string]string{"cell": fmt.Sprint(number)}
	c.join(t, localcluster.Node{Name: c.node, Labels: place, Network: &c.network.Network})

	placed := func(spec *v1alpha1.IOModuleSpec) {
		spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: place}
		if c.viaProbe {
			spec.Modbus.MaxConnections = ptr.To[int32](1)
		}
	}
	c.site.addModule(t, "pump", c.pump, 1, placed)
	c.site.addModule(t, "level", c.level, 1, placed)
	c.site.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: place},
		outputTag("speed", "pump", speed, "5"), readOnlyTag("level", "level", temperature))
	c.site.ready(t, "mixing")
	c.site.run(t, "mixing", v1alpha1.CommandStart)
	c.site.set(t, "mixing", "speed", "1200")
	c.join(t, localcluster.Node{Name: c.node + "-spare", Labels: place})
	if c.trigger != byBoth {
		c.versions = harness.RecordObject[*v1alpha1.Unit](t, "mixing", c.site.units().Watch)
	}
}

func (c *cell) join(t *testing.T, node localcluster.Node) {
	t.Helper()
	require.NoError(t, env.Cluster.JoinNode(t.Context(), node))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		assert.NoError(t, env.Cluster.RemoveNode(ctx, node.Name))
	})
}

// hang stops the process of a pod without ending it. It keeps its connections but does not respond.
func (c *cell) hang(t *testing.T, pod string) {
	t.Helper()
	require.NoError(t, syscall.Kill(pidOf(t, c.site.pod(t, pod)), syscall.SIGSTOP))
}

func (c *cell) name() string {
	var names []string
	for _, l := range c.lost {
		names = append(names, l.name)
	}
	name := cmp.Or(strings.Join(names, " and "), "nothing")
	if c.viaProbe {
		name += " (shared devices)"
	}
	return name
}

func (c *cell) loses(names ...string) bool {
	return slices.ContainsFunc(c.lost, func(l loss) bool { return slices.Contains(names, l.name) })
}

func (c *cell) isHeld() bool { return c.pump.Unit(1).Holding(speedRegister) == 5 }

// inflict causes the losses that only this cell has.
func (c *cell) inflict(t *testing.T) {
	for _, l := range c.lost {
		if l.inflict != nil {
			l.inflict(t, c)
		}
	}
}

// measure triggers the hold, and takes the time from the pump's own record.
func (c *cell) measure(t *testing.T) {
	began := time.Now()
	if c.trigger != byOperator {
		c.level.Blackhole(true)
	}
	if c.trigger != byFault {
		c.sendHold(t)
	}
	for !c.isHeld() && time.Since(began) < lossLimit {
		time.Sleep(100 * time.Millisecond)
	}
	writes := c.pump.Unit(1).Writes()
	if i := slices.IndexFunc(writes, func(w modbustest.Write) bool { return w.Values[0] == 5 }); i >= 0 {
		c.written = writes[i].At.Sub(began)
	}
	if c.versions != nil {
		// The limit counts from the trigger: a runtime without the server holds the output long before the server can store Holding.
		limit := lossLimit + settleLimit - time.Since(began)
		holding := c.versions.First(t, limit, c.name()+": Holding", func(u *v1alpha1.Unit) bool { return u.Status.Hold != nil })
		c.stored = holding.At.Sub(began)
	}
	t.Logf("%s, %s: %s", c.site.name, c.trigger, c.row())
}

// sendHold runs the command. The test fails if it reports success while the output keeps its old value.
func (c *cell) sendHold(t *testing.T) {
	command := env.Plugin(t.Context(), c.site.name, "hold", "mixing", "--timeout", lossLimit.String())
	output, _ := command.CombinedOutput()
	c.exitCode = command.ProcessState.ExitCode()
	if c.exitCode == 0 && !c.isHeld() {
		t.Errorf("%s: hold reports success, but the output has its old value\n%s", c.name(), output)
	}
}

// checkBounds checks the cells with at most one loss. slack is for a machine that runs other tests, too.
func checkBounds(t *testing.T, cells []*cell) {
	t.Helper()
	withProbe := map[bool]time.Duration{}
	for _, c := range cells {
		if len(c.lost) == 0 && c.trigger == byFault {
			withProbe[c.viaProbe] = c.stored
		}
		switch {
		case c.stored < 0 || c.written < 0:
			t.Errorf("%s, %s: the Unit was held before the trigger", c.trigger, c.name())
		case len(c.lost) > 1 || c.loses(lostField):
		case c.written == 0:
			t.Errorf("%s, %s: the output did not get its safe value", c.trigger, c.name())
		case c.trigger != byBoth && c.written-c.stored > holdBound:
			t.Errorf("%s, %s: the output got its safe value %s after Holding", c.trigger, c.name(), c.written-c.stored)
		case c.trigger == byFault && c.loses(lostProbe) && c.stored-withProbe[c.viaProbe] > probeBound:
			t.Errorf("%s: the hold was delayed by %s", c.name(), c.stored-withProbe[c.viaProbe])
		}
	}
}

// round has the cells that run at the same time. shared is the loss that they all have, if any.
type round struct {
	name   string
	shared string
	cells  []*cell
}

// rounds returns cells without a loss, and with each single one. With pairs, there are also cells with two.
func rounds(pairs bool) []*round {
	var all []*round
	put := func(name, shared string, c cell, by trigger) {
		i := slices.IndexFunc(all, func(r *round) bool { return r.name == name })
		if i < 0 {
			i = len(all)
			all = append(all, &round{name: name, shared: shared})
		}
		c.trigger = by
		all[i].cells = append(all[i].cells, &c)
	}
	add := func(c cell) {
		switch {
		case c.loses(lostVolume):
			put(lostVolume, lostVolume, c, byBoth)
		case c.loses(lostServer):
			put(lostServer, lostServer, c, byBoth)
		case len(c.lost) > 1:
			put("pairs and fault", "", c, byFault)
			put("pairs and command", "", c, byOperator)
		default:
			put("single", "", c, byFault)
			put("single", "", c, byOperator)
		}
	}
	add(cell{})
	add(cell{viaProbe: true})
	every := losses()
	for i, a := range every {
		single := cell{lost: []loss{a}}
		add(single)
		if single.loses(lostProbe, lostRuntime, lostNode) {
			single.viaProbe = true
			add(single)
		}
		for _, b := range every[i+1:] {
			if pairs {
				add(cell{lost: []loss{a, b}})
			}
		}
	}
	return all
}

// each calls a function for all cells at the same time.
func (r *round) each(t *testing.T, do func(int, *cell)) {
	var group sync.WaitGroup
	for i, c := range r.cells {
		group.Go(func() { do(i, c) })
	}
	group.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// Each test case takes one thing from a running Unit. Then a device fails, or an operator sends HOLD. The nightly suite losses also tests
// every pair.
//
// Req: S-01, S-02, S-03, S-04, S-11, S-17
func TestOutputsAreHeldWhateverIsLost(t *testing.T) {
	// "pairs" also tests every pair, and updates the tables in docs/.
	mode := os.Getenv("FIELDPLANE_LOSSES")
	var all []*cell
	for _, r := range rounds(mode == "pairs") {
		t.Run(r.name, func(t *testing.T) {
			// Start only a few cells at a time. All at once overload a small machine, so that START expires.
			starting := make(chan struct{}, 5)
			r.each(t, func(i int, c *cell) {
				starting <- struct{}{}
				defer func() { <-starting }()
				c.start(t, len(all)+i)
			})
			all = append(all, r.cells...)
			if r.shared != "" {
				// Finding the pods needs the server.
				r.each(t, func(_ int, c *cell) { c.inflict(t) })
				defer loseShared(t, r.shared)()
			}
			r.each(t, func(i int, c *cell) {
				if r.shared == "" {
					// The nodes share one machine, so their pods should not all start at once.
					time.Sleep(time.Duration(i) * 300 * time.Millisecond)
					c.inflict(t)
				}
				c.measure(t)
			})
			checkBounds(t, r.cells)
		})
	}
	if mode == "pairs" && !t.Failed() {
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
			require.NoError(t, os.RemoveAll(store))
			require.NoError(t, os.Rename(store+".away", store))
		}
		require.NoError(t, env.Installation.StartServer(t.Context()))
		require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	}
	switch what {
	case lostServer:
		env.Installation.Kill()
		return start
	case lostVolume:
		env.Installation.Kill()
		require.NoError(t, os.Rename(store, store+".away"))
		// The server starts but must not become ready.
		ctx, cancel := context.WithTimeout(t.Context(), settleLimit)
		defer cancel()
		assert.Error(t, env.Installation.StartServer(ctx), "a server with an empty store is ready, although its installation runs")
		return start
	default:
		return func() {}
	}
}

// lossesDocument is the page with the results.
const lossesDocument = "docs/reference/losses.md"

// row returns the line of the cell in its table.
func (c *cell) row() string {
	seconds := func(d time.Duration) string {
		if d == 0 {
			return "no"
		}
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	if c.trigger == byFault {
		return fmt.Sprintf("| %s | %s | %s |", c.name(), seconds(c.stored), seconds(c.written))
	}
	return fmt.Sprintf("| %s | %s | %d |", c.name(), seconds(c.written), c.exitCode)
}

func writeLosses(t *testing.T, cells []*cell) {
	t.Helper()
	file := filepath.Join(filepath.Dir(filepath.Dir(env.BinDir)), lossesDocument)
	stored, err := os.ReadFile(file)
	require.NoError(t, err)
	text := string(stored)
	for _, by := range []trigger{byFault, byOperator, byBoth} {
		rows := regexp.MustCompile(`## ` + string(by) + `\n(?s:.*?)---\|\n((?:\|.*\n)*)`).FindStringSubmatchIndex(text)
		require.NotNil(t, rows, "%s has no table under the heading %q", lossesDocument, by)
		table := ""
		for _, c := range cells {
			if c.trigger == by {
				table += c.row() + "\n"
			}
		}
		text = text[:rows[2]] + table + text[rows[3]:]
	}
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
}

// Req: P-16
func TestFaultHoldsUnitWithoutKubeAPIServer(t *testing.T) {
	c := &cell{trigger: byFault}
	c.start(t, 101)
	resume := env.Cluster.PauseAPIServer()
	defer resume()
	c.level.Blackhole(true)
	harness.Within(faultLimit+holdBound).Until(t, func() string {
		if !c.isHeld() {
			return "the output does not have its safe value"
		}
		return ""
	})
	resume()
	hold := c.site.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld).Status.Hold
	expectDeviceHold(t, hold, "level", "level")
}

func TestHoldWorksWithoutKubeAPIServer(t *testing.T) {
	c := &cell{trigger: byOperator}
	c.start(t, 100)
	page := docs.Open(t, "../../../docs/howto/keep-a-plant-running.md")
	home := t.TempDir()
	run := func(script string) {
		shell := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", strings.ReplaceAll(script, "site-a", c.site.name))
		shell.Dir = home
		shell.Env = append(os.Environ(),
			"PATH="+env.BinDir+":"+os.Getenv("PATH"), "KUBECONFIG="+env.Cluster.Kubeconfig(), "SERVER="+env.Installation.Address())
		output, err := shell.CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	run(page.Block("caBundle"))
	resume := env.Cluster.PauseAPIServer()
	defer resume()
	run(page.Block("fieldplane hold"))
	assert.True(t, c.isHeld())
}

// A runtime hangs before or after it gets the desired state Holding. It wakes up when the Unit runs again with a new runtime.
//
// Req: S-11, S-17
func TestWakingRuntimeChangesNoOutputUnnoticed(t *testing.T) {
	t.Parallel()
	for i, state := range []v1alpha1.UnitState{v1alpha1.UnitRunning, v1alpha1.UnitHeld} {
		t.Run(string(state), func(t *testing.T) {
			t.Parallel()
			c := &cell{trigger: byOperator}
			c.start(t, 102+i)
			if state == v1alpha1.UnitHeld {
				c.sendHold(t)
			}
			previous := c.site.runtimePod(t, "mixing")
			require.NoError(t, env.Cluster.LoseNode(c.node))
			freeze(t, previous)
			c.sendHold(t)
			c.site.waitForNewRuntime(t, "mixing", previous)
			c.site.run(t, "mixing", v1alpha1.CommandRestart)
			c.site.set(t, "mixing", "speed", "900")
			require.NoError(t, syscall.Kill(pidOf(t, previous), syscall.SIGCONT))
			harness.Within(settleLimit).Until(t, func() string {
				if c.pump.Open() > 2 {
					return "the previous runtime is still connected"
				}
				return ""
			})
			t.Logf("written: %q", c.pump.written(1))
			if c.isHeld() {
				c.site.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
			}
		})
	}
}

// Req: S-11. The node of a runtime loses the server, and its kubelet. A standby runtime takes over. Then the previous runtime loses a
// device, and holds locally.
func TestOutputOverwrittenByOldRuntimeHoldsUnit(t *testing.T) {
	network, err := harness.NewNetwork(100)
	t.Cleanup(network.Remove)
	require.NoError(t, err)
	devices := map[string]device{}
	for _, wire := range []string{"pump", "valve"} {
		prefix, err := network.Connect(wire)
		require.NoError(t, err)
		devices[wire] = newDeviceAt(t, prefix+"1:5020")
	}
	pool := map[string]string{"pool": "doubled"}
	require.NoError(t, env.Cluster.JoinNode(t.Context(), localcluster.Node{Name: "doubled-1", Labels: pool, Network: &network.Network}))
	s := newSite(t)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: pool}, outputTag("speed", "pump", speed, "5"),
		outputTag("valve", "valve", valve, "7"))
	s.waitForConditions(t, contactLimit, "mixing", "RuntimeReady True AsExpected")
	// The probe must run on another node.
	env.MustKubectl(t, "", "taint", "node", "doubled-1", "test.fieldplane.dev/full=:NoSchedule")
	require.NoError(t, env.Cluster.AddNode(t.Context(), "doubled-2", pool))
	for wire, device := range devices {
		s.addModule(t, wire, device, 1)
	}
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "valve", "50")
	t.Parallel()

	previous := s.runtimePod(t, "mixing")
	require.NoError(t, env.Cluster.LoseNode("doubled-1"))
	require.NoError(t, network.Cut("office"))
	unit := s.waitForNewRuntime(t, "mixing", previous)
	require.Equal(t, v1alpha1.UnitRunning, unit.Status.State, "replaced, the Unit is %s: %+v", unit.Status.State, unit.Status.Hold)
	s.set(t, "mixing", "valve", "60")
	s.ready(t, "mixing")

	require.NoError(t, network.Cut("pump"))
	s.waitForHoldCause(t, replaceLimit, "mixing", v1alpha1.HoldCauseOutput, "mixing/valve", "")
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)

	// The previous runtime learns of the failover and disconnects from its devices.
	require.NoError(t, network.Repair("pump"))
	require.NoError(t, network.Repair("office"))
	valves := devices["valve"]
	harness.Within(replaceLimit).Until(t, func() string {
		// One connection of the new runtime, one of the probe.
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
	d.Unit(1).SetHolding(0, 215, 1480, 5, 7)
	require.NoError(t, d.Start())
	t.Cleanup(func() { _ = d.Close() })
	return device{Device: d}
}
