package unitguard

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// Req: A-13
func TestBrokerAndDeviceNeverShareAnAddress(t *testing.T) {
	aliases := [][]string{
		{"127.0.0.1:502", "LOCALHOST.:502", "[::1]:502"}, {"127.0.0.1:1883"}, {"plc.example:502", "PLC.Example.:502"},
		{"[2001:db8::1]:502", "[2001:DB8:0::01]:502"},
	}
	publisher := func(url string) runtime.Object {
		return changed(storedUnit(physical.UnitIdle), func(u *physical.Unit) { u.Spec.Publish = &physical.UnitPublish{Broker: url} })
	}
	devices := func(hostPort string) []runtime.Object {
		var modules []runtime.Object
		for _, spec := range []physical.IOModuleSpec{
			{Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://" + hostPort}},
			{Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{Endpoint: "opc.tcp://" + hostPort + "/ua"}},
			{Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: "tcp://" + hostPort}},
		} {
			modules = append(modules, &physical.IOModule{ObjectMeta: objectMeta("press"), Spec: spec})
		}
		return modules
	}
	write := func(other, stored, updated runtime.Object) int32 {
		p := &unitPlant{objects: []runtime.Object{other}, overrides: unlocks("ada", time.Hour, "mixer")}
		p.may = []string{""}
		return admissiontest.Code(p.write(t, stored, updated, "ada", true))
	}
	for _, same := range aliases {
		for i, broker := range slices.Concat(aliases...) {
			unit := publisher([]string{"mqtt://", "mqtts://"}[i%2] + broker)
			want := int32(http.StatusOK)
			if slices.Contains(same, broker) {
				want = http.StatusForbidden
			}
			for _, device := range devices(same[len(same)-1]) {
				assert.Equal(t, want, write(device, nil, unit), "new broker at %s, %v", broker, same)
				assert.Equal(t, want, write(device, publisher("mqtt://far"), unit), "broker moves to %s, %v", broker, same)
				assert.Equal(t, want, write(unit, nil, device), "new device at %s, %v", broker, same)
				assert.Equal(t, want, write(unit, storedIOModule(), device), "device moves to %s, %v", broker, same)
				assert.EqualValues(t, http.StatusOK, write(device, unit, unit), "unchanged Unit")
				assert.EqualValues(t, http.StatusOK, write(unit, device, device), "unchanged IOModule")
			}
		}
	}
}

// Req: R-02
func TestUnitsNeverShareAClientID(t *testing.T) {
	publisher := func(name, broker, clientID string) runtime.Object {
		return changed(storedUnit(physical.UnitIdle), func(u *physical.Unit) {
			u.Name = name
			u.Spec.Publish = &physical.UnitPublish{Broker: broker, ClientID: clientID}
		})
	}
	first := publisher("packer", "mqtt://broker.example", "plant")
	same := publisher("mixer", "mqtt://BROKER.example:1883", "plant")
	for name, c := range map[string]struct {
		other, stored, updated runtime.Object
		want                   int
	}{
		"new Unit":     {first, nil, same, http.StatusForbidden},
		"new ID":       {first, publisher("mixer", "mqtt://broker.example", "a"), same, http.StatusForbidden},
		"new broker":   {first, publisher("mixer", "mqtt://far", "plant"), same, http.StatusForbidden},
		"unchanged":    {first, same, same, http.StatusOK},
		"other ID":     {first, nil, publisher("mixer", "mqtt://broker.example", "a"), http.StatusOK},
		"other broker": {first, nil, publisher("mixer", "mqtt://far", "plant"), http.StatusOK},
		"default IDs":  {publisher("packer", "mqtt://far", ""), nil, publisher("mixer", "mqtt://far", ""), http.StatusOK},
	} {
		p := &unitPlant{objects: []runtime.Object{c.other}, overrides: unlocks("ada", time.Hour, "mixer")}
		p.may = []string{""}
		assert.EqualValues(t, c.want, admissiontest.Code(p.write(t, c.stored, c.updated, "ada", true)), name)
	}
}
