package outputs_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
)

// Req: P-16b
func TestNoUserValueReachesDeviceAfterHold(t *testing.T) {
	const devices = 4
	rounds := testkit.Cases(12, 40)
	writers := testkit.Cases(16, 48)
	s := NewSite(t)
	defer func() { s.Shutdown() }()
	var modules, tags []string
	// users and holds are true while such writes are allowed, according to the acknowledged desired states.
	var users, holds atomic.Bool
	var userWrites, holdWrites, forbidden atomic.Int64
	for i := range devices {
		name := fmt.Sprint("d", i)
		modules = append(modules, ModuleEntry(name, 1))
		tags = append(tags, TagEntry("m/"+name, name, `"dataType":"int16","access":"ReadWrite","safeValue":"0","period":"10ms"`))
		d := s.Device("uid-" + name)
		d.Values[name] = int16(0)
		random := rand.New(rand.NewPCG(1, uint64(i)))
		d.OnWrite = func(address string, value any) {
			if value == int16(0) {
				holdWrites.Add(1)
				if !holds.Load() {
					forbidden.Add(1)
				}
			} else {
				userWrites.Add(1)
				if !users.Load() {
					forbidden.Add(1)
				}
			}
			d.Delay = time.Duration(random.IntN(300)) * time.Microsecond
		}
	}
	s.Configure(ConfigFile(modules, tags...))

	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for ctx.Err() == nil {
				name := fmt.Sprint("d", w%devices)
				_, _ = s.Write(ctx, runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
					{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Value: "1"},
					{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "d0"}, Value: "2"},
				}})
				// A refused write does not block. Without this, each desired state would wait for the time slices of all writers.
				runtime.Gosched()
			}
		})
	}
	revision := int64(0)
	put := func(state isa88.State, episode string) {
		revision++
		s.PutState(revision, state, episode)
	}
	for i := range rounds {
		// Allow writes before sending the desired state that allows them. Forbid writes after the response to the one that forbids them.
		users.Store(true)
		put(isa88.Running, "")
		holds.Store(false)
		for userWrites.Load() == 0 {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Duration(i%5) * time.Millisecond)
		holds.Store(true)
		put(isa88.Holding, fmt.Sprint("e", i))
		users.Store(false)
		for !s.ReportedState().Applied {
			time.Sleep(100 * time.Microsecond)
		}
		for j := range devices {
			name := fmt.Sprint("d", j)
			s.Device("uid-" + name).With(func(d *FakeDevice) {
				assert.Equal(t, int16(0), d.Values[name], "round %d", i)
			})
		}
		put(isa88.Restarting, "")
	}
	cancel()
	all.Wait()
	assert.LessOrEqual(t, forbidden.Load(), int64(0))
	assert.NotZero(t, userWrites.Load())
	assert.GreaterOrEqual(t, holdWrites.Load(), int64(rounds))
	t.Logf("%d writes of users, %d safe values", userWrites.Load(), holdWrites.Load())
}

// Req: P-16b (even if a write was accepted and waits)
func TestWaitingWritesAreNotSentAfterHold(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, _ := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		hangs := make(chan struct{})
		io.With(func(d *FakeDevice) { d.WriteHangs = hangs })
		results := make(chan runtimeapi.WriteResult, 3)
		for _, value := range []string{"11", "12", "13"} {
			go func() {
				result, _ := s.WriteTag("m/set", value)
				results <- result
			}()
			After(10 * time.Millisecond)
		}
		began := time.Now()
		assert.False(t, s.PutState(2, isa88.Holding, "e").Applied, "want the hold not applied during an earlier write")
		assert.LessOrEqual(t, time.Since(began), outputs.DrainTime, "want at most outputs.DrainTime")
		After(time.Second)
		assert.False(t, s.ReportedState().Applied, "want the hold not applied during an earlier write")
		s.PutState(3, isa88.Restarting, "")
		s.PutState(4, isa88.Running, "")
		io.With(func(d *FakeDevice) { d.WriteHangs = nil })
		close(hangs)
		After(10 * time.Second)
		uncertain := 0
		for range 3 {
			result := <-results
			assert.False(t, result.Done, "want no write that is Done")
			if result.Uncertain {
				uncertain++
			}
		}
		assert.Equal(t, 1, uncertain, "want only the one in the driver")
		assert.Equal(t, "set=60", io.Writes(), "written")
		result, failure := s.WriteTag("m/set", "14")
		require.Nil(t, failure, "new write")
		assert.True(t, result.Done, "new write")
	})
}

// Req: P-16b (safe values wait for the current write to their device, but not for other devices)
func TestHangingWriteDoesNotBlockOtherDevices(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, drive := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		hangs := make(chan struct{})
		io.With(func(d *FakeDevice) { d.WriteHangs = hangs })
		go func() { _, _ = s.WriteTag("m/set", "11") }()
		After(10 * time.Second)
		var all sync.WaitGroup
		began := time.Now()
		for range 100 {
			all.Go(func() {
				result, _ := s.WriteTag("m/set", "12")
				assert.False(t, result.Done)
				assert.False(t, result.Uncertain)
			})
		}
		all.Wait()
		assert.LessOrEqual(t, time.Since(began), time.Second, "want at most 1 s")
		result, failure := s.WriteTag("m/speed", "5")
		require.Nil(t, failure, "other device")
		assert.True(t, result.Done, "other device")
		s.PutState(2, isa88.Holding, "e")
		After(10 * time.Second)
		assert.Equal(t, "speed=5 speed=0", drive.Writes(), "the other device")
		assert.Empty(t, io.Writes(), "hanging device")
		io.With(func(d *FakeDevice) { d.WriteHangs = nil })
		close(hangs)
		After(2 * time.Second)
		assert.Equal(t, "set=60 "+IoHolds, io.Writes())
		assert.True(t, s.ReportedState().Applied)
	})
}

// Req: P-16b
func TestInvalidAndOldDesiredStatesAreRefused(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		running := runtimeapi.DesiredState{UID: "unit-1", Revision: 7, State: isa88.Running}
		_, failure := s.PutDesiredState(t.Context(), running)
		require.NotNil(t, failure, "without a config")
		assert.Equal(t, http.StatusServiceUnavailable, failure.Code, "without a config")
		Plant(s)
		_, failure = s.PutDesiredState(t.Context(), running)
		require.Nil(t, failure)
		for _, c := range []struct {
			name    string
			desired runtimeapi.DesiredState
			code    int
		}{
			{"of a previous leader", runtimeapi.DesiredState{UID: "unit-1", Revision: 6, State: isa88.Holding}, http.StatusConflict},
			{"of another Unit", runtimeapi.DesiredState{UID: "unit-2", Revision: 8, State: isa88.Holding}, http.StatusConflict},
			{"without a Unit", runtimeapi.DesiredState{Revision: 8, State: isa88.Holding}, http.StatusConflict},
			{"with an unknown state", runtimeapi.DesiredState{UID: "unit-1", Revision: 8, State: "Flying"}, http.StatusBadRequest},
			{"of the same revision and another state", runtimeapi.DesiredState{UID: "unit-1", Revision: 7, State: isa88.Held},
				http.StatusConflict},
		} {
			_, failure := s.PutDesiredState(t.Context(), c.desired)
			require.NotNil(t, failure, c.name)
			assert.Equal(t, c.code, failure.Code, c.name)
			assert.NotEmpty(t, failure.Message, c.name)
		}
		assert.Equal(t, running, *s.ReportedState().Desired, "current desired state")
		// Refused desired states do not count as contact.
		for range 20 {
			After(time.Second)
			_, _ = s.PutDesiredState(t.Context(), runtimeapi.DesiredState{UID: "unit-1", Revision: 6, State: isa88.Running})
		}
		s.Device("uid-io").Cut()
		After(7 * time.Second)
		assert.NotNil(t, s.ReportedState().LocalDecision, "want one: desired states of a previous leader are no contact")
	})
}

// Req: P-16b (a Unit that was deleted and created again)
func TestDesiredStateOfDeletedUnitIsRemoved(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, _ := Plant(s)
		s.PutState(100, isa88.Aborted, "e")
		After(5 * time.Second)
		_ = io.Writes()
		c, err := config.Parse([]byte(PlantConfig()))
		require.NoError(t, err)
		c.Unit.UID = "unit-2"
		s.Apply(c)
		After(time.Second)
		reported := s.ReportedState()
		require.Nil(t, reported.Desired)
		assert.Equal(t, "unit-2", reported.Runtime.UID)
		assert.Empty(t, io.Writes())
		_, failure := s.PutDesiredState(t.Context(), runtimeapi.DesiredState{UID: "unit-2", Revision: 1, State: isa88.Running})
		assert.Nil(t, failure)
	})
}

// Req: P-16b
func TestHoldIsExecutedIfItCannotBeStored(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, _ := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		require.NoError(t, os.RemoveAll(filepath.Dir(s.StatePath)))
		reported := s.PutState(2, isa88.Holding, "e")
		After(time.Second)
		if got := io.Writes(); got != IoHolds || !s.ReportedState().Applied {
			t.Errorf("%q, %s", got, InJSON(reported))
		}
	})
}

// Each change of an alarm gives the Unit a new revision. With a slow disk, storing all of them would delay a hold.
//
// Req: P-16b, U-02
func TestNewRevisionIsNotStored(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		Plant(s)
		After(5 * time.Second)
		stored := func(step, want string) {
			t.Helper()
			state, err := statefile.New(s.StatePath, clock.RealClock{}).Load()
			require.NoError(t, err)
			have := "nothing"
			if state.Desired != nil {
				have = fmt.Sprintf("%s %d", state.Desired.State, state.Desired.Revision)
			}
			assert.Equal(t, want, have, step)
		}
		s.PutState(1, isa88.Running, "")
		reported := s.PutState(2, isa88.Running, "")
		assert.EqualValues(t, 2, reported.Desired.Revision, "the new revision is not applied")
		assert.True(t, reported.Applied, "the new revision is not applied")
		stored("new revision", "Running 1")
		s.PutState(3, isa88.Holding, "e")
		After(time.Second)
		stored("hold", "Holding 3")
		s.PutState(4, isa88.Running, "")
		_, failure := s.WriteTag("m/set", "77")
		require.Nil(t, failure)
		s.PutState(5, isa88.Running, "")
		stored("user has written the tag", "Running 4")

		// After an error, the next revision is stored.
		require.NoError(t, os.RemoveAll(filepath.Dir(s.StatePath)))
		s.PutState(6, isa88.Holding, "f")
		stored("no disk", "nothing")
		require.NoError(t, os.MkdirAll(filepath.Dir(s.StatePath), 0o700))
		s.PutState(7, isa88.Holding, "f")
		stored("disk is back", "Holding 7")
	})
}

// A request may arrive after a whole hold.
//
// Req: P-16b
func TestWritesFromBeforeHoldAreRefusedAfterRestart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, _ := Plant(s)
		After(5 * time.Second)
		write := func(revision int64) *wire.Error {
			_, failure := s.Write(t.Context(), runtimeapi.WriteRequest{UID: "unit-1", Revision: revision, Writes: []runtimeapi.TagWrite{
				{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "set"}, Value: "77"},
			}})
			return failure
		}
		s.PutState(10, isa88.Running, "")
		// Each recorded write changes the Unit and its revision.
		s.PutState(14, isa88.Running, "")
		for _, revision := range []int64{11, 14, 15} {
			assert.Nil(t, write(revision), "write of revision %d", revision)
		}
		for i, away := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting, isa88.Idle} {
			began := int64(100 * (i + 1))
			s.PutState(began, away, "e")
			After(time.Second)
			s.PutState(began+1, isa88.Running, "")
			io.With(func(d *FakeDevice) { d.Values["set"] = int16(0) })
			failure := write(began - 1)
			require.NotNil(t, failure, "write from before %s", away)
			assert.Equal(t, http.StatusConflict, failure.Code, "write from before %s", away)
			io.With(func(d *FakeDevice) {
				assert.Equal(t, int16(0), d.Values["set"], "after %s", away)
			})
			assert.Nil(t, write(began+1), "current write")
		}
	})
}

// Req: P-16b
func TestRuntimeStartsDespiteInvalidStateFile(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Shutdown()
		require.NoError(t, os.WriteFile(s.StatePath, []byte(`{"desired":{"uid":"u","revision":1,"state":"Flying"}}`), 0o600))
		s.Boot()
		assert.Nil(t, s.ReportedState().Desired)
	})
}
