package physical

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// Req: A-08
func TestTableOfIOModules(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) metav1.Time { return metav1.NewTime(now.Add(-d)) }
	for _, tc := range []struct {
		name   string
		module physical.IOModule
		want   []any
	}{
		{
			name: "Modbus device with a fault",
			module: physical.IOModule{
				ObjectMeta: metav1.ObjectMeta{Name: "plc1", CreationTimestamp: ago(time.Hour)},
				Spec: physical.IOModuleSpec{
					Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.10"},
					FaultTime: &scalar.Duration{Duration: 4 * time.Second},
				},
				Status: physical.IOModuleStatus{
					State: physical.ModuleFault, Reason: "Timeout", Message: "no answer within 1s", Health: physical.HealthFailure,
					ChannelCount: ptr.To[int32](12), LastTransitionTime: new(ago(90 * time.Second)), ProbePodName: "network-io-probe",
				},
			},
			want: []any{
				"plc1", "modbus", "tcp://192.0.2.10", "Fault", "Timeout", "90s", "<none>", "Failure", "12", "4s", "network-io-probe",
				"no answer within 1s", "60m",
			},
		},
		{
			name: "device out of service",
			module: physical.IOModule{
				ObjectMeta: metav1.ObjectMeta{Name: "plc2", CreationTimestamp: ago(time.Hour)},
				Spec: physical.IOModuleSpec{
					Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.10"},
				},
				Status: physical.IOModuleStatus{
					State:              physical.ModuleFault,
					Reason:             "Timeout",
					Message:            "no answer within 1s",
					Health:             physical.HealthFunctionCheck,
					LastTransitionTime: new(ago(90 * time.Second)),
					TimedOverrides: []physical.TimedOverride{{
						Type: physical.OverrideOutOfService, Actor: "ada", Reason: "new seal", Until: ago(-6 * time.Hour),
					}},
				},
			},
			want: []any{
				"plc2", "modbus", "tcp://192.0.2.10", "Fault", "OutOfService, Timeout", "90s", "<none>", "FunctionCheck", "<none>",
				"<none>", "<none>",
				"out of service until 2026-03-01T18:00:00Z by ada: new seal; no answer within 1s", "60m",
			},
		},
		{
			name: "OPC UA server with a Controller",
			module: physical.IOModule{
				ObjectMeta: metav1.ObjectMeta{Name: "ua", CreationTimestamp: ago(time.Minute)},
				Spec: physical.IOModuleSpec{
					Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.11"},
					ControllerRef: &physical.ControllerReference{Name: "edge1"},
				},
				Status: physical.IOModuleStatus{State: physical.ModuleUnknown, ChannelCount: ptr.To[int32](0)},
			},
			want: []any{
				"ua", "opcua", "opc.tcp://192.0.2.11", "Unknown", "<none>", "<none>", "edge1", "<none>", "0", "<none>", "<none>", "<none>",
				"60s",
			},
		},
		{
			name: "EtherNet/IP device",
			module: physical.IOModule{
				ObjectMeta: metav1.ObjectMeta{Name: "cip"},
				Spec: physical.IOModuleSpec{
					Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: "tcp://192.0.2.12"},
				},
			},
			want: []any{
				"cip", "ethernetip", "tcp://192.0.2.12", "<none>", "<none>", "<none>", "<none>", "<none>", "<none>", "<none>", "<none>",
				"<none>", "<unknown>",
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			table, err := newIOModuleTable(clocktesting.NewFakePassiveClock(now)).ConvertToTable(context.Background(), &tc.module, nil)
			require.NoError(t, err)
			assert.Equal(t, tc.want, table.Rows[0].Cells)
		})
	}
}
