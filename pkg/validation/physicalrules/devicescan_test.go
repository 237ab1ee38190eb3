package physicalrules

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: F-08
func TestDeviceScans(t *testing.T) {
	modbus := func(units string) physical.ScanProtocol {
		return physical.ScanProtocol{Protocol: physical.ProtocolModbus, Port: ptr.To[int32](502), UnitIDs: units}
	}
	opcua := physical.ScanProtocol{Protocol: physical.ProtocolOPCUA, Port: ptr.To[int32](4840)}
	network := []string{"192.0.2.0/24"}
	host := []string{"192.0.2.0/32"}

	for _, tc := range []struct {
		name      string
		cidrs     []string
		protocols []physical.ScanProtocol
		field     string
	}{
		{"a network with two protocols", network, []physical.ScanProtocol{modbus("1"), opcua}, ""},
		{"a gateway with all unit ids", host, []physical.ScanProtocol{modbus("0-255")}, ""},
		{"no addresses", nil, []physical.ScanProtocol{opcua}, "spec.addresses"},
		{"simulation", host, []physical.ScanProtocol{{Protocol: physical.ProtocolSimulation}}, "spec.protocols[0].protocol"},
		{"the same port twice", host, []physical.ScanProtocol{modbus("1"), modbus("2")}, "spec.protocols[1]"},
		{
			"unit ids of OPC UA", host, []physical.ScanProtocol{{Protocol: physical.ProtocolOPCUA, UnitIDs: "1"}},
			"spec.protocols[0].unitIDs",
		},
		{"an invalid unit id", host, []physical.ScanProtocol{modbus("1-300")}, "spec.protocols[0].unitIDs"},
		{"too much work", network, []physical.ScanProtocol{modbus("1-247"), opcua}, "spec"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			scan := &physical.DeviceScan{
				ObjectMeta: metav1.ObjectMeta{Name: "a"}, Spec: physical.DeviceScanSpec{Cidrs: tc.cidrs, Protocols: tc.protocols},
			}
			check(t, ValidateDeviceScan(scan), tc.field)
		})
	}
}
