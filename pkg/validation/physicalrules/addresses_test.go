package physicalrules

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Validation accepts the same addresses as the driver, and its errors suggest a valid one.
//
// Req: F-02
func TestChannelAddresses(t *testing.T) {
	for _, tc := range []struct {
		name    string
		channel physical.Channel
		refused bool
	}{
		{"CIP attribute with a byte offset", physical.Channel{Address: "4/100/3[0]", DataType: physical.DataTypeUint16}, false},
		{"element of a BOOL array", physical.Channel{Address: "Alarms[34]", DataType: physical.DataTypeBool}, false},
		{"bit as a number", physical.Channel{Address: "Status.5", DataType: physical.DataTypeInt16}, true},
		{"attribute without a data type", physical.Channel{Address: "4/100/3"}, true},
		{"address of another protocol", physical.Channel{Address: "ns=2;i=5"}, true},
		{"element of an OPC UA array", physical.Channel{Address: "ns=2;i=5[3]", Access: physical.AccessReadWrite}, false},
		{"member of an OPC UA structure", physical.Channel{Address: "nsu=urn:plant;s=Motors[2].Speed"}, false},
		{"writable member of a structure", physical.Channel{Address: "ns=2;i=5.Speed", Access: physical.AccessWrite}, true},
		{"range of elements", physical.Channel{Address: "ns=2;i=5[1:3]"}, true},
		{"no identifier", physical.Channel{Address: "ns=2"}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			spec := physical.IOModuleSpec{
				Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: "tcp://192.0.2.1"},
			}
			if tc.channel.Address[0] == 'n' && tc.name != "address of another protocol" {
				spec = physical.IOModuleSpec{
					Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.1"},
				}
			}
			tc.channel.Name = "c"
			spec.Channels = []physical.Channel{tc.channel}
			want := ""
			if tc.refused {
				want = "spec.channels[0].address"
			}
			check(t, ValidateIOModule(&physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: spec}), want)
		})
	}
}
