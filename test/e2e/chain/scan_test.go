//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: F-08
func TestFoundDevicesBecomeModules(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	physical := s.client.PhysicalV1alpha1()
	_, err := physical.DeviceProfiles(s.name).Create(t.Context(),
		&v1alpha1.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Spec: v1alpha1.DeviceProfileSpec{
			Protocol: v1alpha1.ProtocolModbus, Devices: []v1alpha1.DeviceIdentity{{Vendor: "fieldplane", Product: "Mix*"}},
			Channels: []v1alpha1.Channel{{Name: "temperature", Address: "holding:0", DataType: v1alpha1.DataTypeInt16}},
		}}, metav1.CreateOptions{})
	require.NoError(t, err)
	gateway := newDevice(t, 1, 3)
	press := protocols()["opcua-encrypted"](t)
	packer := protocols()["ethernetip"](t)
	filler := protocols()["s7"](t)
	hostOf := func(endpoint string) string {
		_, hostPort, _ := strings.Cut(endpoint, "://")
		host, _, _ := strings.Cut(hostPort, ":")
		return host
	}

	text, err := kubectlPlugin(t, "device", "scan", hostOf(gateway.Endpoint()), hostOf(press.spec.OPCUA.Endpoint),
		hostOf(packer.spec.Ethernetip.Endpoint), hostOf(filler.spec.S7.Endpoint), "127.0.79.0/30",
		"--protocol", "modbus:5020,opcua,ethernetip,s7:1102", "--unit-ids", "1-3", "--node-selector", "zone=b", "-n", s.name)
	require.NoError(t, err, text)
	scans, err := physical.DeviceScans(s.name).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	require.Len(t, scans.Items, 1)
	scan := scans.Items[0]
	found := map[string]string{}
	for _, device := range scan.Status.Devices {
		key := device.Endpoint
		if device.UnitID != nil {
			key += fmt.Sprintf(" %d", *device.UnitID)
		}
		found[key] = device.Profile
		require.NotNil(t, device.Identity, key)
		assert.NotEmpty(t, device.Identity.Product)
	}
	want := map[string]string{
		gateway.Endpoint() + " 1":       "mixer",
		gateway.Endpoint() + " 3":       "mixer",
		press.spec.OPCUA.Endpoint:       "",
		packer.spec.Ethernetip.Endpoint: "",
		filler.spec.S7.Endpoint:         "",
	}
	assert.Equal(t, fmt.Sprint(want), fmt.Sprint(found))
	assert.EqualValues(t, 8, scan.Status.Tried)
	assert.Equal(t, "True Complete", condition(scan.Status.Conditions, "Ready"))
	untilGone(t, onlineLimit, "the pod of the scan", func() error {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), "device-scan", metav1.GetOptions{})
		return err
	})
	modules, err := s.modules.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	assert.Empty(t, modules.Items)

	text, err = kubectlPlugin(t, "device", "add", scan.Name, "--timeout=0", "-n", s.name)
	require.NoError(t, err)
	require.Contains(t, text, " more created\n")
	added := kubekit.WatchUntil(t, onlineLimit, scan.Name, physical.DeviceScans(s.name).Watch, func(scan *v1alpha1.DeviceScan) string {
		for _, device := range scan.Status.Devices {
			if device.IOModule == "" {
				return device.Endpoint + " has no IOModule"
			}
		}
		return ""
	})
	for _, device := range added.Status.Devices {
		switch device.Protocol {
		case v1alpha1.ProtocolModbus:
			module := s.waitForOnline(t, firstLimit, device.IOModule)
			assert.NotNil(t, module.Spec.ProfileRef)
			assert.Equal(t, "b", module.Spec.ProbePlacement.NodeSelector["zone"])
		case v1alpha1.ProtocolS7:
			s.waitForOnline(t, firstLimit, device.IOModule)
		case v1alpha1.ProtocolOPCUA:
			// The device is encrypted, and no user has compared the certificate yet.
			s.waitForState(t, firstLimit, device.IOModule, v1alpha1.ModuleFault, string(driver.ReasonCertificateUntrusted))
		}
	}

	again := []string{"device", "scan", hostOf(gateway.Endpoint()), "--protocol", "modbus:5020", "--unit-ids", "1-3", "-n", s.name}
	text, err = kubectlPlugin(t, again...)
	require.NoError(t, err, "a scan of a gateway in use")
	assert.Contains(t, text, "Endpoints in use by IOModules: 1.", "a scan of a gateway in use")
	assert.NotContains(t, text, "DEVICE", "a scan of a gateway in use")
	var behind []string
	for _, device := range added.Status.Devices {
		if device.Protocol == v1alpha1.ProtocolModbus {
			behind = append(behind, device.IOModule)
			_, err := s.modules.Override(t.Context(), device.IOModule, &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
				Type: v1alpha1.OverrideOutOfService, Reason: "scan", Duration: &metav1.Duration{Duration: time.Hour},
			}}, metav1.CreateOptions{})
			require.NoError(t, err)
		}
	}
	text, err = kubectlPlugin(t, again...)
	require.NoError(t, err, "a scan of a gateway whose devices %q are out of service", behind)
	require.Len(t, behind, 2)
	assert.Contains(t, text, behind[0], "a scan of a gateway whose devices %q are out of service", behind)
	assert.Contains(t, text, behind[1], "a scan of a gateway whose devices %q are out of service", behind)
	assert.NotContains(t, text, "in use", "a scan of a gateway whose devices %q are out of service", behind)
}

// Req: F-08, I-07
func TestEditorCannotScan(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	scan := func(address string) *v1alpha1.DeviceScan {
		return &v1alpha1.DeviceScan{ObjectMeta: metav1.ObjectMeta{GenerateName: "scan-"}, Spec: v1alpha1.DeviceScanSpec{
			Addresses: []string{address}, Protocols: []v1alpha1.ScanProtocol{{Protocol: v1alpha1.ProtocolModbus}},
		}}
	}
	for role, allowed := range map[string]bool{"fieldplane-device-scanner": true, "fieldplane-edit": false} {
		scans := bind(t, s.name, role+"."+s.name, role).PhysicalV1alpha1().DeviceScans(s.name)
		harness.Within(onlineLimit).Until(t, func() string {
			// A new role takes effect after a moment.
			_, err := scans.Create(t.Context(), scan("127.0.79.1"), metav1.CreateOptions{})
			if (allowed && err != nil) || (!allowed && (!apierrors.IsForbidden(err) || !strings.Contains(err.Error(), `the verb "scan"`))) {
				return fmt.Sprintf("%s: %v", role, err)
			}
			return ""
		})
		if _, err := scans.Create(t.Context(), scan("169.254.169.254"), metav1.CreateOptions{}); allowed && !apierrors.IsInvalid(err) {
			t.Errorf("a scan of the metadata service: have error %v", err)
		}
	}
}
