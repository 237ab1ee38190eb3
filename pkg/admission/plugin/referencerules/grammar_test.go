package referencerules

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// Req: A-04, P-13
func TestAdmissionAndDriverAcceptSameEndpoints(t *testing.T) {
	module := func(endpoint string) *physical.IOModule {
		return &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus,
			Modbus:   &physical.ModbusConnection{Endpoint: endpoint},
		}}
	}
	for _, endpoint := range []string{
		"tcp://192.0.2.1", "tcp://192.0.2.1:502", "tcp://[2001:db8::1]:502", "tcp://Pump_7:1502", "TCP://pump", "tcp://pump.",
		"tcp://pump:", "tcp://pump:0", "tcp://pump:65536", "tcp://pump/", "tcp://pump?x", "tcp://pump#x", "tcp://u@pump", "tcp:pump",
		"udp://pump", "pump:502", "", "tcp://",
	} {
		t.Run(endpoint, func(t *testing.T) {
			admitted := endpoint != "" && len(physicalrules.ValidateIOModule(module(endpoint))) == 0
			_, err := modbus.ParseEndpoint(endpoint)
			assert.Equal(t, err == nil, admitted, "admitted")
		})
	}
}

// Req: P-13
func TestAllKindsRefuseUnreadableAddresses(t *testing.T) {
	opcua := physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{Endpoint: "opc.tcp://plc"}}
	logix := physical.IOModuleSpec{Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: "tcp://plc"}}
	identityOnly := *logix.DeepCopy()
	identityOnly.Ethernetip.IdentityOnly = new(true)
	for _, tc := range []struct {
		spec     physical.IOModuleSpec
		address  string
		readable bool
	}{
		{opcua, "ns=2;s=Level", true},
		{opcua, "Level", false},
		{opcua, "ns=2;i=5.Grid[1,2]", false},
		{logix, "Program:Main.Level", true},
		{logix, "N7:0", false},
		{identityOnly, "Speed", false},
	} {
		t.Run(tc.address, func(t *testing.T) {
			meta := metav1.ObjectMeta{Namespace: "site-a", Name: "plc"}
			module := &physical.IOModule{ObjectMeta: meta, Spec: tc.spec}
			stored := module.DeepCopy()
			module.Spec.Channels = []physical.Channel{{Name: "value", Address: tc.address}}
			assert.Equal(t, tc.readable, len(physicalrules.ValidateIOModule(module)) == 0, "IOModule")

			profile := &physical.DeviceProfile{
				ObjectMeta: meta, Spec: physical.DeviceProfileSpec{Protocol: tc.spec.Protocol, Channels: module.Spec.Channels},
			}
			if connection := tc.spec.Ethernetip; connection != nil {
				profile.Spec.Ethernetip = &physical.EtherNetIPProfile{IdentityOnly: connection.IdentityOnly}
			}
			assert.Equal(t, tc.readable, len(physicalrules.ValidateDeviceProfile(profile)) == 0, "DeviceProfile")

			rules := newReferenceRules(fake.NewSimpleClientset(stored))
			tags := &physical.ControlModule{ObjectMeta: meta, Spec: physical.ControlModuleSpec{
				Tags: []physical.Tag{{Name: "value", IOModuleRef: physical.IOModuleReference{Name: "plc"}, Address: tc.address}},
			}}
			err := rules.Validate(t.Context(), admission.NewAttributesRecord(tags, nil, schema.GroupVersionKind{}, "site-a", "plc",
				physical.SchemeGroupVersion.WithResource("controlmodules"), "", admission.Create, nil, false, nil), nil)
			assert.Equal(t, tc.readable, err == nil, "ControlModule: %v", err)
		})
	}
}
