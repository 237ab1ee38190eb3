package devices

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io/fs"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// engineer has an OPC UA server and its IOModule, and does what doctor advises.
type engineer struct {
	t       *testing.T
	options opcuatest.Options
	server  *opcuatest.Server
	module  *v1alpha1.IOModule
	secret  map[string][]byte
}

func (e *engineer) startServer() {
	server, err := opcuatest.New(e.options)
	require.NoError(e.t, err)
	require.NoError(e.t, server.Start())
	e.t.Cleanup(server.Stop)
	e.server = server
	e.module.Spec.OPCUA.Endpoint = server.Endpoint()
}

// measure sets the status of the IOModule as a probe and the server would.
func (e *engineer) measure() {
	row := protocol.Of(&e.module.Spec)
	require.Empty(e.t, row.Network.Validate(&e.module.Spec, field.NewPath("spec")), "the server would refuse the advice")
	var dialer net.Dialer
	device, err := row.NewDriver(protocol.Environment{
		Dial: dialer.DialContext, Connects: driver.NewConnectLimit(1),
		Credentials: func(key string) ([]byte, error) {
			if value, ok := e.secret[key]; ok {
				return value, nil
			}
			return nil, fs.ErrNotExist
		},
	}).Open(&e.module.Spec)
	require.NoError(e.t, err)
	defer func() { _ = device.Close() }()
	status := &e.module.Status
	status.State = v1alpha1.ModuleOnline
	status.Reason = "Connected"
	if _, err := device.Check(e.t.Context()); err != nil {
		status.State = v1alpha1.ModuleFault
		status.Reason = string(driver.ReasonOf(err))
		status.Message = driver.CauseOf(err)
	}
	if certificate := driver.CertificateOf(device); certificate != nil {
		status.ServerCertificate = &v1alpha1.ServerCertificate{Thumbprint: certificate.Thumbprint}
	}
}

// adviceOf returns the advice of doctor, or "" if all checks pass.
func adviceOf(module *v1alpha1.IOModule, values *v1alpha1.IOModuleChannels) (advice string) {
	for _, f := range diagnose(module, values, nil) {
		advice += f.advice
	}
	return advice
}

var bindingLine = regexp.MustCompile(`add the line (\S+)`)

// follow does what the advice says, and nothing else.
func (e *engineer) follow(advice string) {
	connection := e.module.Spec.OPCUA
	followed := false
	says := func(text string) bool {
		found := strings.Contains(advice, text)
		followed = followed || found
		return found
	}
	if says("kubectl fieldplane device trust plc-1") {
		s := newSession(e.module)
		s.RunUnrecorded("device", "trust", "plc-1", "--yes").WantOK(e.t)
		stored, err := s.Client.PhysicalV1alpha1().IOModules("site-a").Get(e.t.Context(), "plc-1", metav1.GetOptions{})
		require.NoError(e.t, err)
		e.module = stored
		assert.Contains(e.t, adviceOf(stored, nil), runAgain, "before the next measurement")
	}
	if says("create a new certificate on the device") {
		e.options.Certificate = validCertificate()
		e.startServer()
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: e.options.Certificate})
	if says("Name the key in spec.opcua.trustedCertificateKey, and remove trustedThumbprint") {
		e.secret["server"] = certificate
		connection.TrustedCertificateKey = "server"
		connection.TrustedThumbprint = ""
	}
	if says("trustedCertificateKey needs the device's present certificate") {
		e.secret[connection.TrustedCertificateKey] = certificate
	}
	if says("identity to UserName") {
		connection.Identity = v1alpha1.OPCUAIdentityUserName
		connection.UserName = "probe"
		connection.CredentialsKey = "user"
		// The server refuses this edit with policy None, and names this setting as a remedy.
		connection.AllowInsecureAuth = connection.SecurityPolicy == v1alpha1.OPCUASecurityPolicyNone
	}
	if says("the password in Secret") {
		e.secret["user"] = []byte("secret")
	}
	if says("Add the line in the message") {
		key := "user" + opcua.BindingSuffix
		e.secret[key] = fmt.Appendln(e.secret[key], bindingLine.FindStringSubmatch(e.module.Status.Message)[1])
	}
	if says("securityMode to SignAndEncrypt") || says("a pair that the server offers") {
		connection.SecurityPolicy = v1alpha1.OPCUASecurityPolicyBasic256Sha256
		connection.SecurityMode = v1alpha1.OPCUASecurityModeSignAndEncrypt
	}
	require.True(e.t, followed, "the advice does not apply: %s: %s: %s", e.module.Status.Reason, e.module.Status.Message, advice)
}

func validCertificate() []byte {
	block, _ := pem.Decode(opcuatest.Certificate())
	return block.Bytes
}

// Req: F-07
//
//test:extended
func TestAdviceLeadsToWorkingModule(t *testing.T) {
	client, err := opcua.NewApplication("probe", "urn:probe", time.Now())
	require.NoError(t, err)
	const rsaKey = "\x2A\x86\x48\x86\xF7\x0D\x01\x01\x01\x05\x00"
	certificates := map[string][]byte{
		"invalid": bytes.Replace(validCertificate(), []byte{0xA0, 3, 2, 1, 2}, []byte{0xA0, 3, 2, 1, 9}, 1),
		"not RSA": bytes.Replace(validCertificate(), []byte(rsaKey), []byte("\x2B"+rsaKey[1:]), 1),
	}
	users := map[string]string{"probe": "secret"}
	servers := map[string]opcuatest.Options{
		"open":                {},
		"users":               {Users: users},
		"without None":        {Users: users, WithoutNone: true},
		"encrypted passwords": {Users: users, EncryptPasswords: true},
		"hidden certificate":  {Users: users, EncryptPasswords: true, HideCertificate: true},
	}
	outdated := strings.Repeat("ab", 32)
	none := v1alpha1.OPCUASecurityPolicyNone
	user := v1alpha1.OPCUAIdentityUserName
	connections := map[string]v1alpha1.OPCUAConnection{
		"defaults":             {},
		"policy None":          {SecurityPolicy: none},
		"policy not offered":   {SecurityPolicy: v1alpha1.OPCUASecurityPolicyAes256Sha256RsaPss},
		"outdated thumbprint":  {TrustedThumbprint: outdated},
		"outdated certificate": {TrustedCertificateKey: "outdated"},
		"both outdated":        {TrustedThumbprint: outdated, TrustedCertificateKey: "outdated"},
		"password over None": {
			SecurityPolicy: none, TrustedThumbprint: outdated, Identity: user, UserName: "probe", CredentialsKey: "user",
		},
		"password for an outdated certificate": {
			SecurityPolicy: none, TrustedCertificateKey: "outdated", Identity: user, UserName: "probe", CredentialsKey: "user",
		},
	}
	for kind, certificate := range certificates {
		for server, options := range servers {
			for start, connection := range connections {
				if connection.Identity == user && options.Users == nil {
					continue
				}
				t.Run(strings.Join([]string{kind, server, start}, ", "), func(t *testing.T) {
					options.Address = "127.0.0.1:0"
					options.Certificate = certificate
					module := plc("", "")
					module.Status = v1alpha1.IOModuleStatus{}
					module.Spec.OPCUA = connection.DeepCopy()
					v1alpha1.SetObjectDefaults_IOModule(module)
					module.Spec.Probe.Timeout.Duration = time.Minute
					e := &engineer{t: t, options: options, module: module, secret: map[string][]byte{
						protocol.ClientKeyPairKey: client.KeyPair(), "outdated": client.KeyPair(), "user": []byte("wrong"),
					}}
					e.startServer()
					e.work()
				})
			}
		}
	}
}

// work follows the advice until the device works. No finding may come twice.
func (e *engineer) work() {
	var seen []string
	for e.measure(); e.module.Status.State != v1alpha1.ModuleOnline; e.measure() {
		advice := adviceOf(e.module, nil)
		finding := e.module.Status.Reason + ": " + e.module.Status.Message + ". " + advice
		require.False(e.t, slices.Contains(seen, finding), "a circle:\n%s\n%s", strings.Join(seen, "\n"), finding)
		seen = append(seen, finding)
		e.follow(advice)
	}
	assert.Empty(e.t, adviceOf(e.module, valuesOf(v1alpha1.QualityGood)))
}

// Req: F-07
func TestAdviceNamesOnlyOwnSettings(t *testing.T) {
	for name, spec := range map[string]v1alpha1.IOModuleSpec{
		"modbus":     {Modbus: &v1alpha1.ModbusConnection{Framing: v1alpha1.ModbusFramingRTU}},
		"ethernetip": {Ethernetip: &v1alpha1.EtherNetIPConnection{}},
	} {
		for _, reason := range []driver.Reason{driver.ReasonUnitNotResponding, driver.ReasonProtocolError} {
			module := meter(inState(v1alpha1.ModuleFault, string(reason)))
			module.Spec = spec
			module.Spec.Protocol = v1alpha1.Protocol(name)
			advice := adviceOf(module, nil)
			require.NotEmpty(t, advice)
			assert.NotContains(t, strings.ReplaceAll(advice, "spec."+name, ""), "spec.", name)
			assert.NotContains(t, advice, "framing to RTU", name)
		}
	}
}

// Req: F-14
func TestAdviceForSiemensNamesTheSetting(t *testing.T) {
	for want, status := range map[string]v1alpha1.IOModuleStatus{
		"spec.s7.slot":           {State: v1alpha1.ModuleFault, Reason: string(driver.ReasonPathRejected)},
		"spec.s7.maxConnections": {State: v1alpha1.ModuleFault, Reason: string(driver.ReasonTooManySessions)},
		"PUT/GET":                {State: v1alpha1.ModuleOnline, Reason: string(driver.ReasonAccessDenied)},
	} {
		module := meter()
		module.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolS7, S7: &v1alpha1.S7Connection{Endpoint: "tcp://192.0.2.20"}}
		module.Status = status
		assert.Contains(t, adviceOf(module, &v1alpha1.IOModuleChannels{}), want)
	}
}

// Req: F-07. The advice for PathRejected leads to this setting, with which the server refuses all channels.
func TestIdentityOnlyNeedsNoChannels(t *testing.T) {
	module := meter()
	module.Spec = v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPConnection{IdentityOnly: new(true)},
	}
	assert.Empty(t, adviceOf(module, &v1alpha1.IOModuleChannels{}))
}
