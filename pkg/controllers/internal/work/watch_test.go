package work

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

func node(name string) *corev1.Node { return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}} }

func TestOnChangePassesBothVersions(t *testing.T) {
	var changes []string
	name := func(o metav1.Object) string {
		if o == nil {
			return "-"
		}
		return o.GetName()
	}
	handler := OnChange(nil, func(before, after metav1.Object) { changes = append(changes, name(before)+" "+name(after)) }).Handler
	handler.OnAdd(node("a"), false)
	handler.OnUpdate(node("a"), node("b"))
	handler.OnDelete(node("b"))
	handler.OnDelete(cache.DeletedFinalStateUnknown{Key: "c", Obj: node("c")})
	handler.OnDelete("no object")
	assert.Equal(t, []string{"- a", "a b", "b -", "c -"}, changes)
}

func TestFollowReturnsAfterInitialEvents(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	client := hostfake.New(node("a"), node("b"))
	factory := informers.NewSharedInformerFactory(client, 0)
	informer := factory.Core().V1().Nodes().Informer()
	heard := make(chan string, 10)
	source := OnChange(informer, func(_, after metav1.Object) { heard <- after.GetName() })
	factory.Start(ctx.Done())
	stop, synced, err := Follow(ctx, source)
	require.NoError(t, err)
	require.True(t, synced)
	require.Len(t, heard, 2)
	stop()
	_, err = client.CoreV1().Nodes().Create(ctx, node("c"), metav1.CreateOptions{})
	require.NoError(t, err)
	// When a second follower gets the event, the first one would have got it too.
	later := make(chan string, 10)
	stop, _, err = Follow(ctx, OnChange(informer, func(_, after metav1.Object) { later <- after.GetName() }))
	require.NoError(t, err)
	defer stop()
	for seen := ""; seen != "c"; {
		select {
		case seen = <-later:
		case <-ctx.Done():
			t.Fatal("have no event for the new node")
		}
	}
	assert.Len(t, heard, 2)
}

func TestFollowEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// An informer that is not started never syncs.
	informer := informers.NewSharedInformerFactory(hostfake.New(), 0).Core().V1().Nodes().Informer()
	stop, synced, err := Follow(ctx, Source{Informer: informer, Handler: cache.ResourceEventHandlerFuncs{}})
	defer stop()
	assert.False(t, synced)
	assert.NoError(t, err)
}
