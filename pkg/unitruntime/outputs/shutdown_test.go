package outputs_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// endingUnit is a running Unit with two devices. Each has an Output and a Command. Each stop sequence switches the heater off, waits, and
// then stops the burner and the fan. No step writes the valve.
type endingUnit struct {
	*Site
	mu sync.Mutex
	// signalAt is the time of SIGTERM. first has the time from then to the first write of each tag.
	signalAt time.Time
	first    map[string]time.Duration
}

func withEndingUnit(t *testing.T, wait, latency time.Duration, test func(*endingUnit)) {
	steps := fmt.Sprintf(`[%s,{"wait":%q},%s,%s]`, WriteStep("heater", "0"), wait, WriteStep("burner", "4"), WriteStep("fan", "4"))
	const output = `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`
	Bubble(t, func(t *testing.T, s *Site) {
		u := &endingUnit{Site: s, first: map[string]time.Duration{}}
		s.Device("uid-a").Set("heater", uint16(0))
		s.Device("uid-b").Set("valve", uint16(0))
		s.RunDevices([]string{ModuleEntry("a", 1), ModuleEntry("b", 1)},
			fmt.Sprintf(`"sequences":{"hold":%s,"stop":%[1]s,"abort":%[1]s}`, steps),
			TagEntry("m/heater", "a", output), TagEntry("m/burner", "a", CommandWord),
			TagEntry("m/valve", "b", output), TagEntry("m/fan", "b", CommandWord))
		for _, uid := range []string{"uid-a", "uid-b"} {
			s.Device(uid).With(func(d *FakeDevice) {
				d.Delay = latency
				d.OnWrite = u.record
			})
		}
		test(u)
	})
}

func (u *endingUnit) record(address string, _ any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, repeated := u.first[address]; !repeated {
		u.first[address] = time.Since(u.signalAt)
	}
}

// terminate sends SIGTERM, and returns the time until the process may exit.
func (u *endingUnit) terminate() time.Duration {
	u.mu.Lock()
	u.signalAt = time.Now()
	u.mu.Unlock()
	u.Outputs().AwaitEnd(u.T.Context())
	return time.Since(u.signalAt)
}

// expect checks that the first write of each tag has reached its device in a period after SIGTERM.
func (u *endingUnit) expect(from, to time.Duration, tags ...string) {
	u.T.Helper()
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, tag := range tags {
		at, written := u.first[tag]
		assert.True(u.T, written && at >= from && at <= to, "want %s from %s to %s, got %v", tag, from, to, u.first)
	}
}

// Req: E-02, S-05
func TestHoldSequenceFitsAfterSIGTERM(t *testing.T) {
	const s, latency, margin = time.Second, 30 * time.Millisecond, 300 * time.Millisecond
	for _, c := range []struct {
		wait, holdAt, secondStepAt time.Duration
		result                     v1alpha1.SequencePhase
	}{
		{0, 15 * s, 15 * s, v1alpha1.SequenceDone},
		{s, 15 * s, 16 * s, v1alpha1.SequenceDone},
		{4*s + s/10, 12*s - s/10, 16 * s, v1alpha1.SequenceDone},
		{8 * s, 8 * s, 16 * s, v1alpha1.SequenceDone},
		{9 * s, 8 * s, 16 * s, v1alpha1.SequenceFailed},
		{time.Minute, 8 * s, 16 * s, v1alpha1.SequenceFailed},
	} {
		for _, server := range []string{"is in contact", "ends too", "has been away"} {
			t.Run(fmt.Sprintf("wait %s, the server %s", c.wait, server), func(t *testing.T) {
				withEndingUnit(t, c.wait, latency, func(u *endingUnit) {
					switch server {
					case "is in contact":
						defer u.KeepAlive()()
					case "has been away":
						After(time.Minute)
					}
					u.terminate()
					u.expect(c.holdAt, c.holdAt+margin, "heater")
					u.expect(c.secondStepAt, c.secondStepAt+margin, "burner", "fan", "valve")
					assert.Equal(u.T, c.result, u.ReportedState().Sequence.Phase)
				})
			})
		}
	}
}

// Req: E-02, S-05
func TestEquipmentStopsBeforeTheNodeShutsDown(t *testing.T) {
	for seed := range testkit.Cases[uint64](60, 1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		upTo := func(limit time.Duration) time.Duration { return time.Duration(r.Int64N(int64(limit))) }
		wait := upTo(20 * time.Second)
		state := []isa88.State{isa88.Running, isa88.Holding, isa88.Stopping, isa88.Aborting}[r.IntN(4)]
		commandAt := upTo(16 * time.Second)
		// The device a stops responding at some time, in two of three cases.
		lostAt := upTo(25 * time.Second)
		t.Run(fmt.Sprintf("wait %s, %s at %s, lost at %s", wait, state, commandAt, lostAt), func(t *testing.T) {
			withEndingUnit(t, wait, 10*time.Millisecond, func(u *endingUnit) {
				defer u.KeepAlive()()
				command := time.AfterFunc(commandAt, func() { u.Next(state) })
				defer command.Stop()
				loss := time.AfterFunc(lostAt, func() { u.Device("uid-a").With(func(d *FakeDevice) { d.Delay = time.Hour }) })
				defer loss.Stop()
				assert.LessOrEqual(u.T, u.terminate(), runtimeapi.EndLimit)
				After(time.Millisecond)
				// A sequence that is about to end gets one more second.
				limit := runtimeapi.StopLimit + 1500*time.Millisecond
				u.expect(0, limit, "fan", "valve")
				if lostAt > limit {
					u.expect(0, limit, "heater", "burner")
				}
			})
		})
	}
}

// Req: E-02, S-05
func TestSilentDeviceDelaysNoOtherAfterSIGTERM(t *testing.T) {
	for _, wait := range []time.Duration{0, 3 * time.Second, 8 * time.Second, time.Minute} {
		withEndingUnit(t, wait, 0, func(u *endingUnit) {
			defer u.KeepAlive()()
			After(time.Second)
			time.AfterFunc(7*time.Second, func() { u.Device("uid-a").With(func(d *FakeDevice) { d.Delay = time.Hour }) })
			assert.Equal(t, runtimeapi.EndLimit, u.terminate(), "the runtime tries as long as it may")
			u.expect(0, runtimeapi.StopLimit+100*time.Millisecond, "fan", "valve")
		})
	}
}

// The garbage collector deletes the pod with its Unit.
//
// Req: S-05
func TestDeletedUnitKeepsItsTimeToStop(t *testing.T) {
	for wait, want := range map[time.Duration]time.Duration{20 * time.Second: 20 * time.Second, time.Minute: 26 * time.Second} {
		withEndingUnit(t, wait, 0, func(u *endingUnit) {
			u.Next(isa88.Stopping, func(d *runtimeapi.DesiredState) { d.Deleted = true })
			u.terminate()
			u.expect(want, want+time.Second, "burner", "fan")
		})
	}
}

// Req: E-02, S-05
func TestPulsedStopsFitAfterSIGTERM(t *testing.T) {
	const button = CommandWord + `,"pulse":"2s"`
	steps := fmt.Sprintf(`[{"wait":"30s"},%s,%s,%s]`, WriteStep("a", "1"), WriteStep("b", "1"), WriteStep("c", "1"))
	Bubble(t, func(t *testing.T, s *Site) {
		u := &endingUnit{Site: s, first: map[string]time.Duration{}}
		s.RunDevices([]string{ModuleEntry("plc", 1)}, fmt.Sprintf(`"sequences":{"hold":%s,"stop":%[1]s,"abort":%[1]s}`, steps),
			TagEntry("m/a", "plc", button), TagEntry("m/b", "plc", button), TagEntry("m/c", "plc", button))
		s.Device("uid-plc").With(func(d *FakeDevice) {
			d.OnWrite = func(address string, value any) {
				if value != uint16(0) {
					u.record(address, value)
				}
			}
		})
		u.terminate()
		u.expect(9*time.Second, runtimeapi.StopLimit, "a", "b", "c")
	})
}

// The next runtime reports a sequence as failed if the server has not stored its result.
//
// Req: E-02, S-11
func TestRuntimeEndsAfterItsSequenceIsStored(t *testing.T) {
	const wait, storedAt = time.Second, 4 * time.Second
	for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting} {
		for server, want := range map[string]time.Duration{
			"stores the result":    storedAt,
			"names a standby":      storedAt,
			"cannot store":         runtimeapi.EndLimit,
			"has deleted the Unit": wait,
			"is away":              wait,
		} {
			t.Run(fmt.Sprintf("%s, the server %s", state, server), func(t *testing.T) {
				withEndingUnit(t, wait, 0, func(u *endingUnit) {
					After(runtimeapi.ContactTimeout)
					u.Next(state, func(d *runtimeapi.DesiredState) {
						d.Deleted = server == "has deleted the Unit"
						if server == "is away" {
							// The desired state has been on its way since the start of the process.
							d.LeaseStart = time.Nanosecond
						}
					})
					if server != "is away" {
						defer u.KeepAlive()()
					}
					defer time.AfterFunc(storedAt, func() {
						switch server {
						case "stores the result":
							u.Next(isa88.HoldOf(state))
						case "names a standby":
							u.Next(state, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "standby" })
						}
					}).Stop()
					assert.InDelta(u.T, want.Seconds(), u.terminate().Seconds(), 0.6)
					After(time.Second)
					u.expect(wait, wait+time.Second/2, "burner", "fan", "valve")
				})
			})
		}
	}
}
