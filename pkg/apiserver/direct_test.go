package apiserver

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/registry/rest"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
)

// refuseAborted is an admission plugin that refuses the state Aborted from the server.
type refuseAborted struct{ *admission.Handler }

func (refuseAborted) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	aborted := a.GetObject().(*v1alpha1.Unit).Status.State == v1alpha1.UnitAborted
	if aborted && a.GetUserInfo().GetName() == LoopbackUser && a.GetSubresource() == "status" {
		return admission.NewForbidden(a, errors.New("aborted"))
	}
	return nil
}

// directFixture has a real store with the Unit site/mixer.
type directFixture struct {
	units physicalclient.UnitInterface
	store rest.StandardStorage
	// mixer is the Unit as an informer has it.
	mixer  *v1alpha1.Unit
	events watch.Interface
}

// startStore starts an etcd, and returns the options for its stores and its endpoint.
func startStore(t testing.TB, scheme *runtime.Scheme) (options generic.RESTOptionsGetter, endpoint string) {
	t.Helper()
	server, err := etcd.Start(t.Context(), etcd.Options{DataDir: filepath.Join(t.TempDir(), "store")})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, server.Close(context.Background())) })
	config := storagebackend.NewDefaultConfig(EtcdPrefix, nil)
	config.Transport.ServerList = []string{server.Endpoint()}
	factory := NewStorageFactory(*config, StorageMediaType, scheme, serializer.NewCodecFactory(scheme))
	return genericoptions.NewEtcdOptions(config).CreateRESTOptionsGetter(factory, nil), server.Endpoint()
}

func newDirectFixture(t testing.TB) directFixture {
	t.Helper()
	scheme := NewScheme()
	options, _ := startStore(t, scheme)
	stores := object.NewGroup(scheme, options, clock.RealClock{})
	require.NoError(t, physicalregistry.InstallUnits(stores, physicalregistry.Plant{}, nil, nil))
	client := &directClient{Interface: fake.NewSimpleClientset(), stores: stores, admission: refuseAborted{}}
	f := directFixture{units: client.PhysicalV1alpha1().Units("site"), store: stores.Served["units"].(rest.StandardStorage)}
	t.Cleanup(f.store.Destroy)

	ctx := request.WithRequestInfo(request.WithNamespace(t.Context(), "site"),
		&request.RequestInfo{APIGroup: v1alpha1.GroupName, APIVersion: v1alpha1.SchemeGroupVersion.Version})
	created := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{
		Name: "mixer", Labels: map[string]string{"line": "1"},
		ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "alice", Operation: metav1.ManagedFieldsOperationApply}},
	}}
	scheme.Default(created)
	_, err := f.store.Create(ctx, created, nil, &metav1.CreateOptions{})
	require.NoError(t, err)
	// The store refuses watches until its cache is filled.
	require.Eventually(t, func() bool {
		f.events, err = f.units.Watch(t.Context(), metav1.ListOptions{})
		return err == nil
	}, time.Minute, 10*time.Millisecond)
	t.Cleanup(f.events.Stop)
	f.mixer = f.next(t)
	f.mixer.ManagedFields = nil
	return f
}

func (f directFixture) next(t testing.TB) *v1alpha1.Unit {
	t.Helper()
	event := <-f.events.ResultChan()
	require.IsType(t, &v1alpha1.Unit{}, event.Object)
	return event.Object.(*v1alpha1.Unit)
}

// Req: A-05
func TestDirectClientKeepsRulesOfAPI(t *testing.T) {
	t.Parallel()
	f := newDirectFixture(t)
	for name, test := range map[string]struct {
		change func(*v1alpha1.Unit)
		is     func(error) bool
	}{
		"previous version":     {func(u *v1alpha1.Unit) { u.ResourceVersion = "1" }, apierrors.IsConflict},
		"no version":           {func(u *v1alpha1.Unit) { u.ResourceVersion = "" }, apierrors.IsInvalid},
		"another UID":          {func(u *v1alpha1.Unit) { u.UID = "other" }, apierrors.IsConflict},
		"another name":         {func(u *v1alpha1.Unit) { u.Name = "other" }, apierrors.IsNotFound},
		"another namespace":    {func(u *v1alpha1.Unit) { u.Namespace = "other" }, apierrors.IsBadRequest},
		"generated validation": {func(u *v1alpha1.Unit) { u.Status.State = "Asleep" }, apierrors.IsInvalid},
		"own validation":       {func(u *v1alpha1.Unit) { u.Status.Conditions[0].Reason = "no reason" }, apierrors.IsInvalid},
		"admission":            {func(u *v1alpha1.Unit) { u.Status.State = v1alpha1.UnitAborted }, apierrors.IsForbidden},
	} {
		sent := f.mixer.DeepCopy()
		test.change(sent)
		_, err := f.units.UpdateStatus(t.Context(), sent, metav1.UpdateOptions{})
		assert.True(t, test.is(err), "%s: %v", name, err)
	}

	sent := f.mixer.DeepCopy()
	sent.Labels["line"] = "2"
	sent.Spec.NodeSelector = map[string]string{"zone": "b"}
	sent.Status.State = v1alpha1.UnitRunning
	unchanged := sent.DeepCopy()
	stored, err := f.units.UpdateStatus(t.Context(), sent, metav1.UpdateOptions{})
	require.NoError(t, err)
	assert.Equal(t, unchanged, sent, "the caller's object")
	assert.Equal(t, v1alpha1.UnitRunning, stored.Status.State)
	assert.Equal(t, f.mixer.Spec, stored.Spec)
	assert.Equal(t, f.mixer.Labels, stored.Labels)
	require.Len(t, stored.ManagedFields, 1)
	assert.Equal(t, "alice", stored.ManagedFields[0].Manager)
	event := f.next(t)
	assert.Equal(t, stored, event)

	// A change of these objects must not reach the cache of the store.
	want := stored.DeepCopy()
	for _, own := range []*v1alpha1.Unit{sent, stored, event} {
		own.Labels["line"] = "changed"
		own.Status.Conditions[0].Message = "changed"
	}
	f.events.Stop()
	_, open := <-f.events.ResultChan()
	assert.False(t, open, "the watch after Stop")
	f.events, err = f.units.Watch(t.Context(), metav1.ListOptions{ResourceVersion: "0"})
	require.NoError(t, err)
	defer f.events.Stop()
	assert.Equal(t, want, f.next(t))
}
