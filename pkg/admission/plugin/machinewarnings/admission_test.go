package machinewarnings

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const (
	namespace   = admissiontest.Namespace
	machineName = "4c4c4544-0042-3510-8051-b4c04f4b4c32"
)

func approved() *talos.TalosMachine {
	return &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Name: machineName, Namespace: namespace},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "c1"}, Identity: talos.MachineIdentity{UUID: machineName},
			Approved: new(true), Role: talos.RoleWorker, Network: &talos.MachineNetwork{Hostname: "w1"},
		},
	}
}

// warnedUser writes through the MachineWarnings plugin, and is its planner.
type warnedUser struct {
	plugin      *Plugin
	permissions admissiontest.Authorizer
	name        string
	manager     string
	plan        func(context.Context) (talos.UpgradePlanStatus, error)
	planned     []*talos.TalosCluster
}

func newWarnedUser(objects ...runtime.Object) *warnedUser {
	u := &warnedUser{name: "ada", manager: "kubectl-patch", permissions: admissiontest.Authorizer{Decision: authorizer.DecisionAllow}}
	u.plan = func(context.Context) (talos.UpgradePlanStatus, error) { return talos.UpgradePlanStatus{}, nil }
	u.plugin = New(&u.permissions, request.NewServerIdentity(admissiontest.Loopback), fake.NewSimpleClientset(objects...), u)
	return u
}

func (u *warnedUser) PlanUpgrade(
	ctx context.Context, cluster *talos.TalosCluster, _ talos.UpgradePlanSpec,
) (talos.UpgradePlanStatus, error) {
	u.planned = append(u.planned, cluster)
	return u.plan(ctx)
}

// write returns the warnings of a request. It runs admission twice, as the library does after a conflict, and drops repeated warnings.
func (u *warnedUser) write(t *testing.T, stored, object runtime.Object) []string {
	t.Helper()
	resource := talos.Resource("talosmachines")
	name := machineName
	if cluster, ok := object.(*talos.TalosCluster); ok {
		resource = talos.Resource("talosclusters")
		name = cluster.Name
	}
	if stored != nil && !equality.Semantic.DeepEqual(stored, object) {
		object.(metav1.Object).SetGeneration(stored.(metav1.Object).GetGeneration() + 1)
	}
	attributes := admission.NewAttributesRecord(object, stored, schema.GroupVersionKind{}, namespace, name,
		resource.WithVersion("v1alpha1"), "", admission.Update, &metav1.UpdateOptions{FieldManager: u.manager}, false,
		&user.DefaultInfo{Name: u.name})
	var got admissiontest.Warnings
	ctx := warning.WithWarningRecorder(t.Context(), &got)
	require.NoError(t, u.plugin.Validate(ctx, attributes, nil))
	first := got
	require.NoError(t, u.plugin.Validate(ctx, attributes, nil))
	assert.Subset(t, first, got)
	return first
}

func runningCluster() *talos.TalosCluster {
	return &talos.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c1"}, Spec: talos.TalosClusterSpec{KubernetesVersion: "v1.35.1"},
	}
}

func toVersions(cluster *talos.TalosCluster, talosVersion, kubernetesVersion string) *talos.TalosCluster {
	upgraded := cluster.DeepCopy()
	upgraded.Spec.Upgrade.TalosVersion = talosVersion
	upgraded.Spec.KubernetesVersion = kubernetesVersion
	return upgraded
}

// Req: T-04
func TestNewMachineWithPlaceholderUUIDWarns(t *testing.T) {
	for uuid, want := range map[string][]string{
		"03000200-0400-0500-0006-000700080009": {placeholderWarning},
		"4c4c4544-0042-3510-8051-b4c04f4b4c32": nil,
	} {
		machine := &talos.TalosMachine{Spec: talos.TalosMachineSpec{Identity: talos.MachineIdentity{UUID: uuid}}}
		assert.Equal(t, want, newWarnedUser().write(t, nil, machine))
		assert.Empty(t, newWarnedUser().write(t, machine, machine))
	}
}

// Req: A-14, T-13
func TestMachineEditsWarnOfHarm(t *testing.T) {
	withdraw := func(spec *talos.TalosMachineSpec) { spec.Approved = new(false) }
	accept := func(drift string) func(*talos.TalosMachineSpec) {
		return func(spec *talos.TalosMachineSpec) { spec.AcceptedDrift = drift }
	}
	wiped := admissiontest.Sent(approved(), true)
	wiped.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
	drifted := admissiontest.Sent(approved(), true)
	drifted.Status.Drift = "d1"
	for name, test := range map[string]struct {
		stored *talos.TalosMachine
		edit   func(*talos.TalosMachineSpec)
		want   string
	}{
		"withdrawal of a running machine": {admissiontest.Sent(approved(), true), withdraw, "machine erase"},
		"withdrawal during the sending":   {admissiontest.Sent(approved(), false), withdraw, "has begun to send"},
		"withdrawal before the sending":   {approved(), withdraw, ""},
		"withdrawal of a wiped machine":   {wiped, withdraw, "etcd member stay"},
		"accepted drift":                  {drifted, accept("d1"), "overwrites"},
		"outdated drift":                  {drifted, accept("d0"), ""},
	} {
		u := newWarnedUser()
		edited := admissiontest.With(test.stored.DeepCopy(), test.edit)
		got := strings.Join(u.write(t, test.stored, edited), "\n")
		assert.Contains(t, got, test.want, name)
		assert.Equal(t, test.want == "", got == "", "%s: %s", name, got)
		assert.Empty(t, u.write(t, edited, edited), "%s, repeated", name)
		u.name = admissiontest.Loopback
		assert.Empty(t, u.write(t, test.stored, edited), "%s, by the server", name)
	}
}

// Req: A-14, L-01
func TestResumeWarnsOfWhatIsRepeated(t *testing.T) {
	failed := &talos.UpgradeProgress{Phase: talos.UpgradeFailed, Version: "v1.13.9"}
	for name, test := range map[string]struct {
		status talos.TalosClusterStatus
		want   string
	}{
		"Talos":              {talos.TalosClusterStatus{Upgrade: &talos.ClusterUpgradeStatus{Talos: failed}}, "failed step"},
		"Kubernetes":         {talos.TalosClusterStatus{Upgrade: &talos.ClusterUpgradeStatus{Kubernetes: failed}}, "failed step"},
		"rollback":           {talos.TalosClusterStatus{UnverifiedChange: &talos.UnverifiedChange{RolledBack: true}}, "rolled back"},
		"abandoned change":   {talos.TalosClusterStatus{UnverifiedChange: &talos.UnverifiedChange{}}, "next machine"},
		"change in progress": {talos.TalosClusterStatus{UnverifiedChange: &talos.UnverifiedChange{}, Lock: &talos.ClusterLock{}}, ""},
		"no failure":         {},
	} {
		u := newWarnedUser()
		resumed := runningCluster()
		resumed.Status = test.status
		paused := resumed.DeepCopy()
		paused.Spec.Upgrade.PauseBeforeNextMachine = true
		got := strings.Join(u.write(t, paused, resumed), "\n")
		assert.Contains(t, got, test.want, name)
		assert.Equal(t, test.want == "", got == "", "%s: %s", name, got)
		assert.Empty(t, u.write(t, resumed, resumed), "%s, repeated", name)
		assert.Empty(t, u.write(t, resumed, paused), "%s, pause", name)
	}
}

// Req: A-14, L-01
func TestNewVersionReturnsTheFindingsOfItsPlan(t *testing.T) {
	u := newWarnedUser(admissiontest.Sent(approved(), true))
	u.plan = func(context.Context) (talos.UpgradePlanStatus, error) {
		return talos.UpgradePlanStatus{
			Machines: []talos.PlannedMachine{
				{Name: machineName, Assessment: talos.Assessment{Blockers: []talos.Blocker{{Message: "about the quorum"}}}},
				{Name: "other"},
			},
			Kubernetes: &talos.KubernetesPlan{Manifests: []string{"Deployment coredns"}, PinnedImages: []string{"kube-proxy:v1.34.0"}},
			Blockers:   []talos.Blocker{{Message: "a flag is removed"}},
			Warnings: []talos.Blocker{
				{Reason: talos.WarningTalosChanges, Message: "a port moves"},
				{Reason: talos.ReasonWindowClosed, Message: "the window opens on Sunday"},
				{Reason: talos.ReasonUpgradePaused, Message: "upgrades are paused"},
			},
		}, nil
	}
	stored := runningCluster()
	upgraded := toVersions(stored, "v1.13.9", "v1.36.2")
	upgraded.Spec.Paused = true
	golden.Record(t, strings.Join(u.write(t, stored, upgraded), "\n"))
	require.Len(t, u.planned, 1)
	assert.Equal(t, talos.TalosClusterSpec{KubernetesVersion: "v1.35.1", Paused: true}, u.planned[0].Spec)
	assert.Equal(t, []string{"ada create talosclusters.talos.fieldplane.dev/upgradeplan site-a/c1"}, u.permissions.Asked)

	assert.Empty(t, u.write(t, upgraded, upgraded), "the repeated write")
	assert.Empty(t, u.write(t, upgraded, toVersions(upgraded, "", "v1.36.2")), "the end of Talos upgrades")
	assert.Empty(t, u.write(t, nil, upgraded), "a new cluster")
	assert.Len(t, u.planned, 1)
	assert.Empty(t, newWarnedUser(approved()).write(t, stored, upgraded), "no machine runs")
}

// Req: L-01
func TestPlannedRequestIsForgottenWhenItEnds(t *testing.T) {
	u := newWarnedUser(admissiontest.Sent(approved(), true))
	stored := toVersions(runningCluster(), "v1.13.8", "v1.35.1")
	// The request ends with the context of this test.
	synctest.Test(t, func(t *testing.T) { u.write(t, stored, toVersions(stored, "v1.13.9", "v1.35.1")) })
	require.Len(t, u.planned, 1)
	for ctx := range u.plugin.planned.Range {
		t.Errorf("the plugin remembers %v", ctx)
	}
}

// Req: L-01
func TestWarningsOfALargeUpgradeAreBounded(t *testing.T) {
	u := newWarnedUser(admissiontest.Sent(approved(), true))
	blocked := talos.PlannedMachine{Name: machineName, Assessment: talos.Assessment{Blockers: make([]talos.Blocker, 64)}}
	u.plan = func(context.Context) (talos.UpgradePlanStatus, error) {
		return talos.UpgradePlanStatus{Machines: slices.Repeat([]talos.PlannedMachine{blocked}, 100)}, nil
	}
	got := u.write(t, runningCluster(), toVersions(runningCluster(), "v1.13.9", "v1.35.1"))
	require.Len(t, got, 12)
	assert.Contains(t, got[1], "and 54 more")
	assert.Contains(t, got[11], "and 80 more")
}

// Req: L-01
func TestOnlyNewMinorKubernetesIsFinal(t *testing.T) {
	u := newWarnedUser(admissiontest.Sent(approved(), true))
	stored := runningCluster()
	assert.Empty(t, u.write(t, stored, toVersions(stored, "", "v1.35.2")))
	assert.Empty(t, u.write(t, stored, toVersions(stored, "", "v1.34.2")))
	stored.Status.Backup = &talos.BackupStatus{SucceededAt: &metav1.Time{}}
	got := u.write(t, stored, toVersions(stored, "", "v1.36.2"))
	require.Len(t, got, 1)
	assert.NotContains(t, got[0], "backup")
}

// Req: A-14, L-01
func TestUpgradeWithoutPlanPassesWithAWarning(t *testing.T) {
	for name, plan := range map[string]func(context.Context) (talos.UpgradePlanStatus, error){
		"error": func(context.Context) (talos.UpgradePlanStatus, error) {
			return talos.UpgradePlanStatus{}, errors.New("no bundle")
		},
		"silent machines": func(ctx context.Context) (talos.UpgradePlanStatus, error) {
			<-ctx.Done()
			return talos.UpgradePlanStatus{Blockers: []talos.Blocker{{Message: "unreachable"}}}, nil
		},
		"no permission": nil,
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			synctest.Test(t, func(t *testing.T) {
				u := newWarnedUser(admissiontest.Sent(approved(), true))
				if u.plan = plan; plan == nil {
					u.permissions.Decision = authorizer.DecisionDeny
				}
				started := time.Now()
				got = u.write(t, runningCluster(), toVersions(runningCluster(), "v1.13.9", "v1.36.2"))
				assert.LessOrEqual(t, time.Since(started), maxPlanTime)
				assert.Equal(t, plan == nil, len(u.planned) == 0)
			})
			golden.Record(t, strings.Join(got, "\n"))
		})
	}
}

// Req: L-06, L-07
func TestRemovalNamesControllersThatTheUserMayList(t *testing.T) {
	machine := admissiontest.Sent(approved(), true)
	objects := []runtime.Object{machine}
	for name, spec := range map[string]physical.ControllerSpec{
		"by-machine": {MachineRef: &physical.MachineReference{Name: machineName}},
		"by-node":    {NodeName: "w1"},
		"elsewhere":  {NodeName: "w2"},
		"anywhere":   {},
	} {
		objects = append(objects, &physical.Controller{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: spec})
	}
	u := newWarnedUser(objects...)
	golden.Record(t, strings.Join(u.write(t, nil, &talos.RemovalRequest{}), "\n"))
	assert.Contains(t, u.permissions.Asked, "ada list controllers.physical.fieldplane.dev/ site-a/")
	u.permissions.Decision = authorizer.DecisionDeny
	assert.Equal(t, []string{machinerisk.OfUnknownControllers}, u.write(t, nil, &talos.RemovalRequest{}))

	machine.Status.Operation = &talos.MachineOperation{Type: talos.OperationReset, Step: talos.StepWaiting}
	assert.Empty(t, newWarnedUser(objects...).write(t, nil, &talos.RemovalRequest{}), "the repeated request")
}

// Req
func TestEditAgainstTheManifestWarns(t *testing.T) {
	clientSide := metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: `{"spec":{"approved":true}}`}}
	serverSide := metav1.ObjectMeta{ManagedFields: []metav1.ManagedFieldsEntry{{
		Manager: "flux", Operation: metav1.ManagedFieldsOperationApply, FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:approved":{}}}`),
	}}}
	for name, test := range map[string]struct {
		applied          metav1.ObjectMeta
		from, to         bool
		manager, applies string
		warns            bool
	}{
		"patch after a client-side apply": {applied: clientSide, from: true, warns: true},
		"patch after a server-side apply": {applied: serverSide, from: true, warns: true},
		"the same manifest again":         {applied: clientSide, to: true},
		"changed client-side manifest":    {applied: clientSide, from: true, applies: `{"spec":{"approved":false}}`},
		"changed server-side manifest":    {applied: serverSide, from: true, manager: "flux"},
		"patch that changes nothing":      {applied: serverSide, from: true, to: true},
	} {
		stored := admissiontest.With(approved(), func(spec *talos.TalosMachineSpec) { spec.Approved = &test.from })
		stored.ObjectMeta = test.applied
		edited := admissiontest.With(stored.DeepCopy(), func(spec *talos.TalosMachineSpec) { spec.Approved = &test.to })
		if test.applies != "" {
			edited.Annotations[corev1.LastAppliedConfigAnnotation] = test.applies
		}
		u := newWarnedUser()
		u.manager = test.manager
		assert.Equal(t, test.warns, strings.Contains(strings.Join(u.write(t, stored, edited), "\n"), "sets spec.approved"), name)
	}
}
