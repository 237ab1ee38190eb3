package physical

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

func modbusSpec(endpoint string, unit int32) physical.IOModuleSpec {
	return physical.IOModuleSpec{Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: endpoint, UnitID: &unit}}
}

// Req: S-15
func TestOnlyAnotherAddressResetsBaseline(t *testing.T) {
	server := func(thumbprint string) physical.IOModuleSpec {
		link := &physical.OPCUAConnection{Endpoint: "opc.tcp://plc:502", TrustedThumbprint: thumbprint}
		return physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: link}
	}
	rack := func(path string, identityOnly bool) physical.IOModuleSpec {
		link := &physical.EtherNetIPConnection{Endpoint: "tcp://plc:502", Path: path, IdentityOnly: &identityOnly}
		return physical.IOModuleSpec{Protocol: physical.ProtocolEtherNetIP, Ethernetip: link}
	}
	// Each line is one device.
	devices := [][]physical.IOModuleSpec{
		{modbusSpec("tcp://plc", 1), modbusSpec("tcp://plc.:502", 1)},
		{modbusSpec("tcp://plc", 2)},
		{modbusSpec("tcp://plc:503", 1)},
		{server("ab"), server("cd")},
		{rack("", false), rack("1,0", true)},
		{rack("1,0", false)},
		{rack("1,1", false)},
	}
	strategy := object.Main[*physical.IOModule, physical.IOModuleSpec, physical.IOModuleStatus]{Parts: ioModuleParts()}
	for i, before := range devices {
		for j, after := range devices {
			stored := &physical.IOModule{Spec: before[0], Status: physical.IOModuleStatus{Baseline: &physical.DeviceBaseline{}}}
			module := &physical.IOModule{Spec: after[len(after)-1]}
			strategy.PrepareForUpdate(t.Context(), module, stored)
			assert.Equal(t, i == j, module.Status.Baseline != nil, "from device %d to %d", i, j)
		}
	}
}

// Req: E-13
func TestOnlyConnectionEditsAreUnproven(t *testing.T) {
	strategy := object.Main[*physical.IOModule, physical.IOModuleSpec, physical.IOModuleStatus]{Parts: ioModuleParts()}
	for name, c := range map[string]struct {
		edit     func(*physical.IOModuleSpec)
		unproven bool
	}{
		"framing":      {func(s *physical.IOModuleSpec) { s.Modbus.Framing = physical.ModbusFramingRTU }, true},
		"unit ID":      {func(s *physical.IOModuleSpec) { s.Modbus.UnitID = new(int32(2)) }, true},
		"default port": {func(s *physical.IOModuleSpec) { s.Modbus.Endpoint += ":502" }, false},
		"description":  {func(s *physical.IOModuleSpec) { s.Description = "pump" }, false},
	} {
		stored := &physical.IOModule{Spec: modbusSpec("tcp://plc", 1)}
		module := stored.DeepCopy()
		c.edit(&module.Spec)
		strategy.PrepareForUpdate(t.Context(), module, stored)
		assert.Equal(t, c.unproven, meta.IsStatusConditionTrue(module.Status.Conditions, physical.ConditionConnectionUnproven), name)
		assert.Empty(t, ioModuleParts().ValidateStatus(module, stored), name)
	}
}

// Req: S-15
func TestAllowedIdentityMustNameDevice(t *testing.T) {
	for identity, valid := range map[physical.DeviceIdentity]bool{
		{}:                                  false,
		{Revision: "1"}:                     false,
		{Vendor: " "}:                       false,
		{Serial: "\u200b"}:                  false,
		{Product: strings.Repeat("ä", 129)}: false,
		{Product: strings.Repeat("ä", 128)}: true,
	} {
		module := &physical.IOModule{Spec: modbusSpec("tcp://192.0.2.1", 1)}
		module.Spec.AllowedIdentities = []physical.DeviceIdentity{identity}
		assert.Equal(t, valid, len(ioModuleParts().ValidateUpdate(module, module)) == 0, identity)
	}
}
