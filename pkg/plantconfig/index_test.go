package plantconfig

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const ns = "site-a"

func module(name string, spec v1alpha1.IOModuleSpec) *v1alpha1.IOModule {
	return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}, Spec: spec}
}

func modbusAt(endpoint string, change ...func(*v1alpha1.ModbusConnection)) v1alpha1.IOModuleSpec {
	spec := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint}}
	spec.Modbus.WordOrder = v1alpha1.WordOrderABCD
	for _, c := range change {
		c(spec.Modbus)
	}
	return spec
}

func opcuaAt(endpoint string) v1alpha1.IOModuleSpec {
	return v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA, OPCUA: &v1alpha1.OPCUAConnection{Endpoint: endpoint}}
}

func ethernetipAt(endpoint, path string) v1alpha1.IOModuleSpec {
	return v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPConnection{Endpoint: endpoint, Path: path},
	}
}

// writer returns a ControlModule with one tag, for a Unit of the same name. It was created at a second.
func writer(name string, second int64, module, address string, change ...func(*v1alpha1.Tag)) *v1alpha1.ControlModule {
	c := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, CreationTimestamp: metav1.NewTime(time.Unix(second, 0))},
	}
	c.Spec.UnitRef.Name = name
	tag := v1alpha1.Tag{
		Name:        "out",
		IOModuleRef: v1alpha1.IOModuleReference{Name: module},
		Address:     address,
		DataType:    v1alpha1.DataTypeUint16,
		Access:      v1alpha1.AccessReadWrite,
	}
	for _, edit := range change {
		edit(&tag)
	}
	c.Spec.Tags = []v1alpha1.Tag{tag}
	return c
}

// Req: S-08
func TestConflictsOfTwoTags(t *testing.T) {
	reference := func(c *v1alpha1.ModbusConnection) { c.Addressing = v1alpha1.ModbusAddressingReference }
	unit := func(id int32) func(*v1alpha1.ModbusConnection) {
		return func(c *v1alpha1.ModbusConnection) { c.UnitID = new(id) }
	}
	wide := func(tag *v1alpha1.Tag) { tag.DataType = v1alpha1.DataTypeFloat32 }
	reads := func(tag *v1alpha1.Tag) { tag.Access = v1alpha1.AccessRead }
	plain := modbusAt("tcp://192.0.2.1")
	logix := ethernetipAt("tcp://h", "")
	flag := func(tag *v1alpha1.Tag) { tag.DataType = v1alpha1.DataTypeBool }
	untyped := func(tag *v1alpha1.Tag) { tag.DataType = "" }
	simulated := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation}
	for _, tc := range []struct {
		name               string
		a, b               v1alpha1.IOModuleSpec
		addressA, addressB string
		change             func(*v1alpha1.Tag)
		same               bool
	}{
		{"the same address", plain, plain, "holding:3", "holding:3", nil, true},
		{"another address", plain, plain, "holding:3", "holding:4", nil, false},
		{"another table", plain, plain, "holding:3", "coil:3", nil, false},
		{"read-only", plain, plain, "holding:3", "holding:3", reads, false},
		{"a reference number", plain, modbusAt("tcp://192.0.2.1", reference), "holding:3", "40004", nil, true},
		{"a value of two registers before it", plain, plain, "holding:3", "holding:2", wide, true},
		{"a value of two registers after it", plain, plain, "holding:3", "holding:4", wide, false},
		{"the endpoint with its port", plain, modbusAt("tcp://192.0.2.1:502"), "holding:3", "holding:3", nil, true},
		{"a host name in capitals", modbusAt("tcp://plc"), modbusAt("tcp://PLC.:0502"), "holding:3", "holding:3", nil, true},
		{"another port", plain, modbusAt("tcp://192.0.2.1:503"), "holding:3", "holding:3", nil, false},
		{"unit 1, which is the default", plain, modbusAt("tcp://192.0.2.1", unit(1)), "holding:3", "holding:3", nil, true},
		{"another unit", plain, modbusAt("tcp://192.0.2.1", unit(2)), "holding:3", "holding:3", nil, false},
		{"invalid address", plain, plain, "nonsense", "nonsense", nil, false},
		{"invalid endpoint", modbusAt("x"), modbusAt("x"), "holding:3", "holding:3", nil, false},
		{"a node", opcuaAt("opc.tcp://h"), opcuaAt("opc.tcp://h:4840/UA"), "ns=2;s=X", "ns=2;s=X", nil, true},
		{"another node", opcuaAt("opc.tcp://h"), opcuaAt("opc.tcp://h"), "ns=2;s=X", "ns=2;s=x", nil, false},
		{"a node of another namespace", opcuaAt("opc.tcp://h"), opcuaAt("opc.tcp://h"), "ns=2;s=X", "ns=3;s=X", nil, false},
		{"a node that may be the same", opcuaAt("opc.tcp://h"), opcuaAt("opc.tcp://h"), "ns=2;s=X", "nsu=urn:plant;s=X", nil, true},
		{"nodes of two URIs", opcuaAt("opc.tcp://h"), opcuaAt("opc.tcp://h"), "nsu=urn:a;s=X", "nsu=urn:b;s=X", nil, false},
		{"a node of namespace 0", opcuaAt("opc.tcp://h"), opcuaAt("opc.tcp://h"), "i=2258", "nsu=http://opcfoundation.org/UA/;i=2258", nil,
			true},
		{"a controller's tag in capitals", ethernetipAt("tcp://h", "1,0"), ethernetipAt("tcp://h", ""), "Program:Main.Speed",
			"program:main.SPEED", nil, true},
		{"the first element of an array", ethernetipAt("tcp://h", ""), ethernetipAt("tcp://h", ""), "Speeds", "Speeds[0]", nil, true},
		{"two elements with indices like letters", ethernetipAt("tcp://h", ""), ethernetipAt("tcp://h", ""), "Speeds[65]", "Speeds[97]",
			nil, false},
		{"a bit of the same number", ethernetipAt("tcp://h", ""), ethernetipAt("tcp://h", ""), "Word", "Word.3", nil, true},
		{"two bits", ethernetipAt("tcp://h", ""), ethernetipAt("tcp://h", ""), "Word.4", "Word.3", nil, false},
		{"a BOOL of an array and its bit", logix, logix, "Alarms[1].2", "alarms[34]", flag, true},
		{"possibly a BOOL of an array", logix, logix, "Alarms[0].2", "Alarms[2]", untyped, true},
		{"the first BOOL of an array", logix, logix, "Alarms.0", "Alarms[0]", flag, true},
		{"a BOOL of an array in a structure", logix, logix, "Cell[0].Alarms[2].1", "Cell.Alarms[65]", flag, true},
		{"another BOOL of the array", logix, logix, "Alarms[1].2", "Alarms[2]", flag, false},
		{"a number of an array", logix, logix, "Speeds[0].2", "Speeds[2]", nil, false},
		{"the first 32 BOOLs of an array", logix, logix, "Alarms", "Alarms[31]", flag, true},
		{"a BOOL after the first 32", logix, logix, "Alarms", "Alarms[32]", flag, false},
		{"two elements of unknown type", logix, logix, "Speeds[0]", "Speeds[2]", untyped, false},
		{"the same slot", ethernetipAt("tcp://h", "1,2"), ethernetipAt("tcp://h", "01,02"), "Speed", "Speed", nil, true},
		{"another slot", ethernetipAt("tcp://h", "1,0"), ethernetipAt("tcp://h", "1,2"), "Speed", "Speed", nil, false},
		{"two simulations", simulated, simulated, "x", "x", nil, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			newer := writer("newer", 2, "b", tc.addressB)
			if tc.change != nil {
				tc.change(&newer.Spec.Tags[0])
			}
			older := writer("older", 1, "a", tc.addressA)
			x := NewIndex()
			for _, object := range []metav1.Object{newer, module("b", tc.b), older, module("a", tc.a)} {
				x.Update(nil, object)
			}
			for _, c := range []*v1alpha1.ControlModule{newer, older} {
				conflicts := x.Conflicts(c)
				require.Equal(t, tc.same, len(conflicts) == 1, c.Name)
				require.LessOrEqual(t, len(conflicts), 1, c.Name)
				if tc.same {
					assert.Equal(t, "newer", conflicts[0].Newer.Unit, c.Name)
					assert.Equal(t, "older", conflicts[0].Older.Unit, c.Name)
					assert.Contains(t, conflicts[0].String(), "tag newer/out writes the same output as tag older/out", c.Name)
				}
			}
		})
	}
}

// After any events, the index must equal a new index of the remaining objects. Conflicts must not change it.
//
// Req: S-08
func TestIndexFollowsEvents(t *testing.T) {
	x := NewIndex()
	press := module("press", modbusAt("tcp://192.0.2.1"))
	spare := module("spare", modbusAt("tcp://192.0.2.2"))
	a := writer("a", 1, "press", "holding:1")
	b := writer("b", 2, "spare", "holding:1")
	for _, object := range []metav1.Object{press, spare, a, b} {
		x.Update(nil, object)
	}
	conflicts := func() int { return len(x.Conflicts(a)) + len(x.Conflicts(b)) }
	affected := func(change *Change) []string {
		var names []string
		for _, key := range change.ControlModules {
			names = append(names, key.Name)
		}
		slices.Sort(names)
		return names
	}
	same := module("spare", press.Spec)
	assert.Len(t, x.Conflicts(same), 1, "as one device: want 1 and 0")
	assert.Zero(t, conflicts(), "as one device")
	assert.Equal(t, []string{"a", "b"}, affected(x.Update(spare, same)), "one device: want a, b and 2")
	assert.Equal(t, 2, conflicts(), "one device")
	assert.Equal(t, []string{"b"}, affected(x.Update(a, nil)), "without the other")
	assert.Empty(t, x.Conflicts(b), "without the other")
	assert.Empty(t, x.Users(types.NamespacedName{Namespace: ns, Name: "press"}))
	for _, object := range []metav1.Object{press, same, b} {
		x.Update(object, nil)
	}
	assert.Zero(t, len(x.controlModules)+len(x.modules)+len(x.users)+len(x.outputs.written)+len(x.outputs.writers))
}

// many returns a ControlModule with the maximum number of tags. address returns the address of each.
func many(name string, second int64, address func(int) string) *v1alpha1.ControlModule {
	c := writer(name, second, "press", address(0))
	for i := 1; i < 1024; i++ {
		tag := c.Spec.Tags[0]
		tag.Name = fmt.Sprint("out-", i)
		tag.Address = address(i)
		c.Spec.Tags = append(c.Spec.Tags, tag)
	}
	return c
}

// Very large objects must not keep the index from following other objects, or use up the memory.
//
// Req: S-09
func TestConflictsOfLargeObjectsAreLimited(t *testing.T) { indexLargeObjects(t) }

// Req: S-09
func BenchmarkCostLargeObjects(b *testing.B) { indexLargeObjects(b) }

func indexLargeObjects(t testing.TB) {
	reference := modbusAt("tcp://192.0.2.1", func(c *v1alpha1.ModbusConnection) { c.Addressing = v1alpha1.ModbusAddressingReference })
	for i := range 4096 {
		reference.Channels = append(reference.Channels, v1alpha1.Channel{Name: fmt.Sprint("c", i), Address: fmt.Sprint(40001 + i)})
	}
	for name, address := range map[string]func(int) string{
		"channels that are looked up": func(i int) string { return fmt.Sprint(45000 + i) },
		"one output":                  func(int) string { return "40001" },
	} {
		x := NewIndex()
		for n := range 40 {
			x.Update(nil, many(fmt.Sprint("mixer-", n), 1, address))
		}
		press := module("press", reference)
		var conflicts []Conflict
		testkit.AtMost(t, testkit.Cost{AllocatedMiB: 1024, CPU: 15 * time.Second}, name, func() {
			x.Update(nil, press)
			conflicts = x.Conflicts(press)
		})
		require.NotEmpty(t, conflicts, name)
		assert.LessOrEqual(t, len(conflicts), 100_000, name)
	}
}

// Req: S-08
func TestOwnTagsDoNotHideConflictsWithOthers(t *testing.T) {
	x := NewIndex()
	x.Update(nil, module("press", modbusAt("tcp://192.0.2.1")))
	x.Update(nil, writer("runs", 2, "press", "holding:1"))
	conflicts := x.Conflicts(many("older", 1, func(int) string { return "holding:1" }))
	assert.True(t, slices.ContainsFunc(conflicts, func(c Conflict) bool { return c.Newer.Unit == "runs" }),
		"have %d conflicts, want one with the running Unit", len(conflicts))
}

// Writers of another part of the same location must not hide a conflict.
//
// Req: S-08
func TestManyWritersDoNotHideConflict(t *testing.T) {
	x := NewIndex()
	x.Update(nil, module("plc", opcuaAt("opc.tcp://h")))
	for i := range int64(2 * maxWriters) {
		x.Update(nil, writer(fmt.Sprintf("decoy-%d", i), i, "plc", fmt.Sprintf("ns=%d;s=X", 10+i)))
	}
	x.Update(nil, writer("older", 1000, "plc", "ns=2;s=X"))
	assert.Len(t, x.Conflicts(writer("newer", 2000, "plc", "ns=2;s=X")), 1)
}

func TestSubscriptionsDoNotChangeTheDevice(t *testing.T) {
	before := &v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA, OPCUA: &v1alpha1.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.1"}}
	after := before.DeepCopy()
	after.OPCUA.Subscriptions = v1alpha1.OPCUASubscriptionsDisabled
	assert.True(t, SameDevice(before, after))
}

func TestSameDevice(t *testing.T) {
	before := modbusAt("tcp://192.0.2.1")
	for name, tc := range map[string]struct {
		change func(*v1alpha1.ModbusConnection)
		same   bool
	}{
		"maxConnections": {func(c *v1alpha1.ModbusConnection) { c.MaxConnections = new(int32(9)) }, true},
		"addressing":     {func(c *v1alpha1.ModbusConnection) { c.Addressing = v1alpha1.ModbusAddressingReference }, true},
		"closeAfterPoll": {func(c *v1alpha1.ModbusConnection) { c.CloseAfterPoll = new(true) }, true},
		"the port":       {func(c *v1alpha1.ModbusConnection) { c.Endpoint += ":502" }, true},
		"another port":   {func(c *v1alpha1.ModbusConnection) { c.Endpoint += ":503" }, false},
		"the framing":    {func(c *v1alpha1.ModbusConnection) { c.Framing = v1alpha1.ModbusFramingTCP }, true},
		"no delay":       {func(c *v1alpha1.ModbusConnection) { c.ConnectDelay = &scalar.Duration{} }, true},
		"other framing":  {func(c *v1alpha1.ModbusConnection) { c.Framing = v1alpha1.ModbusFramingRTU }, false},
		"another unit":   {func(c *v1alpha1.ModbusConnection) { c.UnitID = new(int32(2)) }, false},
	} {
		after := modbusAt(before.Modbus.Endpoint, tc.change)
		assert.Equal(t, tc.same, SameDevice(&before, &after), "%s: the same device is %t", name, !tc.same)
	}
}
