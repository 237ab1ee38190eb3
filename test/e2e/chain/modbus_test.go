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
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

func isConflict(err error) bool { return apierrors.IsConflict(err) }

// Req: P-01, P-02, P-06, P-08, P-13
func TestDeclaredDeviceIsOnlineWithIdentity(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 3)
	s.addModule(t, "mixer", d, 3)

	status := s.waitForOnline(t, firstLimit, "mixer").Status
	assert.Equal(t, v1alpha1.HealthNormal, status.Health, "not a healthy module")
	assert.Equal(t, "True Connected", condition(status.Conditions, "Ready"), "not a healthy module")
	assert.NotNil(t, status.LastTransitionTime, "not a healthy module")
	assert.Empty(t, condition(status.Conditions, "ControllerFound"))
	require.NotNil(t, status.ChannelCount)
	assert.EqualValues(t, 2, *status.ChannelCount)
	assert.Equal(t, probeName, status.ProbePodName)
	// The probe reads the nameplate (function 43) after the first result.
	named := kubekit.WatchUntil(t, onlineLimit, "mixer", s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.Identity == nil {
			return "the device's identity is not known"
		}
		return ""
	})
	assert.Equal(t, v1alpha1.DeviceIdentity{Vendor: "fieldplane", Product: "Mixer", Revision: "1.3"}, *named.Status.Identity)

	pod := podOf(t, s.name, probeName)
	assert.Empty(t, pod.Spec.NodeSelector, "the shared probe is pinned or owned")
	assert.Empty(t, pod.OwnerReferences, "the shared probe is pinned or owned")
	config, err := env.Host().CoreV1().ConfigMaps(s.name).Get(t.Context(), probeName, metav1.GetOptions{})
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(config.Data), `"name":"mixer"`, "the probe's ConfigMap does not list the module")
}

// Req: P-06, P-07, P-16
func TestFaultAndRecoveryShowInStatus(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, test := range map[string]struct{ fault, reason, message string }{
		"stopped":     {"closed", "Refused", "refused"},
		"black-holed": {"silent", "Timeout", "time"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDevice(t, 1)
			s.addModule(t, name, d, 1)
			s.waitForOnline(t, firstLimit, name)

			d.fault(t, test.fault)
			fault := s.waitForState(t, faultLimit, name, v1alpha1.ModuleFault, test.reason).Status
			assert.Equal(t, v1alpha1.HealthFailure, fault.Health, "not a failed module")
			assert.Equal(t, "False "+test.reason, condition(fault.Conditions, "Ready"), "not a failed module")
			assert.Contains(t, fault.Message, test.message)
			require.NotNil(t, fault.Identity, "what the device said of itself is forgotten")
			assert.Equal(t, "Mixer", fault.Identity.Product, "what the device said of itself is forgotten")

			d.heal(t)
			back := s.waitForOnline(t, onlineLimit, name).Status
			assert.Equal(t, v1alpha1.HealthNormal, back.Health, "not a healthy module")
			assert.True(t, back.LastTransitionTime.After(fault.LastTransitionTime.Time), "not a healthy module: %+v", back)
		})
	}
}

// Req: P-06, P-13
func TestUnitsBehindGatewayShareOneConnection(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	gateway := newDevice(t, 1, 2)
	gateway.Absent(modbustest.RespondTargetFailed)
	s.addModule(t, "pump", gateway, 1)
	s.addModule(t, "valve", gateway, 2)
	s.addModule(t, "nobody", gateway, 9)

	s.waitForOnline(t, firstLimit, "pump")
	s.waitForOnline(t, firstLimit, "valve")
	s.waitForState(t, firstLimit, "nobody", v1alpha1.ModuleFault, "UnitNotResponding")
	assert.Equal(t, 1, gateway.Open())
	assert.Equal(t, 1, gateway.Accepted())

	pump := s.recordStates(t, "pump")
	gateway.RemoveUnit(2)
	s.waitForState(t, faultLimit, "valve", v1alpha1.ModuleFault, "UnitNotResponding")
	s.waitForOnline(t, onlineLimit, "pump")
	assert.Equal(t, []string{"Online Connected"}, pump())
	assert.Equal(t, 1, gateway.Accepted(), "an absent unit cost its neighbour the connection")
}

// Req: P-06, P-07
func TestMalformedResponseIsFaultWithReason(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, test := range map[string]struct {
		malformation modbustest.Malformation
		reason       string
	}{
		"noise":          {modbustest.Noise, "ProtocolError"},
		"wrong-unit":     {modbustest.WrongUnit, "ProtocolError"},
		"wrong-protocol": {modbustest.WrongProtocol, "ProtocolError"},
		"wrong-function": {modbustest.WrongFunction, "ProtocolError"},
		"huge-length":    {modbustest.HugeLength, "ProtocolError"},
		"half-a-frame":   {modbustest.HalfFrame, "Timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDevice(t, 1)
			s.addModule(t, name, d, 1)
			s.waitForOnline(t, firstLimit, name)
			d.Malform(test.malformation)
			s.waitForState(t, faultLimit, name, v1alpha1.ModuleFault, test.reason)
			d.Malform(modbustest.WellFormed)
			s.waitForOnline(t, onlineLimit, name)
		})
	}
}

// Req: P-08
func TestProbeIsRemovedWithLastModule(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1, 2)
	s.addModule(t, "first", d, 1)
	s.addModule(t, "second", d, 2)
	s.waitForOnline(t, firstLimit, "first")
	s.waitForOnline(t, firstLimit, "second")
	pod := podOf(t, s.name, probeName)

	require.NoError(t, s.modules.Delete(t.Context(), "first", metav1.DeleteOptions{}))
	harness.Within(onlineLimit).Until(t, func() string {
		config, err := env.Host().CoreV1().ConfigMaps(s.name).Get(t.Context(), probeName, metav1.GetOptions{})
		require.NoError(t, err)
		if data := fmt.Sprint(config.Data); strings.Contains(data, `"first"`) || !strings.Contains(data, `"second"`) {
			return "the ConfigMap is " + data
		}
		return ""
	})
	assert.Equal(t, pod.UID, podOf(t, s.name, probeName).UID, "the probe was recreated while a module was left")

	require.NoError(t, s.modules.Delete(t.Context(), "second", metav1.DeleteOptions{}))
	untilGone(t, onlineLimit, "the pod", func() error {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), probeName, metav1.GetOptions{})
		return err
	})
	untilGone(t, onlineLimit, "the ConfigMap", func() error {
		_, err := env.Host().CoreV1().ConfigMaps(s.name).Get(t.Context(), probeName, metav1.GetOptions{})
		return err
	})
	assert.Zero(t, d.Open())
}

// Req: P-11
func TestNewModuleKeepsPodAndConnections(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	other := newDevice(t, 1)
	s.addModule(t, "old", d, 1)
	s.waitForOnline(t, firstLimit, "old")
	pod := s.waitForProbe(t, probeName)
	states := s.recordStates(t, "old")
	before := d.Accepted()

	s.addModule(t, "new", other, 1)
	s.waitForOnline(t, firstLimit, "new")
	require.NoError(t, s.modules.Delete(t.Context(), "new", metav1.DeleteOptions{}))
	harness.Within(onlineLimit).Until(t, func() string {
		if other.Open() > 0 {
			return "the deleted module's device is still connected"
		}
		return ""
	})

	// A change of its channels needs no new connection either.
	s.change(t, "old", func(spec *v1alpha1.IOModuleSpec) { spec.Channels = spec.Channels[:1] })
	assert.EqualValues(t, 1, *s.waitForOnline(t, onlineLimit, "old").Status.ChannelCount)
	states.expectLines(t, "Online Connected")

	assert.Equal(t, before, d.Accepted())
	assert.Equal(t, 1, d.Open())
	after := podOf(t, s.name, probeName)
	assert.Equal(t, pod.UID, after.UID, "the probe was restarted")
	assert.Equal(t, pod.Status.ContainerStatuses[0].RestartCount, after.Status.ContainerStatuses[0].RestartCount, "the probe was restarted")
}

// Req: P-06, A-06
func TestUnchangedModuleIsNotWritten(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "steady", d, 1)
	s.waitForOnline(t, firstLimit, "steady")
	before := kubekit.WatchUntil(t, onlineLimit, "steady", s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.Identity == nil {
			return "its identity, the last thing that is read, is not known"
		}
		return ""
	})

	// Wait for ten measurements.
	requests := d.Requests()
	harness.Within(30*time.Second).Until(t, func() string {
		if n := d.Requests() - requests; n < 10 {
			return fmt.Sprintf("measured %d times", n)
		}
		return ""
	})
	after, err := s.modules.Get(t.Context(), "steady", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Equal(t, before.ResourceVersion, after.ResourceVersion,
		"ten measurements without news were written:\n%+v\n%+v", before.Status, after.Status)
}
