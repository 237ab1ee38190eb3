package etcdbackup

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

const (
	namespace  = "site-a"
	uuidPrefix = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab0105"
)

var bundleYAML = sync.OnceValues(rendertest.GenerateBundle)

// fixture is a cluster with two control planes and a backup at minute 17, in a synctest bubble. The bubble begins at midnight.
type fixture struct {
	t             *testing.T
	api           *fakeapi.API
	host          *corefake.Clientset
	network       *machinetest.Network
	first, second *machinetest.Node
	volume        backuptest.Volume
	events        kubekit.Events
	stop          func()
}

func newFixture(t *testing.T) *fixture {
	cluster := &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "plant"},
		Spec: v1alpha1.TalosClusterSpec{
			SecretsRef: v1alpha1.SecretReference{Name: "bundle"},
			Backup:     &v1alpha1.ClusterBackup{SecretRef: v1alpha1.SecretReference{Name: "backup"}, Schedule: "17 * * * *", Keep: 3},
		},
	}
	cluster.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBootstrapped, Status: metav1.ConditionTrue}}
	f := &fixture{t: t, network: machinetest.NewNetwork(), volume: backuptest.NewVolume(t)}
	data, err := bundleYAML()
	require.NoError(t, err)
	loaded, err := render.ParseBundle(data)
	require.NoError(t, err)
	keys := fmt.Appendf(nil, "version: v1alpha1\nmachine: {ca: {key: %s}}", base64.StdEncoding.EncodeToString(loaded.Certs.OS.Key))
	controlPlane := func(number string) (*v1alpha1.TalosMachine, *machinetest.Node) {
		m := &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuidPrefix + number},
			Spec: v1alpha1.TalosMachineSpec{
				ClusterRef: v1alpha1.ClusterReference{Name: cluster.Name},
				Identity:   v1alpha1.MachineIdentity{UUID: uuidPrefix + number},
				Endpoint:   "192.0.2." + number,
				Role:       v1alpha1.RoleControlPlane,
				Approved:   new(true),
			},
			Status: v1alpha1.TalosMachineStatus{Configuration: &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now())}},
		}
		return m, f.network.Node(m.Spec.Endpoint + ":50000").SetHardware(hardware(m.Name)).SetConfiguration(keys).
			SetEtcd(machine.EtcdMember{ID: 1}).SetSnapshot(backuptest.Complete("etcd " + number))
	}
	var first, second *v1alpha1.TalosMachine
	first, f.first = controlPlane("1")
	second, f.second = controlPlane("2")
	f.api = fakeapi.New(cluster, first, second)
	f.host = corefake.New(
		bundle.NewSecret(cluster, "server", "bundle", map[string][]byte{bundle.Key: data}),
		bundle.NewSecret(cluster, "server", "backup", f.volume.Secret()))
	return f
}

func hardware(uuid string) (hardware maintenance.Hardware) {
	hardware.UUID = uuid
	return hardware
}

// start runs a new controller until stop or the end of the test.
func (f *fixture) start() *fixture {
	bundles, err := bundle.NewStore(f.host.CoreV1(), "server")
	require.NoError(f.t, err)
	factory := informers.NewSharedInformerFactory(f.api.Fake, 0)
	controller := New(Options{
		Dependencies: fleet.Dependencies{
			Client: f.api, Recorder: &f.events, Clock: clock.RealClock{},
			Clusters: caches.Of(factory.Talos().V1alpha1().TalosClusters()),
			Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
		},
		Bundles: bundles, Dial: f.network.Dial, Volume: f.volume.Directory,
	})
	ctx, cancel := context.WithCancel(context.Background())
	factory.Start(ctx.Done())
	done := make(chan error, 1)
	go func() { done <- controller.Run(ctx) }()
	f.stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(f.t, <-done)
		factory.Shutdown()
	})
	f.t.Cleanup(f.stop)
	f.pass(time.Second)
	return f
}

func (f *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) cluster() *v1alpha1.TalosCluster {
	cluster, err := f.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(f.t.Context(), "plant", metav1.GetOptions{})
	require.NoError(f.t, err)
	return cluster
}

func (f *fixture) edit(change func(*v1alpha1.TalosClusterSpec)) {
	cluster := f.cluster()
	change(&cluster.Spec)
	_, err := f.api.Fake.TalosV1alpha1().TalosClusters(namespace).Update(f.t.Context(), cluster, metav1.UpdateOptions{})
	require.NoError(f.t, err)
	synctest.Wait()
}

func (f *fixture) setBootstrapped(status metav1.ConditionStatus) {
	cluster := f.cluster()
	cluster.Status.Conditions[0].Status = status
	_, err := f.api.Fake.TalosV1alpha1().TalosClusters(namespace).UpdateStatus(f.t.Context(), cluster, metav1.UpdateOptions{})
	require.NoError(f.t, err)
	synctest.Wait()
}

// request does what talosclusters/backup does, and waits until the backup is due.
func (f *fixture) request() {
	cluster := f.cluster()
	cluster.Status.Backup.RequestedAt = new(metav1.NewTime(time.Now().Truncate(time.Second).Add(time.Second)))
	_, err := f.api.Fake.TalosV1alpha1().TalosClusters(namespace).UpdateStatus(f.t.Context(), cluster, metav1.UpdateOptions{})
	require.NoError(f.t, err)
	f.pass(2 * time.Second)
}

func (f *fixture) editSecret(change func(*corev1.Secret)) {
	secret, err := f.host.CoreV1().Secrets("server").Get(f.t.Context(), "backup", metav1.GetOptions{})
	require.NoError(f.t, err)
	require.NoError(f.t, f.host.CoreV1().Secrets("server").Delete(f.t.Context(), "backup", metav1.DeleteOptions{}))
	change(secret)
	require.NoError(f.t, f.host.Tracker().Add(secret))
}

// condition returns BackedUp as "Status Reason: message".
func (f *fixture) condition() string {
	found := condition(f.cluster())
	require.NotNil(f.t, found)
	return string(found.Status) + " " + found.Reason + ": " + found.Message
}

// times returns hour and minute of each backup in the volume.
func (f *fixture) times() []string {
	var times []string
	for _, name := range f.volume.Names(f.t) {
		times = append(times, path.Base(name)[9:13])
	}
	return times
}

// Req: L-07
func TestBackupsFollowScheduleAndRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).start()
		assert.Equal(t, []string{"0000"}, f.times(), "the first backup does not wait")
		f.pass(3 * time.Hour)
		assert.Equal(t, []string{"0017", "0117", "0217"}, f.times())

		status := f.cluster().Status.Backup
		assert.Regexp(t, `^cluster-site-a\.plant-[0-9a-f]{8}/20000101T021700Z\.db\.age$`, status.Name)
		assert.Equal(t, "02:17:00", status.SucceededAt.UTC().Format(time.TimeOnly))
		assert.Positive(t, status.SizeBytes)
		assert.Len(t, status.Checksum, 64)
		assert.Equal(t, backuptest.Complete("etcd 1"), f.volume.Fetch(t, status.Name))
		assert.Equal(t, "True BackedUp: saved "+status.Name+" with the SHA-256 "+status.Checksum, f.condition())
		assert.Len(t, f.events.With("Normal BackedUp"), 4)

		f.edit(func(spec *v1alpha1.TalosClusterSpec) { spec.Backup = nil })
		f.pass(2 * time.Hour)
		assert.Nil(t, f.cluster().Status.Backup)
		assert.Nil(t, condition(f.cluster()))
		assert.Equal(t, []string{"0017", "0117", "0217"}, f.times(), "after the removal of spec.backup")
	})
}

// Req: L-07, R-07
func TestRestoredEtcdReplacesNoBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.first.SetEtcdIndex(5000)
		f.start().pass(time.Hour)
		f.first.SetEtcdIndex(10)
		f.pass(time.Hour)
		f.first.SetEtcdIndex(9000)
		f.pass(4 * time.Hour)
		assert.Equal(t, []string{"0000", "0017", "0317", "0417", "0517"}, f.times())
	})
}

// Req: L-07
func TestMissedBackupsAreMadeUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).start()
		f.stop()
		f.pass(5 * time.Minute)
		f.start().stop()
		assert.Equal(t, []string{"0000"}, f.times(), "a restart causes no backup")
		f.pass(5 * time.Hour)
		f.start().pass(5 * time.Minute)
		assert.Equal(t, []string{"0000", "0505"}, f.times())
	})
}

// Req: L-07
func TestAnotherControlPlaneReplacesFaultyOne(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*machinetest.Node)
		want  string
	}{
		"unreachable":     {func(n *machinetest.Node) { n.Fail(machine.OpDial, nodeerror.Unreachable) }, "Unreachable"},
		"another machine": {func(n *machinetest.Node) { n.SetHardware(hardware(uuidPrefix + "9")) }, "another machine responds"},
		"a worker lies":   {func(n *machinetest.Node) { n.SetConfiguration([]byte("version: v1alpha1")) }, "no control plane keys"},
		"no quorum":       {func(n *machinetest.Node) { n.Fail(machine.OpEtcdMembers, nodeerror.NodeError) }, "list etcd members"},
		"broken stream":   {func(n *machinetest.Node) { n.Fail(machine.OpEtcdSnapshot, nodeerror.Unreachable) }, "read etcd snapshot"},
		"silently cut":    {func(n *machinetest.Node) { n.SetSnapshot(backuptest.Complete("etcd 1")[:35]) }, "is incomplete"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.edit(func(spec *v1alpha1.TalosClusterSpec) { spec.Backup.Keep = 1 })
				c.fault(f.first)
				f.start()
				good := f.cluster().Status.Backup
				assert.Equal(t, backuptest.Complete("etcd 2"), f.volume.Fetch(t, good.Name))

				c.fault(f.second)
				f.pass(2 * time.Hour)
				assert.Contains(t, f.condition(), "False SnapshotFailed: machine "+uuidPrefix+"1: ")
				assert.Contains(t, f.condition(), c.want)
				assert.Equal(t, []string{good.Name}, f.volume.Names(t), "a failure deletes nothing")
				assert.Equal(t, good.Name, f.cluster().Status.Backup.Name)
				assert.Len(t, f.events.With("Warning SnapshotFailed"), 1)
				assert.Less(t, len(f.second.Calls(machine.OpDial)), 15, "the delays grow")
			})
		})
	}
}

// Req: L-07
func TestSlowControlPlaneDelaysOnlyOneAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.first.Before(machine.OpEtcdSnapshot, func(ctx context.Context, _ machinetest.Call) error {
			<-ctx.Done()
			return ctx.Err()
		})
		f.start()
		assert.Contains(t, f.condition(), "False FirstBackup")
		f.stop()
		assert.Empty(t, f.events.All(), "a stop of the server is no failure")

		f.start().pass(backuploop.Timeout + backuploop.FirstRetry)
		assert.Equal(t, []string{"0030"}, f.times())
	})
}

// Req: L-07
func TestOnlyTheClustersOwnSecretIsUsed(t *testing.T) {
	for want, change := range map[string]func(*corev1.Secret){
		"needs the label":  func(s *corev1.Secret) { s.Labels[bundle.ClusterLabel] = "site-b.plant" },
		"does not exist":   func(s *corev1.Secret) { s.Namespace = namespace },
		`key "recipients"`: func(s *corev1.Secret) { delete(s.Data, backup.KeyRecipients) },
		`key "target"`:     func(s *corev1.Secret) { s.Data[backup.KeyTarget] = []byte("/var/lib/fieldplane/store") },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.editSecret(change)
			f.start()
			assert.Contains(t, f.condition(), "False BackupSecretInvalid")
			assert.Contains(t, f.condition(), want)
			assert.Empty(t, f.network.Dials())
		})
	}
}

// Req: L-07
func TestBackupThatNeverSucceedsStaysDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		require.NoError(t, os.Remove(f.volume.Directory))
		f.setBootstrapped(metav1.ConditionFalse)
		f.start().pass(time.Hour)
		assert.Contains(t, f.condition(), "Unknown AwaitingBootstrap")
		_, expected := Due(f.cluster(), time.Now())
		assert.False(t, expected, "without an etcd")

		bootstrapped := time.Now()
		f.setBootstrapped(metav1.ConditionTrue)
		f.pass(time.Hour)
		f.stop()
		f.start().pass(time.Hour)
		assert.Equal(t, "False TargetFailed: cannot use the volume: no such file or directory", f.condition())
		due, _ := Due(f.cluster(), time.Now())
		assert.WithinDuration(t, bootstrapped, due, 0)

		require.NoError(t, os.Mkdir(f.volume.Directory, 0o700))
		f.pass(backuploop.LastRetry)
		assert.Contains(t, f.condition(), "True BackedUp")
	})
}

// Req: L-07
func TestPausedClusterIsBackedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.edit(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true })
		f.start().pass(time.Hour)
		assert.Contains(t, f.condition(), "True BackedUp")
		assert.Contains(t, f.times(), "0000")
	})
}

// Req: L-07
func TestUnreadableSecretIsAFailedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.host.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			return time.Now().Minute() > 0, nil, errors.New("the host cluster is away")
		})
		f.start().pass(20 * time.Minute)
		assert.Equal(t, []string{"0000"}, f.times())
		assert.Regexp(t, "^False BackupSecretInvalid: .*the host cluster is away", f.condition())
	})
}

// Req: L-07
func TestCorrectedClockHidesNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		require.NoError(t, os.Remove(f.volume.Directory))
		corrected := time.Now()
		cluster := f.cluster()
		cluster.Status.Conditions = append(cluster.Status.Conditions, metav1.Condition{
			Type: v1alpha1.ConditionBackedUp, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(corrected.AddDate(1, 0, 0)),
		})
		_, err := f.api.Fake.TalosV1alpha1().TalosClusters(namespace).UpdateStatus(t.Context(), cluster, metav1.UpdateOptions{})
		require.NoError(t, err)
		f.start().pass(2 * time.Hour)
		due, _ := Due(f.cluster(), time.Now())
		assert.WithinDuration(t, corrected, due, time.Second)
	})
}

// Req: L-07
func TestRequestsReplaceNoScheduledBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).start()
		for range 6 {
			f.pass(5 * time.Minute)
			f.request()
			status := f.cluster().Status.Backup
			require.True(t, status.SucceededAt.Equal(status.RequestedAt), "%+v", status)
			assert.Regexp(t, `^cluster-site-a\.plant-[0-9a-f]{8}-requested/`, status.Name)
			assert.Equal(t, backuptest.Complete("etcd 1"), f.volume.Fetch(t, status.Name))
		}
		f.pass(time.Hour)
		// The directory of the requested backups comes first.
		assert.Equal(t, []string{"0020", "0025", "0030", "0000", "0017", "0117"}, f.times())
	})
}

// Req: L-07
func TestKeepLimitsOnlyScheduledBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.edit(func(spec *v1alpha1.TalosClusterSpec) { spec.Backup.Keep = 1 })
		f.start()
		for range 4 {
			f.pass(5 * time.Minute)
			f.request()
		}
		assert.Equal(t, []string{"0010", "0015", "0020", "0017"}, f.times())
	})
}

// Req: L-07
func TestRequestIsRepeatedUntilItSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).start()
		f.editSecret(func(s *corev1.Secret) { s.Labels[bundle.ClusterLabel] = "site-b.plant" })
		f.request()
		status := f.cluster().Status.Backup
		assert.True(t, status.FailedAt.Equal(status.RequestedAt), "%+v", status)
		assert.Contains(t, f.condition(), "False BackupSecretInvalid")

		f.stop()
		f.editSecret(func(s *corev1.Secret) { s.Labels[bundle.ClusterLabel] = "site-a.plant" })
		f.pass(5 * time.Minute)
		f.start().pass(5 * time.Minute)
		assert.Equal(t, []string{"0005", "0000"}, f.times())
		assert.Nil(t, f.cluster().Status.Backup.FailedAt)
	})
}
