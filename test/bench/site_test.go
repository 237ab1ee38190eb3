package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const liveNet = 119

// siteSize is the size of a liveSite. Its Units share the devices evenly.
type siteSize struct{ units, devices, tagsPerDevice int }

// largeUnit returns the size of one Unit with 100,000 tags.
func largeUnit() siteSize { return siteSize{1, readDevices, tagsPerDevice} }

// liveSite has changing tags in Units with real runtimes. The first Unit also has an output.
type liveSite struct {
	namespace string
	devices   []*modbustest.Device
	units     physicalclient.UnitInterface
	names     []string
	// The processes.
	runtimes     []int
	server, host int
}

// startSite returns as soon as the runtimes have values. Each Unit has spec.
func startSite(b *testing.B, size siteSize, spec v1alpha1.UnitSpec) *liveSite {
	b.Helper()
	return startCustomSite(b, size, func(*v1alpha1.ControlModule) {}, func(int) v1alpha1.UnitSpec { return spec })
}

// valveTag returns the output of a device.
func valveTag(device v1alpha1.IOModuleReference) v1alpha1.Tag {
	return v1alpha1.Tag{
		Name: "valve", IOModuleRef: device, Address: "coil:0", DataType: v1alpha1.DataTypeBool,
		Access: v1alpha1.AccessReadWrite, SafeValue: new("false"),
	}
}

// startCustomSite is startSite with an edit of each ControlModule, and a spec for each Unit.
func startCustomSite(b *testing.B, size siteSize, edit func(*v1alpha1.ControlModule), specOf func(unit int) v1alpha1.UnitSpec) *liveSite {
	b.Helper()
	namespace := env.Namespace(b)
	client := env.Admin(b).PhysicalV1alpha1()
	site := &liveSite{
		namespace: namespace,
		devices:   startChangingDevices(b, liveNet, size.devices),
		units:     client.Units(namespace),
		server:    child.Alive(filepath.Join(env.Dir, "fieldplane-apiserver.pid")),
		host:      child.Alive(filepath.Join(env.Dir, "cluster/run/kube-apiserver.pid")),
	}
	for _, device := range site.devices {
		device.Unit(1).SetCoil(0, false)
	}
	for i := range size.units {
		site.names = append(site.names, fmt.Sprintf("line-%d", i))
	}
	profile := &v1alpha1.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Name: "meter"}, Spec: meterProfile()}
	profile.Spec.Channels = profile.Spec.Channels[:size.tagsPerDevice]
	_, err := client.DeviceProfiles(namespace).Create(b.Context(), profile, metav1.CreateOptions{})
	require.NoError(b, err)
	nameOf := func(i int) string { return fmt.Sprintf("module-%d", i) }
	createModules(b, namespace, size.devices, func(i int) *v1alpha1.IOModule {
		module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: modbusSpec(site.devices[i])}
		module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: profile.Name}
		return module
	})
	require.NoError(b, inParallel(b.Context(), 0, size.devices, func(ctx context.Context, i int) error {
		device := v1alpha1.IOModuleReference{Name: nameOf(i)}
		module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: v1alpha1.ControlModuleSpec{
			UnitRef:  v1alpha1.UnitReference{Name: site.names[i%size.units]},
			TagsFrom: []v1alpha1.TagSource{{IOModuleRef: device, Channels: []string{"*"}}},
		}}
		if i == 0 {
			module.Spec.Tags = []v1alpha1.Tag{valveTag(device)}
		}
		edit(module)
		_, err := client.ControlModules(namespace).Create(ctx, module, metav1.CreateOptions{})
		return err
	}))
	// The Units come last, so that the first config of each runtime is complete.
	for i, name := range site.names {
		unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: specOf(i)}
		_, err := site.units.Create(b.Context(), unit, metav1.CreateOptions{})
		require.NoError(b, err)
	}
	for i, name := range site.names {
		harness.Within(3*time.Minute).Until(b, func() string {
			last := fmt.Sprintf("%s/tag-%d", nameOf(size.devices-size.units+i), size.tagsPerDevice-1)
			tags, err := site.units.ListTags(b.Context(), name, v1alpha1.TagListOptions{Tags: []string{last}})
			return testkit.Unless(err == nil && len(tags.Items) == 1 && tags.Items[0].Quality == v1alpha1.QualityGood, "%v %v", tags, err)
		})
		site.runtimes = append(site.runtimes, site.runtimeOf(b, name))
	}
	return site
}

// runtimeOf returns the process of a Unit's runtime.
func (s *liveSite) runtimeOf(b *testing.B, name string) int {
	b.Helper()
	unit, err := s.units.Get(b.Context(), name, metav1.GetOptions{})
	require.NoError(b, err)
	return processOf(b, unit.Status.RuntimePodUID)
}

// probes returns the processes of the probes.
func (s *liveSite) probes(b *testing.B) (pids []int) {
	b.Helper()
	pods, err := env.Host().CoreV1().Pods(s.namespace).List(b.Context(), metav1.ListOptions{LabelSelector: podspec.KindLabel})
	require.NoError(b, err)
	for _, pod := range pods.Items {
		if pod.DeletionTimestamp == nil {
			pids = append(pids, processOf(b, pod.UID))
		}
	}
	return pids
}

// command sends a command to the first Unit, and waits for a state.
func (s *liveSite) command(b *testing.B, command v1alpha1.UnitCommandName, state v1alpha1.UnitState) {
	b.Helper()
	s.commandTo(b, s.names[0], command, state)
}

func (s *liveSite) commandTo(b *testing.B, name string, command v1alpha1.UnitCommandName, state v1alpha1.UnitState) {
	b.Helper()
	_, err := harness.Command(b.Context(), s.units, name, v1alpha1.UnitCommandSpec{Command: command})
	require.NoError(b, err)
	harness.GetUntil(b, time.Minute, name, s.units.Get, func(unit *v1alpha1.Unit) string {
		return testkit.Unless(unit.Status.State == state, "is not %s", state)
	})
}

// holds holds and restarts the first Unit several times. It returns the times from the command to the write at the device.
func (s *liveSite) holds(b *testing.B, times int) []time.Duration {
	b.Helper()
	// pause lets the server finish the restart. It also spreads the holds over the period of the reads.
	const pause = 170 * time.Millisecond
	var took []time.Duration
	for range times {
		time.Sleep(pause)
		took = append(took, s.hold(b))
		s.command(b, v1alpha1.CommandRestart, v1alpha1.UnitRunning)
	}
	return took
}

// hold holds the first Unit. It returns the time from the command to the write of its valve.
func (s *liveSite) hold(b *testing.B) time.Duration {
	b.Helper()
	began := time.Now()
	s.command(b, v1alpha1.CommandHold, v1alpha1.UnitHeld)
	return valveWrittenAfter(b, s.devices[0], began)
}

// valveWrittenAfter waits for the first write of a device's valve after a command, and returns its delay.
func valveWrittenAfter(b *testing.B, device *modbustest.Device, sent time.Time) (delay time.Duration) {
	b.Helper()
	harness.Within(30*time.Second).Until(b, func() string {
		writes := device.Unit(1).Writes()
		first := slices.IndexFunc(writes, func(write modbustest.Write) bool { return write.Address == 0 && write.At.After(sent) })
		if first < 0 {
			return "HOLD has written nothing"
		}
		delay = writes[first].At.Sub(sent)
		return ""
	})
	return delay
}
