package fast

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// declaredEquipment is an entry of ordinaryEquipment.
type declaredEquipment struct {
	declaration string
	wiring      wiring
	// runs lists what is on in a run. The default is "motor".
	runs     string
	mistakes []mistake
}

// mistake replaces a part of the declaration. advice is a part of the first message, which leads back to the declaration.
type mistake struct{ correct, wrong, advice string }

// wiring is the program of a PLC. It runs after each write.
type wiring func(p *plcState, tag string, value uint16)

type plcState struct {
	values map[string]uint16
	on     map[string]bool
}

var (
	buttonPulse = &scalar.Duration{Duration: 300 * time.Millisecond}
	tagKinds    = map[string]v1alpha1.Tag{
		"output":  {SafeValue: new("0")},
		"word":    {Role: v1alpha1.TagRoleCommand},
		"button":  {Role: v1alpha1.TagRoleCommand, Pulse: buttonPulse},
		"trigger": {Role: v1alpha1.TagRoleTrigger, Pulse: buttonPulse},
	}
)

// Req: E-08, A-14
func TestOrdinaryEquipmentRunsAndStops(t *testing.T) {
	for name, e := range ordinaryEquipment {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				line := startLine(t, e)
				manifests := declare(e.declaration, line.plc.Endpoint())
				assert.Empty(t, firstError(t, manifests))
				for _, m := range e.mistakes {
					require.Contains(t, e.declaration, m.correct)
					wrong := declare(strings.Replace(e.declaration, m.correct, m.wrong, 1), line.plc.Endpoint())
					assert.Contains(t, firstError(t, wrong), m.advice, "validate: %s", m.wrong)
					assert.ErrorContains(t, line.create(wrong), m.advice, "apply: %s", m.wrong)
					line.deleteControlModules(wrong)
				}
				require.NoError(t, line.create(manifests))

				runs := cmp.Or(e.runs, "motor")
				line.send(v1alpha1.CommandStart, v1alpha1.UnitRunning, runs)
				line.send(v1alpha1.CommandHold, v1alpha1.UnitHeld, "")
				line.send(v1alpha1.CommandRestart, v1alpha1.UnitRunning, runs)
				line.send(v1alpha1.CommandAbort, v1alpha1.UnitAborted, "")
				line.send(v1alpha1.CommandReset, v1alpha1.UnitIdle, "")
				line.send(v1alpha1.CommandStart, v1alpha1.UnitRunning, runs)
				line.send(v1alpha1.CommandStop, v1alpha1.UnitStopped, "")
			})
		})
	}
}

// A new ControlModule is stored before the steps that use it, so the stored Unit already lacks its stop.
//
// Req: E-08, A-14
func TestAddedMotorNeedsItsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := ordinaryEquipment["two motors"]
		line := startLine(t, e)
		with := func(sequences string) lineManifests {
			return declare("m/start button; m/stop button; fan/stop button; fan/start button; sensor; "+sequences, line.plc.Endpoint())
		}
		first := with("start: m/start; stop: m/stop")
		fan := first.controlModules[1]
		first.controlModules = first.controlModules[:1]
		require.NoError(t, line.create(first))
		_, err := line.client.ControlModules(lineNamespace).Create(t.Context(), fan, metav1.CreateOptions{})
		require.NoError(t, err)
		time.Sleep(lineSettles)

		assert.ErrorContains(t, line.command(v1alpha1.CommandStart), "stop must send its stop")
		assert.ErrorContains(t, line.edit(with("start: m/start fan/start; stop: m/stop")), "fan/start is a Command")
		assert.NoError(t, line.edit(with("start: m/start; stop: m/stop m/stop")), "an edit that adds no mistake")
		assert.NoError(t, line.edit(with("start: m/start fan/start; stop: m/stop fan/stop")))
	})
}

// Req: E-08, A-14
func TestStopMayBeAppliedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := ordinaryEquipment["enable bit and start button"]
		line := startLine(t, e)
		m := declare("line/enable output; m/start button line/enable; sensor; start: line/enable m/start", line.plc.Endpoint())
		last := m.controlModules[0]
		m.controlModules = m.controlModules[1:]
		require.NoError(t, line.create(m))
		require.Error(t, line.command(v1alpha1.CommandStart))
		must(line.client.ControlModules(lineNamespace).Create(t.Context(), last, metav1.CreateOptions{}))
		time.Sleep(lineSettles)
		line.send(v1alpha1.CommandStart, v1alpha1.UnitRunning, "motor")
	})
}

const (
	lineNamespace = "line"
	lineUnit      = "line"
	// lineSettles is longer than the start of a pod, and than each sequence.
	lineSettles = 15 * time.Second
)

type lineManifests struct {
	module         *v1alpha1.IOModule
	controlModules []*v1alpha1.ControlModule
	unit           *v1alpha1.Unit
}

// tagsIn returns the entries of a declaration that are tags. The position of each is its holding register.
func tagsIn(declaration string) (tags [][]string) {
	for entry := range strings.SplitSeq(declaration, "; ") {
		if words := strings.Fields(entry); strings.Contains(words[0], "/") {
			tags = append(tags, words)
		}
	}
	return tags
}

// declare returns the manifests of a declaration.
func declare(declaration, endpoint string) lineManifests {
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: lineNamespace, Name: name} }
	m := lineManifests{module: &v1alpha1.IOModule{ObjectMeta: named("plc")}, unit: &v1alpha1.Unit{ObjectMeta: named(lineUnit)}}
	m.module.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint}}
	add := func(path string, tag v1alpha1.Tag) {
		module, name, _ := strings.Cut(path, "/")
		i := slices.IndexFunc(m.controlModules, func(c *v1alpha1.ControlModule) bool { return c.Name == module })
		if i < 0 {
			i = len(m.controlModules)
			m.controlModules = append(m.controlModules, &v1alpha1.ControlModule{ObjectMeta: named(module)})
			m.controlModules[i].Spec.UnitRef.Name = lineUnit
		}
		tag.Name = name
		tag.IOModuleRef.Name = m.module.Name
		m.controlModules[i].Spec.Tags = append(m.controlModules[i].Spec.Tags, tag)
	}
	for register, words := range tagsIn(declaration) {
		tag := tagKinds[words[1]]
		tag.Address = fmt.Sprint("holding:", register)
		tag.DataType = v1alpha1.DataTypeUint16
		tag.Access = v1alpha1.AccessReadWrite
		if len(words) > 2 {
			tag.StoppedBy = strings.Split(words[2], ",")
		}
		add(words[0], tag)
	}
	steps := map[string][]v1alpha1.Step{}
	for entry := range strings.SplitSeq(declaration, "; ") {
		if entry == "sensor" {
			sensor := m.controlModules[0].Name + "/running"
			add(sensor, v1alpha1.Tag{Address: "discrete:0"})
			m.unit.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: sensor, In: []string{"false"}}}
		}
		name, writes, _ := strings.Cut(entry, ":")
		for write := range strings.FieldsSeq(writes) {
			tag, value, _ := strings.Cut(write, "=")
			steps[name] = append(steps[name], v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: tag, Value: cmp.Or(value, "1")}})
		}
	}
	if steps["restart"] == nil {
		steps["restart"] = steps["start"]
	}
	m.unit.Spec.Sequences = &v1alpha1.Sequences{
		Start: steps["start"], Hold: steps["hold"], Restart: steps["restart"], Stop: steps["stop"], Abort: steps["abort"],
	}
	v1alpha1.SetObjectDefaults_IOModule(m.module)
	for _, controlModule := range m.controlModules {
		v1alpha1.SetObjectDefaults_ControlModule(controlModule)
	}
	return m
}

// firstError returns the first error that validate prints, or "".
func firstError(t *testing.T, m lineManifests) string {
	objects := []metav1.Object{m.module, m.unit}
	for _, controlModule := range m.controlModules {
		objects = append(objects, controlModule)
	}
	for _, finding := range lint.All(t.Context(), objects) {
		if finding.Severity == lint.Error {
			return finding.String()
		}
	}
	return ""
}

// wiredLine is a cluster with one PLC.
type wiredLine struct {
	t      *testing.T
	client physicalclient.PhysicalV1alpha1Interface
	plc    *modbustest.Device

	mu    sync.Mutex
	state plcState
}

func startLine(t *testing.T, e declaredEquipment) *wiredLine {
	c := Start(t)
	l := &wiredLine{
		t: t, client: c.Client(history.Administrator).PhysicalV1alpha1(), plc: modbustest.New("127.0.0.1:0"),
		state: plcState{values: map[string]uint16{}, on: map[string]bool{}},
	}
	tags := tagsIn(e.declaration)
	unit := l.plc.Unit(1).SetHolding(0, make([]uint16, len(tags))...).SetDiscrete(0, false)
	unit.Intercept(func(_ []byte, execute func() []byte) []byte {
		l.mu.Lock()
		defer l.mu.Unlock()
		reply := execute()
		for register, words := range tags {
			if value := unit.Holding(uint16(register)); value != l.state.values[words[0]] {
				l.state.values[words[0]] = value
				e.wiring(&l.state, words[0], value)
			}
		}
		unit.SetDiscrete(0, l.state.on["motor"])
		return reply
	})
	require.NoError(t, l.plc.StartIn(c.Network()))
	t.Cleanup(func() { _ = l.plc.Close() })
	must(c.Namespace(t.Context(), lineNamespace))
	time.Sleep(lineSettles)
	must(l.client.IOModules(lineNamespace).Create(t.Context(), declare(e.declaration, l.plc.Endpoint()).module, metav1.CreateOptions{}))
	return l
}

// create creates the ControlModules, and returns the error of the Unit.
func (l *wiredLine) create(m lineManifests) error {
	for _, controlModule := range m.controlModules {
		must(l.client.ControlModules(lineNamespace).Create(l.t.Context(), controlModule, metav1.CreateOptions{}))
	}
	_, err := l.client.Units(lineNamespace).Create(l.t.Context(), m.unit, metav1.CreateOptions{})
	time.Sleep(lineSettles)
	return err
}

func (l *wiredLine) deleteControlModules(m lineManifests) {
	for _, controlModule := range m.controlModules {
		require.NoError(l.t, l.client.ControlModules(lineNamespace).Delete(l.t.Context(), controlModule.Name, metav1.DeleteOptions{}))
	}
	time.Sleep(time.Second)
}

func (l *wiredLine) unit() *v1alpha1.Unit {
	return must(l.client.Units(lineNamespace).Get(l.t.Context(), lineUnit, metav1.GetOptions{}))
}

func (l *wiredLine) edit(m lineManifests) error {
	time.Sleep(lineSettles)
	unit := l.unit()
	unit.Spec.Sequences = m.unit.Spec.Sequences
	_, err := l.client.Units(lineNamespace).Update(l.t.Context(), unit, metav1.UpdateOptions{})
	return err
}

func (l *wiredLine) command(name v1alpha1.UnitCommandName) error {
	body := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: name}}
	_, err := l.client.Units(lineNamespace).Command(l.t.Context(), lineUnit, body, metav1.CreateOptions{})
	return err
}

// send sends a command, and checks the state of the Unit, and what is on at the PLC.
func (l *wiredLine) send(name v1alpha1.UnitCommandName, state v1alpha1.UnitState, runs string) {
	require.NoError(l.t, l.command(name), name)
	time.Sleep(lineSettles)
	status := l.unit().Status
	require.Equal(l.t, state, status.State, name)
	if state != v1alpha1.UnitRunning && state != v1alpha1.UnitIdle {
		assert.True(l.t, meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionSafeState), "%s: %v", name, status.Conditions)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	on := slices.DeleteFunc(slices.Sorted(maps.Keys(l.state.on)), func(name string) bool { return !l.state.on[name] })
	assert.Equal(l.t, runs, strings.Join(on, " "), name)
}
