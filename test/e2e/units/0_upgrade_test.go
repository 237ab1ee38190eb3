//go:build extended

package units

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	release "github.com/fieldplane/fieldplane/pkg/version"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// unmeasuredLimit is the longest time without a measurement of a device that only the probe reads.
const unmeasuredLimit = 10 * time.Second

// An upgrade of the server, with new images of probes and runtimes, holds no Unit and loses no object, nor does the way back.
// By default, both versions have the same binaries. hack/test-upgrade.sh uses those of the previous release.
// This test replaces the pods of all namespaces, so it must run before the others: Go runs tests in the order of the file names.
//
// Req: I-05
func TestUpgradeHoldsNoUnit(t *testing.T) {
	previous := cmp.Or(os.Getenv("FIELDPLANE_PREVIOUS"), "previous")
	t.Cleanup(func() { startVersion(t, "") })
	startVersion(t, previous)
	s := newSite(t)
	valves := newDevice(t, 1)
	meters := newDevice(t, 1)
	s.addModule(t, "valve", valves, 1, func(spec *v1alpha1.IOModuleSpec) { spec.Modbus.MaxConnections = ptr.To[int32](3) })
	s.addModule(t, "meter", meters, 1, func(spec *v1alpha1.IOModuleSpec) { spec.Modbus.MaxConnections = ptr.To[int32](1) })
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("valve", "valve", valve, "7"), readOnlyTag("temperature", "meter", temperature))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "valve", "50")
	unit := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
	meter := harness.RecordObject[*v1alpha1.IOModule](t, "meter", s.modules().Watch)

	versions := []string{"", previous}
	if os.Getenv("FIELDPLANE_NEW_FORMAT") != "" {
		// The previous release refuses the store, so there is no way back.
		versions = []string{""}
	}
	for _, version := range versions {
		startVersion(t, version)
		harness.Within(contactLimit).Until(t, func() string { return s.otherVersion(t, version) })
		s.ready(t, "mixing")
		s.waitForModule(t, onlineLimit, "meter", v1alpha1.ModuleOnline)
	}

	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning}, states(unit.All()))
	assert.Equal(t, []string{"3=50"}, valves.written(1))
	var since time.Time
	for _, m := range meter.All() {
		switch state := m.Object.Status.State; {
		case state == v1alpha1.ModuleFault:
			t.Errorf("the meter was Fault: %s", m.Object.Status.Reason)
		case state == v1alpha1.ModuleOnline && !since.IsZero():
			assert.LessOrEqual(t, m.At.Sub(since), unmeasuredLimit)
			since = time.Time{}
		case state == v1alpha1.ModuleUnknown && since.IsZero():
			since = m.At
		}
	}
}

// The runtime of the previous version keeps its queue during the upgrade, and delivers it when Mosquitto is back.
//
// Req: I-05, R-02
func TestUpgradeKeepsTheQueueForMosquitto(t *testing.T) {
	t.Cleanup(func() { startVersion(t, "") })
	startVersion(t, cmp.Or(os.Getenv("FIELDPLANE_PREVIOUS"), "previous"))
	broker := newMosquitto(t)
	stop := broker.start()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "io", d, 1)
	publish := &v1alpha1.UnitPublish{Broker: "mqtt://" + broker.address, Format: v1alpha1.PublishJSON, Tags: []string{"mixing/*"}}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{Publish: publish}, outputTag("speed", "io", speed, "0"))
	s.ready(t, "mixing")
	runtime := s.waitForConditions(t, contactLimit, "mixing", "Publishing True BrokerConnected").Status.RuntimePodUID
	// Mosquitto stores the session of this subscriber, and keeps messages for it. The replay of the first connection is over.
	subscriber := []string{"-t", "fieldplane/+/mixing/history/mixing", "-q", "1", "-c", "-i", "historian"}
	broker.subscribe(append(subscriber, "-E")...)

	stop()
	s.waitForConditions(t, contactLimit, "mixing", "Publishing False BrokerUnreachable")
	startVersion(t, "")
	const name = "mixing.publishing-failed"
	harness.Within(time.Minute+contactLimit).NoError(t, func() error {
		_, err := s.alarms().Get(t.Context(), name, metav1.GetOptions{})
		return err
	})
	assert.Equal(t, v1alpha1.AlarmLow, s.waitForAlarm(t, name, v1alpha1.AlarmUnacknowledged).Status.Priority)
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "41")
	harness.Within(contactLimit).For(t, "the reading", func() bool {
		value, err := s.tag(t, "mixing", "speed")
		return err == nil && ptr.Deref(value.Value, "") == "41"
	})

	broker.start()
	s.waitForConditions(t, 2*contactLimit, "mixing", "Publishing True BrokerConnected")
	s.waitForAlarm(t, name, v1alpha1.AlarmReturned)
	assert.Contains(t, broker.subscribe(append(subscriber, "-C", "1", "-W", "60")...), `"tag":"speed","value":41`)
	unit := s.unit(t, "mixing")
	assert.Equal(t, v1alpha1.UnitRunning, unit.Status.State)
	assert.Equal(t, runtime, unit.Status.RuntimePodUID)
}

// startVersion restarts the server in a version, with its images. "" is the version under test.
func startVersion(t *testing.T, version string) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	programs := env.BinDir
	args := []string(nil)
	if version != "" {
		args = []string{
			"--io-probe-image=registry.invalid/fieldplane/io-probe:" + version,
			"--unit-runtime-image=registry.invalid/fieldplane/unit-runtime:" + version,
		}
		if dir := filepath.Join(env.BinDir, version); os.Getenv("FIELDPLANE_PREVIOUS") != "" {
			programs = dir
		}
	}
	env.Installation.Stop(ctx)
	env.Installation.UseBinaries(programs)
	require.NoError(t, env.Installation.StartServer(ctx, args...))
	require.NoError(t, env.Installation.WaitAvailable(ctx))
}

// otherVersion returns which pod does not have the image of a version yet, or "".
func (s site) otherVersion(t *testing.T, version string) string {
	t.Helper()
	pods, err := env.Host().CoreV1().Pods(s.name).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	if len(pods.Items) != 2 {
		names := make([]string, len(pods.Items))
		for i := range pods.Items {
			names[i] = pods.Items[i].Name
		}
		return fmt.Sprintf("have pods %q, want a probe and a runtime", names)
	}
	for _, pod := range pods.Items {
		image := pod.Spec.Containers[0].Image
		if previous := !strings.HasSuffix(image, ":v"+release.Version); previous != (version != "") {
			return fmt.Sprintf("pod %s has image %s", pod.Name, image)
		}
	}
	return ""
}
