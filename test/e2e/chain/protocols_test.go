//go:build extended

package chain

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// protocolDevice is a device of another protocol than Modbus. Only one test uses it.
type protocolDevice struct {
	plant *plant.Plant
	spec  v1alpha1.IOModuleSpec
	// vendor is part of the device's identity. some are names of some of its channels.
	vendor string
	some   []string
}

// encrypted returns an OPC UA connection that pins the plant's certificate.
func encrypted(endpoint string) *v1alpha1.OPCUAConnection {
	return &v1alpha1.OPCUAConnection{
		Endpoint: endpoint, SecurityPolicy: v1alpha1.OPCUASecurityPolicyBasic256Sha256,
		SecurityMode: v1alpha1.OPCUASecurityModeSignAndEncrypt, TrustedThumbprint: opcuatest.Thumbprint,
	}
}

// protocols returns a function for each protocol that starts a device of the example plant.
func protocols() map[string]func(*testing.T) protocolDevice {
	example := plant.Example()
	opcua := func(secure bool) func(*testing.T) protocolDevice {
		return func(t *testing.T) protocolDevice {
			spec := example.OPCUA[0]
			spec.Name = "device"
			spec.Address = fmt.Sprintf("127.0.78.%d:4840", lastDevice.Add(1))
			p := startPlant(t, plant.Spec{OPCUA: []plant.OPCUASpec{spec}})
			connection := encrypted(p.OPCUA("device").Endpoint())
			if !secure {
				connection = &v1alpha1.OPCUAConnection{Endpoint: connection.Endpoint, SecurityPolicy: v1alpha1.OPCUASecurityPolicyNone}
			}
			return protocolDevice{
				plant: p, spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA, OPCUA: connection},
				vendor: "fieldplane", some: []string{"Press/Force", "Press/Force/Setpoint", "Press/Cylinders/4/Valve/Open"},
			}
		}
	}
	return map[string]func(*testing.T) protocolDevice{
		"opcua":           opcua(false),
		"opcua-encrypted": opcua(true),
		"ethernetip": func(t *testing.T) protocolDevice {
			spec := example.EtherNetIP[0]
			spec.Name = "device"
			spec.Address = fmt.Sprintf("127.0.78.%d:44818", lastDevice.Add(1))
			p := startPlant(t, plant.Spec{EtherNetIP: []plant.EtherNetIPSpec{spec}})
			return protocolDevice{
				plant: p, spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPConnection{
					Endpoint: p.EtherNetIP("device").Endpoint(), Path: "1,0",
				}},
				vendor: "Rockwell", some: []string{"Speed", "Axis6_Fault"},
			}
		},
		"s7": func(t *testing.T) protocolDevice {
			spec := example.S7[0]
			spec.Name = "device"
			spec.Address = fmt.Sprintf("127.0.78.%d:1102", lastDevice.Add(1))
			p := startPlant(t, plant.Spec{S7: []plant.S7Spec{spec}})
			module := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolS7, S7: &v1alpha1.S7Connection{Endpoint: p.S7("device").Endpoint()}}
			// The PLC does not list its variables.
			for bit := range 8 {
				module.Channels = append(module.Channels, v1alpha1.Channel{
					Name: fmt.Sprint("valve-", bit), Address: fmt.Sprint("DB1.DBX0.", bit), DataType: v1alpha1.DataTypeBool,
				})
			}
			return protocolDevice{plant: p, spec: module, vendor: "Siemens", some: []string{"valve-0", "valve-7"}}
		},
	}
}

// declare creates an IOModule of any protocol.
func (s site) declare(t *testing.T, name string, spec v1alpha1.IOModuleSpec) {
	t.Helper()
	_, err := s.modules.Create(t.Context(), &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec},
		metav1.CreateOptions{})
	require.NoError(t, err)
}

// page reads a page of an IOModule's channels with a client.
func (s site) page(
	ctx context.Context, client versioned.Interface, name string, limit int, next string,
) (*v1alpha1.IOModuleChannels, error) {
	page := &v1alpha1.IOModuleChannels{}
	request := client.PhysicalV1alpha1().RESTClient().Get().Namespace(s.name).Resource("iomodules").Name(name).SubResource("channels")
	if limit > 0 {
		request = request.Param("limit", strconv.Itoa(limit))
	}
	if next != "" {
		request = request.Param("continue", next)
	}
	return page, request.Do(ctx).Into(page)
}

// waitForChannelCount waits until an IOModule's channels are known, and returns their number.
func (s site) waitForChannelCount(t *testing.T, name string) int {
	t.Helper()
	module := kubekit.WatchUntil(t, onlineLimit, name, s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.ChannelCount == nil || *m.Status.ChannelCount == 0 || m.Status.Identity == nil {
			return fmt.Sprintf("its channels or its identity are not known: %v, %+v", m.Status.ChannelCount, m.Status.Identity)
		}
		return ""
	})
	return int(*module.Status.ChannelCount)
}

// Req: P-01, P-06, P-13, P-17, F-07
func TestChannelsOfEachProtocolAreListedInPages(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	viewer := bind(t, s.name, "viewer."+s.name, "fieldplane-view")
	for name, device := range protocols() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := device(t)
			s.declare(t, name, d.spec)
			online := s.waitForOnline(t, firstLimit, name).Status
			assert.Equal(t, v1alpha1.HealthNormal, online.Health, "not a healthy module")
			assert.Equal(t, probeName, online.ProbePodName, "not a healthy module")
			count := s.waitForChannelCount(t, name)
			module, err := s.modules.Get(t.Context(), name, metav1.GetOptions{})
			require.NoError(t, err)
			identity := module.Status.Identity
			assert.Contains(t, identity.Vendor, d.vendor)
			assert.NotEmpty(t, identity.Product)

			const limit = 7
			var names []string
			addresses := map[string]bool{}
			next := ""
			pages := 0
			for {
				page, err := s.page(t.Context(), viewer, name, limit, next)
				require.NoError(t, err)
				require.NotEmpty(t, page.Items, "page %d", pages)
				require.LessOrEqual(t, len(page.Items), limit, "page %d", pages)
				require.False(t, page.Truncated, "page %d", pages)
				require.NotNil(t, page.DiscoveredAt, "page %d", pages)
				for _, item := range page.Items {
					names = append(names, item.Name)
					addresses[item.Address] = true
				}
				left := int64(count - len(names))
				if have := page.RemainingItemCount; left > 0 {
					require.NotNil(t, have, pages)
					assert.Equal(t, left, *have)
				}
				pages++
				if next = page.Continue; next == "" {
					break
				}
			}
			assert.Len(t, names, count)
			assert.Len(t, addresses, count)
			assert.Equal(t, (count+limit-1)/limit, pages)
			for _, want := range d.some {
				assert.Contains(t, names, want)
			}
			whole, err := s.page(t.Context(), viewer, name, 0, "")
			require.NoError(t, err)
			assert.Len(t, whole.Items, count)
			assert.Empty(t, whole.Continue)
			_, err = s.page(t.Context(), viewer, name, limit, "nonsense")
			if !apierrors.IsBadRequest(err) && !apierrors.IsResourceExpired(err) {
				t.Errorf("an invalid continue token: %v", err)
			}

			text, err := kubectlPlugin(t, "device", "channels", name, "-n", s.name, "--no-headers")
			require.NoError(t, err)
			lines := strings.Count(text, "\n")
			assert.Equal(t, count, lines)
			assert.True(t, containsAll(text, d.some...),
				"kubectl fieldplane device channels prints %d lines for %d channels: %s", lines, count, text)
			text, err = kubectlPlugin(t, "device", "channels", name, "-n", s.name, "--no-headers", "--values", "--filter", d.some[0])
			require.NoError(t, err)
			assert.Equal(t, 1, strings.Count(text, "\n"))
			assert.True(t, containsAll(text, d.some[0], "Good"), text)
			text, err = kubectlPlugin(t, "device", "doctor", name, "-n", s.name)
			require.NoError(t, err)
			assert.NotContains(t, text, "FAILED")
			assert.NotRegexp(t, "not all addresses were|no address was", text)
		})
	}
}

// Req: P-06, P-07, P-13, P-16
func TestEachProtocolReportsFaultAndRecovery(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for protocol, device := range protocols() {
		for fault, reason := range map[string]string{"closed": "Refused", "silent": "Timeout", "slow": "Timeout"} {
			name := protocol + "-" + fault
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				d := device(t)
				s.declare(t, name, d.spec)
				s.waitForOnline(t, firstLimit, name)
				// Wait for the channels, so that the fault does not interrupt their discovery.
				count := s.waitForChannelCount(t, name)

				require.NoError(t, d.plant.Fault("device", fault))
				fault := s.waitForState(t, faultLimit, name, v1alpha1.ModuleFault, reason).Status
				assert.Equal(t, v1alpha1.HealthFailure, fault.Health, "not a failed module")
				assert.Equal(t, "False "+reason, condition(fault.Conditions, "Ready"), "not a failed module")
				assert.NotEmpty(t, fault.Message, "not a failed module")
				require.NoError(t, d.plant.Heal("device"))
				s.waitForOnline(t, onlineLimit, name)
				assert.Equal(t, count, s.waitForChannelCount(t, name))
			})
		}
	}
}

// Req: P-13, F-07
func TestUntrustedCertificateIsFaultWithThumbprint(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := protocols()["opcua-encrypted"](t)
	for name, pinned := range map[string]string{"another-is-pinned": strings.Repeat("ab", 32), "none-is-pinned": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := d.spec
			spec.OPCUA = encrypted(spec.OPCUA.Endpoint)
			spec.OPCUA.TrustedThumbprint = pinned
			s.declare(t, name, spec)
			fault := s.waitForState(t, firstLimit, name, v1alpha1.ModuleFault, "CertificateUntrusted").Status
			assert.Contains(t, fault.Message, opcuatest.Thumbprint, "the thumbprint is not reported")
			assert.Equal(t, "False CertificateUntrusted", condition(fault.Conditions, "Ready"), "the thumbprint is not reported")
			exported, err := kubectlPlugin(t, "device", "client-certificate", "-n", s.name)
			require.NoError(t, err)
			assert.Contains(t, exported, "BEGIN CERTIFICATE", "before the first session")
			text, err := kubectlPlugin(t, "device", "trust", name, "-n", s.name, "--yes")
			require.NoError(t, err)
			assert.Contains(t, text, opcuatest.Thumbprint)
			assert.Equal(t, pinned != "", strings.Contains(text, "has changed"))
			s.waitForOnline(t, onlineLimit, name)
		})
	}
}

// Req: P-13, P-18
func TestChangedCredentialNeedsNoNewPod(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const secret = "fieldplane-device-credentials"
	secrets := env.Host().CoreV1().Secrets(s.name)
	p := startPlant(t, plant.Spec{OPCUA: []plant.OPCUASpec{{
		Name: "device", Address: fmt.Sprintf("127.0.78.%d:4840", lastDevice.Add(1)), Product: "Press",
		Users: map[string]string{"probe": "first-password"}, Variables: plant.Example().OPCUA[0].Variables,
	}}})
	credentials := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: secret}, Data: map[string][]byte{
		"press": []byte("outdated-password"), "press.endpoints": []byte(p.OPCUA("device").Endpoint()),
	}}
	_, err := secrets.Create(t.Context(), credentials, metav1.CreateOptions{})
	require.NoError(t, err)
	connection := encrypted(p.OPCUA("device").Endpoint())
	connection.Identity = v1alpha1.OPCUAIdentityUserName
	connection.UserName = "probe"
	connection.CredentialsKey = "press"
	s.declare(t, "press", v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA, OPCUA: connection})

	fault := s.waitForState(t, firstLimit, "press", v1alpha1.ModuleFault, "CredentialsRejected").Status
	assert.NotContains(t, fault.Message, "outdated-password", "the message contains the password")
	pod := s.waitForProbe(t, probeName)
	change := func(password string) {
		t.Helper()
		credentials.Data = maps.Clone(credentials.Data)
		credentials.Data["press"] = []byte(password)
		_, err := secrets.Update(t.Context(), credentials, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	change("first-password")
	s.waitForOnline(t, firstLimit, "press")

	// The password changes on the device first, then in the Secret.
	p.OPCUA("device").SetPassword("probe", "second-password")
	s.waitForState(t, onlineLimit, "press", v1alpha1.ModuleFault, "CredentialsRejected")
	change("second-password")
	s.waitForOnline(t, firstLimit, "press")

	after := podOf(t, s.name, probeName)
	assert.Equal(t, pod.UID, after.UID, "the probe was restarted")
	assert.Equal(t, pod.Status.ContainerStatuses[0].RestartCount, after.Status.ContainerStatuses[0].RestartCount, "the probe was restarted")
	for _, password := range []string{"outdated-password", "first-password", "second-password"} {
		assert.NotContains(t, serverLog(t), password)
	}
}

// Req: P-06, A-10
func TestReadingChannelsNeedsPermission(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := protocols()["ethernetip"](t)
	s.declare(t, "packer", d.spec)
	s.waitForOnline(t, firstLimit, "packer")
	s.waitForChannelCount(t, "packer")
	for role, allowed := range map[string]bool{"fieldplane-view": true, "fieldplane-simulator": false} {
		client := bind(t, s.name, role+"."+s.name, role)
		harness.Within(onlineLimit).Until(t, func() string {
			// A new role takes effect after a moment.
			_, err := s.page(t.Context(), client, "packer", 1, "")
			if (allowed && err != nil) || (!allowed && !apierrors.IsForbidden(err)) {
				return fmt.Sprintf("%s: %v", role, err)
			}
			return ""
		})
	}
}
