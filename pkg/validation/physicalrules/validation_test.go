package physicalrules

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// check expects exactly one error for wantField, with the message in the golden file. If wantField is empty, it expects no error.
func check(t *testing.T, errs field.ErrorList, wantField string) {
	t.Helper()
	if wantField == "" {
		assert.Empty(t, errs, "refused")
		return
	}
	require.Len(t, errs, 1)
	assert.Equal(t, wantField, errs[0].Field)
	golden.Record(t, errs[0].Error())
}

func duration(d time.Duration) *scalar.Duration { return &scalar.Duration{Duration: d} }

func modbusModule(endpoint string) *physical.IOModule {
	return &physical.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "pump", Namespace: "site-a"},
		Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus,
			Modbus: &physical.ModbusConnection{
				Endpoint:       endpoint,
				ModbusSettings: physical.ModbusSettings{Addressing: physical.ModbusAddressingZeroBased},
			},
		},
	}
}

// Req: A-04, P-01, P-13
func TestProtocolMembers(t *testing.T) {
	modbus := &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"}
	opcua := &physical.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.1"}
	ethernetip := &physical.EtherNetIPConnection{Endpoint: "tcp://192.0.2.1"}

	for _, tc := range []struct {
		name  string
		spec  physical.IOModuleSpec
		field string
	}{
		{"modbus with its member", physical.IOModuleSpec{Protocol: physical.ProtocolModbus, Modbus: modbus}, ""},
		{"opcua with its member", physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: opcua}, ""},
		{"ethernetip with its member", physical.IOModuleSpec{Protocol: physical.ProtocolEtherNetIP, Ethernetip: ethernetip}, ""},
		{
			"simulation with its member",
			physical.IOModuleSpec{Protocol: physical.ProtocolSimulation, Simulation: &physical.SimulationSettings{}}, "",
		},
		{"simulation without its member, which is optional", physical.IOModuleSpec{Protocol: physical.ProtocolSimulation}, ""},
		{"modbus without its member", physical.IOModuleSpec{Protocol: physical.ProtocolModbus}, "spec.modbus"},
		{"opcua without its member", physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA}, "spec.opcua"},
		{"ethernetip without its member", physical.IOModuleSpec{Protocol: physical.ProtocolEtherNetIP}, "spec.ethernetip"},
		{
			"modbus with another member too", physical.IOModuleSpec{Protocol: physical.ProtocolModbus, Modbus: modbus, OPCUA: opcua},
			"spec.opcua",
		},
		{
			"simulation with a network member", physical.IOModuleSpec{Protocol: physical.ProtocolSimulation, Ethernetip: ethernetip},
			"spec.ethernetip",
		},
		{
			"opcua with simulation settings",
			physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: opcua, Simulation: &physical.SimulationSettings{}},
			"spec.simulation",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: tc.spec}
			check(t, ValidateIOModule(module), tc.field)
			assert.ElementsMatch(t, ValidateIOModule(module), ValidateIOModuleUpdate(module, module))
		})
	}
}

// Req: A-04, P-13
func TestEndpoints(t *testing.T) {
	const both, onlyTCP, onlyOPCUA = "tcp opcua", "tcp", "opcua"
	for _, tc := range []struct{ endpoint, refusedBy string }{
		{"tcp://192.0.2.1", ""},
		{"tcp://192.0.2.1:502", ""},
		{"tcp://127.0.5.1:5020", ""},
		{"tcp://[2001:db8::1]:502", ""},
		{"tcp://pump.plant.example", ""},
		{"tcp://PUMP_7:502", ""},
		{"tcp://pump.plant.example.:65535", ""},
		{"tcp://192.0.2.1/server/path", onlyTCP},
		{"192.0.2.1:502", both},
		{"pump", both},
		{"TCP://192.0.2.1", onlyOPCUA},
		{"udp://192.0.2.1", both},
		{"tcp:192.0.2.1", both},
		{"tcp://", both},
		{"tcp://:502", both},
		{"tcp://192.0.2.1:", both},
		{"tcp://192.0.2.1:0", both},
		{"tcp://192.0.2.1:65536", both},
		{"tcp://192.0.2.1:modbus", both},
		{"tcp://user:pass@192.0.2.1", both},
		{"tcp://192.0.2.1?x=1", both},
		{"tcp://192.0.2.1?", both},
		{"tcp://192.0.2.1#x", both},
		{"tcp://192.0.2.256", both},
		{"tcp://10.1", both},
		{"tcp://0.0.0.0", both},
		{"tcp://[::]", both},
		{"tcp://224.0.0.1", both},
		{"tcp://255.255.255.255", both},
		{"tcp://[fe80::1%25eth0]", both},
		{"tcp://a b", both},
		{"tcp://-pump", both},
		{"tcp://" + strings.Repeat("a.", 130) + "a", both},
		{"tcp://192.0.2.1\n", both},
	} {
		t.Run(fmt.Sprintf("%.40s", tc.endpoint), func(t *testing.T) {
			want := func(scheme, member string) string {
				if !strings.Contains(tc.refusedBy, scheme) {
					return ""
				}
				return "spec." + member + ".endpoint"
			}
			check(t, ValidateIOModule(modbusModule(tc.endpoint)), want(onlyTCP, "modbus"))

			ethernetip := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.IOModuleSpec{
				Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: tc.endpoint}}}
			check(t, ValidateIOModule(ethernetip), want(onlyTCP, "ethernetip"))

			opcua := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.IOModuleSpec{
				Protocol: physical.ProtocolOPCUA,
				OPCUA:    &physical.OPCUAConnection{Endpoint: strings.Replace(tc.endpoint, "tcp:", "opc.tcp:", 1)}}}
			check(t, ValidateIOModule(opcua), want(onlyOPCUA, "opcua"))
		})
	}
}

// Req: A-04, P-13
func TestOPCUASecurity(t *testing.T) {
	const (
		none    = physical.OPCUASecurityPolicyNone
		basic   = physical.OPCUASecurityPolicyBasic256Sha256
		noMode  = physical.OPCUASecurityModeNone
		encrypt = physical.OPCUASecurityModeSignAndEncrypt
	)
	for _, tc := range []struct {
		name  string
		opcua physical.OPCUAConnection
		field string
	}{
		{"anonymous and encrypted", physical.OPCUAConnection{SecurityPolicy: basic, SecurityMode: encrypt, Identity: "Anonymous"}, ""},
		{"anonymous without encryption", physical.OPCUAConnection{SecurityPolicy: none, SecurityMode: noMode, Identity: "Anonymous"}, ""},
		{"encryption without a policy", physical.OPCUAConnection{SecurityPolicy: none, SecurityMode: encrypt}, "spec.opcua.securityMode"},
		{"policy without a mode", physical.OPCUAConnection{SecurityPolicy: basic, SecurityMode: noMode}, "spec.opcua.securityMode"},
		{"user name with encryption", physical.OPCUAConnection{
			SecurityPolicy: basic, SecurityMode: encrypt, Identity: "UserName", UserName: "u", CredentialsKey: "k",
		}, ""},
		{
			"user name missing", physical.OPCUAConnection{SecurityPolicy: basic, Identity: "UserName", CredentialsKey: "k"},
			"spec.opcua.userName",
		},
		{
			"password missing", physical.OPCUAConnection{SecurityPolicy: basic, Identity: "UserName", UserName: "u"},
			"spec.opcua.credentialsKey",
		},
		{
			"password without encryption",
			physical.OPCUAConnection{SecurityPolicy: none, SecurityMode: noMode, Identity: "UserName", UserName: "u", CredentialsKey: "k"},
			"spec.opcua.securityPolicy",
		},
		{"password without encryption, allowed", physical.OPCUAConnection{
			SecurityPolicy:    none,
			SecurityMode:      noMode,
			Identity:          "UserName",
			UserName:          "u",
			CredentialsKey:    "k",
			AllowInsecureAuth: true,
		}, ""},
		{"password encrypted for the pinned server", physical.OPCUAConnection{
			SecurityPolicy: none, Identity: "UserName", UserName: "u", CredentialsKey: "k", TrustedThumbprint: strings.Repeat("aB", 20),
		}, ""},
		{"certificate", physical.OPCUAConnection{SecurityPolicy: basic, Identity: "Certificate", CredentialsKey: "k"}, ""},
		{
			"certificate without a key", physical.OPCUAConnection{SecurityPolicy: basic, Identity: "Certificate"},
			"spec.opcua.credentialsKey",
		},
		{
			"key of an endpoint binding",
			physical.OPCUAConnection{SecurityPolicy: basic, Identity: "Certificate", CredentialsKey: "k.endpoints"},
			"spec.opcua.credentialsKey",
		},
		{
			"certificate with a user name",
			physical.OPCUAConnection{SecurityPolicy: basic, Identity: "Certificate", CredentialsKey: "k", UserName: "u"},
			"spec.opcua.userName",
		},
		{"anonymous with a user name", physical.OPCUAConnection{Identity: "Anonymous", UserName: "u"}, "spec.opcua.userName"},
		{"anonymous with credentials", physical.OPCUAConnection{Identity: "Anonymous", CredentialsKey: "k"}, "spec.opcua.credentialsKey"},
		{"invalid key of a Secret", physical.OPCUAConnection{TrustedCertificateKey: "a/b"}, "spec.opcua.trustedCertificateKey"},
		{"SHA-1 thumbprint", physical.OPCUAConnection{TrustedThumbprint: strings.Repeat("aB", 20)}, ""},
		{
			"SHA-256 thumbprint with colons",
			physical.OPCUAConnection{TrustedThumbprint: strings.TrimSuffix(strings.Repeat("AB:", 32), ":")}, "",
		},
		{"short thumbprint", physical.OPCUAConnection{TrustedThumbprint: "abcd"}, "spec.opcua.trustedThumbprint"},
		{
			"thumbprint that is not hexadecimal", physical.OPCUAConnection{TrustedThumbprint: strings.Repeat("xy", 20)},
			"spec.opcua.trustedThumbprint",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.opcua.Endpoint = "opc.tcp://192.0.2.1:4840"
			module := &physical.IOModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: &tc.opcua},
			}
			check(t, ValidateIOModule(module), tc.field)
		})
	}
}

func TestCIPPaths(t *testing.T) {
	for path, valid := range map[string]bool{
		"":                    true,
		"1,0":                 true,
		"1,16":                true,
		"1,0,2,192.0.2.1,1,3": true,
		"1":                   false,
		"1,0,2":               false,
		"0,0":                 false,
		"1,256":               false,
		"256,0":               false,
		"1,-1":                false,
		"1, 0":                true,
		"192.0.2.1/bp/1":      true,
		"a,b":                 false,
		"1,2001:db8::1":       false,
		"192.0.2.2,1":         false,
		",":                   false,
	} {
		module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolEtherNetIP, Ethernetip: &physical.EtherNetIPConnection{Endpoint: "tcp://192.0.2.1", Path: path}}}
		t.Run(path, func(t *testing.T) {
			want := "spec.ethernetip.path"
			if valid {
				want = ""
			}
			check(t, ValidateIOModule(module), want)
		})
	}
}

// Req: A-04, P-13
func TestChannels(t *testing.T) {
	const reference = physical.ModbusAddressingReference
	for _, tc := range []struct {
		name       string
		addressing physical.ModbusAddressing
		channel    physical.Channel
		field      string // below spec.channels[0]
	}{
		{"first coil", "", physical.Channel{Address: "coil:0"}, ""},
		{"last holding register", "", physical.Channel{Address: "holding:65535", DataType: "uint16"}, ""},
		{"discrete and input", "", physical.Channel{Address: "discrete:7", DataType: "bool", Access: "Read"}, ""},
		{"table:offset with reference addressing", reference, physical.Channel{Address: "input:3", DataType: "uint16"}, ""},
		{"reference number", reference, physical.Channel{Address: "40001", DataType: "uint16"}, ""},
		{"reference number of six digits", reference, physical.Channel{Address: "465536", DataType: "uint16"}, ""},
		{"reference number of a coil", reference, physical.Channel{Address: "00001", DataType: "bool"}, ""},
		{"unknown table", "", physical.Channel{Address: "register:1"}, "address"},
		{"table in capitals", "", physical.Channel{Address: "Holding:1"}, "address"},
		{"offset too large", "", physical.Channel{Address: "holding:65536"}, "address"},
		{"negative offset", "", physical.Channel{Address: "holding:-1"}, "address"},
		{"reference number without reference addressing", "", physical.Channel{Address: "40001"}, "address"},
		{"text", "", physical.Channel{Address: "pressure"}, "address"},
		{"letter in a reference number", reference, physical.Channel{Address: "4x001"}, "address"},
		{"reference number 0", reference, physical.Channel{Address: "40000"}, "address"},
		{"reference number with an unknown table", reference, physical.Channel{Address: "20001"}, "address"},
		{"reference number beyond the table", reference, physical.Channel{Address: "465537"}, "address"},
		{"reference number of four digits", reference, physical.Channel{Address: "4001"}, "address"},
		{"float from a coil", "", physical.Channel{Address: "coil:0", DataType: "float32"}, "dataType"},
		{"write to an input register", "", physical.Channel{Address: "input:0", DataType: "uint16", Access: "ReadWrite"}, "access"},
		{"write to a discrete input", "", physical.Channel{Address: "discrete:0", Access: "Write"}, "access"},
		{"write to a coil", "", physical.Channel{Address: "coil:0", Access: "Write"}, ""},
		{"float across the end of the table", "", physical.Channel{Address: "holding:65535", DataType: "float32"}, "address"},
		{
			"elements up to the end of the table", "",
			physical.Channel{Address: "holding:65526", DataType: "int32", Count: ptr.To[int32](5)}, "",
		},
		{
			"elements across the end of the table", "",
			physical.Channel{Address: "holding:65527", DataType: "int32", Count: ptr.To[int32](5)}, "address",
		},
		{"bit of a register", "", physical.Channel{Address: "holding:9.3", Access: "ReadWrite"}, ""},
		{"bit by reference number", reference, physical.Channel{Address: "40010.3", DataType: "bool"}, ""},
		{"bit as a number", "", physical.Channel{Address: "holding:9.3", DataType: "uint16"}, "dataType"},
		{"element of an array", "", physical.Channel{Address: "holding:9[3]", DataType: "float32"}, ""},
		{"string", "", physical.Channel{Address: "holding:9", DataType: "string", Count: ptr.To[int32](8)}, ""},
		{"string without a length", "", physical.Channel{Address: "holding:9", DataType: "string"}, "count"},
		{"string of 126 registers", "", physical.Channel{Address: "holding:9", DataType: "string", Count: ptr.To[int32](126)}, "count"},
		{"word order of a channel", "", physical.Channel{Address: "holding:0", DataType: "int32", WordOrder: "CDAB"}, ""},
	} {
		t.Run("modbus: "+tc.name, func(t *testing.T) {
			module := modbusModule("tcp://192.0.2.1")
			module.Spec.Modbus.WordOrder = physical.WordOrderABCD
			if tc.addressing != "" {
				module.Spec.Modbus.Addressing = tc.addressing
			}
			tc.channel.Name = "c"
			module.Spec.Channels = []physical.Channel{tc.channel}
			want := tc.field
			if want != "" {
				want = "spec.channels[0]." + want
			}
			check(t, ValidateIOModule(module), want)
		})
	}

	for _, tc := range []struct {
		protocol physical.Protocol
		channel  physical.Channel
		field    string
	}{
		{physical.ProtocolOPCUA, physical.Channel{Address: "i=2258"}, ""},
		{physical.ProtocolOPCUA, physical.Channel{Address: "ns=2;s=Boiler 1.Pressure;raw"}, ""},
		{physical.ProtocolOPCUA, physical.Channel{Address: "nsu=urn:plant:boiler;i=5"}, ""},
		{physical.ProtocolOPCUA, physical.Channel{Address: "ns=1;g=09087e75-8e5e-499b-954f-f2a9603db28a"}, ""},
		{physical.ProtocolOPCUA, physical.Channel{Address: "ns=1;b=M/RbKBsRVkePCePcx24oRA=="}, ""},
		{physical.ProtocolOPCUA, physical.Channel{Address: "holding:0"}, "address"},
		{physical.ProtocolOPCUA, physical.Channel{Address: "ns=2;x=1"}, "address"},
		{physical.ProtocolOPCUA, physical.Channel{Address: "s="}, "address"},
		{physical.ProtocolOPCUA, physical.Channel{Address: "ns=2;i=1", WordOrder: "ABCD"}, "wordOrder"},
		{physical.ProtocolEtherNetIP, physical.Channel{Address: "Program:Main.Tag[2].Member"}, ""},
		{physical.ProtocolEtherNetIP, physical.Channel{Address: "Local:1:I.Data.0"}, ""},
		{physical.ProtocolEtherNetIP, physical.Channel{Address: "matrix[1,2,3]"}, ""},
		{physical.ProtocolEtherNetIP, physical.Channel{Address: "9tag"}, "address"},
		{physical.ProtocolEtherNetIP, physical.Channel{Address: "tag[]"}, "address"},
		{physical.ProtocolEtherNetIP, physical.Channel{Address: "a b"}, "address"},
		{physical.ProtocolSimulation, physical.Channel{Address: "anything at all"}, ""},
	} {
		t.Run(string(tc.protocol)+": "+tc.channel.Address, func(t *testing.T) {
			tc.channel.Name = "c"
			module := &physical.IOModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"},
				Spec:       physical.IOModuleSpec{Protocol: tc.protocol, Channels: []physical.Channel{tc.channel}},
			}
			switch tc.protocol {
			case physical.ProtocolOPCUA:
				module.Spec.OPCUA = &physical.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.1"}
			case physical.ProtocolEtherNetIP:
				module.Spec.Ethernetip = &physical.EtherNetIPConnection{Endpoint: "tcp://192.0.2.1"}
			}
			want := tc.field
			if want != "" {
				want = "spec.channels[0]." + want
			}
			check(t, ValidateIOModule(module), want)
		})
	}
}

// Req: A-04
func TestScaling(t *testing.T) {
	for _, tc := range []struct {
		name     string
		dataType physical.DataType
		scaling  *physical.Scaling
		field    string
	}{
		{"none", "int16", nil, ""},
		{"empty", "int16", &physical.Scaling{}, ""},
		{"factor and offset", "int16", &physical.Scaling{Factor: new(0.1), Offset: new(-40.0)}, ""},
		{"factor 0", "int16", &physical.Scaling{Factor: new(0.0)}, "scaling.factor"},
		{"factor -0", "int16", &physical.Scaling{Factor: new(math.Copysign(0, -1))}, "scaling.factor"},
		{"factor NaN", "int16", &physical.Scaling{Factor: new(math.NaN())}, "scaling.factor"},
		{"factor infinite", "int16", &physical.Scaling{Factor: new(math.Inf(1))}, "scaling.factor"},
		{"offset NaN", "int16", &physical.Scaling{Offset: new(math.NaN())}, "scaling.offset"},
		{"offset infinite", "int16", &physical.Scaling{Offset: new(math.Inf(-1))}, "scaling.offset"},
		{"scaled bool", "bool", &physical.Scaling{}, "scaling"},
		{"scaled string", "string", &physical.Scaling{}, "scaling"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			want := func(prefix string) string {
				if tc.field == "" {
					return ""
				}
				return prefix + "." + tc.field
			}
			module := modbusModule("tcp://192.0.2.1")
			module.Spec.Channels = []physical.Channel{{
				Name: "c", Address: "holding:0", DataType: tc.dataType, Scaling: tc.scaling, Count: ptr.To[int32](1),
			}}
			check(t, ValidateIOModule(module), want("spec.channels[0]"))

			control := &physical.ControlModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
					{Name: "t", Address: "a", DataType: tc.dataType, Scaling: tc.scaling, Access: "Write", SafeValue: new("1")}}},
			}
			check(t, ValidateControlModule(control), want("spec.tags[0]"))
		})
	}
}

// Req: A-04, P-16
func TestDurations(t *testing.T) {
	type bounds struct {
		field     string
		validate  func(*scalar.Duration) field.ErrorList
		good, bad []time.Duration
	}
	probe := func(set func(*physical.ProbeSettings, *scalar.Duration)) func(*scalar.Duration) field.ErrorList {
		return func(d *scalar.Duration) field.ErrorList {
			module := modbusModule("tcp://192.0.2.1")
			module.Spec.Probe = &physical.ProbeSettings{}
			set(module.Spec.Probe, d)
			return ValidateIOModule(module)
		}
	}
	unit := func(set func(*physical.UnitSpec, *scalar.Duration)) func(*scalar.Duration) field.ErrorList {
		return func(d *scalar.Duration) field.ErrorList {
			u := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: "u"}}
			set(&u.Spec, d)
			return ValidateUnit(u)
		}
	}
	for _, b := range []bounds{
		{"spec.probe.period", probe(func(p *physical.ProbeSettings, d *scalar.Duration) { p.Period = d }),
			[]time.Duration{250 * time.Millisecond, time.Second, time.Minute},
			[]time.Duration{0, 249 * time.Millisecond, time.Minute + 1, -time.Second}},
		{"spec.probe.timeout", probe(func(p *physical.ProbeSettings, d *scalar.Duration) { p.Timeout = d }),
			[]time.Duration{50 * time.Millisecond, 30 * time.Second}, []time.Duration{0, 49 * time.Millisecond, 30*time.Second + 1}},
		{"spec.faultTime", func(d *scalar.Duration) field.ErrorList {
			module := modbusModule("tcp://192.0.2.1")
			module.Spec.FaultTime = d
			return ValidateIOModule(module)
		}, []time.Duration{250 * time.Millisecond, 10 * time.Minute}, []time.Duration{0, 10*time.Minute + 1}},
		{"spec.modbus.connectDelay", func(d *scalar.Duration) field.ErrorList {
			return ValidateIOModule(&physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.IOModuleSpec{
				Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1", ConnectDelay: d},
			}})
		}, []time.Duration{0, 10 * time.Second}, []time.Duration{-1, 10*time.Second + 1}},
		{"spec.tags[0].period", func(d *scalar.Duration) field.ErrorList {
			return ValidateControlModule(&physical.ControlModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"},
				Spec:       physical.ControlModuleSpec{Tags: []physical.Tag{{Name: "t", Address: "a", Period: d}}},
			})
		}, []time.Duration{100 * time.Millisecond, time.Hour}, []time.Duration{0, 99 * time.Millisecond, time.Hour + 1}},
		{"spec.unknownHoldAfter", unit(func(u *physical.UnitSpec, d *scalar.Duration) { u.UnknownHoldAfter = d }),
			[]time.Duration{0, time.Second, 24 * time.Hour}, []time.Duration{-1, time.Millisecond, 25 * time.Hour}},
		{"spec.heartbeat.timeout", func(d *scalar.Duration) field.ErrorList {
			module := modbusModule("tcp://192.0.2.1")
			module.Spec.Heartbeat = &physical.DeviceHeartbeat{Address: "input:0", Timeout: d}
			return ValidateIOModule(module)
		}, []time.Duration{time.Second, time.Minute}, []time.Duration{0, time.Second - 1, time.Minute + 1}},
		{"spec.tags[0].pulse", func(d *scalar.Duration) field.ErrorList {
			return validateTags([]physical.Tag{{Address: "a", Access: physical.AccessWrite, Role: physical.TagRoleCommand, Pulse: d}})
		}, []time.Duration{10 * time.Millisecond, 5 * time.Second}, []time.Duration{0, 9 * time.Millisecond, 5*time.Second + 1}},
		{"spec.tags[0].refreshPeriod", func(d *scalar.Duration) field.ErrorList {
			return validateTags([]physical.Tag{{Address: "a", Access: physical.AccessWrite, SafeValue: new("0"), RefreshPeriod: d}})
		}, []time.Duration{time.Second, time.Hour}, []time.Duration{time.Second - 1, time.Hour + 1}},
	} {
		t.Run(b.field, func(t *testing.T) {
			check(t, b.validate(nil), "")
			for _, d := range b.good {
				check(t, b.validate(duration(d)), "")
			}
			for _, d := range b.bad {
				check(t, b.validate(duration(d)), b.field)
			}
		})
	}
}

// Req: P-03, P-05
func TestControllers(t *testing.T) {
	machine := &physical.MachineReference{Name: "4c4c4544-0042-3510-8051-b4c04f4b4c32"}
	for _, tc := range []struct {
		name  string
		spec  physical.ControllerSpec
		field string
	}{
		{"no node and no machine", physical.ControllerSpec{}, ""},
		{"node", physical.ControllerSpec{NodeName: "n"}, ""},
		{"machine", physical.ControllerSpec{MachineRef: machine}, ""},
		{"simulated", physical.ControllerSpec{Simulation: true, Heartbeat: "Managed"}, ""},
		{"node and machine", physical.ControllerSpec{NodeName: "n", MachineRef: machine}, "spec"},
		{"simulation and node", physical.ControllerSpec{NodeName: "n", Simulation: true}, "spec"},
		{"simulation and machine", physical.ControllerSpec{MachineRef: machine, Simulation: true}, "spec"},
		{"node, machine and simulation", physical.ControllerSpec{NodeName: "n", MachineRef: machine, Simulation: true}, "spec"},
		{"heartbeat without simulation", physical.ControllerSpec{NodeName: "n", Heartbeat: "External"}, "spec.heartbeat"},
		{
			"machine name that is not a UUID", physical.ControllerSpec{MachineRef: &physical.MachineReference{Name: "rack-3"}},
			"spec.machineRef.name",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			controller := &physical.Controller{ObjectMeta: metav1.ObjectMeta{Name: "c"}, Spec: tc.spec}
			check(t, ValidateController(controller), tc.field)
			assert.ElementsMatch(t, ValidateController(controller), ValidateControllerUpdate(controller, controller))
		})
	}
}

// Req: P-16b
func TestSafeValues(t *testing.T) {
	tenth := &physical.Scaling{Factor: new(0.1)}
	celsius := &physical.Scaling{Factor: new(0.5), Offset: new(-40.0)}
	for _, tc := range []struct {
		dataType physical.DataType
		value    string
		scaling  *physical.Scaling
		refused  bool
	}{
		{"bool", "true", nil, false},
		{"bool", "0", nil, false},
		{"bool", "off", nil, true},
		{"bool", "", nil, true},
		{"string", "", nil, false},
		{"string", "closed", nil, false},
		{"", "anything", nil, false},
		{"int16", "-32768", nil, false},
		{"int16", "32767", nil, false},
		{"int16", "32768", nil, true},
		{"int16", "1.5", nil, true},
		{"int16", "1e3", nil, false},
		{"int16", "off", nil, true},
		{"int16", "", nil, true},
		{"int16", "NaN", nil, true},
		{"int16", "0x10", nil, true},
		{"float32", "42,5", nil, true},
		{"uint16", "65535", nil, false},
		{"uint16", "-1", nil, true},
		{"uint16", "65536", nil, true},
		{"int32", "-2147483648", nil, false},
		{"int32", "2147483648", nil, true},
		{"uint32", "4294967295", nil, false},
		{"uint32", "4294967296", nil, true},
		{"int64", "9223372036854775807", nil, false},
		{"int64", "9223372036854775808", nil, true},
		{"int64", "-9223372036854775808", nil, false},
		{"uint64", "18446744073709551615", nil, false},
		{"uint64", "18446744073709551616", nil, true},
		{"float32", "3.4e38", nil, false},
		{"float32", "3.5e38", nil, true},
		{"float32", "inf", nil, true},
		{"float64", "1e308", nil, false},
		{"float64", "1e309", nil, true},
		{"int16", "50.0", tenth, false},
		{"int16", "3276.7", tenth, false},
		{"int16", "3276.8", tenth, true},
		{"uint16", "-0.1", tenth, true},
		{"uint16", "-40", celsius, false},
		{"uint16", "-41", celsius, true},
		{"uint32", "100000000", tenth, false},
		{"float64", "1e308", tenth, true},
		{"float32", "1e38", tenth, true},
	} {
		t.Run(string(tc.dataType)+" "+tc.value, func(t *testing.T) {
			module := &physical.ControlModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
					{
						Name:      "t",
						Address:   "a",
						DataType:  tc.dataType,
						Access:    physical.AccessWrite,
						Scaling:   tc.scaling,
						SafeValue: &tc.value,
					}}},
			}
			want := ""
			if tc.refused {
				want = "spec.tags[0].safeValue"
			}
			check(t, ValidateControlModule(module), want)
			assert.ElementsMatch(t, ValidateControlModule(module), ValidateControlModuleUpdate(module, module))
		})
	}
	for access, valid := range map[physical.Access]bool{
		"": false, physical.AccessRead: false, physical.AccessWrite: true, physical.AccessReadWrite: true,
	} {
		t.Run("access "+string(access), func(t *testing.T) {
			module := &physical.ControlModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
					{Name: "t", Address: "a", DataType: "bool", Access: access, SafeValue: new("false")}}},
			}
			want := "spec.tags[0].safeValue"
			if valid {
				want = ""
			}
			check(t, ValidateControlModule(module), want)
		})
	}
}

// Req: E-09
func TestHeartbeatNeedsValidAddressOrChannel(t *testing.T) {
	for name, tc := range map[string]struct {
		heartbeat physical.DeviceHeartbeat
		field     string
	}{
		"address":          {physical.DeviceHeartbeat{Address: "input:0", DataType: physical.DataTypeUint16}, ""},
		"channel":          {physical.DeviceHeartbeat{Channel: "beat"}, ""},
		"neither":          {physical.DeviceHeartbeat{}, "spec.heartbeat"},
		"both":             {physical.DeviceHeartbeat{Address: "input:0", Channel: "beat"}, "spec.heartbeat.channel"},
		"another protocol": {physical.DeviceHeartbeat{Address: "ns=2;i=1"}, "spec.heartbeat.address"},
	} {
		t.Run(name, func(t *testing.T) {
			module := modbusModule("tcp://192.0.2.1")
			module.Spec.Heartbeat = &tc.heartbeat
			check(t, ValidateIOModule(module), tc.field)
		})
	}
}

// Req: I-06
func TestPatternsOfMetrics(t *testing.T) {
	for pattern, want := range map[string]string{
		"*":                             "",
		"pump/*":                        "",
		"*/speed":                       "",
		"pump/speed":                    "",
		"speed*":                        "",
		"pump":                          "spec.metrics.tags[0]",
		"":                              "spec.metrics.tags[0]",
		"a/" + strings.Repeat("x", 600): "spec.metrics.tags[0]",
		"a/*b*c*d*e*":                   "spec.metrics.tags[0]",
	} {
		t.Run(fmt.Sprintf("%.20s", pattern), func(t *testing.T) {
			unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: "u"}, Spec: physical.UnitSpec{
				Metrics: &physical.UnitMetrics{Tags: []string{pattern}},
			}}
			check(t, ValidateUnit(unit), want)
		})
	}
}

// Req: U-01
func TestKeyValues(t *testing.T) {
	for tag, valid := range map[string]bool{
		"pump/speed": true, "pump/phase/1": true, "pump": false, "/speed": false, "pump/": false, "": false,
	} {
		unit := &physical.Unit{
			ObjectMeta: metav1.ObjectMeta{Name: "u"},
			Spec:       physical.UnitSpec{KeyValues: []string{tag}},
		}
		t.Run(tag, func(t *testing.T) {
			want := "spec.keyValues[0]"
			if valid {
				want = ""
			}
			check(t, ValidateUnit(unit), want)
		})
	}
}

func TestNodeSelectorsAndNames(t *testing.T) {
	module := modbusModule("tcp://192.0.2.1")
	module.Spec.ProbePlacement = &physical.ProbePlacement{NodeSelector: map[string]string{"zone/a/b": "x"}}
	check(t, ValidateIOModule(module), "spec.probePlacement.nodeSelector")

	module = modbusModule("tcp://192.0.2.1")
	module.Spec.ProbePlacement = &physical.ProbePlacement{NodeSelector: map[string]string{"zone": "not a label"}}
	check(t, ValidateIOModule(module), "spec.probePlacement.nodeSelector")

	unit := &physical.Unit{
		ObjectMeta: metav1.ObjectMeta{Name: "u"},
		Spec:       physical.UnitSpec{NodeSelector: map[string]string{"-": ""}},
	}
	check(t, ValidateUnit(unit), "spec.nodeSelector")

	module = modbusModule("tcp://192.0.2.1")
	module.Name = "Pump_7"
	check(t, ValidateIOModule(module), "metadata.name")
	check(t, ValidateIOModuleUpdate(module, module), "")
}

func TestErrorsOfMapsHaveStableOrder(t *testing.T) {
	module := modbusModule("tcp://192.0.2.1")
	module.Spec.ProbePlacement = &physical.ProbePlacement{
		NodeSelector: map[string]string{"a b": "", "c d": "", "e f": "", "g h": "", "i j": ""},
	}
	first := ValidateIOModule(module).ToAggregate().Error()
	for range 50 {
		require.Equal(t, first, ValidateIOModule(module).ToAggregate().Error())
	}
}

func TestStatus(t *testing.T) {
	good := []metav1.Condition{{Type: "Ready", Status: metav1.ConditionTrue, Reason: "Connected", LastTransitionTime: metav1.Now()}}
	bad := []metav1.Condition{{Type: "Ready", Status: metav1.ConditionTrue, Reason: "not a reason", LastTransitionTime: metav1.Now()}}
	for _, tc := range []struct {
		conditions []metav1.Condition
		field      string
	}{{nil, ""}, {good, ""}, {bad, "status.conditions[0].reason"}} {
		check(t, ValidateIOModuleStatusUpdate(&physical.IOModule{Status: physical.IOModuleStatus{Conditions: tc.conditions}}, nil),
			tc.field)
		check(t, ValidateControllerStatusUpdate(&physical.Controller{Status: physical.ControllerStatus{Conditions: tc.conditions}}, nil),
			tc.field)
		check(t, ValidateControlModuleStatusUpdate(
			&physical.ControlModule{Status: physical.ControlModuleStatus{Conditions: tc.conditions}}, nil), tc.field)
		check(t, ValidateUnitStatusUpdate(&physical.Unit{Status: physical.UnitStatus{Conditions: tc.conditions}}, nil), tc.field)
	}
	check(t, ValidateIOModuleStatusUpdate(&physical.IOModule{Status: physical.IOModuleStatus{ChannelCount: ptr.To[int32](-1)}}, nil),
		"status.channelCount")
}

// Req: S-12
func TestWatchdogTags(t *testing.T) {
	valid := physical.Tag{
		Name: "alive", Address: "holding:9", Access: physical.AccessWrite, DataType: physical.DataTypeUint16,
		Role: physical.TagRoleWatchdog,
	}
	for want, change := range map[string]func(*physical.Tag){
		"":                       func(*physical.Tag) {},
		"spec.tags[0].role":      func(tag *physical.Tag) { tag.Access = "" },
		"spec.tags[0].dataType":  func(tag *physical.Tag) { tag.DataType = physical.DataTypeFloat32 },
		"spec.tags[0].scaling":   func(tag *physical.Tag) { tag.Scaling = &physical.Scaling{Factor: new(2.0)} },
		"spec.tags[0].safeValue": func(tag *physical.Tag) { tag.SafeValue = new("0") },
	} {
		tag := valid
		change(&tag)
		errs := validateTags([]physical.Tag{tag})
		if want == "" {
			assert.Empty(t, errs)
		}
		assert.False(t, want != "" && (len(errs) != 1 || errs[0].Field != want), "%q, %v", want, errs)
	}
}

// The test tries each combination of a role, an access and the fields that concern writes.
//
// Req: E-08, F-13
func TestEachRoleHasOnlyItsOwnFields(t *testing.T) {
	const (
		safeValue = 1 << iota
		pulse
		onDifference
		refreshPeriod
		stoppedBy
		all = 1<<iota - 1
	)
	for role, fields := range map[physical.TagRole]struct{ required, optional int }{
		"":                       {safeValue, onDifference | refreshPeriod},
		physical.TagRoleOutput:   {safeValue, onDifference | refreshPeriod},
		physical.TagRoleSetpoint: {0, onDifference | refreshPeriod},
		physical.TagRoleCommand:  {0, pulse | stoppedBy},
		physical.TagRoleTrigger:  {0, pulse},
		physical.TagRoleWatchdog: {0, 0},
	} {
		for set := range all + 1 {
			tag := physical.Tag{Address: "holding:9", Role: role}
			if set&safeValue != 0 {
				tag.SafeValue = new("0")
			}
			if set&pulse != 0 {
				tag.Pulse = duration(time.Second)
			}
			if set&onDifference != 0 {
				tag.OnDifference = physical.DifferenceReport
			}
			if set&stoppedBy != 0 {
				tag.StoppedBy = []string{"motor/stop"}
			}
			if set&refreshPeriod != 0 {
				tag.RefreshPeriod = duration(time.Second)
			}
			for access, valid := range map[physical.Access]bool{
				physical.AccessRead:      role == "" && set == 0,
				physical.AccessWrite:     set&^fields.optional == fields.required,
				physical.AccessReadWrite: set&^fields.optional == fields.required,
			} {
				tag.Access = access
				errs := validateTags([]physical.Tag{tag})
				assert.Equal(t, valid, len(errs) == 0, "role %q, access %s, fields %05b: %v", role, access, set, errs)
			}
		}
	}
}

// Req: F-01, F-03
func TestSettingsOfValues(t *testing.T) {
	long := strings.Repeat("x", 65)
	for _, tc := range []struct {
		name     string
		dataType physical.DataType
		noValue  []string
		texts    map[string]string
		field    string
	}{
		{"bits and numbers", "int16", []string{"0x8000", "-1"}, map[string]string{"-1": "None", "0": "Off", "3": "Running (auto)"}, ""},
		{"data type of the device", "", []string{"NaN", "0xFFFFFFFF"}, map[string]string{"0": "Off"}, ""},
		{"bool", "bool", nil, map[string]string{"0": "closed", "1": "open"}, ""},
		{"more bits than the data type", "int16", []string{"0x10000"}, nil, "noValue[0]"},
		{"number outside the data type", "uint16", []string{"1", "-1"}, nil, "noValue[1]"},
		{"word instead of a number", "", []string{"none"}, nil, "noValue[0]"},
		{"noValue of a bool", "bool", []string{"0"}, nil, "noValue"},
		{"text for a word", "uint16", nil, map[string]string{"on": "On"}, "texts[on]"},
		{"text for a number with a leading zero", "uint16", nil, map[string]string{"01": "On"}, "texts[01]"},
		{"text for a third value of a bool", "bool", nil, map[string]string{"2": "On"}, "texts[2]"},
		{"text too long", "uint16", nil, map[string]string{"1": long}, "texts[1]"},
		{"text with a terminal sequence", "uint16", nil, map[string]string{"1": "\x1b[2J"}, "texts[1]"},
		{"texts of a string", "string", nil, map[string]string{"1": "On"}, "texts"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			want := func(prefix string) string {
				if tc.field == "" {
					return ""
				}
				return prefix + tc.field
			}
			module := &physical.IOModule{Spec: physical.IOModuleSpec{Protocol: physical.ProtocolSimulation}}
			module.Name = "plc"
			module.Spec.Channels = []physical.Channel{{
				Name: "c", Address: "c", DataType: tc.dataType, NoValue: tc.noValue, Texts: tc.texts, Count: ptr.To[int32](1),
			}}
			check(t, ValidateIOModule(module), want("spec.channels[0]."))
			check(t, validateTags([]physical.Tag{{Name: "t", Channel: "c", DataType: tc.dataType, NoValue: tc.noValue, Texts: tc.texts}}),
				want("spec.tags[0]."))
		})
	}
}

// Req: F-01
func TestTagNeedsEitherAddressOrChannel(t *testing.T) {
	check(t, validateTags([]physical.Tag{{Name: "t", Address: "holding:0"}, {Name: "u", Channel: "speed"}}), "")
	check(t, validateTags([]physical.Tag{{Name: "t"}}), "spec.tags[0].channel")
	check(t, validateTags([]physical.Tag{{Name: "t", Address: "holding:0", Channel: "speed"}}), "spec.tags[0].address")
}

func TestChannelNamesAreUnique(t *testing.T) {
	module := modbusModule("tcp://192.0.2.1")
	module.Spec.Channels = []physical.Channel{
		{Name: "a", Address: "holding:0", DataType: "uint16"},
		{Name: "b", Address: "holding:1", DataType: "uint16"},
		{Name: "a", Address: "holding:2", DataType: "uint16"},
	}
	check(t, ValidateIOModule(module), "spec.channels[2].name")
}

// Req: F-03
func TestScaleFrom(t *testing.T) {
	for _, tc := range []struct {
		name    string
		channel physical.Channel
		field   string
	}{
		{"integer channel", physical.Channel{ScaleFrom: "sf"}, ""},
		{"unknown channel", physical.Channel{ScaleFrom: "SF"}, "scaleFrom"},
		{"same channel", physical.Channel{ScaleFrom: "c"}, "scaleFrom"},
		{"channel with real numbers", physical.Channel{ScaleFrom: "real"}, "scaleFrom"},
		{"scaleFrom with a range", physical.Channel{ScaleFrom: "sf", Range: between(0, 1)}, "range"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			module := modbusModule("tcp://192.0.2.1")
			tc.channel.Name = "c"
			tc.channel.Address = "holding:0"
			tc.channel.DataType = "int16"
			module.Spec.Channels = []physical.Channel{
				tc.channel, {Name: "sf", Address: "holding:1", DataType: "int16"},
				{Name: "real", Address: "holding:2", DataType: "float32", WordOrder: "ABCD"},
			}
			want := ""
			if tc.field != "" {
				want = "spec.channels[0]." + tc.field
			}
			check(t, ValidateIOModule(module), want)
		})
	}
	scaledOutput := physical.Tag{Name: "t", Channel: "c", ScaleFrom: "sf", Access: physical.AccessReadWrite, SafeValue: new("0")}
	check(t, validateTags([]physical.Tag{scaledOutput}),
		"spec.tags[0].scaleFrom")
}

// Req: S-22
func TestMonitoredTagsAreReadOnly(t *testing.T) {
	for _, access := range []physical.Access{physical.AccessRead, physical.AccessWrite, physical.AccessReadWrite} {
		want := "spec.tags[0].access"
		if access == physical.AccessRead {
			want = ""
		}
		spec := physical.ControlModuleSpec{MonitorOnly: true, Tags: []physical.Tag{{Name: "power", Channel: "power", Access: access}}}
		check(t, ValidateControlModuleUpdate(&physical.ControlModule{Spec: spec}, nil), want)
	}
}
