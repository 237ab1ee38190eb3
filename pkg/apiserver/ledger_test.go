package apiserver

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// charges sums up what a namespace is charged.
type charges struct{ memory, history atomic.Int64 }

func (c *charges) charge(_ string, memory, history int64) {
	c.memory.Add(memory)
	c.history.Add(history)
}

func (c *charges) await(t *testing.T, memory, history int64) {
	t.Helper()
	testkit.Within(time.Minute).Until(t, func() string {
		return testkit.Unless(c.memory.Load() == memory && c.history.Load() == history,
			"have %d and %d bytes, want %d and %d", c.memory.Load(), c.history.Load(), memory, history)
	})
}

func moduleRequest(t *testing.T) context.Context {
	return request.WithRequestInfo(request.WithNamespace(t.Context(), "site"), &request.RequestInfo{
		IsResourceRequest: true, APIGroup: v1alpha1.GroupName, APIVersion: "v1alpha1", Resource: "iomodules",
	})
}

// Req: I-15. After random writes, a namespace is charged for its stored objects, and for each replaced version.
func TestStoredWritesAreCharged(t *testing.T) {
	var charged charges
	modules, _ := openModules(t, func(caches *watchCaches) { caches.charge = charged.charge })
	ctx := moduleRequest(t)
	testkit.Within(time.Minute).Until(t, func() string { return testkit.Unless(modules.ReadinessCheck() == nil, "not ready") })
	random := rand.New(rand.NewPCG(1, 2))
	stored := map[string]*v1alpha1.IOModule{}
	var history int64
	for i := range 60 {
		name := fmt.Sprint("meter-", random.IntN(4))
		previous := stored[name]
		switch action := random.IntN(3); {
		case previous == nil:
			module := newMeter()
			module.Name = name
			created, err := modules.Create(ctx, module, nil, &metav1.CreateOptions{})
			require.NoError(t, err)
			stored[name] = created.(*v1alpha1.IOModule)
		case action == 0:
			_, _, err := modules.Delete(ctx, name, rest.ValidateAllObjectFunc, &metav1.DeleteOptions{})
			require.NoError(t, err)
			delete(stored, name)
			history += admission.MemoryOf(previous)
		default:
			edited := previous.DeepCopy()
			edited.Annotations = map[string]string{"text": fmt.Sprint(i, strings.Repeat("x", random.IntN(10_000)))}
			replaced := admission.MemoryOf(previous) / admission.DecodedFactor
			if action == 1 {
				edited.Spec.Channels[0].EngineeringUnit = fmt.Sprint(i)
				replaced = admission.MemoryOf(previous)
			}
			updated, _, err := modules.Update(ctx, name, rest.DefaultUpdatedObjectInfo(edited), nil, nil, false, &metav1.UpdateOptions{})
			require.NoError(t, err)
			stored[name] = updated.(*v1alpha1.IOModule)
			history += replaced
		}
		var memory int64
		for _, module := range stored {
			memory += admission.MemoryOf(module)
		}
		charged.await(t, memory, history)
	}
}

// Req: I-15. The watch cache drops its history, loses no write, and charges each object once.
func TestLargeHistoryEmptiesTheWatchCache(t *testing.T) {
	var charged charges
	modules, _ := openModules(t, func(caches *watchCaches) {
		caches.charge = charged.charge
		caches.maxHistory = func() int64 { return 250 << 10 }
	})
	ctx := moduleRequest(t)
	testkit.Within(time.Minute).Until(t, func() string { return testkit.Unless(modules.ReadinessCheck() == nil, "not ready") })
	module := newMeter()
	module.Annotations = map[string]string{"text": strings.Repeat("x", 100<<10)}
	stored, err := modules.Create(ctx, module, nil, &metav1.CreateOptions{})
	require.NoError(t, err)
	first := &metainternalversion.ListOptions{ResourceVersion: stored.(metav1.Object).GetResourceVersion()}
	var history int64
	for i := range 3 {
		history += admission.MemoryOf(stored) / admission.DecodedFactor
		edited := stored.(*v1alpha1.IOModule).DeepCopy()
		edited.Labels = map[string]string{"edit": fmt.Sprint(i)}
		stored, _, err = modules.Update(ctx, "meter", rest.DefaultUpdatedObjectInfo(edited), nil, nil, false, &metav1.UpdateOptions{})
		require.NoError(t, err)
	}

	testkit.Within(time.Minute).Until(t, func() string {
		watching, err := modules.Watch(ctx, first)
		if err != nil {
			return err.Error()
		}
		defer watching.Stop()
		return testkit.Unless((<-watching.ResultChan()).Type == watch.Error, "the first version is still in the history")
	})
	cached, err := modules.Get(ctx, "meter", &metav1.GetOptions{ResourceVersion: "0"})
	require.NoError(t, err)
	assert.Equal(t, stored, cached)
	charged.await(t, admission.MemoryOf(stored), history)
}

// Req: I-15. Otherwise ordinary writes would empty the watch cache sooner or later.
func TestCollectedVersionsLeaveTheHistory(t *testing.T) {
	l := &ledger{charge: new(charges).charge}
	l.reset()
	kept := newMeter()
	l.count(watch.Added, kept)
	for range 100 {
		l.count(watch.Modified, newMeter())
	}
	testkit.Within(time.Minute).Until(t, func() string {
		runtime.GC()
		return testkit.Unless(l.history.Load() == admission.MemoryOf(kept)/admission.DecodedFactor, "have %d bytes", l.history.Load())
	})
	runtime.KeepAlive(kept)
}

// Req: I-15
func TestConfigsOfPodsAreCharged(t *testing.T) {
	var charged charges
	handler := chargeConfigs(charged.charge)
	small := &corev1.ConfigMap{Data: map[string]string{"config": strings.Repeat("x", 1000)}}
	large := &corev1.ConfigMap{BinaryData: map[string][]byte{"config": make([]byte, 100_000)}}
	handler.OnAdd(small, true)
	handler.OnAdd(small, false)
	handler.OnUpdate(small, large)
	assert.InDelta(t, 101_000, charged.memory.Load(), 100)
	handler.OnDelete(small)
	handler.OnDelete(cache.DeletedFinalStateUnknown{Obj: large})
	assert.Zero(t, charged.memory.Load())
}
