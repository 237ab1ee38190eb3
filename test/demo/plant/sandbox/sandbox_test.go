package sandbox

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/cli/validate"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const repo = "../../../.."

func object(kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: physical.fieldplane.dev/v1alpha1, kind: %s, metadata: {name: %s}, spec: {%s}}\n",
		kind, name, spec)
}

func ioModule(name, protocol, more string) string {
	endpoint := "tcp://192.0.2.1"
	if protocol == "opcua" {
		endpoint = "opc." + endpoint
	}
	return object("IOModule", name, fmt.Sprintf("protocol: %s, %[1]s: {endpoint: %q}, %s", protocol, endpoint, more))
}

func try(t *testing.T, manifests string, paths ...string) (*Sandbox, error) {
	t.Helper()
	var findings strings.Builder
	objects, _, err := validate.Read(t.Context(), append(paths, "-"), strings.NewReader(manifests), &findings)
	require.NoError(t, err, findings.String())
	sites, _, err := SitesOf(objects)
	if err != nil {
		return nil, err
	}
	s, err := Start(sites)
	if err == nil {
		t.Cleanup(s.Close)
	}
	return s, err
}

func start(t *testing.T, manifests string, paths ...string) *Sandbox {
	t.Helper()
	s, err := try(t, manifests, paths...)
	require.NoError(t, err)
	return s
}

func get(t *testing.T, s *Sandbox, name string) string {
	t.Helper()
	value, err := s.Get(name)
	assert.NoError(t, err)
	return value
}

// connect opens the real driver of each IOModule, with the objects that the cluster gets.
func connect(t *testing.T, s *Sandbox) map[*Module]driver.Device {
	drivers := device.NewDrivers(device.DialAll(driver.Dial), driver.NewConnectLimit(8), "", 1)
	clients := map[*Module]driver.Device{}
	for _, site := range s.Sites {
		for _, module := range site.IOModules {
			if opcua := module.Spec.OPCUA; opcua != nil {
				opcua.Subscriptions = v1alpha1.OPCUASubscriptionsDisabled // Each new subscription would take a second.
			}
			profile := find(site.Profiles, plantconfig.ProfileName(&module.Spec))
			client, err := drivers.Open(plantconfig.WithProfile(module, profile).Spec)
			require.NoError(t, err)
			t.Cleanup(func() { client.Close() })
			answer, err := client.Check(t.Context())
			require.NoError(t, err)
			assert.Empty(t, answer.Message, module.Name)
			clients[s.Modules[site.Namespace+"/"+module.Name]] = client
		}
	}
	return clients
}

// agreeWithDrivers sets each value and reads it with the driver. If it is writable, the driver restores it.
func agreeWithDrivers(t *testing.T, s *Sandbox) {
	clients := connect(t, s)
	for _, module := range s.Modules {
		module.Halted.Store(true)
	}
	for name, p := range s.points {
		if p.cell().get == nil {
			continue
		}
		declared := reading.PointOf(&p.resolved)
		read := func() string {
			samples, err := reading.NewBatch([]*reading.Point{&declared}).Read(t.Context(), clients[p.module].Read)
			require.NoError(t, err, name)
			value, _, problem := declared.Convert(samples[0])
			return value.Text() + problem
		}
		before := get(t, s, name)
		assert.Equal(t, before, read(), "%s at %s", name, p.Channel.Address)
		declared.ValidRange = nil // The next value only tests the encoding.
		previous := p.cell().get()
		value, _ := reading.ValueOf(otherThan(previous), p.Scaling)
		require.NoError(t, s.Set(name, value.Text()))
		assert.Equal(t, value.Text(), get(t, s, name), name)
		assert.Equal(t, value.Text(), read(), "%s at %s", name, p.Channel.Address)
		if p.Channel.Access.Writable() {
			assert.NoError(t, clients[p.module].Write(t.Context(), declared.Channel, previous), name)
		} else {
			assert.NoError(t, s.Set(name, before))
		}
		assert.Equal(t, before, get(t, s, name), name)
	}
}

func otherThan(raw any) any {
	switch raw := raw.(type) {
	case bool:
		return !raw
	case string:
		return "abc"
	case float32, float64:
		return 12.5
	case int8, int16, int32, int64:
		return int64(-2)
	default:
		return uint64(13)
	}
}

// Req: U-08
func TestManifestsOfTheRepositoryAreSimulated(t *testing.T) {
	for _, path := range []string{"testdata/plant.yaml", repo + "/artifacts/examples"} {
		t.Run(filepath.Base(path), func(t *testing.T) { agreeWithDrivers(t, start(t, "", path)) })
	}
	files, err := os.ReadDir(repo + "/artifacts/profiles")
	require.NoError(t, err)
	for _, file := range files {
		if name, ok := strings.CutSuffix(file.Name(), ".yaml"); ok {
			t.Run(name, func(t *testing.T) {
				agreeWithDrivers(t, start(t, ioModule("io", "modbus", "profileRef: {name: "+name+"}")))
			})
		}
	}
	pages, err := docs.Read(repo)
	require.NoError(t, err)
	delete(pages, "docs/howto/check-manifests.md") // Its manifest is wrong on purpose.
	for page, text := range pages {
		var manifests string
		for _, block := range docs.Examples(page, text) {
			if block.Language == "yaml" && strings.Contains(block.Text, "apiVersion: physical") {
				manifests += "---\n" + block.Text
			}
		}
		if strings.Contains(manifests, "kind: IOModule") {
			t.Run(page, func(t *testing.T) { agreeWithDrivers(t, start(t, completed(manifests))) })
		}
	}
}

// completed adds the Units and IOModules that a page only mentions.
func completed(manifests string) string {
	for _, match := range regexp.MustCompile(`(unit|ioModule)Ref: \{name: ([\w-]+)`).FindAllStringSubmatch(manifests, -1) {
		kind := match[1]
		name := match[2]
		switch {
		case regexp.MustCompile(`(?i)kind: ` + kind + `\b.*\s*metadata:\W+name: ` + name).MatchString(manifests):
		case kind == "unit":
			manifests += object("Unit", name, "")
		default:
			manifests += ioModule(name, "modbus", "")
		}
	}
	return manifests
}

// Req: U-08
func TestEachTypeWorksAtEachFormOfAddress(t *testing.T) {
	const (
		words    = "int16 uint16 int32 uint32 int64 uint64 float32 float64 bool string"
		all      = words + " int8 uint8"
		writable = ", access: ReadWrite, role: Setpoint"
	)
	type form struct{ address, types, more string }
	forms := map[string][]form{
		"modbus": {{"coil:%d", "bool", writable}, {"discrete:%d", "bool", ""}, {"sunspec:160[1]:%d", "int16 float32", ""}},
		"s7": {
			{"DB7.DBX%d.5", "bool", writable}, {"IW%d.11", "bool", ""}, {"DB900.DBB%d", "int8 uint8 int64 uint64 float64 string", writable},
			{"QW%d", "int16 uint16 bcd16", writable}, {"MD%d[1]", "int32 uint32 bcd32 float32", writable},
		},
		"opcua": {
			{"ns=2;i=%d", all, writable}, {"nsu=urn:a;s=A/B[2].C%d", all, writable}, {"ns=5;i=%d[3]", all, writable},
			{"ns=5;i=%d[1,2]", all, writable}, {"ns=1;i=1.M%d", all, ""}, {"ns=2;i=%d[1].40", "bool", ""}, {"ns=2;b=%08d", all, writable},
			{"ns=2;g=%08d-0000-0000-0000-0000000000ab", all, writable},
		},
		"ethernetip": {
			{"T%d", all, writable}, {"Program:Main.T%d[40]", all, writable}, {"Grid%d[1,2]", all, writable},
			{"T%d[1].17", "bool", writable},
			{"Motors[2].Drive.M%d", all, writable}, {"Motors[1].M%d[33]", all, writable},
			{"0x64/%d/1", "bool int8 uint16 float32", writable}, {"4/100/3[%d]", "int16 uint32", ""}, {"100/%d/2", "string", ""},
		},
	}
	for _, name := range []string{"ABCD", "CDAB", "BADC", "DCBA"} {
		order := ", wordOrder: " + name
		forms["modbus"] = append(forms["modbus"],
			form{"holding:%d", words + " bcd16 bcd32", order + writable}, form{"input:%d", words, order},
			form{"holding:%d.high", "int8 uint8", order + writable}, form{"holding:%d.6-10", "uint16", order + writable},
			form{"input:%d.3", "bool", order}, form{"input:%d[1]", "int32 float32", order + ", scaling: {factor: -0.1, offset: 7}"},
		)
	}
	for protocol, forms := range forms {
		t.Run(protocol, func(t *testing.T) {
			var tags []string
			hasMemory := protocol == "modbus" || protocol == "s7"
			for _, form := range forms {
				for dataType := range strings.FieldsSeq(form.types) {
					if dataType == "string" && hasMemory {
						dataType += ", count: 4"
					}
					tags = append(tags, fmt.Sprintf("{name: t%d, ioModuleRef: {name: io}, address: %q, dataType: %s%s}",
						len(tags), fmt.Sprintf(form.address, 10+10*len(tags)), dataType, form.more))
				}
			}
			controlModule := object("ControlModule", "m", "unitRef: {name: u}, tags: ["+strings.Join(tags, ",\n")+"]")
			agreeWithDrivers(t, start(t, ioModule("io", protocol, "")+object("Unit", "u", "")+controlModule))
		})
	}
}

// Req: U-08
func TestObjectsNameNothingOutsideTheSandbox(t *testing.T) {
	s := start(t, "", "testdata/plant.yaml")
	objects, err := json.Marshal(s.Sites)
	require.NoError(t, err)
	assert.NotRegexp(t, `192\.0\.2|example|"cabinet"|Acme|nodeSelector|credentials|publish`, string(objects))
	assert.Same(t, s.Modules["sim/drive"].Server, s.Modules["sim/inverter"].Server, "a gateway stays one line")
}

// A simulation without a new field may behave unlike the plant.
func TestEachFieldIsCopiedOrLeftOutOnPurpose(t *testing.T) {
	allowList, err := os.ReadFile("isolate.go")
	require.NoError(t, err)
	var omitted []string
	for _, spec := range []any{
		v1alpha1.UnitSpec{}, v1alpha1.ControlModuleSpec{}, v1alpha1.DeviceProfileSpec{}, v1alpha1.IOModuleSpec{},
	} {
		for field := range reflect.TypeOf(spec).Fields() {
			if !strings.Contains(string(allowList), "in."+field.Name) {
				omitted = append(omitted, field.Name)
			}
		}
	}
	assert.Equal(t, []string{"NodeSelector", "Publish", "Devices", "ControllerRef", "ProbePlacement", "AllowedIdentities"}, omitted)
}

func TestDevicesBehaveLikeEquipmentAtRest(t *testing.T) {
	s := start(t, "", "testdata/plant.yaml")
	for name, want := range map[string]string{"m/level": "0", "m/mode": "2", "m/block": "5", "m/door": "false", "m/state": ""} {
		assert.Equal(t, want, get(t, s, name), name)
	}
	for _, name := range []string{"drive", "server", "logix", "logo"} {
		require.NoError(t, s.Set(name+"/status", "1"))
		require.NoError(t, s.Set("m/"+name+"-bit", "true"))
		assert.Equal(t, "513", get(t, s, name+"/status"))

		s.points["sim/heartbeat"] = s.Modules["sim/"+name].heartbeat
		first := get(t, s, "heartbeat")
		testkit.Eventually(t, "a beat of "+name, func() bool { return get(t, s, "heartbeat") != first })
	}
	sharingAnExponent := map[string]string{"m/current-l1": "12.25", "m/current-l2": "300", "m/power": "250000"}
	for name, value := range sharingAnExponent {
		require.NoError(t, s.Set(name, value))
	}
	for name, value := range sharingAnExponent {
		assert.Equal(t, value, get(t, s, name))
	}
	for name, value := range map[string]string{
		"m/levl": "1", "m/level": "1e9", "m/mode": "16", "m/door": "open", "drive/zones": "1", "logix/motor": "1", "m/current-l1": "0.001",
	} {
		assert.ErrorContains(t, s.Set(name, value), name)
	}
}

func TestNamespacesHaveTheirOwnDevices(t *testing.T) {
	const channels = `channels: [{name: x, address: "coil:0"}]`
	s := start(t, ioModule("io, namespace: a", "modbus", channels)+ioModule("io, namespace: b", "modbus", channels))
	assert.ErrorContains(t, s.Set("io/x", "true"), "sim-b/io/x")
	assert.NoError(t, s.Set("sim-a/io/x", "true"))
	assert.Equal(t, "false", get(t, s, "sim-b/io/x"))
}

func TestErrorNamesWhatCannotBeSimulated(t *testing.T) {
	channel := func(address string) string {
		return `channels: [{name: x, dataType: int16, address: "` + address + `"}]`
	}
	for cause, manifests := range map[string]string{
		"absent":          ioModule("io", "modbus", "profileRef: {name: absent}"),
		"Unit u":          object("ControlModule", "m", "unitRef: {name: u}"),
		"ControlModule m": object("Unit", "u", "interlocks: [{name: hot, tag: m/temp, above: 85}]"),
		"Huge":            ioModule("io", "ethernetip", channel("Huge[4000000000,4000000000]")),
		"i=5.A.B":         ioModule("io", "opcua", channel("ns=2;i=5.A.B")),
		"103:900":         ioModule("io", "modbus", channel("sunspec:103:900")),
		"IOModule two":    ioModule("two", "s7", "") + ioModule("two, namespace: a", "s7", ""),
	} {
		_, err := try(t, manifests)
		assert.ErrorContains(t, err, cause)
	}
}

// Req: F-16
func TestSimulatedSensorBeginsValidAndCanFail(t *testing.T) {
	s := start(t, ioModule("io", "modbus", `channels: [
  {name: a, address: "input:0", dataType: int16, validRange: {low: 3.2}},
  {name: b, address: "input:1", dataType: int16, scaling: {factor: 0.1}, validRange: {high: -5}},
  {name: c, address: "input:2", dataType: int16, scaling: {offset: -40}, validRange: {low: -4}}]`))
	for name, want := range map[string]string{"io/a": "4", "io/b": "-5", "io/c": "0"} {
		assert.Equal(t, want, get(t, s, name), name)
	}
	require.NoError(t, s.Set("io/c", "-40"))
	assert.Equal(t, "-40", get(t, s, "io/c"))
}

// Req: U-08
func TestSensorsRestWithinTheirRange(t *testing.T) {
	s := start(t, ioModule("io", "modbus", `channels: [
  {name: a, address: "input:0", dataType: int16, range: {low: 800.5, high: 900}},
  {name: b, address: "input:1", dataType: uint16, scaling: {factor: 0.1, offset: -25}, range: {low: 50, high: 150}},
  {name: copy-of-b, address: "input:1", dataType: uint16, scaling: {factor: 0.1, offset: -25}},
  {name: c, address: "input:2", dataType: int16, scaling: {factor: 0.01}, range: {low: -80, high: -20}}]`))
	for name, want := range map[string]string{"io/a": "801", "io/b": "50", "io/c": "-20"} {
		assert.Equal(t, want, get(t, s, name), name)
	}
	for _, brokenWire := range []string{"-25", "3251.7"} {
		require.NoError(t, s.Set("io/b", brokenWire))
		assert.Equal(t, brokenWire, get(t, s, "io/b"))
	}
}

// Req: U-08
func TestTotalWrapsLikeItsRegister(t *testing.T) {
	for _, test := range []struct{ tag, counted, shown string }{
		{"dataType: uint16, scaling: {factor: 0.01}", "655.35", "655.35"},
		{"dataType: uint16, scaling: {factor: 0.01}", "660", "4.64"},
		{"dataType: uint16", "131077", "5"},
		{"dataType: uint16", "-1", "65535"},
		{"dataType: int16", "32770", "-32766"},
		{"dataType: uint32, wordOrder: CDAB", "4294967300", "4"},
		{"dataType: uint64, wordOrder: ABCD", "18446744073709551615", "18446744073709551615"},
		{"dataType: bcd16", "10007", "7"},
		{"dataType: float32, wordOrder: ABCD", "70000", "70000"},
	} {
		tags := `tags: [{name: total, ioModuleRef: {name: io}, address: "input:0", ` + test.tag + `}]`
		s := start(t, ioModule("io", "modbus", "")+object("ControlModule", "m", "unitRef: {name: u}, "+tags)+
			object("Unit", "u", "completeWhen: {tag: m/total, above: 10, counter: Total}"))
		require.NoError(t, s.Set("m/total", test.counted), test)
		assert.Equal(t, test.shown, get(t, s, "m/total"), test)
		assert.Error(t, s.Set("m/total", "many"), test)
	}
}

// Req: U-08
func TestUnitKeepsItsTriggersStopsAndTimedDose(t *testing.T) {
	button := func(name string, coil int, more string) string {
		return fmt.Sprintf(`{name: %s, ioModuleRef: {name: io}, address: "coil:%d", access: Write, pulse: 200ms, %s},`, name, coil, more)
	}
	tags := button("start", 0, "role: Command, stoppedBy: [m/stop]") + button("stop", 1, "role: Command") +
		button("sampler", 2, "role: Trigger") + `{name: runs, ioModuleRef: {name: io}, address: "discrete:0"}`
	s := start(t, ioModule("io", "modbus", "")+object("ControlModule", "m", "unitRef: {name: u}, tags: ["+tags+"]")+
		object("Unit", "u", `completeWhen: {tag: m/runs, in: ["true"], for: 40s, afterHold: Continue},
  safeWhen: [{tag: m/runs, in: ["false"]}],
  sequences: {start: &run [{write: {tag: m/start, value: "true"}}], restart: *run, stop: [{write: {tag: m/stop, value: "true"}}]}`))
	simulated := s.Sites[0].ControlModules[0].Spec.Tags
	assert.Equal(t, []string{"m/stop"}, simulated[0].StoppedBy)
	assert.Equal(t, v1alpha1.TagRoleTrigger, simulated[2].Role)
	assert.Equal(t, v1alpha1.AfterHoldContinue, s.Sites[0].Units[0].Spec.CompleteWhen.AfterHold)
}
