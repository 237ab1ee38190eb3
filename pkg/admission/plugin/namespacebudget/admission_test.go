package namespacebudget

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// budgetedServer has the memory limit of the shipped pod. Tests set its clock and the memory in use.
type budgetedServer struct {
	*Plugin
	inUse int64
	clock time.Time
}

func newBudgetedServer() *budgetedServer {
	s := &budgetedServer{clock: time.Unix(1, 0)}
	memory := Memory{Limit: 1792 << 20, InUse: func() int64 { return s.inUse }}
	s.Plugin = New(request.NewServerIdentity("server"), memory, func() time.Time { return s.clock })
	return s
}

// admit checks a write. old is nil for a new object or an action.
func (s *budgetedServer) admit(t *testing.T, name, namespace, subresource string, object, old runtime.Object) error {
	operation := admission.Update
	if old == nil {
		operation = admission.Create
	}
	return s.Validate(t.Context(), admission.NewAttributesRecord(object, old, schema.GroupVersionKind{}, namespace, "a",
		physical.Resource("units").WithVersion(""), subresource, operation, nil, false, &user.DefaultInfo{Name: name}), nil)
}

// fill slowly creates objects until the budget refuses one.
func (s *budgetedServer) fill(t *testing.T, namespace string, object *physical.Unit) error {
	object.Namespace = namespace
	for {
		if err := s.admit(t, "alice", namespace, "", object, nil); err != nil {
			return err
		}
		s.OnAdd(object, false)
		s.clock = s.clock.Add(time.Second)
	}
}

func (s *budgetedServer) alarms() []string {
	var alarms []string
	for _, problem := range s.Problems() {
		alarms = append(alarms, problem.Namespace+" "+problem.Reason)
	}
	return alarms
}

func unitOfSize(bytes int) *physical.Unit {
	return &physical.Unit{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{"text": strings.Repeat("x", bytes)}}}
}

// Req: I-08, I-15
func TestFullBudgetRefusesOnlyGrowthInItsNamespace(t *testing.T) {
	s := newBudgetedServer()
	small := unitOfSize(100)
	large := unitOfSize(1000)
	err := s.fill(t, "full", small)
	assert.ErrorContains(t, err, "the storage budget of namespace full")
	assert.EqualValues(t, 64<<20, s.storedBytes["full"])
	assert.Equal(t, []string{"full " + isa18.ReasonMemoryFull}, s.alarms())

	for _, tc := range []struct {
		name, user, namespace, subresource string
		object, old                        runtime.Object
		refused                            bool
	}{
		{"create", "alice", "full", "", small, nil, true},
		{"edit that grows", "alice", "full", "", unitOfSize(10_000), small, true},
		{"status that grows", "alice", "full", "status", unitOfSize(10_000), small, true},
		{"edit of the same size", "alice", "full", "", large, large, false},
		{"edit that shrinks", "alice", "full", "", small, large, false},
		{"command", "alice", "full", "command", &physical.UnitCommand{}, nil, false},
		{"write of a tag", "alice", "full", "tags", large, &physical.UnitTags{}, false},
		{"create by the server", "server", "full", "", large, nil, false},
		{"status of the server", "server", "full", "status", unitOfSize(10_000), small, false},
		{"another namespace", "alice", "other", "", large, nil, false},
	} {
		err := s.admit(t, tc.user, tc.namespace, tc.subresource, tc.object, tc.old)
		assert.Equal(t, tc.refused, err != nil, "%s: %v", tc.name, err)
		assert.Equal(t, tc.refused, apierrors.ReasonForError(err) == "InsufficientStorage", tc.name)
	}

	s.OnDelete(small)
	assert.NoError(t, s.admit(t, "alice", "full", "", small, nil), "after a deletion")
}

// Req: I-15
func TestStoredBytesFollowInformerEvents(t *testing.T) {
	s := newBudgetedServer()
	config := &corev1.ConfigMap{BinaryData: map[string][]byte{"config": make([]byte, 50_000)}}
	s.OnAdd(config, true)
	s.OnAdd(unitOfSize(10), false)
	s.OnUpdate(unitOfSize(10), unitOfSize(100_000))
	assert.InDelta(t, 150_000, s.storedBytes[""], 500)
	s.OnDelete(config)
	s.OnDelete(cache.DeletedFinalStateUnknown{Obj: unitOfSize(100_000)})
	assert.Empty(t, s.storedBytes)
}

// Req: I-08, I-15. Many namespaces, or slow edits whose versions stay in the watch cache, cannot end the server.
func TestExhaustedMemoryRefusesOnlyEditsOfUsers(t *testing.T) {
	s := newBudgetedServer()
	unit := unitOfSize(1000)
	unit.Namespace = "site"
	s.OnAdd(unit, false)
	s.inUse = 1400 << 20
	assert.EqualValues(t, "InsufficientStorage", apierrors.ReasonForError(s.admit(t, "alice", "site", "", unit, unit)))
	assert.Equal(t, []string{"site " + isa18.ReasonMemoryFull}, s.alarms())
	assert.NoError(t, s.admit(t, "alice", "site", "command", &physical.UnitCommand{}, nil))
	assert.NoError(t, s.admit(t, "server", "site", "status", unit, unit))

	finalized := unit.DeepCopy()
	finalized.DeletionTimestamp = &metav1.Time{Time: s.clock}
	terminating := finalized.DeepCopy()
	terminating.Finalizers = []string{metav1.FinalizerDeleteDependents}
	assert.NoError(t, s.admit(t, "garbage-collector", "site", "", finalized, terminating), "the end of a deletion")
	assert.Error(t, s.admit(t, "alice", "site", "", terminating, terminating), "another edit during a deletion")

	s.inUse = 1100 << 20
	assert.NoError(t, s.admit(t, "alice", "site", "", unit, unit))
	assert.Empty(t, s.alarms())
}

// Req: I-15. The watch cache keeps each version of a large object that a client edits within its budget.
func TestHistoryOfLargeObjectLeavesCapacityForOthers(t *testing.T) {
	s := newBudgetedServer()
	large := unitOfSize(500 << 10)
	large.Namespace = "wild"
	s.OnAdd(large, false)
	var err error
	for err == nil {
		s.clock = s.clock.Add(2 * time.Second)
		s.inUse += 10 * sizeOf(large)
		err = s.admit(t, "alice", "wild", "", large, large)
	}
	assert.ErrorContains(t, err, "objects above 64 KiB")
	assert.Equal(t, []string{"wild " + isa18.ReasonMemoryFull}, s.alarms())
	assert.NoError(t, s.admit(t, "bob", "other", "", unitOfSize(30<<10), nil))
}

// Req: I-15
func TestFloodOfEditsAddsLimitedHistory(t *testing.T) {
	const (
		flood  = 10 * time.Minute
		period = 10 * time.Millisecond
	)
	for _, size := range []int{30 << 10, 200 << 10, 1 << 20} {
		s := newBudgetedServer()
		large := unitOfSize(size)
		written := 0
		var last error
		for range flood / period {
			s.clock = s.clock.Add(period)
			if err := s.admit(t, "alice", "busy", "", large, large); err != nil {
				last = err
				continue
			}
			written += size
		}
		assert.InEpsilon(t, (32+150)<<20, written, 0.01, "32 MiB at once, then 256 KiB a second")
		assert.True(t, apierrors.IsTooManyRequests(last), "have %v", last)
		assert.Equal(t, []string{"busy " + isa18.ReasonTooManyWrites}, s.alarms())
		assert.NoError(t, s.admit(t, "server", "busy", "status", large, large), "the server")
		assert.NoError(t, s.admit(t, "alice", "other", "", large, large), "another namespace")
		s.clock = s.clock.Add(period)
		assert.NoError(t, s.admit(t, "bob", "busy", "", unitOfSize(1000), unitOfSize(1000)), "a small object")

		seconds, _ := apierrors.SuggestsClientDelay(last)
		s.clock = s.clock.Add(time.Duration(seconds) * time.Second)
		assert.NoError(t, s.admit(t, "alice", "busy", "", large, large), "after the suggested delay")
		s.clock = s.clock.Add(time.Minute)
		assert.Empty(t, s.alarms())
	}
}
