package activeunits

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

func unit(namespace, name string, state v1alpha1.UnitState) *v1alpha1.Unit {
	return &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Status: v1alpha1.UnitStatus{State: state}}
}

// Req: S-05, E-08
func TestTheConfigMapNamesNamespacesWithActiveUnits(t *testing.T) {
	host := corefake.New(&corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "own", Name: ConfigMapName}, Data: map[string]string{"gone": "x"},
	})
	ours := physicalfake.NewSimpleClientset(unit("site-a", "mixer", v1alpha1.UnitRunning), unit("site-b", "press", v1alpha1.UnitIdle),
		unit("site-c", "new", ""))
	informers := physicalinformers.NewSharedInformerFactory(ours, 0)
	configMaps := host.CoreV1().ConfigMaps("own")
	c := New(Options{
		ConfigMaps:   configMaps,
		Units:        caches.Of(informers.Physical().V1alpha1().Units()),
		Clock:        clock.RealClock{},
		Installation: func(context.Context) (string, error) { return "ours", nil },
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- c.Run(ctx) }()
	informers.Start(ctx.Done())
	defer func() {
		cancel()
		assert.NoError(t, <-done)
	}()
	says := func(want map[string]string) {
		t.Helper()
		testkit.Within(time.Minute).Until(t, func() string {
			configMap, err := configMaps.Get(ctx, ConfigMapName, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			return testkit.Unless(maps.Equal(configMap.Data, want), "have %v, want %v", configMap.Data, want)
		})
	}
	set := func(u *v1alpha1.Unit) {
		t.Helper()
		_, err := ours.PhysicalV1alpha1().Units(u.Namespace).UpdateStatus(ctx, u, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	says(map[string]string{"site-a": "mixer"})
	set(unit("site-b", "press", v1alpha1.UnitHeld))
	says(map[string]string{"site-a": "mixer", "site-b": "press"})
	failed := unit("site-a", "mixer", v1alpha1.UnitStopped)
	failed.Status.FailedStop = &v1alpha1.FailedStop{}
	set(failed)
	says(map[string]string{"site-a": "mixer (not safe)", "site-b": "press"})
	owing := unit("site-a", "mixer", v1alpha1.UnitIdle)
	owing.Status.OutOfService = []v1alpha1.DeviceOutOfService{{Name: "pump", PendingStop: v1alpha1.PendingStopPending}}
	set(owing)
	says(map[string]string{"site-a": "mixer (stop pending)", "site-b": "press"})
	set(unit("site-a", "mixer", v1alpha1.UnitStopped))
	says(map[string]string{"site-b": "press"})
	require.NoError(t, configMaps.Delete(ctx, ConfigMapName, metav1.DeleteOptions{}))
	set(unit("site-a", "mixer", v1alpha1.UnitResetting))
	says(map[string]string{"site-a": "mixer", "site-b": "press"})
}

// Req: S-05
func TestTheConfigMapIsNeverTooLarge(t *testing.T) {
	var units []*v1alpha1.Unit
	const count = 5000
	for i := range count {
		namespace := fmt.Sprintf("%04d%s", i, strings.Repeat("n", 59))
		for u := range 4 {
			units = append(units, unit(namespace, fmt.Sprintf("%d%s", u, strings.Repeat("u", 100)), v1alpha1.UnitRunning))
		}
	}
	data, left := namespaces(units)
	size := 0
	for namespace, text := range data {
		size += len(namespace) + len(text)
		require.True(t, strings.HasSuffix(text, " and 1 more"), "%s: have %q, want the number of other Units at the end", namespace, text)
	}
	assert.LessOrEqual(t, size, 1<<20)
	assert.NotZero(t, left)
	assert.Equal(t, count, len(data)+left)
}
