package unitguard

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// Req: S-08, S-12
func TestNewWatchdogNeedsOverrideInEveryState(t *testing.T) {
	module := func(tag physical.Tag) *physical.ControlModule {
		tag.Name = "alive"
		tag.IOModuleRef.Name = "press"
		tag.Access = physical.AccessWrite
		tag.DataType = physical.DataTypeUint16
		return &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "drive"}, Spec: physical.ControlModuleSpec{
			UnitRef: physical.UnitReference{Name: "mixer"}, Tags: []physical.Tag{tag},
		}}
	}
	plain := module(physical.Tag{Address: "holding:1"})
	watchdog := module(physical.Tag{Address: "holding:1", Role: physical.TagRoleWatchdog})
	moved := module(physical.Tag{Address: "holding:2", Role: physical.TagRoleWatchdog})
	for name, c := range map[string]struct {
		stored, updated runtime.Object
		want            int32
	}{
		"created":                            {nil, watchdog, http.StatusForbidden},
		"added":                              {plain, watchdog, http.StatusForbidden},
		"moved":                              {watchdog, moved, http.StatusForbidden},
		"unchanged watchdog":                 {watchdog, watchdog, http.StatusOK},
		"watchdog removed from an idle Unit": {watchdog, plain, http.StatusOK},
	} {
		for who, may := range map[string][]string{"an editor": nil, "with override": {"mixer"}} {
			p := &unitPlant{reviewer: reviewer{may: may}}
			want := c.want
			if may != nil {
				want = http.StatusOK
			}
			err := p.write(t, c.stored, c.updated, "eve", true)
			assert.Equal(t, want, admissiontest.Code(err), "%s by %s", name, who)
		}
	}
}

// Req: S-08
func TestWatchdogMayOverlapNoWrittenTag(t *testing.T) {
	for _, tc := range []struct {
		spec physical.IOModuleSpec
		// The bit is in the word. The other word is not.
		bit, word, other string
	}{
		{physical.IOModuleSpec{Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"}},
			"holding:3.1", "holding:3", "holding:4"},
		{physical.IOModuleSpec{Protocol: physical.ProtocolS7, S7: &physical.S7Connection{Endpoint: "tcp://192.0.2.1"}},
			"DB1.DBX3.1", "DB1.DBW2", "DB1.DBW4"},
		{physical.IOModuleSpec{
			Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: "tcp://192.0.2.1"},
		}, "Motors.1", "motors", "Alive"},
		{physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.1:4840"}},
			"ns=2;s=Pump", "nsu=urn:plant;s=Pump", "ns=2;s=Alive"},
	} {
		writer := func(name, address string, dataType physical.DataType, role physical.TagRole) *physical.ControlModule {
			module := controlModule(name, name, "plc")
			tag := &module.Spec.Tags[0]
			tag.Address = address
			tag.DataType = dataType
			tag.Access = physical.AccessReadWrite
			tag.Role = role
			return module
		}
		plc := &physical.IOModule{ObjectMeta: objectMeta("plc"), Spec: tc.spec}
		pump := writer("pump", tc.bit, physical.DataTypeBool, physical.TagRoleCommand)
		watchdog := writer("alive", tc.word, physical.DataTypeInt16, physical.TagRoleWatchdog)
		apart := writer("alive", tc.other, physical.DataTypeInt16, physical.TagRoleWatchdog)
		setpoint := writer("alive", tc.word, physical.DataTypeInt16, physical.TagRoleSetpoint)
		edit := func(before, after runtime.Object, stored ...runtime.Object) error {
			p := &unitPlant{reviewer: reviewer{may: []string{"pump", "alive"}}, objects: stored}
			return p.write(t, before, after, "ada", true)
		}
		const refusal = "A watchdog is written in every state"
		all := []runtime.Object{plc, pump, watchdog}
		for i, last := range all {
			assert.ErrorContains(t, edit(nil, last, slices.Concat(all[:i], all[i+1:])...), refusal, "%s, object %d", tc.word, i)
		}
		assert.ErrorContains(t, edit(apart, watchdog, plc, pump, apart), refusal, "moved to %s", tc.word)
		assert.ErrorContains(t, edit(setpoint, watchdog, plc, pump, setpoint), refusal, "new role at %s", tc.word)
		assert.NoError(t, edit(watchdog, apart, all...), "moved from %s", tc.word)
	}
}
