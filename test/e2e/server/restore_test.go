//go:build extended

package server

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// runProgram runs a command of fieldplane-apiserver and returns its output.
func runProgram(t *testing.T, args ...string) (string, error) {
	t.Helper()
	command := exec.CommandContext(t.Context(), filepath.Join(env.BinDir, "fieldplane-apiserver"), args...)
	output, err := command.CombinedOutput()
	return string(output), err
}

// serverClient returns a client with the server's identity.
func serverClient(t *testing.T) versioned.Interface {
	t.Helper()
	client, err := versioned.NewForConfig(env.ServerConfig())
	require.NoError(t, err)
	return client
}

// Req: A-02
func TestRestoredStoreHoldsUnitsAndWithdrawsApprovals(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	client := env.Admin(t)
	dataDir := env.Installation.DataDir()
	modules := client.PhysicalV1alpha1().ControlModules(namespace)
	units := client.PhysicalV1alpha1().Units(namespace)
	machines := client.TalosV1alpha1().TalosMachines(namespace)
	ctx := t.Context()
	create := metav1.CreateOptions{}

	// The informer runs during the whole test, like that of a user's controller.
	factory := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithNamespace(namespace))
	informer := factory.Physical().V1alpha1().ControlModules().Informer()
	factory.Start(ctx.Done())
	require.True(t, cache.WaitForCacheSync(ctx.Done(), informer.HasSynced), "the informer did not sync")

	kept, err := modules.Create(ctx, controlModule(metav1.ObjectMeta{Name: "kept"}), create)
	require.NoError(t, err)
	_, err = modules.Create(ctx, controlModule(metav1.ObjectMeta{Name: "deleted-later"}), create)
	require.NoError(t, err)
	createApprovedMachine(t, namespace, machine)
	for _, name := range []string{"running", "held", "idle"} {
		_, err := units.Create(ctx, &physicalv1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}}, create)
		require.NoError(t, err)
	}
	setUnitState(t, namespace, "running", physicalv1alpha1.UnitRunning, nil)
	setUnitState(t, namespace, "held", physicalv1alpha1.UnitHeld, &physicalv1alpha1.UnitHold{
		PreviousState: physicalv1alpha1.UnitRunning, Episode: "previous",
		Causes: []physicalv1alpha1.UnitHoldCause{{Cause: physicalv1alpha1.HoldCauseOperator, Object: "ada"}},
	})

	snapshot := filepath.Join(t.TempDir(), "snapshot.db")
	output, err := runProgram(t, "snapshot", "save", snapshot, "--data-dir="+dataDir)
	require.NoError(t, err)
	require.Contains(t, output, "Saved "+snapshot, err)

	// The following changes are lost.
	_, err = modules.Create(ctx, controlModule(metav1.ObjectMeta{Name: "made-later"}), create)
	require.NoError(t, err)
	require.NoError(t, modules.Delete(ctx, "deleted-later", metav1.DeleteOptions{}))
	lost, err := modules.Patch(ctx, "kept", types.MergePatchType, []byte(`{"metadata":{"annotations":{"changed":"after the snapshot"}}}`),
		metav1.PatchOptions{})
	require.NoError(t, err)
	setUnitState(t, namespace, "held", physicalv1alpha1.UnitStopped, nil)
	last := newestVersion(t, client)

	output, err = runProgram(t, "snapshot", "restore", snapshot, "--data-dir="+dataDir, "--set-aside")
	assert.Error(t, err, "while the server runs")
	assert.Contains(t, output, "is in use by pid", "while the server runs")
	require.NoError(t, isOK(probeClient(t).get(ctx, env.Installation.Address(), "/readyz")))
	env.Installation.Kill()

	t.Run("what is damaged, or not free, is refused and nothing is touched", func(t *testing.T) {
		whole, err := os.ReadFile(snapshot)
		require.NoError(t, err)
		damaged := filepath.Join(t.TempDir(), "damaged.db")
		cut := filepath.Join(t.TempDir(), "cut.db")
		flipped := bytes.Clone(whole)
		flipped[len(flipped)/2] ^= 1
		require.NoError(t, os.WriteFile(damaged, flipped, 0o600))
		require.NoError(t, os.WriteFile(cut, whole[:len(whole)/2], 0o600))
		occupied := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(occupied, "thesis.txt"), []byte("my only copy"), 0o600))
		before := filesIn(t, dataDir)
		for _, tc := range []struct{ file, dataDir, flag, says string }{
			{damaged, dataDir, "--set-aside=true", "is damaged"},
			{cut, dataDir, "--set-aside=true", "not a complete snapshot"},
			{snapshot, dataDir, "--set-aside=false", "already contains a store"},
			{snapshot, occupied, "--set-aside=true", "contains other files"},
		} {
			output, err := runProgram(t, "snapshot", "restore", tc.file, "--data-dir="+tc.dataDir, tc.flag)
			assert.Error(t, err, "%s into %s", tc.file, tc.dataDir)
			assert.Contains(t, output, tc.says, "%s into %s", tc.file, tc.dataDir)
		}
		assert.Equal(t, before, filesIn(t, dataDir))
		assert.Equal(t, []string{"thesis.txt 12"}, filesIn(t, occupied))
	})

	output, err = runProgram(t, "snapshot", "restore", snapshot, "--data-dir="+dataDir, "--set-aside")
	require.NoError(t, err)
	require.Contains(t, output, "is marked as restored", err)
	require.Contains(t, output, "The old store is in "+dataDir+"/member.", err)
	ensureRunning(t)

	t.Run("objects are those of the snapshot", func(t *testing.T) {
		list, err := modules.List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		var have []string
		for _, module := range list.Items {
			have = append(have, fmt.Sprintf("%s %s %v", module.Name, module.UID, module.Annotations))
		}
		require.Len(t, have, 2)
		assert.True(t, strings.HasPrefix(have[0], "deleted-later "), "%q", have)
		assert.Equal(t, fmt.Sprintf("kept %s map[]", kept.UID), have[1])
	})
	t.Run("and time never goes back", func(t *testing.T) {
		assert.Greater(t, newestVersion(t, client), last)
		created, err := modules.Create(ctx, controlModule(metav1.ObjectMeta{Name: "made-anew"}), create)
		require.NoError(t, err)
		if version, err := strconv.ParseInt(created.ResourceVersion, 10, 64); err != nil || version <= last {
			t.Errorf("a new object has the version %s, and %d was given out before", created.ResourceVersion, last)
		}
		// An update based on a lost version must fail.
		lost.Annotations["changed"] = "again"
		_, err = modules.Update(ctx, lost, metav1.UpdateOptions{})
		assert.True(t, apierrors.IsConflict(err), "an update of what is lost: %v", err)
		for _, from := range []string{
			kept.ResourceVersion, lost.ResourceVersion, strconv.FormatInt(last, 10), strconv.FormatInt(last+1, 10),
		} {
			watching, err := modules.Watch(ctx, metav1.ListOptions{ResourceVersion: from})
			if err == nil {
				event := <-watching.ResultChan()
				watching.Stop()
				if event.Type != watch.Error {
					t.Errorf("a watch from %s begins with %s of %v", from, event.Type, event.Object)
					continue
				}
				err = apierrors.FromObject(event.Object)
			}
			if !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
				t.Errorf("a watch from %s: %v, want 410", from, err)
			}
		}
		harness.Within(45*time.Second).NoError(t, func() error { return sameObjects(t, client, informer.GetStore(), namespace) })
	})
	var episode string
	t.Run("Units that were active are held", func(t *testing.T) {
		harness.Within(20*time.Second).NoError(t, func() error {
			unit, err := units.Get(ctx, "running", metav1.GetOptions{})
			if err != nil {
				return err
			}
			hold := unit.Status.Hold
			if state := unit.Status.State; (state != physicalv1alpha1.UnitHolding && state != physicalv1alpha1.UnitHeld) || hold == nil ||
				hold.Cause() != physicalv1alpha1.HoldCauseSystem || hold.PreviousState != physicalv1alpha1.UnitRunning ||
				hold.Episode == "" || hold.Causes[0].Object != physicalv1alpha1.ObjectStore {
				return fmt.Errorf("the Unit is %s, hold %+v", state, hold)
			}
			episode = hold.Episode
			return nil
		})
		unit, err := units.Get(ctx, "held", metav1.GetOptions{})
		require.NoError(t, err)
		hold := unit.Status.Hold
		assert.Equal(t, physicalv1alpha1.UnitHeld, unit.Status.State)
		require.NotNil(t, hold)
		require.Len(t, hold.Causes, 2)
		assert.Equal(t, physicalv1alpha1.HoldCauseSystem, hold.Causes[1].Cause)
		assert.Equal(t, physicalv1alpha1.ObjectStore, hold.Causes[1].Object)
		assert.NotEqual(t, "previous", hold.Episode)
		unit, err = units.Get(ctx, "idle", metav1.GetOptions{})
		require.NoError(t, err)
		assert.Equal(t, physicalv1alpha1.UnitIdle, unit.Status.State)
		assert.Nil(t, unit.Status.Hold)
		assert.True(t, meta.IsStatusConditionTrue(unit.Status.Conditions, "Restored"), unit.Status)
		// A runtime ignores desired states that are older than its last one, and its last one may be lost.
		list, err := units.List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		for _, unit := range list.Items {
			version, err := strconv.ParseInt(unit.ResourceVersion, 10, 64)
			require.NoError(t, err, "%s, %s", unit.Name, unit.ResourceVersion)
			assert.Greater(t, version, last, "%s, %s", unit.Name, unit.ResourceVersion)
		}
	})
	t.Run("an approval that was not acted on has to be given again", func(t *testing.T) {
		harness.Within(20*time.Second).NoError(t, func() error {
			stored, err := machines.Get(ctx, machine, metav1.GetOptions{})
			if err != nil {
				return err
			}
			condition := meta.FindStatusCondition(stored.Status.Conditions, "ApprovalLapsed")
			if ptr.Deref(stored.Spec.Approved, true) || stored.Status.Approval != nil ||
				stored.Status.Phase != talosv1alpha1.MachinePending ||
				condition == nil || condition.Status != metav1.ConditionTrue ||
				!strings.Contains(condition.Message, talosv1alpha1.HowToRenew) {
				return fmt.Errorf("the machine is %+v, condition %+v", stored.Spec.Approved, condition)
			}
			return nil
		})
		assert.Contains(t, env.MustKubectl(t, "", "-n", namespace, "get", "talosmachines"), "ApprovalLapsed")
		stored, err := machines.Patch(ctx, machine, types.MergePatchType, []byte(`{"spec":{"approved":true}}`), metav1.PatchOptions{})
		require.NoError(t, err)
		assert.Nil(t, stored.Status.Approval, "a manifest has renewed the approval")

		dryRun := metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
		reviewed, err := machines.Patch(ctx, machine, types.MergePatchType, []byte("{}"), dryRun, "approval")
		require.NoError(t, err)
		renewal := fmt.Appendf(nil, `{"status":{"review":{"hash":%q}}}`, reviewed.Status.Review.Hash)
		stored, err = machines.Patch(ctx, machine, types.MergePatchType, renewal, metav1.PatchOptions{}, "approval")
		require.NoError(t, err)
		assert.NotNil(t, stored.Status.Approval)
		assert.Nil(t, meta.FindStatusCondition(stored.Status.Conditions, "ApprovalLapsed"))
	})
	t.Run("and Events report the restore", func(t *testing.T) {
		harness.Within(20*time.Second).NoError(t, func() error {
			events, err := env.Host().CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=Restored"})
			if err != nil {
				return err
			}
			var objects []string
			for _, event := range events.Items {
				objects = append(objects, event.InvolvedObject.Kind+"/"+event.InvolvedObject.Name)
			}
			slices.Sort(objects)
			if want := []string{"TalosMachine/" + machine, "Unit/held", "Unit/running"}; !slices.Equal(objects, want) {
				return fmt.Errorf("Events on %q, want %q", objects, want)
			}
			return nil
		})
	})
	t.Run("once", func(t *testing.T) {
		assert.NotContains(t, storedValues(t, dataDir, "/fieldplane.restored"), "/fieldplane.restored", "the mark is still there")
		env.Installation.Kill()
		ensureRunning(t)
		unit, err := units.Get(ctx, "running", metav1.GetOptions{})
		require.NoError(t, err)
		hold := unit.Status.Hold
		require.NotNil(t, hold)
		assert.Len(t, hold.Causes, 1)
		assert.Equal(t, episode, hold.Episode)
		stored, err := machines.Get(ctx, machine, metav1.GetOptions{})
		require.NoError(t, err)
		assert.True(t, ptr.Deref(stored.Spec.Approved, false), "the new approval was taken back")
	})
}

// setUnitState writes the state of a Unit with the server's identity.
func setUnitState(t *testing.T, namespace, name string, state physicalv1alpha1.UnitState, hold *physicalv1alpha1.UnitHold) {
	t.Helper()
	units := serverClient(t).PhysicalV1alpha1().Units(namespace)
	harness.Within(20*time.Second).NoError(t, func() error {
		unit, err := units.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		unit.Status.State = state
		unit.Status.Hold = hold
		unit.Status.LastTransitionTime = new(metav1.Now())
		_, err = units.UpdateStatus(t.Context(), unit, metav1.UpdateOptions{})
		return err
	})
}

// newestVersion returns the current resourceVersion of the store.
func newestVersion(t *testing.T, client versioned.Interface) int64 {
	t.Helper()
	list, err := client.PhysicalV1alpha1().ControlModules(metav1.NamespaceAll).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	version, err := strconv.ParseInt(list.ResourceVersion, 10, 64)
	require.NoError(t, err)
	return version
}

func filesIn(t *testing.T, dir string) []string {
	t.Helper()
	var files []string
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			name, _ := filepath.Rel(dir, path)
			files = append(files, fmt.Sprintf("%s %d", name, info.Size()))
		}
		return err
	}))
	return files
}

// Req: A-02
func TestSnapshotOfStoppedServer(t *testing.T) {
	testkit.Nightly(t, "TestRestoredStoreHoldsUnitsAndWithdrawsApprovals and pkg/etcd")
	ensureStopped(t)
	dataDir := env.Installation.DataDir()
	snapshot := filepath.Join(t.TempDir(), "snapshot.db")
	output, err := runProgram(t, "snapshot", "save", snapshot, "--data-dir="+dataDir)
	assert.Error(t, err, "no server runs")
	assert.Contains(t, output, "--offline", "no server runs")
	output, err = runProgram(t, "snapshot", "save", snapshot, "--offline", "--data-dir="+filepath.Join(t.TempDir(), "absent"))
	assert.Error(t, err, "there is no store")
	assert.Contains(t, output, "contains no store", "there is no store")
	output, err = runProgram(t, "snapshot", "save", snapshot, "--offline", "--data-dir="+dataDir)
	require.NoError(t, err, output)
	output, err = runProgram(t, "snapshot", "check", snapshot)
	require.NoError(t, err)
	assert.True(t, strings.HasPrefix(output, "Complete: "), "%v: %s", err, output)

	// The standard output contains only the snapshot.
	ensureRunning(t)
	piped := filepath.Join(t.TempDir(), "piped.db")
	file, err := os.Create(piped)
	require.NoError(t, err)
	command := exec.CommandContext(t.Context(), filepath.Join(env.BinDir, "fieldplane-apiserver"), "snapshot", "save", "-",
		"--data-dir="+dataDir)
	command.Stdout = file
	require.NoError(t, command.Run())
	require.NoError(t, file.Close())
	output, err = runProgram(t, "snapshot", "check", piped)
	assert.NoError(t, err, output)
}

// Req: A-02. With an external etcd, a restore is marked manually.
func TestSnapshotOfExternalEtcd(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	ensureStopped(t)
	endpoint := externalEtcd(t)
	journal := journalFlag(t)
	server := startServer(t, freePort(t), "--etcd-servers="+endpoint, journal)
	server.waitReady(t)
	client := directClient(t, server.address)
	_, err := client.PhysicalV1alpha1().Units(namespace).Create(t.Context(),
		&physicalv1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "held"}}, metav1.CreateOptions{})
	require.NoError(t, err)
	config := directConfig(t, server.address)
	config.Impersonate = env.ServerConfig().Impersonate
	own, err := versioned.NewForConfig(config)
	require.NoError(t, err)
	harness.Within(20*time.Second).NoError(t, func() error {
		unit, err := own.PhysicalV1alpha1().Units(namespace).Get(t.Context(), "held", metav1.GetOptions{})
		if err != nil {
			return err
		}
		unit.Status.State = physicalv1alpha1.UnitRunning
		_, err = own.PhysicalV1alpha1().Units(namespace).UpdateStatus(t.Context(), unit, metav1.UpdateOptions{})
		return err
	})
	snapshot := filepath.Join(t.TempDir(), "snapshot.db")
	output, err := runProgram(t, "snapshot", "save", snapshot, "--etcd-servers="+endpoint)
	require.NoError(t, err, output)
	server.Stop(t.Context(), 30*time.Second)

	output, err = runProgram(t, "snapshot", "mark", "--etcd-servers="+endpoint, journal)
	require.NoError(t, err)
	require.Contains(t, output, "Marked as restored", err)
	server = startServer(t, freePort(t), "--etcd-servers="+endpoint, journal)
	server.waitReady(t)
	client = directClient(t, server.address)
	harness.Within(40*time.Second).NoError(t, func() error {
		unit, err := client.PhysicalV1alpha1().Units(namespace).Get(t.Context(), "held", metav1.GetOptions{})
		if err != nil {
			return err
		}
		if hold := unit.Status.Hold; hold == nil || hold.Cause() != physicalv1alpha1.HoldCauseSystem {
			return fmt.Errorf("the Unit is %s, hold %+v", unit.Status.State, hold)
		}
		return nil
	})
}

// createApprovedMachine creates an approved machine and its cluster. The cluster is paused, so the server does not act on the approval.
func createApprovedMachine(t *testing.T, namespace, machine string) {
	t.Helper()
	client := env.Admin(t).TalosV1alpha1()
	create := metav1.CreateOptions{}
	_, err := client.TalosClusters(namespace).Create(t.Context(), &talosv1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Name: "cluster"},
		Spec: talosv1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://127.0.0.1:6443", SecretsRef: talosv1alpha1.SecretReference{Name: "bundle"},
			VersionContract: "v1.13", KubernetesVersion: "v1.36.0", Paused: true,
		},
	}, create)
	require.NoError(t, err)
	_, err = client.TalosMachines(namespace).Create(t.Context(), &talosv1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Name: machine},
		Spec: talosv1alpha1.TalosMachineSpec{
			ClusterRef: talosv1alpha1.ClusterReference{Name: "cluster"}, Identity: talosv1alpha1.MachineIdentity{UUID: machine},
			Role: talosv1alpha1.RoleWorker, Approved: new(true), Install: &talosv1alpha1.MachineInstall{Disk: "/dev/sda"},
		},
	}, create)
	require.NoError(t, err)
}
