package controllers_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
)

func TestCacheSelectsByNamespaceAndName(t *testing.T) {
	pods := caches.Pods{SharedIndexInformer: cache.NewSharedIndexInformer(nil, &corev1.Pod{}, 0,
		cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})}
	inSite := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "a"}}
	global := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "a"}}
	require.NoError(t, pods.GetStore().Replace([]any{inSite, global}, "1"))

	assert.Same(t, inSite, pods.ByKey(types.NamespacedName{Namespace: "site", Name: "a"}))
	assert.Same(t, global, pods.Get("", "a"))
	assert.Nil(t, pods.Get("other", "a"))
	assert.Equal(t, []*corev1.Pod{inSite}, pods.In("site"))
	assert.ElementsMatch(t, []*corev1.Pod{inSite, global}, pods.All())
}

func TestIndexHasPreviousAndLaterObjects(t *testing.T) {
	pods := caches.Pods{SharedIndexInformer: cache.NewSharedIndexInformer(nil, &corev1.Pod{}, 0, cache.Indexers{})}
	on := func(name, node string) *corev1.Pod {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{NodeName: node}}
		require.NoError(t, pods.GetStore().Update(pod))
		return pod
	}
	nodeOf := func(pod *corev1.Pod) types.NamespacedName { return types.NamespacedName{Name: pod.Spec.NodeName} }
	previous := on("previous", "a")
	on("moved", "a")
	first := pods.Index("node", nodeOf)
	second := pods.Index("node", nodeOf)
	later := on("later", "a")
	moved := on("moved", "b")

	assert.ElementsMatch(t, []*corev1.Pod{previous, later}, first(types.NamespacedName{Name: "a"}))
	assert.Equal(t, []*corev1.Pod{moved}, second(types.NamespacedName{Name: "b"}))
	assert.Empty(t, first(types.NamespacedName{Name: "c"}))
}
