package work

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
)

func key(name string) types.NamespacedName {
	namespace, name, _ := strings.Cut(name, "/")
	return types.NamespacedName{Namespace: namespace, Name: name}
}

// Req: P-16, S-09
func TestUrgentKeysGoFirstWithFairQueueing(t *testing.T) {
	q := NewQueue("order", time.Millisecond, time.Millisecond, clock.RealClock{})
	defer q.ShutDown()
	add := func(names string) {
		for name := range strings.FieldsSeq(names) {
			q.Add(key(name))
		}
	}
	urge := func(names string) {
		for name := range strings.FieldsSeq(names) {
			q.AddUrgent(key(name))
		}
	}
	take := func() string {
		key, _ := q.Get()
		q.Forget(key)
		q.Done(key)
		return key.String()
	}
	drain := func(what, want string) {
		t.Helper()
		var got []string
		for q.Len() > 0 {
			got = append(got, take())
		}
		assert.Equal(t, want, strings.Join(got, " "), what)
		o := q.order
		assert.LessOrEqual(t, len(o.waiting)+len(o.marked)+len(o.first)+len(o.poppedUrgent)+o.urgentWaiting, 0, what)
		assert.False(t, q.UrgentWaits(), what)
	}
	add("a/1 a/2 a/3")
	urge("a/4 a/5")
	drain("urgent keys that came later", "a/4 a/5 a/1 a/2 a/3")

	add("a/1 a/2 a/3")
	urge("a/2")
	add("a/2")
	drain("a key that became urgent while it waited", "a/2 a/1 a/3")

	add("a/1")
	urge("b/1 a/2 a/3 a/4")
	q.AddFirst(key("a/3"))
	q.AddFirst(key("a/1"))
	drain("keys that go first in their namespace", "b/1 a/1 a/3 a/2 a/4")

	urge("a/1 a/2")
	busy, _ := q.Get()
	q.AddFirst(busy)
	q.Done(busy)
	drain("a key that was being reconciled", "a/1 a/2")

	urge("a/1")
	add("a/2")
	urge("a/1")
	drain("a key that is urgent twice", "a/1 a/2")

	add("a/1")
	urge("a/1")
	require.Equal(t, "a/1", take())
	add("a/2 a/1")
	drain("a key that was urgent before", "a/1 a/2")

	add("a/1 a/2 a/3 b/1 c/1 b/2")
	drain("namespaces", "a/1 b/1 c/1 a/2 b/2 a/3")

	add("a/1 a/2 b/1")
	urge("b/2 b/3 b/4 c/1")
	drain("namespaces of urgent keys", "b/2 c/1 b/3 b/4 a/1 b/1 a/2")

	add("a/1")
	working, _ := q.Get()
	add("a/2")
	urge("a/1")
	assert.Equal(t, 1, q.Len())
	q.Forget(working)
	q.Done(working)
	drain("a key that became urgent while it was reconciled", "a/1 a/2")
}

// Req: S-09
func TestFailedUrgentKeyStaysUrgent(t *testing.T) {
	q := NewQueue("failures", time.Millisecond, time.Millisecond, clock.RealClock{})
	defer q.ShutDown()
	q.AddUrgent(key("a/1"))
	failed, _ := q.Get()
	for i := range 1000 {
		q.Add(key(fmt.Sprintf("a/other-%d", i)))
	}
	q.AddRateLimited(failed)
	q.Done(failed)
	for q.Len() < 1001 {
		time.Sleep(time.Millisecond)
	}
	next, _ := q.Get()
	assert.Equal(t, failed, next, "want the urgent key that failed")
}
