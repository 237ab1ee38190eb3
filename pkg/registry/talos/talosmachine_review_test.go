package talos

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// errStored is the result of a write that has passed all checks.
var errStored = errors.New("stored")

// reviewedStore has one machine, whose review has the hash "current".
type reviewedStore struct {
	storage.Interface
	machine *talos.TalosMachine
	// result is the result of a write that has passed all checks. reviewError makes each review fail.
	result, reviewError error
	// reviewed, if set, gets the machine of each review.
	reviewed *talos.TalosMachine
}

func (s reviewedStore) GetRESTOptions(resource schema.GroupResource, _ runtime.Object) (generic.RESTOptions, error) {
	// A dry run copies its result with the codec.
	codec := serializer.NewCodecFactory(scheme()).LegacyCodec(talos.SchemeGroupVersion)
	return generic.RESTOptions{
		StorageConfig:  (&storagebackend.Config{Codec: codec}).ForResource(resource),
		ResourcePrefix: resource.Resource,
		Decorator: func(*storagebackend.ConfigForResource, string, generic.CacheKeyFunc, storage.ReverseKeyFunc, func() runtime.Object,
			func() runtime.Object, storage.AttrFunc, storage.IndexerFuncs, *cache.Indexers,
		) (storage.Interface, factory.DestroyFunc, error) {
			return s, func() {}, nil
		},
	}, nil
}

func (reviewedStore) Versioner() storage.Versioner { return storage.APIObjectVersioner{} }

func (s reviewedStore) Get(_ context.Context, key string, _ storage.GetOptions, into runtime.Object) error {
	if s.machine == nil {
		return storage.NewKeyNotFoundError(key, 0)
	}
	s.machine.DeepCopyInto(into.(*talos.TalosMachine))
	return nil
}

func (s reviewedStore) Create(context.Context, string, runtime.Object, runtime.Object, uint64) error {
	return s.result
}

func (s reviewedStore) GuaranteedUpdate(
	_ context.Context, _ string, _ runtime.Object, _ bool, _ *storage.Preconditions, update storage.UpdateFunc, _ runtime.Object,
) error {
	if _, _, err := update(s.machine.DeepCopy(), storage.ResponseMeta{}); err != nil {
		return err
	}
	return s.result
}

func (s reviewedStore) Review(_ context.Context, machine *talos.TalosMachine) (*talos.MachineReview, error) {
	if s.reviewed != nil {
		machine.DeepCopyInto(s.reviewed)
	}
	return &talos.MachineReview{
		Hash: "current", Blockers: []talos.ReviewWarning{{Message: "a blocker"}}, Warnings: []talos.ReviewWarning{{Message: "two\nlines"}},
	}, s.reviewError
}

func (s reviewedStore) serve(t *testing.T, path string) rest.Storage {
	group := object.NewGroup(scheme(), s, clocktesting.NewFakeClock(now))
	require.NoError(t, InstallMachines(group, MachineDependencies{Reviewer: s}))
	return group.Served[path]
}

func reviewedWorker(approved bool, version string) *talos.TalosMachine {
	return &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: uuid, ResourceVersion: version},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "c1"}, Identity: talos.MachineIdentity{UUID: uuid}, Endpoint: "192.0.2.1",
			Approved: &approved, Role: talos.RoleWorker, Install: &talos.MachineInstall{Disk: "/dev/sda"},
		},
	}
}

// Req: I-13, T-13
func TestSentReviewHashIsCheckedOnEveryPath(t *testing.T) {
	ctx := genericapirequest.WithNamespace(as("ada", "update", ""), "site-a")
	worker := reviewedWorker
	serve := func(path string, stored *talos.TalosMachine) rest.Storage {
		return reviewedStore{machine: stored, result: errStored}.serve(t, path)
	}
	update := func(path string, stored, sent *talos.TalosMachine) error {
		sent.ResourceVersion = stored.ResourceVersion
		_, _, err := serve(path, stored).(rest.Updater).Update(ctx, uuid, rest.DefaultUpdatedObjectInfo(sent),
			rest.ValidateAllObjectFunc, rest.ValidateAllObjectUpdateFunc, true, &metav1.UpdateOptions{})
		return err
	}
	for hash, accepted := range map[string]bool{"": true, "current": true, "previous": false} {
		sent := func(approved bool) *talos.TalosMachine {
			machine := worker(approved, "")
			machine.Status.Review = &talos.MachineReview{Hash: hash}
			return machine
		}
		relabeled := sent(true)
		relabeled.Spec.NodeLabels = map[string]string{"a": "b"}
		creater := serve("talosmachines", nil).(rest.Creater)
		_, created := creater.Create(ctx, sent(true), rest.ValidateAllObjectFunc, &metav1.CreateOptions{})
		for path, err := range map[string]error{
			"create":                        created,
			"create by apply":               update("talosmachines", &talos.TalosMachine{}, sent(true)),
			"main resource":                 update("talosmachines", worker(false, "1"), sent(true)),
			"change of an approved machine": update("talosmachines", worker(true, "1"), relabeled),
			"subresource":                   update("talosmachines/approval", worker(false, "1"), sent(true)),
		} {
			if accepted {
				assert.ErrorIs(t, err, errStored, "%s, hash %q", path, hash)
			} else {
				assert.True(t, apierrors.IsConflict(err), "%s: %v", path, err)
				assert.ErrorContains(t, err, "status.review.hash", path)
			}
		}
		assert.ErrorIs(t, update("talosmachines", worker(true, "1"), sent(true)), errStored, "unchanged approval, hash %q", hash)
		assert.ErrorIs(t, update("talosmachines", worker(true, "1"), sent(false)), errStored, "withdrawal, hash %q", hash)

		// A user without the verb approve can move a configured machine, and must not learn whether a hash is right.
		configured := inPhase(worker(true, "1"), talos.MachineRunning, true)
		moved := sent(true)
		moved.Spec.Endpoint = "192.0.2.2"
		assert.ErrorIs(t, update("talosmachines/endpoint", configured, moved), errStored, "endpoint, hash %q", hash)
	}
}

// Req: T-13, T-20
func TestOnlyDryRunOfApprovalReturnsReview(t *testing.T) {
	ctx := genericapirequest.WithNamespace(as("ada", "update", ""), "site-a")
	for _, tc := range []struct {
		path   string
		dryRun []string
		shown  bool
	}{
		{"talosmachines/approval", dryRun, true},
		{"talosmachines/approval", nil, false},
		{"talosmachines", dryRun, false},
	} {
		wiped := inPhase(reviewedWorker(false, "1"), talos.MachineRunning, true)
		wiped.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
		sent := reviewedWorker(true, "1")
		sent.Status.Review = &talos.MachineReview{Hash: "current"}
		store := reviewedStore{machine: wiped, reviewed: &talos.TalosMachine{}}
		response, _, err := store.serve(t, tc.path).(rest.Updater).Update(ctx, uuid, rest.DefaultUpdatedObjectInfo(sent),
			rest.ValidateAllObjectFunc, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{DryRun: tc.dryRun})
		require.NoError(t, err)
		assert.Equal(t, sent.Spec, store.reviewed.Spec, tc)
		assert.Equal(t, wiped.Status, store.reviewed.Status, "the review depends on the sent hash: %v", tc)

		review := response.(*talos.TalosMachine).Status.Review
		require.Equal(t, tc.shown, review != nil, tc)
		if tc.shown {
			assert.Equal(t, "current", review.Hash)
			require.NotNil(t, review.Renewal)
			assert.EqualValues(t, talos.ReasonBackInMaintenance, review.Renewal.Reason)
		}
	}
}

type approvalWarnings []string

func (w *approvalWarnings) AddWarning(_, text string) { *w = append(*w, text) }

// Req: T-13, T-20
func TestApprovalWithoutHashReturnsWarnings(t *testing.T) {
	type machine = *talos.TalosMachine
	const (
		main     = "talosmachines"
		approval = "talosmachines/approval"
		disk     = `/dev/sda (120 GB, serial number "D1")`
		summary  = "this approves a worker at 192.0.2.1, and erases " + disk
		wiped    = "nothing is sent to the machine: the machine is back in maintenance mode. " + talos.HowToRenew
		erased   = "nothing is sent to the machine: it was erased"
	)
	withProblems := func(first ...string) []string { return append(first, "a blocker", "two lines") }
	unchanged := func(machine) {}
	approve := func(m machine) { m.Spec.Approved = new(true) }
	approved := func(m machine) {
		approve(m)
		m.Status.Approval = approvalOf(t.Context(), noon, m)
	}
	running := func(m machine) {
		approved(m)
		m.Status.Configuration = &talos.MachineConfiguration{AppliedAt: &metav1.Time{}}
	}
	backInMaintenance := func(m machine) {
		running(m)
		m.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
	}
	lapsed := func(m machine) {
		m.Status.Conditions = []metav1.Condition{{Type: talos.ConditionApprovalLapsed, Status: "True", Message: "it was erased"}}
	}
	move := func(m machine) { m.Spec.Endpoint = "192.0.2.2" }
	label := func(m machine) { m.Spec.NodeLabels = map[string]string{"a": "b"} }
	for _, tc := range []struct {
		name, path    string
		stored, write func(machine)
		reviewError   error
		want          []string
	}{
		{name: "manifest", path: main, stored: unchanged, write: approve, want: withProblems(summary)},
		{name: "subresource", path: approval, stored: unchanged, write: approve, want: withProblems(summary)},
		{
			name: "hash", path: approval, stored: unchanged,
			write: func(m machine) { approve(m); m.Status.Review = &talos.MachineReview{Hash: "current"} },
		},
		{
			name: "failed review", path: main, stored: unchanged, write: approve, reviewError: errors.New("timeout"),
			want: []string{summary, "the approval was not checked for problems: timeout"},
		},
		{
			name: "unknown disks", path: main, stored: func(m machine) { m.Status.Hardware = nil }, write: approve,
			want: withProblems("this approves a worker at 192.0.2.1, and erases the one disk that matches spec.install"),
		},
		{name: "editor's write", path: main, stored: unchanged, write: move},
		{name: "repeated manifest", path: main, stored: approved, write: unchanged},
		{name: "repeated approval", path: approval, stored: approved, write: unchanged},
		{name: "withdrawal", path: main, stored: approved, write: func(m machine) { m.Spec.Approved = new(false) }},
		{
			name: "endpoint before the installation", path: "talosmachines/endpoint", stored: approved, write: move,
			want: withProblems("this approves a worker at 192.0.2.2, and erases " + disk),
		},
		{name: "endpoint of a running machine", path: "talosmachines/endpoint", stored: running, write: move},
		{name: "label of a running machine", path: main, stored: running, write: label},
		{
			name: "adoption", path: main, stored: unchanged,
			write: func(m machine) { approve(m); m.Spec.Trust = &talos.MachineTrust{Mode: talos.TrustAdopt} },
		},
		{
			name: "host name of a running machine", path: main, stored: running,
			write: func(m machine) { m.Spec.Network = &talos.MachineNetwork{Hostname: "mixer-1"} },
			want:  withProblems("this approves a worker at 192.0.2.1, and keeps the installed Talos"),
		},
		{
			name: "changed disk", path: main, write: label,
			stored: func(m machine) { approved(m); m.Status.Hardware.Disks[0].Serial = "D2" },
			want: withProblems("nothing is sent to the machine: spec.install matches another disk than at the approval: "+
				`/dev/sda (120 GB, serial number "D2"), not `+disk+". "+talos.HowToRenew, summary),
		},
		{name: "wiped, repeated manifest", path: main, stored: backInMaintenance, write: unchanged},
		{name: "wiped, repeated approval", path: approval, stored: backInMaintenance, write: unchanged, want: []string{wiped}},
		{name: "erased, first manifest", path: main, stored: lapsed, write: approve, want: []string{erased}},
		{name: "erased, repeated manifest", path: main, stored: func(m machine) { lapsed(m); approve(m) }, write: unchanged},
	} {
		t.Run(tc.name, func(t *testing.T) {
			stored := reviewedWorker(false, "1")
			stored.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{{Path: "/dev/sda", SizeBytes: 120e9, Serial: "D1"}}}
			tc.stored(stored)
			sent := stored.DeepCopy()
			tc.write(sent)
			var got approvalWarnings
			ctx := warning.WithWarningRecorder(genericapirequest.WithNamespace(as("ada", "update", ""), "site-a"), &got)
			store := reviewedStore{machine: stored, reviewError: tc.reviewError}.serve(t, tc.path)
			_, _, err := store.(rest.Updater).Update(ctx, uuid, rest.DefaultUpdatedObjectInfo(sent),
				rest.ValidateAllObjectFunc, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{})
			require.NoError(t, err)
			assert.Equal(t, tc.want, []string(got))
		})
	}
}

// Req: T-13, T-20
func TestMachineCreatedAsApprovedReturnsWarnings(t *testing.T) {
	var got approvalWarnings
	ctx := warning.WithWarningRecorder(genericapirequest.WithNamespace(as("ada", "create", ""), "site-a"), &got)
	store := reviewedStore{}.serve(t, "talosmachines").(rest.Creater)
	_, err := store.Create(ctx, reviewedWorker(true, ""), rest.ValidateAllObjectFunc, &metav1.CreateOptions{})
	require.NoError(t, err)
	const summary = "this approves a worker at 192.0.2.1, and erases the one disk that matches spec.install"
	assert.Equal(t, approvalWarnings{summary, "a blocker", "two lines"}, got)
}
