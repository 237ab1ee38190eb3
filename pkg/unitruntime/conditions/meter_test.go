package conditions

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// meterObjects define the tag m/total. Channel and Exponent are the channels of the IOModule.
type meterObjects struct {
	UID      string                     `json:"uid"`
	Spec     v1alpha1.IOModuleSpec      `json:"spec"`
	Channel  v1alpha1.Channel           `json:"channel"`
	Exponent v1alpha1.Channel           `json:"exponent"`
	Tag      v1alpha1.Tag               `json:"tag"`
	Profile  v1alpha1.DeviceProfileSpec `json:"profile"`
}

// meterProtocols has the settings of each protocol, and three of its addresses.
var meterProtocols = map[v1alpha1.Protocol]struct{ settings, total, exponent, spare string }{
	"modbus":     {`{endpoint: "tcp://plc", wordOrder: ABCD}`, "holding:0", "holding:10", "holding:20"},
	"opcua":      {`{endpoint: "opc.tcp://plc"}`, "ns=2;s=total", "ns=2;s=exponent", "ns=2;s=spare"},
	"ethernetip": {`{endpoint: "tcp://plc", path: "1,0"}`, "Total", "Exponent", "Spare"},
	"s7":         {`{endpoint: "tcp://plc"}`, "DB1.DBD0", "DB1.DBW10", "DB1.DBD20"},
	"simulation": {`{seed: 1}`, "total", "exponent", "spare"},
}

// A meterEdit sets a field of meterObjects to a YAML value, after the edits in given. $SPARE is an unused address.
type meterEdit struct {
	field, value string
	given        []meterEdit
}

func with(field, value string, given ...meterEdit) meterEdit { return meterEdit{field, value, given} }

var (
	onModbus     = with("spec.modbus", "{}")
	byAddress    = with("tag", `{channel: "", address: $TOTAL}`)
	withExponent = with("channel.scaleFrom", "exponent")
	withTSAPs    = with("spec.s7", `{localTSAP: "01.00", remoteTSAP: "02.00"}`)
	oneRegister  = with("channel.dataType", "uint16")
)

var editsToAnotherMeter = []meterEdit{
	with("uid", "created-again"),
	with("spec.protocol", "s7", onModbus, with("spec.s7.endpoint", "tcp://plc:502")),
	with("spec.profileRef", "{name: model}", with("spec.modbus.wordOrder", `""`), oneRegister, with("profile.modbus.wordOrder", "BADC")),
	with("spec.modbus.endpoint", "tcp://other"),
	with("spec.modbus.endpoint", "tcp://plc:503"),
	with("spec.modbus.unitID", "2"),
	with("spec.modbus.wordOrder", "CDAB"),
	with("spec.modbus.wordOrder", "BADC", oneRegister),
	with("spec.modbus.wordOrder", "BADC", withExponent, with("channel.wordOrder", "ABCD")),
	with("spec.opcua.endpoint", "opc.tcp://other"),
	with("spec.opcua.endpoint", "opc.tcp://plc/line2"),
	with("spec.ethernetip.endpoint", "tcp://other"),
	with("spec.ethernetip.path", `"1,2"`),
	with("spec.ethernetip.identityOnly", "true"),
	with("spec.s7.endpoint", "tcp://other"),
	with("spec.s7.rack", "1"),
	with("spec.s7.slot", "2"),
	with("spec.s7.remoteTSAP", `"02.03"`, withTSAPs),
	with("spec.simulation.seed", "2"),
	with("channel.address", "$SPARE"),
	with("channel.dataType", "int32"),
	with("channel.count", "2"),
	with("channel.wordOrder", "CDAB", onModbus),
	with("channel.scaling.factor", "0.1"),
	with("channel.scaling.offset", "5"),
	with("channel.scaleFrom", "exponent"),
	with("exponent.address", "holding:11", onModbus, withExponent),
	with("tag.ioModuleRef", "{name: missing}"),
	with("tag.address", "$SPARE", byAddress, with("tag.dataType", "uint32")),
	with("tag.channel", "exponent"),
	with("tag.dataType", "int32", byAddress, with("channel.address", "$SPARE"), with("tag.dataType", "uint32")),
	with("tag.count", "3", onModbus, with("tag", `{channel: "", address: $SPARE, dataType: string, count: 2}`)),
	with("tag.wordOrder", "CDAB", onModbus),
	with("tag.scaling.factor", "0.1"),
	with("tag.scaling.offset", "5"),
	with("tag.scaleFrom", "exponent"),
}

var editsOfSameMeter = []meterEdit{
	with("spec.controllerRef", "{name: cabinet}"),
	with("spec.probePlacement", "{nodeSelector: {hall: a}}"),
	with("spec.probe.period", "2s"),
	with("spec.probe.timeout", "3s"),
	with("spec.probe.successThreshold", "3"),
	with("spec.profileRef", "{name: model}"),
	with("spec.allowedIdentities", "[{vendor: Acme}]"),
	with("spec.description", "Meter"),
	with("spec.heartbeat", "{address: $SPARE}"),
	with("spec.faultTime", "10s"),
	with("spec.channels", "[{name: spare, address: $SPARE, dataType: uint32}]"),
	with("spec.modbus.endpoint", "tcp://plc:502"),
	with("spec.modbus.unitID", "1"),
	with("spec.modbus.framing", "RTU"),
	with("spec.modbus.connectDelay", "2s"),
	with("spec.modbus.wordOrder", "CDAB", oneRegister),
	with("spec.modbus.wordOrder", "DCBA", oneRegister, with("spec.modbus.wordOrder", "BADC")),
	with("spec.modbus.wordOrder", "ABCD", oneRegister, with("spec.modbus.wordOrder", `""`)),
	with("spec.modbus.wordOrder", "CDAB", withExponent, with("channel.wordOrder", "ABCD")),
	with("spec.modbus.addressing", "Reference"),
	with("spec.modbus.closeAfterPoll", "true"),
	with("spec.modbus.maxConnections", "1"),
	with("spec.modbus.requestDelay", "50ms"),
	with("spec.modbus.maxReadRegisters", "10"),
	with("spec.modbus.maxReadBits", "10"),
	with("spec.modbus.maxReadGap", "10"),
	with("spec.modbus.coilWriteFunction", "15"),
	with("spec.modbus.registerWriteFunction", "16"),
	with("spec.modbus.bitWrite", "ReadModifyWrite"),
	with("spec.modbus.writeBlocks", "[{address: $SPARE, count: 2}]"),
	with("spec.modbus.readBitsFromZero", "true"),
	with("spec.opcua.endpoint", "opc.tcp://plc:4840/"),
	with("spec.opcua.securityPolicy", "Aes256_Sha256_RsaPss"),
	with("spec.opcua.securityMode", "Sign"),
	with("spec.opcua.identity", "UserName"),
	with("spec.opcua.userName", "operator"),
	with("spec.opcua.credentialsKey", "password"),
	with("spec.opcua.allowInsecureAuth", "true"),
	with("spec.opcua.trustedThumbprint", strings.Repeat("ab", 20)),
	with("spec.opcua.trustedCertificateKey", "server.pem"),
	with("spec.opcua.maxConnections", "1"),
	with("spec.opcua.subscriptions", "Disabled"),
	with("spec.ethernetip.endpoint", "tcp://plc:44818"),
	with("spec.ethernetip.path", `"1, 0"`),
	with("spec.ethernetip.maxConnections", "1"),
	with("spec.s7.endpoint", "tcp://plc:102"),
	with("spec.s7.slot", "1"),
	with("spec.s7.localTSAP", `"10.00"`, withTSAPs),
	with("spec.s7.maxConnections", "1"),
	with("spec.s7.maxReadGap", "10"),
	with("channel.name", "renamed", byAddress),
	with("channel.address", `"40001"`, with("spec.modbus.addressing", "Reference")),
	with("channel.count", "1"),
	with("channel.wordOrder", "ABCD", onModbus),
	with("channel.access", "ReadWrite"),
	with("channel.scaling.factor", "1"),
	with("channel.engineeringUnit", "l"),
	with("channel.range", "{high: 100}"),
	with("channel.noValue", `["65535"]`),
	with("channel.noValue", `["65535"]`, onModbus, oneRegister, with("tag.channel", "total.0-11")),
	with("channel.validRange", "{low: 0}"),
	with("channel.texts", `{"0": Empty}`),
	with("channel.description", "Total"),
	with("exponent.noValue", `["0x8000"]`, withExponent),
	with("exponent.access", "ReadWrite", withExponent),
	byAddress,
	// A count follows the name in completeWhen. TestMetersHaveNoCommonBase changes that name.
	with("tag.name", "renamed"),
	with("tag.access", "ReadWrite", with("channel.access", "ReadWrite")),
	with("tag.role", "Setpoint", with("channel.access", "ReadWrite"), with("tag.access", "ReadWrite")),
	with("tag.safeValue", `"0"`, with("channel.access", "ReadWrite"), with("tag.access", "ReadWrite")),
	with("tag.period", "200ms"),
	with("tag.engineeringUnit", "l"),
	with("tag.range", "{high: 100}"),
	with("tag.noValue", `["65535"]`),
	with("tag.validRange", "{low: 0}"),
	with("tag.texts", `{"0": Empty}`),
	with("tag.alarm", "{}"),
	with("tag.onDifference", "Report"),
	with("tag.refreshPeriod", "5s"),
	with("tag.description", "Total"),
	with("tag.pulse", "1s"),
	with("tag.stoppedBy", "[m/stop]"),
}

// appliesTo reports whether an edit is possible with a protocol. The first protocol that it names decides.
func (e meterEdit) appliesTo(name v1alpha1.Protocol) bool {
	for _, step := range append(slices.Clone(e.given), e) {
		for other := range meterProtocols {
			if strings.HasPrefix(step.field+".", fmt.Sprint("spec.", other, ".")) {
				return other == name
			}
		}
	}
	return true
}

// meterConfig returns the runtime's config after some edits.
func meterConfig(t *testing.T, name v1alpha1.Protocol, edits ...meterEdit) *values.Set {
	p := meterProtocols[name]
	addresses := strings.NewReplacer("$TOTAL", `"`+p.total+`"`, "$EXPONENT", `"`+p.exponent+`"`, "$SPARE", `"`+p.spare+`"`)
	o := meterObjects{UID: "1", Profile: v1alpha1.DeviceProfileSpec{Protocol: name}}
	for _, e := range append([]meterEdit{
		with("spec", fmt.Sprintf("{protocol: %[1]s, %[1]s: %s}", name, p.settings)),
		with("channel", "{name: total, address: $TOTAL, dataType: uint32, access: Read}"),
		with("exponent", "{name: exponent, address: $EXPONENT, dataType: int16, access: Read}"),
		with("tag", "{name: total, ioModuleRef: {name: plc}, channel: total}"),
	}, edits...) {
		patch := addresses.Replace(e.value)
		for _, key := range slices.Backward(strings.Split(e.field, ".")) {
			patch = fmt.Sprintf("{%s: %s}", key, patch)
		}
		require.NoError(t, yaml.UnmarshalStrict([]byte(patch), &o))
	}
	o.Spec.Channels = append(o.Spec.Channels, o.Channel, o.Exponent)
	planned := plantconfig.Of(plantconfig.Objects{
		Unit: &v1alpha1.Unit{},
		ControlModules: []*v1alpha1.ControlModule{
			{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: v1alpha1.ControlModuleSpec{Tags: []v1alpha1.Tag{o.Tag}}},
		},
	})
	file, err := json.Marshal(map[string]any{
		"unit":     map[string]any{"name": "mixer", "uid": "1"},
		"profiles": map[string]any{"model": o.Profile},
		"modules":  []any{map[string]any{"name": "plc", "uid": o.UID, "spec": o.Spec}},
		"tags":     planned.Tags,
	})
	require.NoError(t, err)
	c, err := config.Parse(file)
	require.NoError(t, err)
	require.NoError(t, c.NotUnderstood)
	require.Nil(t, c.Module("plc").Err)
	return &values.Set{Config: c}
}

// Req: E-12
func TestOnlyEditsOfValueSelectAnotherMeter(t *testing.T) {
	key := runtimeapi.TagKey{ControlModule: "m", Name: "total"}
	for another, edits := range map[bool][]meterEdit{true: editsToAnotherMeter, false: editsOfSameMeter} {
		for _, edit := range edits {
			for name := range meterProtocols {
				if !edit.appliesTo(name) {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s=%s", name, edit.field, edit.value), func(t *testing.T) {
					before := meterConfig(t, name, edit.given...)
					after := meterConfig(t, name, append(slices.Clone(edit.given), edit)...)
					require.Empty(t, before.Config.Tag(key).Problem)
					assert.Equal(t, another, (&Monitor{set: before}).replacesMeter(after, key))
					assert.Equal(t, another, (&Monitor{set: after}).replacesMeter(before, key), "undone")
				})
			}
		}
	}
}

// Req: E-12
func TestEachFieldOfMeterIsClassified(t *testing.T) {
	var protocols []v1alpha1.Protocol
	for _, row := range protocol.All() {
		protocols = append(protocols, row.Name)
	}
	assert.ElementsMatch(t, protocols, slices.Collect(maps.Keys(meterProtocols)))

	edits := slices.Concat(editsToAnotherMeter, editsOfSameMeter)
	fields := slices.Concat(
		jsonFields("spec", reflect.TypeFor[v1alpha1.IOModuleSpec]()),
		jsonFields("channel", reflect.TypeFor[v1alpha1.Channel]()),
		jsonFields("tag", reflect.TypeFor[v1alpha1.Tag]()),
	)
	require.Contains(t, fields, "spec.modbus.wordOrder")
	for _, field := range fields {
		// An edit of a whole field, such as spec.heartbeat, classifies its parts.
		classified := slices.ContainsFunc(edits, func(e meterEdit) bool {
			return strings.Contains(e.field, ".") && strings.HasPrefix(field+".", e.field+".")
		})
		assert.True(t, classified, "add %s to editsToAnotherMeter or editsOfSameMeter. In doubt, it selects another meter", field)
	}
}

// jsonFields returns the paths of all fields below a type that are not structures themselves.
func jsonFields(path string, t reflect.Type) (paths []string) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.Implements(reflect.TypeFor[json.Marshaler]()) {
		return []string{path}
	}
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		paths = append(paths, jsonFields(strings.TrimSuffix(path+"."+name, "."), field.Type)...)
	}
	return paths
}
