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
		"--unit-ids", "1-3", "--node-selector", "zone=a").WantOK(t)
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
}

// Req: F-08
func TestRefusedScans(t *testing.T) {
	for _, args := range []string{"scan", "scan 192.0.2.7 --protocol modbus:x", "add", "add a", "add a -o yaml"} {
		newSession().Run(t, strings.Fields("device "+args)...).WantRefused(t)
	}

	refusal := apierrors.NewForbidden(physical.Resource("devicescans"), "", errors.New(`user "bob" needs the verb "scan"`))
	s := newSession().Fail("create", "devicescans", refusal)
	s.Run(t, "device", "scan", "192.0.2.0/24")
	assert.Equal(t, 1, s.Code)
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
	assert.Empty(t, s.Writes())
	for _, device := range []string{"192.0.2.70", "192.0.2.8", "192.0.2"} {
		newSession(finished()).Run(t, "device", "add", "a", device).WantRefused(t)
	}
	added := finished()
	for i := range added.Status.Devices {
		added.Status.Devices[i].IOModule = "x"
	}
	newSession(added).Run(t, "device", "add", "a").WantRefused(t)
}
