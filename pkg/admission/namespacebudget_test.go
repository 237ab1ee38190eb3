package admission

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// budgetedServer has 1 GiB for objects, and a clock that tests set.
type budgetedServer struct {
	*NamespaceBudget
	left  int64
	clock time.Time
}

func newBudgetedServer() *budgetedServer {
	s := &budgetedServer{left: 1 << 30, clock: time.Unix(1, 0)}
	s.NamespaceBudget = NewNamespaceBudget(NewServerIdentity("server"), func() int64 { return s.left }, func() time.Time { return s.clock })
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

// fill creates objects until the budget refuses one.
func (s *budgetedServer) fill(t *testing.T, namespace string, object runtime.Object) error {
	for {
		if err := s.admit(t, "alice", namespace, "", object, nil); err != nil {
			return err
		}
		s.Charge(namespace, MemoryOf(object), 0)
		s.left -= MemoryOf(object)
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
	assert.ErrorContains(t, err, "the memory budget of namespace full")
	assert.InDelta(t, 1<<29, s.left, float64(MemoryOf(small)), "one namespace gets half")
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

	s.Charge("full", s.left-1<<30, 0)
	assert.NoError(t, s.admit(t, "alice", "full", "", large, nil), "after the deletion")
	assert.Empty(t, s.accounts)
}

// Req: I-15
func TestFullNamespacesLeaveRoomForAnother(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s := newBudgetedServer()
	for i := range 6 {
		require.Error(t, s.fill(t, fmt.Sprint("greedy-", i), unitOfSize(random.IntN(500<<10))))
		assert.NoError(t, s.admit(t, "alice", "modest", "", unitOfSize(100<<10), nil))
	}
	assert.Len(t, s.alarms(), 6)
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
			s.Charge("busy", 0, int64(size))
			written += size
		}
		assert.InEpsilon(t, (128+1200)<<20, written, 0.01, "128 MiB at once, then 2 MiB a second")
		assert.True(t, apierrors.IsTooManyRequests(last), "have %v", last)
		assert.Equal(t, []string{"busy " + isa18.ReasonTooManyWrites}, s.alarms())
		assert.NoError(t, s.admit(t, "bob", "busy", "", unitOfSize(1000), unitOfSize(1000)), "a small object")
		assert.NoError(t, s.admit(t, "alice", "other", "", large, large), "another namespace")
	}
}

// Req: I-15
func TestEditsWaitAfterWritesThatAlwaysPass(t *testing.T) {
	s := newBudgetedServer()
	unit := unitOfSize(1000)
	s.Charge("busy", 0, 1<<30)
	assert.NoError(t, s.admit(t, "server", "busy", "status", unit, unit))
	assert.NoError(t, s.admit(t, "alice", "busy", "command", &physical.UnitCommand{}, nil))
	seconds, _ := apierrors.SuggestsClientDelay(s.admit(t, "alice", "busy", "", unit, unit))
	require.Equal(t, 31, seconds)

	s.clock = s.clock.Add(31 * time.Second)
	assert.NoError(t, s.admit(t, "alice", "busy", "", unit, unit))
	s.clock = s.clock.Add(historyCredit)
	assert.Empty(t, s.alarms())
}
