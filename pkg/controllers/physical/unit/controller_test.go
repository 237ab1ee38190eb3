package unit

import (
	"errors"
	"fmt"
	"math/rand/v2"
	goruntime "runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// inPlant runs a test with a new plant and a fake time.
func inPlant(t *testing.T, test func(t *testing.T, p *plant)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newPlant(t)) })
}

// Req: P-16, P-16b, P-16c
func TestUnitStartsHoldsAndRestarts(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.module("level", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Idle, "flow", "level")
		p.lead()
		p.want("reactor", isa88.Idle)

		p.send("reactor", v1alpha1.CommandStart, false)
		unit := p.want("reactor", isa88.Running)
		assert.Equal(t, v1alpha1.CommandDone, unit.Status.LastCommand.Outcome)
		assert.Equal(t, "unit-runtime-reactor", unit.Status.RuntimePodName)

		p.module("flow", v1alpha1.ModuleFault)
		unit = p.want("reactor", isa88.Held)
		hold := unit.Status.Hold
		assert.Equal(t, v1alpha1.HoldCauseDevice, hold.Cause())
		assert.Equal(t, v1alpha1.UnitRunning, hold.PreviousState)
		assert.Equal(t, []string{"flow"}, hold.Modules())
		assert.Equal(t, "episode-1", hold.Episode)
		c := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
		assert.EqualValues(t, "False", c.Status)
		assert.Equal(t, v1alpha1.ReasonModuleFault, c.Reason)
		assert.Contains(t, c.Message, "flow is Fault")
		got := p.events.With("Warning " + v1alpha1.ReasonHeld)
		require.Len(t, got, 1)
		assert.Contains(t, got[0], "flow was Fault")
		assert.Contains(t, got[0], hold.Episode)

		p.send("reactor", v1alpha1.CommandRestart, false)
		unit = p.want("reactor", isa88.Held)
		assert.Equal(t, v1alpha1.CommandRefused, unit.Status.LastCommand.Outcome)
		assert.Contains(t, unit.Status.LastCommand.Message, "flow is Fault")
		p.module("flow", v1alpha1.ModuleOnline)
		p.want("reactor", isa88.Held)
		p.send("reactor", v1alpha1.CommandRestart, false)
		unit = p.want("reactor", isa88.Running)
		assert.Nil(t, unit.Status.Hold)

		// The runtime got a desired state for each state, after the state was stored.
		var states []string
		revision := int64(0)
		for _, d := range p.runtimes.desiredStates("reactor") {
			if len(states) == 0 || states[len(states)-1] != string(d.State) {
				states = append(states, string(d.State))
			}
			assert.GreaterOrEqual(t, d.Revision, revision)
			assert.Equal(t, "uid-of-reactor", d.UID)
			assert.False(t, (d.State == isa88.Holding) != (d.Episode != "") && d.State != isa88.Held, d)
			revision = d.Revision
		}
		assert.Equal(t, "Idle Running Holding Held Restarting Running", strings.Join(states, " "))
	})
}

// Req: P-16
func TestHeldUnitNeverRestartsByItself(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		l := p.lead()
		p.want("reactor", isa88.Running)
		p.module("flow", v1alpha1.ModuleFault)
		p.want("reactor", isa88.Held)
		p.module("flow", v1alpha1.ModuleOnline)
		unit := p.want("reactor", isa88.Held)
		assert.EqualValues(t, "True", meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy).Status)
		assert.Len(t, p.events.WithReason(v1alpha1.ReasonEquipmentRecovered), 1)
		for range 5 {
			time.Sleep(time.Hour)
			p.want("reactor", isa88.Held)
			l.crash()
			l = p.lead()
		}
		assert.Equal(t, unit.ResourceVersion, p.want("reactor", isa88.Held).ResourceVersion)
	})
}

// Req: P-16
func TestFlappingModuleMakesOneHold(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		p.runtimes.slow["reactor"] = true
		p.lead()
		synctest.Wait()
		for i := range 20 {
			if i == 10 {
				p.runtimes.set("reactor", func(u *fakeRuntime) {
					p.runtimes.slow["reactor"] = false
					u.reported.Applied = true
				})
			}
			p.module("flow", v1alpha1.ModuleFault)
			synctest.Wait()
			time.Sleep(3 * time.Second)
			p.module("flow", v1alpha1.ModuleOnline)
			synctest.Wait()
			time.Sleep(3 * time.Second)
		}
		unit := p.want("reactor", isa88.Held)
		hold := unit.Status.Hold
		assert.Equal(t, "episode-1", hold.Episode)
		require.Len(t, hold.Causes, 1)
		assert.Equal(t, 1, p.episodes)
		assert.GreaterOrEqual(t, hold.Causes[0].DetectedAt.Sub(hold.StartedAt.Time), 100*time.Second)
		assert.Len(t, p.events.With("Warning "+v1alpha1.ReasonHeld), 1)
	})
}

// Req: P-16, A-06
func TestNewLeaderHoldsOnEarlierFault(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Idle, "flow")
		p.unit("mixer", isa88.Running, "flow")
		l := p.lead()
		p.send("reactor", v1alpha1.CommandStart, false)
		p.want("reactor", isa88.Running)
		l.crash()
		p.module("flow", v1alpha1.ModuleFault)
		time.Sleep(time.Minute)
		require.Equal(t, isa88.Running, p.settle("reactor"))
		p.lead()
		p.want("reactor", isa88.Held)
		p.want("mixer", isa88.Held)
	})
}

// Req: P-16c
func TestNewLeaderRefusesRestartUntilModulesAreMeasured(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Held, "flow")
		p.measured("flow", false)
		p.lead()
		p.send("reactor", v1alpha1.CommandRestart, false)
		unit := p.want("reactor", isa88.Held)
		assert.Equal(t, v1alpha1.CommandRefused, unit.Status.LastCommand.Outcome)
		assert.Contains(t, unit.Status.LastCommand.Message, "after the server started")
		p.measured("flow", true)
		p.send("reactor", v1alpha1.CommandRestart, false)
		p.want("reactor", isa88.Running)
	})
}

// Req: P-16c
func TestRestartingWaitsUntilModulesAreMeasured(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Restarting, "flow")
		p.measured("flow", false)
		p.lead()
		time.Sleep(10 * time.Second)
		p.want("reactor", isa88.Restarting)
		p.measured("flow", true)
		time.Sleep(confirmationPause)
		p.want("reactor", isa88.Running)
	})
}

// Req: P-16c
func TestLateStartExpires(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Idle, "flow")
		p.send("reactor", v1alpha1.CommandStart, false)
		time.Sleep(12 * time.Second)
		p.lead()
		assert.Equal(t, v1alpha1.CommandExpired, p.want("reactor", isa88.Idle).Status.LastCommand.Outcome)
		assert.Len(t, p.events.WithReason(v1alpha1.ReasonCommandExpired), 1)
	})
}

// A fault comes before or after each request that follows a command. The Unit must always end up held, with one hold, or not start.
//
// Req: P-16, P-16c
func TestFaultAtEveryStepHoldsStartingUnit(t *testing.T) {
	for _, from := range []struct {
		state   isa88.State
		command v1alpha1.UnitCommandName
	}{{isa88.Held, v1alpha1.CommandRestart}, {isa88.Idle, v1alpha1.CommandStart}} {
		steps := 0
		for step := 1; ; step++ {
			reached := false
			inPlant(t, func(t *testing.T, p *plant) {
				p.module("flow", v1alpha1.ModuleOnline)
				p.module("level", v1alpha1.ModuleOnline)
				p.unit("reactor", from.state, "flow", "level")
				p.lead()
				p.want("reactor", from.state)
				at := (step + 1) / 2
				fault := func(_ string, number int) error {
					if number == at {
						reached = true
						p.module("flow", v1alpha1.ModuleFault)
					}
					return nil
				}
				if step%2 == 1 {
					p.hook(fault, nil)
				} else {
					p.hook(nil, fault)
				}
				episodes := p.episodes
				p.send("reactor", from.command, false)
				unit := p.settle("reactor")
				p.hook(nil, nil)
				switch {
				case !reached:
				case unit == isa88.Held && p.episodes-episodes <= 1:
				case unit == isa88.Idle && p.get("reactor").Status.LastCommand.Outcome == v1alpha1.CommandRefused:
				default:
					t.Errorf("step %d: have state %s after %d holds: %+v", step, unit, p.episodes-episodes, p.get("reactor").Status)
				}
				p.check(p.get("reactor"), p.get("reactor"))
			})
			if !reached {
				break
			}
			steps++
		}
		assert.GreaterOrEqual(t, steps, 8, from.command)
		t.Logf("%s: %d steps", from.command, steps)
	}
}

// disturbance is an event that the controllers must handle in the tests of crashes and conflicts.
type disturbance struct {
	name string
	from isa88.State
	// act causes the event. want are the allowed final states, holds is the highest number of holds.
	act   func(*plant)
	want  []isa88.State
	holds int
}

func disturbances() []disturbance {
	return []disturbance{
		{"a fault", isa88.Running, func(p *plant) { p.module("flow", v1alpha1.ModuleFault) }, []isa88.State{isa88.Held}, 1},
		{"a fault in Restarting", isa88.Restarting, func(p *plant) { p.module("flow", v1alpha1.ModuleFault) }, []isa88.State{isa88.Held},
			1},
		{"a missing module", isa88.Running, func(p *plant) { p.deleteModule("flow") }, []isa88.State{isa88.Held}, 1},
		{"two faults", isa88.Running, func(p *plant) {
			p.module("flow", v1alpha1.ModuleFault)
			p.module("level", v1alpha1.ModuleOffline)
		}, []isa88.State{isa88.Held}, 1},
		{"HOLD", isa88.Running, func(p *plant) { p.send("reactor", v1alpha1.CommandHold, false) }, []isa88.State{isa88.Held}, 1},
		{"STOP", isa88.Running, func(p *plant) { p.send("reactor", v1alpha1.CommandStop, false) }, []isa88.State{isa88.Stopped}, 0},
		{"ABORT", isa88.Held, func(p *plant) { p.send("reactor", v1alpha1.CommandAbort, false) }, []isa88.State{isa88.Aborted}, 0},
		// A crash during RESTART or START leaves the command executed once or not at all.
		{"RESTART", isa88.Held, func(p *plant) { p.send("reactor", v1alpha1.CommandRestart, false) },
			[]isa88.State{isa88.Running, isa88.Held}, 0},
		{"START", isa88.Idle, func(p *plant) { p.send("reactor", v1alpha1.CommandStart, false) }, []isa88.State{isa88.Running, isa88.Idle},
			0},
		{"RESTART and a fault", isa88.Held, func(p *plant) {
			p.send("reactor", v1alpha1.CommandRestart, false)
			p.module("flow", v1alpha1.ModuleFault)
		}, []isa88.State{isa88.Held}, 1},
	}
}

func (s disturbance) begin(p *plant) *leader {
	p.module("flow", v1alpha1.ModuleOnline)
	p.module("level", v1alpha1.ModuleOnline)
	p.unit("reactor", s.from, "flow", "level")
	p.runtimes.slow["reactor"] = true
	l := p.lead()
	synctest.Wait()
	p.runtimes.mu.Lock()
	p.runtimes.slow["reactor"] = false
	p.runtimes.mu.Unlock()
	return l
}

// end lets the runtimes finish and checks the Unit.
func (s disturbance) end(t *testing.T, p *plant, what string) {
	t.Helper()
	synctest.Wait()
	p.runtimes.set("reactor", func(u *fakeRuntime) { u.reported.Applied = true })
	got := p.settle("reactor")
	assert.Contains(t, s.want, got, what)
	status := p.get("reactor").Status
	if status.LastCommand != nil && status.LastCommand.Outcome == v1alpha1.CommandAccepted {
		t.Errorf("%s: have pending command %s, want none", what, status.LastCommand.Command)
	}
	if s.holds > 0 {
		require.NotNil(t, status.Hold, what)
		assert.NotEmpty(t, status.Hold.Episode, what)
		assert.NotEmpty(t, status.Hold.Causes, what)
	}
	assert.LessOrEqual(t, len(p.events.With("Warning Held"))+len(p.events.With("Normal Held")), s.holds, what)
}

// Req: P-16, P-16b, A-06
func TestCrashAtEveryStepLosesNothing(t *testing.T) {
	for _, s := range disturbances() {
		t.Run(s.name, func(t *testing.T) {
			crashes := 0
			for step := 1; ; step++ {
				reached := false
				inPlant(t, func(t *testing.T, p *plant) {
					l := s.begin(p)
					at := (step + 1) / 2
					crash := func(_ string, number int) error {
						if number >= at {
							reached = true
							l.cancel()
							return errCrashed
						}
						return nil
					}
					if step%2 == 1 {
						p.hook(crash, nil)
					} else {
						p.hook(nil, crash)
					}
					s.act(p)
					synctest.Wait()
					l.crash()
					p.hook(nil, nil)
					l = p.lead()
					s.end(t, p, fmt.Sprintf("crash %d", step))
				})
				if !reached {
					break
				}
				crashes++
			}
			assert.GreaterOrEqual(t, crashes, 2)
		})
	}
}

// Req: P-16, A-06
func TestConcurrentUpdatesAreKept(t *testing.T) {
	for _, s := range disturbances() {
		t.Run(s.name, func(t *testing.T) {
			for step := 1; ; step++ {
				reached := false
				inPlant(t, func(t *testing.T, p *plant) {
					s.begin(p)
					p.hook(func(_ string, number int) error {
						if number == step {
							reached = true
							p.change("reactor", func(u *v1alpha1.Unit) {
								u.Labels = map[string]string{"line": "7"}
								u.Status.Writes = []v1alpha1.TagWriteRecord{{Tag: "dosing/rate", Outcome: v1alpha1.WritePending}}
							})
						}
						return nil
					}, nil)
					s.act(p)
					s.end(t, p, fmt.Sprintf("request %d", step))
					if unit := p.get("reactor"); reached {
						assert.Equal(t, "7", unit.Labels["line"], "request %d: want the update of the other client", step)
						assert.Len(t, unit.Status.Writes, 1, "request %d", step)
					}
				})
				if !reached {
					break
				}
			}
		})
	}
}

// Req: I-15
func TestEditsCauseNoDesiredState(t *testing.T) {
	for _, s := range disturbances() {
		t.Run(s.name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				s.begin(p)
				p.runtimes.set("reactor", func(*fakeRuntime) { p.runtimes.slow["reactor"] = true })
				s.act(p)
				synctest.Wait()
				sent := p.runtimes.desiredStates("reactor")
				for i := range 3 {
					p.change("reactor", func(u *v1alpha1.Unit) {
						u.Generation++
						u.Spec.NodeSelector = map[string]string{"zone": fmt.Sprint(i)}
					})
					synctest.Wait()
				}
				assert.Equal(t, sent, p.runtimes.desiredStates("reactor"))
				s.end(t, p, "after edits")
			})
		})
	}
}

// Req: A-06
func TestRevisionOvertakesThatOfAnotherLeader(t *testing.T) {
	states := newObjectCache().desired
	key := types.NamespacedName{Name: "reactor"}
	at := func(revision int64) runtimeapi.DesiredState {
		return runtimeapi.DesiredState{UID: "uid", Revision: revision}
	}
	accepted := at(7)
	assert.Equal(t, at(5), states.next(key, at(5), nil))
	assert.Equal(t, at(5), states.next(key, at(6), nil))
	assert.Equal(t, at(8), states.next(key, at(8), &accepted))
	assert.Equal(t, at(8), states.next(key, at(9), &accepted))
}

// Req: P-16, A-06
func TestFailedRequestsAreRetried(t *testing.T) {
	conflict := apierrors.NewConflict(schema.GroupResource{Resource: "units"}, "reactor", errors.New("it is newer"))
	for _, s := range disturbances() {
		for name, err := range map[string]error{
			"conflicts": conflict, "errors": apierrors.NewInternalError(errors.New("the disk is slow")),
		} {
			for _, how := range []int{1, 3, 12} {
				t.Run(fmt.Sprintf("%s, %d %s", s.name, how, name), func(t *testing.T) {
					inPlant(t, func(t *testing.T, p *plant) {
						s.begin(p)
						left := how
						p.hook(func(call string, _ int) error {
							if left > 0 && strings.HasPrefix(call, "update") {
								left--
								return err
							}
							return nil
						}, nil)
						s.act(p)
						synctest.Wait()
						time.Sleep(8 * time.Second)
						s.end(t, p, name)
						assert.LessOrEqual(t, left, 0)
					})
				})
			}
		}
	}
}

// Two processes lead at the same time, for example after one was suspended.
//
// Req: P-16, A-06
func TestTwoLeadersMakeOneHold(t *testing.T) {
	for _, s := range disturbances() {
		t.Run(s.name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				s.begin(p)
				p.lead()
				synctest.Wait()
				s.act(p)
				s.end(t, p, "two leaders")
			})
		})
	}
}

// Req: P-16
func TestTagWithoutModuleHoldsUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		for _, name := range []string{"deleted", "named", "other"} {
			p.module(name, v1alpha1.ModuleOnline)
			p.unit("unit-"+name, isa88.Running, "flow", name)
		}
		p.lead()
		synctest.Wait()
		p.deleteModule("deleted")
		p.tags("unit-named", "unit-named", "flow", "nowhere")
		for _, name := range []string{"unit-deleted", "unit-named"} {
			unit := p.want(name, isa88.Held)
			assert.Equal(t, v1alpha1.HoldCauseDevice, unit.Status.Hold.Cause())
			assert.Len(t, p.events.With("Warning "+v1alpha1.ReasonHeld), 2)
		}
		p.want("unit-other", isa88.Running)
		p.send("unit-deleted", v1alpha1.CommandRestart, false)
		c := p.want("unit-deleted", isa88.Held).Status.LastCommand
		assert.Equal(t, v1alpha1.CommandRefused, c.Outcome)
		assert.Contains(t, c.Message, "does not exist")
		// A new IOModule with the same name must be measured first.
		p.module("deleted", v1alpha1.ModuleUnknown)
		p.want("unit-deleted", isa88.Held)
		p.module("deleted", v1alpha1.ModuleOnline)
		p.send("unit-deleted", v1alpha1.CommandRestart, false)
		p.want("unit-deleted", isa88.Running)
	})
}

// Req: P-16
func TestNewTagHoldsUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.module("level", v1alpha1.ModuleFault)
		p.unit("reactor", isa88.Running, "flow")
		p.lead()
		p.want("reactor", isa88.Running)
		p.tags("more", "reactor", "level")
		p.want("reactor", isa88.Held)
		require.NoError(t, p.fake.Tracker().Delete(moduleOfTags, ns, "more"))
		// Wait for the cache.
		synctest.Wait()
		p.send("reactor", v1alpha1.CommandRestart, false)
		p.want("reactor", isa88.Running)
		// A ControlModule that moves to another Unit affects both.
		p.tags("more", "reactor", "flow")
		p.unit("mixer", isa88.Running)
		p.want("mixer", isa88.Running)
		p.tags("more", "mixer", "level")
		p.want("mixer", isa88.Held)
		p.want("reactor", isa88.Running)
	})
}

// Req: P-16
func TestUnknownHoldsInTimeDespiteClockChanges(t *testing.T) {
	for _, tc := range []struct {
		name string
		jump time.Duration
		// after is the time from Unknown to the jump of the clock.
		after time.Duration
		// The Unit still runs after runs, and is held after held.
		runs, held time.Duration
	}{
		{"no clock change", 0, 0, 59 * time.Second, 61 * time.Second},
		{"clock set back by an hour", -time.Hour, 10 * time.Second, 59 * time.Second, 61 * time.Second},
		{"clock set back by 20 s", -20 * time.Second, 30 * time.Second, 59 * time.Second, 61 * time.Second},
		{"clock set ahead by 20 s", 20 * time.Second, 10 * time.Second, 10 * time.Second, 61 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.module("flow", v1alpha1.ModuleOnline)
				p.unit("reactor", isa88.Running, "flow")
				p.lead()
				synctest.Wait()
				begun := time.Now()
				p.module("flow", v1alpha1.ModuleUnknown)
				p.want("reactor", isa88.Running)
				assert.Len(t, p.events.With("Warning "+v1alpha1.ReasonModuleUnknown), 1)
				time.Sleep(tc.after)
				p.clock.jump(tc.jump)
				time.Sleep(tc.runs - time.Since(begun))
				p.want("reactor", isa88.Running)
				time.Sleep(tc.held - time.Since(begun))
				assert.Equal(t, v1alpha1.HoldCauseDevice, p.want("reactor", isa88.Held).Status.Hold.Cause())
			})
		})
	}
	t.Run("new leader", func(t *testing.T) {
		inPlant(t, func(t *testing.T, p *plant) {
			p.module("flow", v1alpha1.ModuleUnknown)
			p.unit("reactor", isa88.Running, "flow")
			for range 5 {
				l := p.lead()
				time.Sleep(11 * time.Second)
				p.want("reactor", isa88.Running)
				l.crash()
			}
			p.lead()
			time.Sleep(6 * time.Second)
			p.want("reactor", isa88.Held)
		})
	})
	t.Run("limit 0, then a module that recovers", func(t *testing.T) {
		inPlant(t, func(t *testing.T, p *plant) {
			p.module("flow", v1alpha1.ModuleUnknown)
			p.unit("never", isa88.Running, "flow")
			p.change("never", func(u *v1alpha1.Unit) { u.Spec.UnknownHoldAfter.Duration = 0 })
			p.unit("reactor", isa88.Running, "flow")
			p.lead()
			time.Sleep(50 * time.Second)
			p.module("flow", v1alpha1.ModuleOnline)
			synctest.Wait()
			time.Sleep(time.Second)
			p.module("flow", v1alpha1.ModuleUnknown)
			time.Sleep(50 * time.Second)
			p.want("reactor", isa88.Running)
			time.Sleep(11 * time.Second)
			p.want("reactor", isa88.Held)
			time.Sleep(testkit.Cases(time.Hour, 24*time.Hour))
			p.want("never", isa88.Running)
		})
	})
}

// Req: P-16
func TestManyUnitsAndManyModulesAreHeld(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("shared", v1alpha1.ModuleOnline)
		var modules []string
		for i := range 50 {
			p.unit(fmt.Sprintf("unit-%d", i), isa88.Running, "shared")
			name := fmt.Sprintf("module-%02d", i)
			modules = append(modules, name)
			p.module(name, v1alpha1.ModuleOnline)
		}
		p.unit("large", isa88.Running, modules...)
		p.lead()
		p.want("large", isa88.Running)
		p.module("shared", v1alpha1.ModuleFault)
		for i := range 50 {
			p.want(fmt.Sprintf("unit-%d", i), isa88.Held)
		}
		assert.Len(t, p.events.With("Warning "+v1alpha1.ReasonHeld), 50)
		p.want("large", isa88.Running)
		for _, name := range modules {
			p.module(name, v1alpha1.ModuleFault)
		}
		hold := p.want("large", isa88.Held).Status.Hold
		assert.Len(t, hold.Causes, 50)
		assert.Len(t, hold.Modules(), 50)
		assert.Equal(t, "episode-51", hold.Episode)
		for _, name := range modules {
			p.module(name, v1alpha1.ModuleOnline)
		}
		p.send("large", v1alpha1.CommandRestart, false)
		p.want("large", isa88.Running)
	})
}

// Req: P-16b
func TestUnresponsiveRuntimeKeepsUnitHoldingAndAlarms(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		p.lead()
		p.want("reactor", isa88.Running)
		time.Sleep(failover.StartGrace)
		p.runtimes.mu.Lock()
		p.runtimes.away["reactor"] = true
		p.runtimes.mu.Unlock()
		p.runtimes.set("reactor", func(*fakeRuntime) {})
		c := meta.FindStatusCondition(p.want("reactor", isa88.Running).Status.Conditions, v1alpha1.ConditionRuntimeReady)
		assert.Equal(t, v1alpha1.ReasonRuntimeUnreachable, c.Reason)
		p.module("flow", v1alpha1.ModuleFault)
		p.want("reactor", isa88.Holding)
		time.Sleep(transientTimeout + v1alpha1.DefaultSafeWithin - time.Second)
		assert.Empty(t, p.events.WithReason(v1alpha1.ReasonStateTooLong))
		time.Sleep(2 * time.Second)
		unit := p.want("reactor", isa88.Holding)
		c = meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionTransientStateTimeout)
		require.NotNil(t, c, unit.Status.Conditions)
		assert.EqualValues(t, "True", c.Status)
		time.Sleep(time.Hour)
		assert.Len(t, p.events.WithReason(v1alpha1.ReasonStateTooLong), 1)
		p.runtimes.mu.Lock()
		p.runtimes.away["reactor"] = false
		p.runtimes.do("reactor")
		p.runtimes.mu.Unlock()
		p.runtimes.set("reactor", func(*fakeRuntime) {})
		unit = p.want("reactor", isa88.Held)
		assert.Nil(t, meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionTransientStateTimeout))
	})
}

// Req: P-16b
func TestLocalDecisionIsAcknowledgedAfterHoldIsStored(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		l := p.lead()
		p.want("reactor", isa88.Running)
		l.crash()
		p.runtimes.set("reactor", func(u *fakeRuntime) {
			u.reported.LocalDecision = deviceDecision("flow")
		})
		p.lead()
		unit := p.want("reactor", isa88.Held)
		assert.Equal(t, v1alpha1.HoldCauseDevice, unit.Status.Hold.Cause())
		assert.Len(t, p.events.With("Warning "+v1alpha1.ReasonHeld), 1)
		for _, d := range p.runtimes.desiredStates("reactor") {
			if isa88.Holdable(d.State) {
				assert.Empty(t, d.AcknowledgedDecision, "have an early acknowledgement in desired state %+v", d)
			}
		}
		assert.Nil(t, p.runtimes.Contacts(types.NamespacedName{Name: "reactor"})[0].Reported.LocalDecision)
		p.send("reactor", v1alpha1.CommandRestart, false)
		p.want("reactor", isa88.Running)
	})
}

// Req: P-16b
func TestDeletedUnitIsForgotten(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		p.lead()
		p.want("reactor", isa88.Running)
		require.NoError(t, p.fake.Tracker().Delete(unitResource, ns, "reactor"))
		synctest.Wait()
		assert.Contains(t, p.runtimes.gone, "reactor")
		// Late changes do nothing.
		p.module("flow", v1alpha1.ModuleFault)
		p.runtimes.set("reactor", func(*fakeRuntime) {})
		synctest.Wait()
	})
}

// Req: P-16
func TestStorePollHoldsUnitWhenWatchIsDead(t *testing.T) {
	for _, dead := range []string{"iomodules", "units"} {
		t.Run(dead, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.fake.PrependWatchReactor(dead, func(clienttesting.Action) (bool, watch.Interface, error) {
					return true, watch.NewFake(), nil
				})
				p.module("flow", v1alpha1.ModuleOnline)
				p.unit("reactor", isa88.Idle, "flow")
				if dead == "iomodules" {
					p.unit("reactor", isa88.Running, "flow")
				}
				p.lead()
				synctest.Wait()
				p.module("flow", v1alpha1.ModuleFault)
				synctest.Wait()
				if dead == "units" {
					p.change("reactor", func(u *v1alpha1.Unit) { u.Status.State = v1alpha1.UnitRunning })
				}
				p.want("reactor", isa88.Running)
				time.Sleep(storePollPeriod)
				got := p.settle("reactor")
				assert.False(t, isa88.Holdable(got), "have state %s", got)
			})
		})
	}
}

// RESTART and a fault come at the same time, a thousand times. The Unit must always end up held.
//
// Req: P-16, P-16c
func TestFaultWinsRaceAgainstRestart(t *testing.T) {
	rounds := testkit.Cases(200, 1000)
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Held, "flow")
		p.lead()
		random := rand.New(rand.NewPCG(1, 2))
		refused := 0
		held := 0
		for round := range rounds {
			p.module("flow", v1alpha1.ModuleOnline)
			p.want("reactor", isa88.Held)
			episodes := p.episodes
			pause := random.IntN(200)
			var racing sync.WaitGroup
			// The scheduler may always choose the same winner. So each wins one of the first two rounds.
			racing.Go(func() {
				if round == 0 {
					time.Sleep(time.Millisecond)
				}
				p.send("reactor", v1alpha1.CommandRestart, false)
			})
			racing.Go(func() {
				if round == 1 {
					time.Sleep(time.Millisecond)
				}
				for range pause {
					goruntime.Gosched()
				}
				p.module("flow", v1alpha1.ModuleFault)
			})
			racing.Wait()
			switch unit := p.want("reactor", isa88.Held); {
			case p.episodes == episodes+1:
				held++
			case p.episodes == episodes && unit.Status.LastCommand.Outcome == v1alpha1.CommandRefused:
				refused++
			default:
				t.Fatalf("round %d: have %d holds and command %+v", round, p.episodes-episodes, unit.Status.LastCommand)
			}
			// The next command must be a new one.
			time.Sleep(time.Minute)
		}
		t.Logf("%d commands: %d refused, %d executed and held", rounds, refused, held)
		assert.NotZero(t, refused)
		assert.NotZero(t, held)
	})
}
