package devices

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: F-08
func TestScanCreatesAndFollowsDeviceScan(t *testing.T) {
	s := newSession()
	s.Run(t, "device", "scan", "192.0.2.0/24", "198.51.100.7", "--protocol", "modbus:1502,opcua",
		"--unit-ids", "1-3", "--node-selector", "zone=a").
		WantOK(t)
	plugintest.WantContains(t, s.Out, "192.0.2.7:502/1", "EM 100/A", "em-100", "192.0.2.9:4840", "pump")
	plugintest.WantContains(t, s.ErrOut, "256 addresses tried. Devices that answered: 5.\n",
		"kubectl fieldplane -n site-a device add scan-x7k2p")
	scan, err := s.Client.PhysicalV1alpha1().DeviceScans("site-a").Get(t.Context(), "scan-x7k2p", metav1.GetOptions{})
	require.NoError(t, err)
	text, err := yaml.Marshal(scan.Spec)
	require.NoError(t, err)
	want := `addresses:
- 198.51.100.7
cidrs:
- 192.0.2.0/24
nodeSelector:
  zone: a
protocols:
- port: 1502
  protocol: modbus
  unitIDs: 1-3
- protocol: opcua
`
	assert.Equal(t, want, string(text))
}

// Req: F-08
func TestSlowScanIsExplainedOnce(t *testing.T) {
	s := newSession()
	polls := 0
	s.Client.PrependReactor("get", "devicescans", func(clienttesting.Action) (bool, runtime.Object, error) {
		polls++
		scan := &physical.DeviceScan{ObjectMeta: metav1.ObjectMeta{Name: "scan-x7k2p"}, Status: plugintest.Found()}
		if polls < 4 {
			scan.Status.Phase = physical.ScanRunning
			scan.Status.Message = "A gateway waits"
			scan.Status.CompletedAt = nil
		}
		return true, scan, nil
	})
	s.Run(t, "device", "scan", "192.0.2.7", "--unit-ids", "1-32").WantOK(t)
	assert.Equal(t, 1, strings.Count(s.ErrOut, "A gateway waits"))
	assert.Contains(t, s.ErrOut, "addresses tried, ")
}

// Req: F-08
func TestFailedScanKeepsItsList(t *testing.T) {
	s := newSession()
	s.Client.PrependReactor("get", "devicescans", func(clienttesting.Action) (bool, runtime.Object, error) {
		failed := &physical.DeviceScan{ObjectMeta: metav1.ObjectMeta{Name: "scan-x7k2p"}, Status: plugintest.Found()}
		failed.Status.Phase = physical.ScanFailed
		failed.Status.Message = "The scan was interrupted"
		return true, failed, nil
	})
	s.Run(t, "device", "scan", "192.0.2.0/24")
	assert.Equal(t, 2, s.Code)
	plugintest.WantContains(t, s.Out, "192.0.2.7:502/1")
	plugintest.WantContains(t, s.ErrOut, "The scan was interrupted")
}

// Req: F-08
func TestRefusedScans(t *testing.T) {
	for _, tc := range []struct {
		args       []string
		answer     error
		what, todo string
	}{
		{[]string{"device", "scan"}, nil, "the addresses are missing", "192.0.2.0/24"},
		{[]string{"device", "scan", "192.0.2.7", "--protocol", "modbus:x"}, nil, "no valid port", "modbus:1502"},
		{[]string{"device", "add"}, nil, "the DeviceScan is missing", "get devicescans"},
		{[]string{"device", "add", "a"}, nil, "cannot read the scan", "get devicescans"},
		{[]string{"device", "add", "a", "-o", "yaml"}, nil, "-o yaml needs --dry-run", "--dry-run=client"},
	} {
		newSession().Run(t, tc.args...).WantRefused(t, tc.what, tc.todo)
	}

	s := newSession()
	s.Client.PrependReactor("create", "devicescans", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(physical.Resource("devicescans"), "", errors.New(`user "bob" needs the verb "scan"`))
	})
	s.Run(t, "device", "scan", "192.0.2.0/24")
	assert.Equal(t, 1, s.Code)
	plugintest.WantContains(t, s.ErrOut, `needs the verb "scan"`, "fieldplane-device-scanner")
}

func finished() *physical.DeviceScan {
	return &physical.DeviceScan{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "a"},
		Spec:       physical.DeviceScanSpec{NodeSelector: map[string]string{"zone": "a"}},
		Status:     plugintest.Found(),
	}
}

// Req: F-08
func TestAddCreatesModulesOfFoundDevices(t *testing.T) {
	taken := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "drive-192-0-2-11"}}
	s := newSession(finished(), plugintest.FoundProfile(), taken)
	s.Run(t, "device", "add", "a").WantOK(t)
	want := "iomodule/em-100-a-192-0-2-7 created\niomodule/modbus-192-0-2-7-3 created\niomodule/press-192-0-2-9 created\n" +
		"iomodule/drive-192-0-2-11-2 created\n"
	assert.Equal(t, want, s.Out)
	module, err := s.Client.PhysicalV1alpha1().IOModules("site-a").Get(t.Context(), "em-100-a-192-0-2-7", metav1.GetOptions{})
	require.NoError(t, err)
	spec := module.Spec
	require.NotNil(t, spec.ProfileRef)
	assert.Equal(t, "em-100", spec.ProfileRef.Name)
	assert.Equal(t, "tcp://192.0.2.7:502", spec.Modbus.Endpoint)
	assert.EqualValues(t, 1, ptr.Deref(spec.Modbus.UnitID, 0))
	assert.Equal(t, "a", spec.ProbePlacement.NodeSelector["zone"])
}

// Req: F-08
func TestAddPrintsManifests(t *testing.T) {
	s := newSession(finished())
	s.Run(t, "device", "add", "a", "192.0.2.9", "192.0.2.7:502/3", "192.0.2.7:502/3", "--dry-run=client", "-o", "yaml").WantOK(t)
	want := `apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: press-192-0-2-9
  namespace: site-a
spec:
  opcua:
    endpoint: opc.tcp://192.0.2.9:4840
    securityMode: SignAndEncrypt
    securityPolicy: Basic256Sha256
  probePlacement:
    nodeSelector:
      zone: a
  protocol: opcua
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: modbus-192-0-2-7-3
  namespace: site-a
spec:
  modbus:
    endpoint: tcp://192.0.2.7:502
    unitID: 3
  probePlacement:
    nodeSelector:
      zone: a
  protocol: modbus
`
	assert.Equal(t, want, s.Out)
	assert.Empty(t, s.Writes())
	for device, what := range map[string]string{
		"192.0.2.70": "is IOModule pump already", "192.0.2.8": "has found no device 192.0.2.8", "192.0.2": "has found no device 192.0.2",
	} {
		newSession(finished()).Run(t, "device", "add", "a", device).WantRefused(t, what, "")
	}
	added := finished()
	for i := range added.Status.Devices {
		added.Status.Devices[i].IOModule = "x"
	}
	newSession(added).Run(t, "device", "add", "a").WantRefused(t, "no device without an IOModule", "get devicescan a")
}
