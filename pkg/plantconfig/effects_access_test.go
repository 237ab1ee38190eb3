package plantconfig

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// changesAccess has each field of an IOModule, DeviceProfile and Controller, and whether it decides how a pending stop reaches its device.
func changesAccess() map[string]bool {
	all := map[string]bool{}
	add := func(prefix, access, others string) {
		for name := range strings.FieldsSeq(access) {
			all[prefix+name] = true
		}
		for name := range strings.FieldsSeq(others) {
			all[prefix+name] = false
		}
	}
	// Channels, the profile, the word order and the addressing count if they change a write of the stop.
	add("", "Protocol ControllerRef.Name ProbePlacement.NodeSelector AllowedIdentities", "Channels ProfileRef.Name Description FaultTime")
	add("Probe.", "Timeout", "Period SuccessThreshold")
	add("Heartbeat.", "Address Channel DataType Timeout", "")
	add("Simulation.", "", "Seed")
	add("Modbus.",
		`Endpoint UnitID Framing ConnectDelay CloseAfterPoll MaxConnections RequestDelay CoilWriteFunction RegisterWriteFunction BitWrite
		WriteBlocks.Address WriteBlocks.Count WriteBlocks.Constants.Address WriteBlocks.Constants.Value`,
		"WordOrder Addressing MaxReadRegisters MaxReadBits MaxReadGap ReadBitsFromZero")
	add("OPCUA.",
		`Endpoint SecurityPolicy SecurityMode Identity UserName CredentialsKey AllowInsecureAuth TrustedThumbprint TrustedCertificateKey
		MaxConnections`,
		"Subscriptions")
	add("Ethernetip.", "Endpoint Path IdentityOnly MaxConnections", "")
	add("S7.", "Endpoint Rack Slot LocalTSAP RemoteTSAP MaxConnections", "MaxReadGap")
	// Only in a DeviceProfile, and only in a Controller.
	add("", "", "Devices")
	add("", "NodeName MachineRef.Name Simulation", "Heartbeat")
	return all
}

// Req: A-13
func TestEveryFieldIsClassifiedForPendingStops(t *testing.T) {
	unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{OutOfService: []v1alpha1.DeviceOutOfService{
		{Name: "pump", PendingStop: v1alpha1.PendingStopPending},
	}}}
	tags := writer("tags", 1, "pump", "coil:1", withSafeValue)
	tags.Spec.UnitRef.Name = "mixer"
	f := filler(1)
	specOf := func(object metav1.Object) reflect.Value { return reflect.ValueOf(object).Elem().FieldByName("Spec") }
	// check edits each field of an object on which the IOModule pump depends. applies reports whether the field reaches that IOModule.
	check := func(edited metav1.Object, applies func(path string) bool, others ...metav1.Object) {
		before := edited.(runtime.Object).DeepCopyObject().(metav1.Object)
		x := indexWith(append(others, before, tags)...)
		changeEachField(f, specOf(edited), "", func(path string) {
			path = strings.ReplaceAll(strings.TrimSuffix(path, "."), "ModbusSettings.", "")
			if list, _, _ := strings.Cut(path, "."); slices.Contains([]string{"Channels", "Devices", "AllowedIdentities"}, list) {
				path = list
			}
			want, classified := changesAccess()[path]
			if !assert.True(t, classified, "decide whether %s of %T can keep a pending stop from its device", path, edited) {
				return
			}
			// A timeout counts in only one direction.
			forth, back := onMixer(x, before, edited), onMixer(x, edited, before)
			got := slices.Concat(forth.ChangedAccessToPendingStops(unit), back.ChangedAccessToPendingStops(unit))
			assert.Equal(t, want && applies(path), len(got) > 0, "%s of %T: %v", path, edited, got)
		})
	}
	always := func(string) bool { return true }
	named := metav1.ObjectMeta{Namespace: ns, Name: "pump"}

	pump := &v1alpha1.IOModule{ObjectMeta: named}
	f.Fill(&pump.Spec)
	check(pump, always)

	controller := &v1alpha1.Controller{ObjectMeta: named}
	f.Fill(&controller.Spec)
	bound := module("pump", modbusAt("tcp://pump"))
	bound.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: "pump"}
	check(controller, always, bound)

	for _, spec := range []v1alpha1.IOModuleSpec{modbusAt("tcp://pump"), ethernetipAt("tcp://pump", "")} {
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "pump"}
		profile := &v1alpha1.DeviceProfile{ObjectMeta: named}
		f.Fill(&profile.Spec)
		profile.Spec.Protocol = spec.Protocol
		ofProtocol := func(path string) bool {
			return path == "Protocol" || strings.HasPrefix(strings.ToLower(path), string(spec.Protocol))
		}
		check(profile, ofProtocol, module("pump", spec))
	}
}
