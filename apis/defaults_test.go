package apis_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func seconds(n int) *scalar.Duration {
	return &scalar.Duration{Duration: time.Duration(n) * time.Second}
}

// Req: P-16, P-05
func TestDefaults(t *testing.T) {
	probe := &physical.ProbeSettings{
		Period: seconds(1), Timeout: seconds(1), SuccessThreshold: ptr.To[int32](2),
	}
	unit := physical.UnitSpec{
		UnknownHoldAfter: seconds(60),
	}
	for _, tc := range []struct {
		name      string
		obj, want runtime.Object
	}{
		{
			name: "IOModule without probe settings",
			obj:  &physical.IOModule{},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: probe}},
		},
		{
			name: "complete probe settings are unchanged",
			obj: &physical.IOModule{Spec: physical.IOModuleSpec{Probe: &physical.ProbeSettings{
				Period:           seconds(5),
				Timeout:          &scalar.Duration{Duration: 50 * time.Millisecond},
				SuccessThreshold: ptr.To[int32](1),
			}}},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: &physical.ProbeSettings{
				Period:           seconds(5),
				Timeout:          &scalar.Duration{Duration: 50 * time.Millisecond},
				SuccessThreshold: ptr.To[int32](1),
			}}},
		},
		{
			name: "incomplete probe settings are completed",
			obj:  &physical.IOModule{Spec: physical.IOModuleSpec{Probe: &physical.ProbeSettings{Period: seconds(5)}}},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: &physical.ProbeSettings{
				Period: seconds(5), Timeout: seconds(1), SuccessThreshold: ptr.To[int32](2),
			}}},
		},
		{
			name: "Modbus is unit 1, and a profile may set the rest",
			obj:  &physical.IOModule{Spec: physical.IOModuleSpec{Probe: probe, Modbus: &physical.ModbusConnection{}}},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: probe, Modbus: &physical.ModbusConnection{
				UnitID: ptr.To[int32](1),
			}}},
		},
		{
			name: "Modbus unit 0 stays 0",
			obj: &physical.IOModule{Spec: physical.IOModuleSpec{Probe: probe, Modbus: &physical.ModbusConnection{
				UnitID:         ptr.To[int32](0),
				ModbusSettings: physical.ModbusSettings{WordOrder: physical.WordOrderDCBA, Addressing: physical.ModbusAddressingReference},
			}}},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: probe, Modbus: &physical.ModbusConnection{
				UnitID:         ptr.To[int32](0),
				ModbusSettings: physical.ModbusSettings{WordOrder: physical.WordOrderDCBA, Addressing: physical.ModbusAddressingReference},
			}}},
		},
		{
			name: "OPC UA is signed and encrypted",
			obj:  &physical.IOModule{Spec: physical.IOModuleSpec{Probe: probe, OPCUA: &physical.OPCUAConnection{}}},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: probe, OPCUA: &physical.OPCUAConnection{
				SecurityPolicy: physical.OPCUASecurityPolicyBasic256Sha256,
				SecurityMode:   physical.OPCUASecurityModeSignAndEncrypt,
				Identity:       physical.OPCUAIdentityAnonymous,
			}}},
		},
		{
			name: "OPC UA without a policy has no mode",
			obj: &physical.IOModule{
				Spec: physical.IOModuleSpec{
					Probe: probe, OPCUA: &physical.OPCUAConnection{SecurityPolicy: physical.OPCUASecurityPolicyNone},
				},
			},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: probe, OPCUA: &physical.OPCUAConnection{
				SecurityPolicy: physical.OPCUASecurityPolicyNone,
				SecurityMode:   physical.OPCUASecurityModeNone,
				Identity:       physical.OPCUAIdentityAnonymous,
			}}},
		},
		{
			name: "OPC UA settings are kept",
			obj: &physical.IOModule{Spec: physical.IOModuleSpec{Probe: probe, OPCUA: &physical.OPCUAConnection{
				SecurityPolicy: physical.OPCUASecurityPolicyAes256Sha256RsaPss,
				SecurityMode:   physical.OPCUASecurityModeSign,
				Identity:       physical.OPCUAIdentityUserName,
			}}},
			want: &physical.IOModule{Spec: physical.IOModuleSpec{FaultTime: seconds(5), Probe: probe, OPCUA: &physical.OPCUAConnection{
				SecurityPolicy: physical.OPCUASecurityPolicyAes256Sha256RsaPss,
				SecurityMode:   physical.OPCUASecurityModeSign,
				Identity:       physical.OPCUAIdentityUserName,
			}}},
		},
		{name: "Controller of a node has no heartbeat", obj: &physical.Controller{}, want: &physical.Controller{}},
		{
			name: "simulation has the server's heartbeat", obj: &physical.Controller{Spec: physical.ControllerSpec{Simulation: true}},
			want: &physical.Controller{Spec: physical.ControllerSpec{Simulation: true, Heartbeat: physical.HeartbeatManaged}},
		},
		{
			name: "suspended heartbeat is unchanged",
			obj:  &physical.Controller{Spec: physical.ControllerSpec{Simulation: true, Heartbeat: physical.HeartbeatSuspended}},
			want: &physical.Controller{Spec: physical.ControllerSpec{Simulation: true, Heartbeat: physical.HeartbeatSuspended}},
		},
		{
			name: "tags are read every second",
			obj: &physical.ControlModule{Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
				{Name: "a"}, {Name: "b", Access: physical.AccessWrite, Period: seconds(9)},
			}}},
			want: &physical.ControlModule{Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
				{Name: "a", Access: physical.AccessRead, Period: seconds(1)}, {Name: "b", Access: physical.AccessWrite, Period: seconds(9)},
			}}},
		},
		{name: "Unit holds after 60 s of Unknown", obj: &physical.Unit{}, want: &physical.Unit{Spec: unit}},
		{
			name: "Unit settings are unchanged, also 0 for never",
			obj: &physical.Unit{
				Spec: physical.UnitSpec{UnknownHoldAfter: seconds(0)},
			},
			want: &physical.Unit{
				Spec: physical.UnitSpec{UnknownHoldAfter: seconds(0)},
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			scheme := newScheme()
			scheme.Default(tc.obj)
			assert.Equal(t, tc.want, tc.obj)
			again := tc.obj.DeepCopyObject()
			scheme.Default(again)
			assert.Equal(t, tc.obj, again, "defaulted twice")
			// The items of a list have the same defaults.
			if module, ok := tc.obj.(*physical.IOModule); ok {
				list := &physical.IOModuleList{Items: []physical.IOModule{{}}}
				scheme.Default(list)
				assert.NotNil(t, list.Items[0].Spec.Probe, "an item of a list has no defaults")
				assert.NotNil(t, module.Spec.Probe)
			}
		})
	}
}

// Req: T-11, T-13. A user must set the role, the approval and all other decisions about a machine.
func TestMachinesHaveNoDefaults(t *testing.T) {
	scheme := newScheme()
	for _, obj := range []runtime.Object{
		&talos.TalosMachine{}, &talos.TalosCluster{}, &talos.TalosMachineList{Items: make([]talos.TalosMachine, 1)},
	} {
		before := obj.DeepCopyObject()
		scheme.Default(obj)
		assert.Equal(t, before, obj)
	}
	for path := range sources(t, "talos/v1alpha1") {
		assert.False(t, strings.HasPrefix(path, "func SetDefaults_"), "%s: the group has no defaults", path)
	}
}
