package devices

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func fileOf(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// Req: F-07
func TestImportPrintsManifest(t *testing.T) {
	file := fileOf(t, "Meter X 3.csv", "name;address;type;factor;unit\nPower;40001;S16;0,1;W\n")
	newSession().Run(t, "device", "import", file, "--first-register", "40001", "-o", "yaml").WantOK(t)

	s := newSession().Run(t, "device", "import", file, "--first-register", "40001", "--endpoint", "tcp://192.0.2.20", "--name", "m").
		WantOK(t)
	var module v1alpha1.IOModule
	require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &module))
	assert.Equal(t, "IOModule", module.Kind, s.Out)
	assert.Equal(t, "m", module.Name)
	assert.Equal(t, "tcp://192.0.2.20", module.Spec.Modbus.Endpoint)
	assert.Equal(t, v1alpha1.ModbusAddressingReference, module.Spec.Modbus.Addressing)
	assert.Len(t, module.Spec.Channels, 1)
}

// Req: F-07
func TestImportedWordOrderBelongsToTheDevice(t *testing.T) {
	file := fileOf(t, "meter.csv", "name,address,type\na,holding:0,float32\n")
	s := newSession().RunUnrecorded("device", "import", file, "--word-order", "ABCD").WantOK(t)
	var profile v1alpha1.DeviceProfile
	require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &profile))
	assert.Equal(t, &v1alpha1.ModbusSettings{WordOrder: v1alpha1.WordOrderABCD}, profile.Spec.Modbus)
	assert.Empty(t, profile.Spec.Channels[0].WordOrder)
}

// Req: F-07
func TestImportSelectsTheCPU(t *testing.T) {
	const endpoint = "tcp://192.0.2.40"
	command := "device import " + fileOf(t, "plc.csv", "Name,Address,Type\na,MW2,Int\n") + " --protocol s7 "
	for flags, want := range map[string]v1alpha1.S7Connection{
		"":                                       {Endpoint: endpoint, Rack: new(int32(0)), Slot: new(int32(1))},
		"--rack 1 --slot 3":                      {Endpoint: endpoint, Rack: new(int32(1)), Slot: new(int32(3))},
		"--local-tsap 01.00 --remote-tsap 02.00": {Endpoint: endpoint, LocalTSAP: "01.00", RemoteTSAP: "02.00"},
	} {
		s := newSession().RunUnrecorded(strings.Fields(command + flags + " --endpoint " + endpoint)...).WantOK(t)
		var module v1alpha1.IOModule
		require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &module))
		assert.Equal(t, &want, module.Spec.S7)
	}
	newSession().RunUnrecorded(strings.Fields(command + "--slot 2")...).WantRefused(t)
}

// Req: F-10
func TestRefusalPrintsTheNextCommand(t *testing.T) {
	file := fileOf(t, "m.csv", "name,address,type,Gain,It's\x1b\na,100,floatbe,10,\x1b[2J\n")
	s := newSession().Run(t, "device", "import", file, "--table", "FC03")
	assert.NotZero(t, s.Code)
	assert.Empty(t, s.Out)
	assert.NotContains(t, s.ErrOut, "\x1b")
	newSession().Run(t, "device", "import", file, "--table", "FC03", "--ignore-column", "It's", "--column", "Gain=divisor",
		"--first-register", "1", "--type", "floatbe=float32,ABCD").WantOK(t)
}

// Req: F-10
func TestRawRangeNeedsOneFlag(t *testing.T) {
	file := fileOf(t, "skid.csv", `Tag,Address,Type,Range,Unit,Remark
inlet,input:0,uint16,0-300,PSI,raw 0-4095
pulses,input:1,uint16,,,
temperature,input:2,uint16,-40-250,°F,raw 0-4095
`)
	assert.NotZero(t, newSession().Run(t, "device", "import", file).Code)
	newSession().Run(t, "device", "import", file, "--set", "2,4:rawSpan=0..4095").WantOK(t)
}

// Req: F-10
func TestRefusalOfLongListFitsOneScreen(t *testing.T) {
	const modbus, columns = "--table holding --first-register 0", "Name,Address,Type,Remark"
	// Each list repeats two lines, in which N is a number. So the lines of one cause form no range.
	for name, list := range map[string]struct{ flags, header, lines string }{
		"Kepware": {
			"--first-register 40001", "Tag Name,Address,Data Type,Respect Data Type,Client Access,Scan Rate",
			"aN,KN.x,Word,1,RO,100\nbN,4N,Float,1,RO,100",
		},
		"Studio 5000": {
			"--protocol ethernetip", "TYPE,SCOPE,NAME,DESCRIPTION,DATATYPE,SPECIFIER,ATTRIBUTES",
			"TAG,,a-N,,INT,,\nTAG,,bN,,TIMER,,",
		},
		"TIA Portal":  {"--protocol s7", "Name,Path,Data Type,Logical Address", "aN,t,Int,%XN\nbN,t,Int,%MWN0"},
		"data sheet":  {modbus, columns, "aN,N,tN,\nbN,1N,int16,x10 of N"},
		"many causes": {modbus, columns + ",Unit,Bit,Factor,Access", "aN,N,tN,,,q,0,z\nbN,-N,int16,x10 of N,,,f,"},
	} {
		text := list.header
		for n := 1000; n < 2000; n++ {
			text += "\n" + strings.NewReplacer("INT", "INT", "N", fmt.Sprint(n)).Replace(list.lines)
		}
		s := newSession().RunUnrecorded(strings.Fields("device import " + fileOf(t, "m.csv", text) + " " + list.flags)...)
		require.NotZero(t, s.Code, name)
		require.Less(t, len(s.ErrOut), 24*80, name)
		assert.LessOrEqual(t, strings.Count(s.ErrOut, "\n"), 24, name)
		assert.Contains(t, s.ErrOut, "These are the first of", name)
		assert.NotContains(t, s.ErrOut, "--accept", name)
	}
}

// Req: F-10
func TestHostileChannelsAreHarmless(t *testing.T) {
	for _, command := range []string{
		"export", "channels", "channels -owide", "channels -ojson", "channels -oaddress", "channels --values",
	} {
		s := newSession(plc("", "Connected"))
		s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
			all := pump("1")
			for i := range all.Items {
				all.Items[i].Address += "\x1b[2J\u009b\u202e"
			}
			return all, nil
		}
		s.RunUnrecorded(append(strings.Fields("device "+command), "plc-1")...).WantOK(t)
		assert.NotRegexp(t, "[\x1b\u009b\u202e]", s.Out+s.ErrOut, command)
	}
}

// Req: F-07
func TestImportRefusesOtherFiles(t *testing.T) {
	for _, args := range []string{
		"", "missing.csv", fileOf(t, "m.xlsx", "PK\x03\x04..."), "m.csv -o csv", "m.csv --protocol bacnet",
		fileOf(t, "m.csv", "") + " --table x",
	} {
		newSession().Run(t, strings.Fields("device import "+args)...).WantRefused(t)
	}
}

// Req: F-07
func TestExportHasAllChannelsOfDevice(t *testing.T) {
	own := v1alpha1.Channel{Name: "state", Address: "ns=2;s=State", Texts: map[string]string{"1": "Running"}}
	shared := v1alpha1.Channel{Name: "valve", Address: "ns=2;s=Valve", Access: v1alpha1.AccessWrite}
	profile := &v1alpha1.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump"},
		Spec: v1alpha1.DeviceProfileSpec{
			Protocol: v1alpha1.ProtocolOPCUA, Channels: []v1alpha1.Channel{{Name: "state", Address: "ns=2;s=Old"}, shared},
		},
	}
	module := plc("", "Connected")
	module.Spec.Channels = []v1alpha1.Channel{own}
	module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "pump"}
	s := newSession(module, profile)
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) { return pump("1"), nil }
	s.Run(t, "device", "export", "plc-1").WantOK(t)
	s = newSession().Run(t, "device", "import", fileOf(t, "plc.csv", s.Out), "--protocol", "opcua", "--endpoint", "opc.tcp://plc").WantOK(t)
	var imported v1alpha1.IOModule
	require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &imported))
	want := []v1alpha1.Channel{
		own, shared, {Name: "Pump/speed", Address: "ns=2;s=Speed", DataType: v1alpha1.DataTypeFloat64, EngineeringUnit: "rpm"},
	}
	assert.Equal(t, want, imported.Spec.Channels)

	// The word order of a device is in the settings of its IOModule, and a list has only channels.
	swapped := meter(func(m *v1alpha1.IOModule) {
		m.Spec.Modbus.WordOrder = v1alpha1.WordOrderCDAB
		m.Spec.Channels = []v1alpha1.Channel{{Name: "p", Address: "holding:0", DataType: v1alpha1.DataTypeFloat32, Count: new(int32(2))}}
	})
	newSession(swapped).Run(t, "device", "export", "meter").WantOK(t)

	s = newSession(module, profile)
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		return nil, apierrors.NewServiceUnavailable("the device is not Online")
	}
	s.Run(t, "device", "export", "plc-1").WantOK(t)
	assert.Equal(t, 3, strings.Count(s.Out, "\n"))
	newSession(profile).Run(t, "device", "export", "deviceprofile/pump").WantOK(t)
	newSession().Run(t, "device", "export", "deviceprofile/pump").WantRefused(t)
	newSession(meter()).Run(t, "device", "export", "meter").WantRefused(t)
}

// Req: F-16
func TestExportAndImportKeepValidRange(t *testing.T) {
	for _, valid := range []*v1alpha1.ValueRange{nil, {}, {Low: new(0.0)}, {High: new(9.0)}, {Low: new(-1.0), High: new(9.0)}} {
		module := meter(func(m *v1alpha1.IOModule) {
			m.Spec.Channels = []v1alpha1.Channel{{Name: "p", Address: "input:0", DataType: v1alpha1.DataTypeInt16, ValidRange: valid}}
		})
		list := fileOf(t, "meter.csv", newSession(module).RunUnrecorded("device", "export", "meter").Out)
		s := newSession().RunUnrecorded("device", "import", list, "--protocol", "modbus", "--endpoint", "tcp://meter")
		require.Zero(t, s.Code, s.ErrOut)
		var imported v1alpha1.IOModule
		require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &imported))
		assert.Equal(t, module.Spec.Channels, imported.Spec.Channels)
	}
}

func TestEndlessListIsRefused(t *testing.T) {
	assert.Contains(t, newSession().RunUnrecorded("device", "import", "/dev/zero").ErrOut, "/dev/zero is larger than 16 MiB")
}
