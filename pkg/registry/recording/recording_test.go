package recording

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/klog/v2/ktesting"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// collected is a journal in memory.
type collected struct {
	mu      sync.Mutex
	records []*physical.JournalRecord
}

func (c *collected) Record(records ...*physical.JournalRecord) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records = append(c.records, records...)
}

// take returns the new records as text.
func (c *collected) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var texts []string
	for _, r := range c.records {
		texts = append(texts, fmt.Sprintf("%s/%s/%s/%s", r.Type, r.Action, r.Actor, r.Message))
	}
	c.records = nil
	return texts
}

// faultyStore has one Unit. As with a stale cache, it tries each update twice.
type faultyStore struct {
	storage.Interface
	unit *physical.Unit
	// delay and err are those of its response.
	delay time.Duration
	err   error
}

func (f *faultyStore) Create(context.Context, string, runtime.Object, runtime.Object, uint64) error {
	return f.err
}

func (f *faultyStore) GuaranteedUpdate(
	ctx context.Context, _ string, out runtime.Object, _ bool, _ *storage.Preconditions, try storage.UpdateFunc, _ runtime.Object,
) error {
	_, _, _ = try(&physical.Unit{}, storage.ResponseMeta{})
	updated, _, err := try(f.unit.DeepCopy(), storage.ResponseMeta{})
	if err != nil {
		return err
	}
	select {
	case <-time.After(f.delay):
	case <-ctx.Done():
		return ctx.Err()
	}
	updated.(*physical.Unit).DeepCopyInto(out.(*physical.Unit))
	return f.err
}

type fixture struct {
	faultyStore
	journal collected
	store   store
}

func newFixture() *fixture {
	f := &fixture{}
	f.unit = &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Status: physical.UnitStatus{State: physical.UnitIdle}}
	f.store = store{&f.faultyStore, &Stores{
		Journal: &f.journal, Index: plantconfig.NewIndex(), Clock: clock.RealClock{}, alarms: storedAlarms{},
		IsServer: func(u user.Info) bool { return u.GetName() == "server" },
	}}
	return f
}

// update changes the stored object in place, as a deletion does.
func (f *fixture) update(ctx context.Context, caller string, edit func(*physical.Unit) error) error {
	ctx = request.WithUser(ctx, &user.DefaultInfo{Name: caller})
	try := func(stored runtime.Object, _ storage.ResponseMeta) (runtime.Object, *uint64, error) {
		return stored, nil, edit(stored.(*physical.Unit))
	}
	return f.store.GuaranteedUpdate(ctx, "key", &physical.Unit{}, false, nil, try, nil)
}

func start(u *physical.Unit) error {
	u.Status.State = physical.UnitRunning
	u.Status.Run = &physical.UnitRun{ID: "B7"}
	return nil
}

func label(u *physical.Unit) error {
	u.Labels = map[string]string{"line": "1"}
	return nil
}

// Req
func TestOnlyStoredChangesAreRecorded(t *testing.T) {
	f := newFixture()
	require.NoError(t, f.update(t.Context(), "server", start))
	assert.Equal(t, []string{"Run/Began//", "Run/Rules//", "State/Running//"}, f.journal.take())
	require.NoError(t, f.update(t.Context(), "ada", label))
	require.NoError(t, f.update(t.Context(), "server", label))
	assert.Equal(t, []string{"Edit/Updated/ada/", "Edit/Updated//"}, f.journal.take())

	require.Error(t, f.update(t.Context(), "ada", func(u *physical.Unit) error {
		if u.Name == "" {
			return label(u)
		}
		return errors.New("only the stale version is valid")
	}))
	for _, f.err = range []error{storage.NewKeyExistsError("key", 0), rpctypes.ErrRequestTooLarge, rpctypes.ErrTooManyRequests} {
		require.Error(t, f.store.Create(t.Context(), "key", f.unit, &physical.Unit{}, 0))
	}
	assert.Empty(t, f.journal.take())
}

// Req: R-04
func TestServerSideApplyIsRecordedAsCreation(t *testing.T) {
	f := newFixture()
	// The store gives an empty object to the update of a missing one.
	f.unit = &physical.Unit{}
	require.NoError(t, f.update(t.Context(), "flux", func(u *physical.Unit) error {
		u.Name = "mixer"
		return label(u)
	}))
	assert.Equal(t, []string{"Edit/Created/flux/"}, f.journal.take())
}

// Req: R-04
func TestWriteIsRecordedAfterItsCallerHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		f.delay = gracePeriod / 2
		ctx, leave := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, leave)
		require.NoError(t, f.update(ctx, "ada", label))
		assert.Equal(t, []string{"Edit/Updated/ada/"}, f.journal.take())
		require.ErrorIs(t, f.update(ctx, "ada", label), context.Canceled)
		assert.Empty(t, f.journal.take())

		// A write that hangs must not start a Unit later.
		ctx, cancel := context.WithTimeout(t.Context(), f.delay/2)
		defer cancel()
		require.ErrorIs(t, f.update(ctx, "server", start), context.DeadlineExceeded)
	})
}

// Req: R-04
func TestUnconfirmedWritesLeaveFewGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const gap = "a change of Unit mixer is not recorded: the store did not confirm it "
		f := newFixture()
		f.err = errors.New("timeout")
		for range 2 {
			for range 20 {
				require.Error(t, f.update(t.Context(), "server", start))
				time.Sleep(time.Second)
			}
			require.Error(t, f.update(t.Context(), "ada", label))
			assert.Empty(t, f.journal.records[0].Unit, "every Unit must show the gap")
			assert.Equal(t, []string{
				"Gap/Unconfirmed//" + gap + "(Run Began, Run Rules, State Running)", "Gap/Unconfirmed/ada/" + gap + "(Edit Updated)",
			}, f.journal.take())
			time.Sleep(serverGap)
		}
	})
}

// Req: R-04, I-09
func TestPanicLeavesAGapAndKeepsTheWrite(t *testing.T) {
	f := newFixture()
	// The fixture cannot look up the run of a Unit.
	require.NoError(t, f.store.Create(t.Context(), "key", &physical.ControlModule{}, &physical.ControlModule{}, 0))
	require.Len(t, f.journal.records, 1)
	assert.Equal(t, physical.RecordGap, f.journal.records[0].Type)
}

func TestEachRecordIsOneLineOfTheLog(t *testing.T) {
	logger := ktesting.NewLogger(t, ktesting.NewConfig(ktesting.BufferLogs(true), ktesting.Verbosity(0)))
	journal := &collected{}
	Logged{Logger: logger, Journal: journal}.Record(&physical.JournalRecord{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a"}, Type: physical.RecordCommand, Action: "HOLD", Unit: "mixer", Actor: "ada",
	})
	log := logger.GetSink().(ktesting.Underlier).GetBuffer().String()
	assert.Equal(t, `INFO Record type="Command" action="HOLD" unit="site-a/mixer" user="ada"`+"\n", log)
	assert.Len(t, journal.records, 1)
}
