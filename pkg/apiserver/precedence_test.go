package apiserver

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	"github.com/fieldplane/fieldplane/pkg/registry/precedence"
	"github.com/fieldplane/fieldplane/pkg/registry/recording"
)

// startReplicas returns the stores of two replicas that share an etcd with the running Unit site/mixer.
func startReplicas(t *testing.T) (leader, other map[string]rest.Storage) {
	t.Helper()
	scheme := NewScheme()
	options, endpoint := startStore(t, scheme)
	start := func() map[string]rest.Storage {
		client, err := etcd.Endpoints{Servers: []string{endpoint}}.Dial()
		require.NoError(t, err)
		order := precedence.New(client, "/reserved")
		var running sync.WaitGroup
		running.Go(func() { order.Run(client.Ctx()) })
		stores := object.NewGroup(scheme, precedence.Stores{RESTOptionsGetter: options, Order: order}, clock.RealClock{})
		require.NoError(t, physicalregistry.InstallUnits(stores, physicalregistry.Plant{}, nil, recording.Logged{}))
		t.Cleanup(func() {
			stores.Served["units"].Destroy()
			client.Close()
			running.Wait()
		})
		return stores.Served
	}
	leader = start()
	mixer := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}}
	scheme.Default(mixer)
	ctx := asUser(t.Context(), LoopbackUser)
	_, err := leader["units"].(rest.Creater).Create(ctx, mixer, nil, &metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = leader["units/status"].(*object.Subresource).ChangeStatus(ctx, "mixer", nil, func(obj runtime.Object) error {
		obj.(*v1alpha1.Unit).Status.State = v1alpha1.UnitRunning
		return nil
	})
	require.NoError(t, err)
	return leader, start()
}

func asUser(ctx context.Context, name string) context.Context {
	ctx = request.WithUser(request.WithNamespace(ctx, "site"), &user.DefaultInfo{Name: name})
	return request.WithRequestInfo(ctx, &request.RequestInfo{APIGroup: v1alpha1.GroupName, APIVersion: v1alpha1.SchemeGroupVersion.Version})
}

func readMixer(t *testing.T, replica map[string]rest.Storage) *v1alpha1.Unit {
	t.Helper()
	unit, err := replica["units"].(rest.Getter).Get(asUser(t.Context(), LoopbackUser), "mixer", &metav1.GetOptions{})
	require.NoError(t, err)
	return unit.(*v1alpha1.Unit)
}

// Req: I-15
func TestEditsOnOtherReplicasCannotStarveControllers(t *testing.T) {
	t.Parallel()
	leader, other := startReplicas(t)
	ctx, cancel := context.WithCancel(asUser(t.Context(), "editor"))
	var editing sync.WaitGroup
	defer editing.Wait()
	defer cancel()
	for range 10 {
		editing.Go(func() {
			for ctx.Err() == nil {
				_, _ = object.Change(ctx, other["units"].(rest.Updater), "mixer", "", nil, func(obj runtime.Object) error {
					unit := obj.(*v1alpha1.Unit)
					unit.Spec.NodeSelector = map[string]string{"zone": fmt.Sprint(unit.Generation)}
					return nil
				})
			}
		})
	}
	require.Eventually(t, func() bool { return readMixer(t, leader).Generation > 10 }, time.Minute, 10*time.Millisecond)

	for conflicts := 0; ; conflicts++ {
		require.Less(t, conflicts, 50)
		unit := readMixer(t, leader)
		time.Sleep(100 * time.Millisecond) // The controller decides slowly.
		unit.Status.State = v1alpha1.UnitHolding
		stored, _, err := leader["units/status"].(rest.Updater).Update(asUser(t.Context(), LoopbackUser), "mixer",
			rest.DefaultUpdatedObjectInfo(unit), nil, nil, false, &metav1.UpdateOptions{})
		if !apierrors.IsConflict(err) {
			require.NoError(t, err)
			assert.Equal(t, unit.Spec, stored.(*v1alpha1.Unit).Spec, "the spec of the decision")
			return
		}
	}
}

// Req: I-15
func TestHoldPassesHangingEditOfSameUser(t *testing.T) {
	t.Parallel()
	leader, _ := startReplicas(t)
	ctx, cancel := context.WithCancel(asUser(t.Context(), "alice"))
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cancel()
	hanging, hangs := context.WithCancel(ctx)
	defer hangs()
	writing.Go(func() {
		_, _ = object.Change(ctx, leader["units"].(rest.Updater), "mixer", "", nil, func(runtime.Object) error {
			hangs()
			<-ctx.Done()
			return ctx.Err()
		})
	})
	<-hanging.Done()
	writing.Go(func() {
		hold := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold}}
		_, _ = leader["units/command"].(rest.NamedCreater).Create(ctx, "mixer", hold, rest.ValidateAllObjectFunc, &metav1.CreateOptions{})
	})
	require.Eventually(t, func() bool { return readMixer(t, leader).Status.LastCommand != nil }, time.Minute, 10*time.Millisecond)
}
