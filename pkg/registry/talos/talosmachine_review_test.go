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
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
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
}

func (s reviewedStore) GetRESTOptions(resource schema.GroupResource, _ runtime.Object) (generic.RESTOptions, error) {
	return generic.RESTOptions{
		StorageConfig:  (&storagebackend.Config{}).ForResource(resource),
		ResourcePrefix: resource.Resource,
		Decorator: func(*storagebackend.ConfigForResource, string, func(runtime.Object) (string, error), func() runtime.Object,
			func() runtime.Object, storage.AttrFunc, storage.IndexerFuncs, *cache.Indexers,
		) (storage.Interface, factory.DestroyFunc, error) {
			return s, func() {}, nil
		},
	}, nil
}

func (reviewedStore) Versioner() storage.Versioner { return storage.APIObjectVersioner{} }

func (reviewedStore) Create(context.Context, string, runtime.Object, runtime.Object, uint64) error {
	return errStored
}

func (s reviewedStore) GuaranteedUpdate(
	_ context.Context, _ string, _ runtime.Object, _ bool, _ *storage.Preconditions, update storage.UpdateFunc, _ runtime.Object,
) error {
	if _, _, err := update(s.machine.DeepCopy(), storage.ResponseMeta{}); err != nil {
		return err
	}
	return errStored
}

func (reviewedStore) Review(context.Context, *talos.TalosMachine) (*talos.MachineReview, error) {
	return &talos.MachineReview{Hash: "current"}, nil
}

// Req: I-13, T-13
func TestSentReviewHashIsCheckedOnEveryPath(t *testing.T) {
	ctx := genericapirequest.WithNamespace(as("ada", "update", ""), "site-a")
	worker := func(approved bool, version string) *talos.TalosMachine {
		return &talos.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: uuid, ResourceVersion: version},
			Spec: talos.TalosMachineSpec{
				ClusterRef: talos.ClusterReference{Name: "c1"}, Identity: talos.MachineIdentity{UUID: uuid},
				Approved: &approved, Role: talos.RoleWorker, Install: &talos.MachineInstall{Disk: "/dev/sda"},
			},
		}
	}
	serve := func(path string, stored *talos.TalosMachine) rest.Storage {
		store := reviewedStore{machine: stored}
		group := object.NewGroup(scheme(), store, clocktesting.NewFakeClock(now))
		require.NoError(t, InstallMachines(group, MachineDependencies{Reviewer: store}))
		return group.Served[path]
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
	}
}
