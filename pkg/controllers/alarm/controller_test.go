package alarm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Req: R-05, U-01
func TestAlarmOfTagHasItsTexts(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		reported := above("t0")
		p.report(site, reported)
		p.wait(time.Second)

		alarm := p.alarm(level)
		require.NotNil(t, alarm)
		source := v1alpha1.AlarmSpec{Kind: "Unit", Name: "mixing", Reason: "OutsideLimits", Tag: "mixing/t0", Limit: "High"}
		assert.Equal(t, source, alarm.Spec)
		assert.Equal(t, v1alpha1.AlarmStatus{
			State: v1alpha1.AlarmUnacknowledged, OccurrenceID: "1", Count: 1, Priority: v1alpha1.AlarmHigh, Summary: "above 80 bar",
			Instruction: "Close valve V7.", Details: "Tag 0", RaisedAt: &metav1.Time{Time: reported.Since}, RunID: "batch-7",
		}, alarm.Status)
		assert.EqualValues(t, 1, p.unit().Status.AlarmCount)
		require.Len(t, p.events.Events, 1)
		assert.Equal(t, "Warning AlarmBegan mixing/t0 above 80 bar: Close valve V7.", <-p.events.Events)
		continued, known := p.stored(types.NamespacedName{Namespace: site, Name: "mixing"})
		assert.True(t, known)
		assert.Equal(t, []runtimeapi.Alarm{reported}, continued)
	})
}

// Req: R-05
func TestAcknowledgedAlarmEndsInSilence(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		p.report(site, above("t0"))
		p.wait(time.Second)
		p.act(level, acknowledge)
		p.wait(time.Hour)
		assert.Equal(t, "Acknowledged", stateOf(p.alarm(level)), "an active alarm stays listed")
		p.report(site)
		p.wait(time.Second)
		assert.Equal(t, []string{"Unacknowledged", "Acknowledged", "Normal"}, p.history(level))
		assert.Nil(t, p.alarm(level))
		assert.Zero(t, p.unit().Status.AlarmCount)
	})
}

// Req: R-05
func TestShelfEndsOnTimeAcrossRestart(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		p.report(site, above("t0"))
		p.wait(time.Second)
		p.act(level, shelveFor(time.Hour))
		until := p.alarm(level).Status.Shelf.Until.Time
		p.report(site)
		p.wait(time.Minute)
		<-p.events.Events
		again := above("t0")
		again.Summary = "above 81 bar"
		p.report(site, again)
		p.wait(time.Minute)
		assert.Zero(t, p.unit().Status.AlarmCount, "a shelved alarm is not counted")
		assert.Empty(t, p.events.Events)
		assert.EqualValues(t, 2, p.alarm(level).Status.Count, "its occurrences are stored")
		p.stop()
		p.start()

		p.wait(time.Until(until) - time.Millisecond)
		assert.Equal(t, "Shelved", stateOf(p.alarm(level)))
		p.wait(2 * time.Millisecond)
		assert.Equal(t, "Unacknowledged", stateOf(p.alarm(level)))
		assert.EqualValues(t, 1, p.unit().Status.AlarmCount)
	})
}

// Req: R-05
func TestUnknownAlarmsStayAsTheyAre(t *testing.T) {
	for name, change := range map[string]func(*runtimelink.Contact){
		"silent runtime":    func(c *runtimelink.Contact) { c.InContact = false },
		"new program":       func(c *runtimelink.Contact) { c.Reported.AlarmsKnown = false },
		"standby runtime":   func(c *runtimelink.Contact) { c.UID = "standby" },
		"previous Unit":     func(c *runtimelink.Contact) { c.Reported.Runtime.UID = "previous" },
		"incomplete report": func(c *runtimelink.Contact) { c.Reported.AlarmCount = 40 },
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.addUnit(site, "mixing", 1)
				p.report(site, above("t0"))
				p.wait(time.Second)
				p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) {
					c.Reported.Alarms = nil
					c.Reported.AlarmCount = 0
					change(c)
				})
				p.wait(time.Hour)
				p.stop()
				p.start()
				p.wait(time.Hour)
				assert.Equal(t, []string{"Unacknowledged"}, p.history(level))
				assert.EqualValues(t, 1, p.unit().Status.AlarmCount)
			})
		})
	}
}

// Req: R-05
func TestNewRuntimeFindsAlarmsOfOutputsAgain(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		missing := func(tag string) runtimeapi.Alarm {
			alarm := above(tag)
			alarm.Reason = v1alpha1.ReasonHoldValueMissing
			return alarm
		}
		p.addUnit(site, "mixing", 2)
		p.report(site, missing("t0"), missing("t1"))
		p.wait(time.Minute)
		p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.Created = time.Now() })
		p.wait(10 * time.Second)
		p.report(site, missing("t0"))
		p.wait(5 * time.Second)
		assert.Equal(t, []string{"Unacknowledged"}, p.history("mixing.mixing.t0.hold-value-missing"))
		assert.Equal(t, []string{"Unacknowledged", "Returned"}, p.history("mixing.mixing.t1.hold-value-missing"))
	})
}

// Req: R-05
func TestContinuedAlarmThatRecursNeedsNewAcknowledgement(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		p.report(site, above("t0"))
		p.wait(time.Minute)
		p.act(level, acknowledge)
		p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.Created = time.Now() })
		p.wait(time.Hour)
		require.Equal(t, "Acknowledged", stateOf(p.alarm(level)), "the new runtime continues the alarm")

		p.stop()
		p.report(site, above("t0"))
		p.start()
		p.wait(time.Minute)
		assert.Equal(t, []string{"Unacknowledged", "Acknowledged", "Normal", "Unacknowledged"}, p.history(level))
	})
}

// Req: R-05
func TestInterlockThatTripsAgainNeedsNewAcknowledgement(t *testing.T) {
	const overfill = "mixing.overfill.interlock-tripped"
	trip := func(s *v1alpha1.UnitStatus) {
		s.Interlocks = []v1alpha1.TrippedInterlock{{Name: "overfill", TrippedAt: new(metav1.Now())}}
	}
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		unit := p.unit()
		unit.Spec.Interlocks = []v1alpha1.Interlock{{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "mixing/t0"}}}
		_, err := p.client.Units(site).Update(t.Context(), unit, metav1.UpdateOptions{})
		require.NoError(t, err)
		p.changeUnit(trip)
		p.wait(time.Minute)
		assert.Equal(t, "Tag 0", p.alarm(overfill).Status.Details)
		p.act(overfill, acknowledge)

		p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.Created = time.Now() })
		p.changeUnit(trip)
		p.wait(time.Hour)
		require.Equal(t, "Acknowledged", stateOf(p.alarm(overfill)), "the new runtime continues the alarm")

		p.stop()
		p.changeUnit(trip)
		p.start()
		p.wait(time.Minute)
		assert.Equal(t, []string{"Unacknowledged", "Acknowledged", "Normal", "Unacknowledged"}, p.history(overfill))
	})
}

// Req: R-05
func TestShortAlarmsAndHoldsAreNotLost(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const tags = 3 * maxBacklog
		p.addUnit(site, "mixing", tags)
		p.urgent.Store(true)
		for i := range tags {
			p.report(site, above(fmt.Sprint("t", i)))
			p.report(site)
		}
		for range 2 {
			p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
			p.changeUnit(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitRunning })
		}
		p.wait(longestYield / 2)
		assert.Empty(t, p.alarms(site), "alarms wait for urgent Units")

		p.wait(longestYield)
		alarms := p.alarms(site)
		assert.Len(t, alarms, tags+1, "they do not wait forever")
		for _, alarm := range alarms {
			assert.Equal(t, v1alpha1.AlarmReturned, alarm.Status.State, alarm.Name)
		}
		assert.EqualValues(t, 2, p.alarm("mixing.held").Status.Count)
	})
}

// Req: R-05, I-08
func TestFloodDelaysNoOtherNamespace(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const flood = 400
		p.addUnit("flooded", "mixing", flood)
		p.addUnit(site, "mixing", 1)
		var alarms []runtimeapi.Alarm
		for i := range flood {
			alarms = append(alarms, above(fmt.Sprint("t", i)))
			alarms[i].Priority = "Low"
		}
		alarms[99].Priority = "High"
		p.report("flooded", alarms...)
		p.wait(time.Second)
		assert.NotEmpty(t, p.history("mixing.mixing.t99.high"), "the most urgent alarm is first")
		p.report(site, above("t0"))
		p.wait(time.Second)
		assert.NotNil(t, p.alarm(level))
		assert.LessOrEqual(t, len(p.alarms("flooded")), 2*writesPerSecond)

		p.wait(time.Minute)
		assert.Len(t, p.alarms("flooded"), flood, "no number of alarms hides another")
		assert.Len(t, p.events.Events, 2)
	})
}

// Req: I-08, R-05
func TestFloodWaitsWhileMemoryIsFull(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const flood = 100
		p.addUnit(site, "mixing", flood+1)
		alarms := floodOf(flood, "Medium")
		p.report(site, alarms[0])
		p.wait(time.Minute)

		p.memoryFull.Store(true)
		_, err := p.client.IOModules(site).Create(t.Context(), moduleIn(v1alpha1.ModuleFault, "Timeout", 0), metav1.CreateOptions{})
		require.NoError(t, err)
		p.report(site, alarms...)
		p.report(site, append(alarms[1:], above("t0"))...)
		p.wait(time.Minute)
		assert.Len(t, p.alarms(site), 2)
		assert.Equal(t, "Unacknowledged", stateOf(p.alarm(level)), "an urgent alarm does not wait")
		assert.Equal(t, "Returned", stateOf(p.alarm("mixing.mixing.t1.high")), "a stored Alarm still changes")
		assert.EqualValues(t, flood, p.unit().Status.AlarmCount)

		p.memoryFull.Store(false)
		p.wait(time.Minute)
		assert.Len(t, p.alarms(site), flood+2)
		assert.Equal(t, []string{"Unacknowledged", "Returned"}, p.history("fieldplane.memory-full"))
	})
}

// Req: R-05
func TestShortLackOfMemoryIsAnAlarm(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		short := above("t0")
		short.Priority = "Medium"
		p.memoryFull.Store(true)
		p.report(site, short)
		p.report(site)
		p.wait(time.Second)
		p.memoryFull.Store(false)
		p.wait(time.Minute)
		assert.Empty(t, p.alarms(site))
		assert.Equal(t, []string{"Unacknowledged", "Returned"}, p.history("fieldplane.memory-full"))
	})
}

// Req: R-05
func TestUrgentAlarmOvertakesFloodOfItsUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const flood = 400
		p.addUnit(site, "mixing", flood+1)
		alarms := floodOf(flood, "Low")
		p.report(site, alarms...)
		p.wait(time.Second)
		urgent := above("t0")
		urgent.Priority = "High"
		p.report(site, urgent)
		p.wait(time.Second)
		assert.NotNil(t, p.alarm(level))
		assert.Less(t, len(p.alarms(site)), flood)

		p.wait(time.Minute)
		assert.Len(t, p.alarms(site), flood+1, "an alarm that has ended before its turn is stored too")
		assert.Equal(t, "Unacknowledged", stateOf(p.alarm(level)))
		assert.Equal(t, "Returned", stateOf(p.alarm("mixing.mixing.t99.high")))
	})
}

// Req: R-05
func TestAlarmOutlivesItsObject(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		p.report(site, above("t0"))
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(time.Second)
		require.NoError(t, p.client.Units(site).Delete(t.Context(), "mixing", metav1.DeleteOptions{}))
		p.wait(time.Hour)
		for _, name := range []string{level, "mixing.held"} {
			assert.Equal(t, "Returned", stateOf(p.alarm(name)))
			p.act(name, acknowledge)
		}
		p.wait(time.Second)
		assert.Empty(t, p.alarms(site))
	})
}

// Req: R-05
func TestLaterCauseExplainsAlarms(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		bad := above("t0")
		bad.Reason = v1alpha1.ReasonBadMeasurement
		p.report(site, bad)
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(time.Minute)
		_, err := p.client.IOModules(site).Create(t.Context(), moduleIn(v1alpha1.ModuleFault, "Timeout", 0), metav1.CreateOptions{})
		require.NoError(t, err)
		p.wait(time.Second)
	})
}

// Req: R-05
func TestPriorityOfDeviceFollowsItsUnits(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		_, err := p.client.IOModules(site).Create(t.Context(), moduleIn(v1alpha1.ModuleFault, "Timeout", 0), metav1.CreateOptions{})
		require.NoError(t, err)
		for _, priority := range []v1alpha1.AlarmPriority{v1alpha1.AlarmLow, v1alpha1.AlarmMedium, v1alpha1.AlarmLow} {
			p.required.Store(priority == v1alpha1.AlarmMedium)
			p.wait(time.Minute)
			assert.Equal(t, priority, p.alarm("plc.not-online").Status.Priority)
		}
	})
}

// Req: P-12
func TestHostileRuntimeCannotFillStore(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		huge := strings.Repeat("\x00\xffä", 1<<12)
		hostile := func(change func(*runtimeapi.Alarm)) runtimeapi.Alarm {
			alarm := above("t0")
			change(&alarm)
			return alarm
		}
		p.report(site, above(huge),
			hostile(func(a *runtimeapi.Alarm) { a.Reason = "Invented" }),
			hostile(func(a *runtimeapi.Alarm) { a.Limit = "Invented" }),
			hostile(func(a *runtimeapi.Alarm) {
				a.Summary = huge
				a.Instruction = huge
				a.Priority = huge
				a.Since = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC)
			}))
		p.wait(time.Minute)
		alarms := p.alarms(site)
		require.Len(t, alarms, 1)
		assert.Equal(t, strings.Repeat("ä", maxText), alarms[0].Status.Summary)
		assert.Equal(t, v1alpha1.AlarmLow, alarms[0].Status.Priority)
		assert.Equal(t, 2000, alarms[0].Status.RaisedAt.Year())
		assert.Len(t, p.history(level), 1)

		var invented []runtimeapi.Alarm
		for i := range 1000 {
			invented = append(invented, above(fmt.Sprint("invented", i)))
		}
		p.report(site, invented...)
		p.wait(time.Minute)
		assert.Less(t, len(p.alarms(site)), maxUnchecked+writesPerBatch)
	})
}

func TestEndingNamespaceGetsNoRetries(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", 1)
		refusal := apierrors.NewForbidden(v1alpha1.Resource("alarms"), "", assert.AnError)
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}
		attempts := 0
		p.wait(time.Minute)
		p.api.Fake.PrependReactor("create", "alarms", func(clienttesting.Action) (bool, runtime.Object, error) {
			attempts++
			return true, nil, refusal
		})
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(time.Hour)
		assert.Equal(t, 1, attempts)
	})
}

// model is one alarm by the table of ISA-18.2.
type model struct {
	state      string
	active     bool
	shelfUntil time.Time
}

func (m *model) on(event string) {
	if next, changes := map[[2]string]string{
		{"absent", "begin"}: "Unacknowledged", {"Returned", "begin"}: "Unacknowledged",
		{"Unacknowledged", "end"}: "Returned", {"Acknowledged", "end"}: "absent",
		{"Unacknowledged", "acknowledge"}: "Acknowledged", {"Returned", "acknowledge"}: "absent",
		{"Unacknowledged", "shelve"}: "Shelved", {"Acknowledged", "shelve"}: "Shelved", {"Returned", "shelve"}: "Shelved",
		{"Shelved", "unshelve"}: "Acknowledged", {"Shelved", "expire"}: "Unacknowledged",
	}[[2]string{m.state, event}]; changes {
		if m.state == "Shelved" && !m.active {
			next = "absent"
		}
		m.state = next
	}
}

// Req: R-05
func TestGeneratedEventsFollowTheStandard(t *testing.T) {
	for seed := range uint64(8) {
		inPlant(t, func(t *testing.T, p *plant) {
			random := rand.New(rand.NewPCG(seed, 0))
			m := model{state: "absent"}
			p.addUnit(site, "mixing", 1)
			toggle := func() {
				if m.active = !m.active; m.active {
					p.report(site, above("t0"))
					m.on("begin")
				} else {
					p.report(site)
					m.on("end")
				}
			}
			// The shelf ends in no other step, so that the order of events is clear.
			const shelf = time.Hour
			var done []int
			for range 60 {
				action := random.IntN(9)
				done = append(done, action)
				switch action {
				case 0, 1:
					toggle()
				case 2:
					toggle()
					toggle()
				case 3:
					p.act(level, acknowledge)
					m.on("acknowledge")
				case 4:
					p.act(level, shelveFor(shelf))
					m.shelfUntil = time.Now().Add(shelf)
					m.on("shelve")
				case 5:
					p.act(level, unshelve)
					m.on("unshelve")
				case 6:
					p.wait(time.Until(m.shelfUntil))
					m.on("expire")
				case 7:
					p.stop()
					p.start()
				case 8:
					// The alarm ends, or begins, or does both while the server is away.
					p.stop()
					if toggle(); !m.active && random.IntN(2) == 0 {
						toggle()
					}
					p.start()
				}
				p.wait(2 * time.Second)
				alarm := p.alarm(level)
				require.Equal(t, m.state, stateOf(alarm), "seed %d after %v", seed, done)
				require.Equal(t, m.active, alarm != nil && alarm.Active(), "seed %d after %v", seed, done)
			}
		})
	}
}
