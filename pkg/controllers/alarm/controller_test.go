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
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: R-05, U-01
func TestAlarmOfTagHasItsTexts(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		reported := p.above("t0")
		p.report(site, reported)
		p.wait(time.Second)

		alarm := p.alarm(level)
		require.NotNil(t, alarm)
		source := v1alpha1.AlarmSpec{Kind: "Unit", Name: "mixing", Reason: "OutsideLimits", Tag: "mixing/t0", Limit: "High"}
		assert.Equal(t, source, alarm.Spec)
		assert.Equal(t, v1alpha1.AlarmStatus{
			State: v1alpha1.AlarmUnacknowledged, OccurrenceID: reported.Occurrence, Count: 1, Priority: v1alpha1.AlarmHigh,
			Summary: reported.Summary, Instruction: reported.Instruction, Details: reported.Details,
			RaisedAt: &metav1.Time{Time: reported.Since.Truncate(time.Second)},
		}, alarm.Status)
		assert.EqualValues(t, 1, p.unit().Status.AlarmCount)
		require.Len(t, p.events.Events, 1)
		assert.Equal(t, "Warning AlarmRaised Pressure is above 80 bar (mixing/t0)", <-p.events.Events)
	})
}

// Req: R-07
func TestAlarmWithoutServerAppearsOnceAsReturned(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		p.stop()
		third := p.above("t0")
		third.Occurrence = "series.3"
		p.report(site, third)
		p.wait(15 * time.Second)
		p.report(site)
		p.wait(time.Minute)
		p.deaf = true
		p.start()

		status := p.alarm(level).Status
		assert.Equal(t, v1alpha1.AlarmReturned, status.State)
		assert.Equal(t, 15*time.Second, status.ReturnedAt.Sub(status.RaisedAt.Time))
		assert.EqualValues(t, 3, status.Count)
		p.act(level, acknowledge)
		for _, inContact := range []bool{true, false, true} {
			p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.InContact = inContact })
			p.wait(time.Minute)
			assert.Empty(t, p.names(), "the runtime still lists it")
		}
	})
}

// Req: R-07
func TestProblemsAreAlarmsAcrossRestart(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		problems := []isa18.Problem{{Reason: "JournalFailed", Summary: "a"}, {Namespace: site, Reason: "StoreFull", Summary: "b"}}
		p.problems.Store(&problems)
		p.wait(2 * pollPeriod)
		assert.Equal(t, []string{"site.store-full"}, p.names())
		p.stop()
		p.problems.Store(nil)
		p.start()
		p.wait(settleDelay)
		p.problems.Store(&problems)
		p.wait(time.Hour)
		p.problems.Store(nil)
		p.wait(3 * pollPeriod)
		for _, name := range []string{"site.store-full", "fieldplane.journal-failed"} {
			assert.Equal(t, []string{"Unacknowledged", "Returned"}, p.history(name))
		}
	})
}

// Req: R-05
func TestAcknowledgedAlarmEndsInSilence(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		p.report(site, p.above("t0"))
		p.wait(time.Second)
		p.act(level, acknowledge)
		p.wait(time.Hour)
		assert.Equal(t, "Acknowledged", shownAs(p.alarm(level)), "an active alarm stays listed")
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
		p.addUnit(site, "mixing")
		p.report(site, p.above("t0"))
		p.wait(time.Second)
		p.act(level, shelveFor(time.Hour))
		until := p.alarm(level).Status.Shelf.Until.Time
		p.report(site)
		p.wait(time.Minute)
		<-p.events.Events
		again := p.above("t0")
		again.Summary = "above 81 bar"
		p.report(site, again)
		p.wait(time.Minute)
		assert.Zero(t, p.unit().Status.AlarmCount, "a shelved alarm is not counted")
		assert.Empty(t, p.events.Events)
		assert.EqualValues(t, 2, p.alarm(level).Status.Count, "its occurrences are stored")
		p.stop()
		p.start()

		p.wait(time.Until(until) - time.Millisecond)
		assert.Equal(t, "Shelved", shownAs(p.alarm(level)))
		p.wait(2 * time.Millisecond)
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm(level)))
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
				p.addUnit(site, "mixing")
				p.report(site, p.above("t0"))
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
func TestShortAlarmsAndHoldsAreNotLost(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const tags = 24
		p.addUnit(site, "mixing")
		p.urgent.Store(true)
		for i := range tags {
			p.report(site, p.above(fmt.Sprint("t", i)))
			p.report(site)
		}
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitRunning })
		p.wait(longestYield / 2)
		assert.Empty(t, p.alarms(site), "alarms wait for urgent Units")

		p.wait(longestYield)
		alarms := p.alarms(site)
		assert.Len(t, alarms, tags+1, "they do not wait forever")
		for _, alarm := range alarms {
			assert.Equal(t, v1alpha1.AlarmReturned, alarm.Status.State, alarm.Name)
		}
		assert.Zero(t, p.listed())
	})
}

// Req: R-05
func TestUrgentAlarmOvertakesFloodOfItsUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const flood = 400
		p.addUnit(site, "mixing")
		alarms := p.floodOf(flood, "Low")
		p.report(site, alarms...)
		p.wait(time.Second)
		urgent := p.above("t0")
		urgent.Priority = "High"
		p.report(site, urgent)
		p.wait(time.Second)
		assert.NotNil(t, p.alarm(level))
		assert.Less(t, len(p.alarms(site)), flood)

		p.wait(time.Minute)
		assert.Len(t, p.alarms(site), flood+1, "an alarm that has ended before its turn is stored too")
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm(level)))
		assert.Equal(t, "Returned", shownAs(p.alarm("mixing.mixing.t99.high")))
	})
}

// Req: R-05
func TestAlarmOutlivesItsObject(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		p.report(site, p.above("t0"))
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(time.Second)
		require.NoError(t, p.client.Units(site).Delete(t.Context(), "mixing", metav1.DeleteOptions{}))
		p.wait(time.Hour)
		for _, name := range []string{level, "mixing.held"} {
			assert.Equal(t, "Returned", shownAs(p.alarm(name)))
			p.act(name, acknowledge)
		}
		p.wait(time.Second)
		assert.Empty(t, p.alarms(site))
	})
}

// Req: P-12
func TestHostileRuntimeCannotFillStore(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		huge := strings.Repeat("\x00\xffä", 1<<12)
		hostile := func(change func(*runtimeapi.Alarm)) runtimeapi.Alarm {
			alarm := p.above("t0")
			change(&alarm)
			return alarm
		}
		p.report(site, p.above(huge),
			hostile(func(a *runtimeapi.Alarm) { a.Reason = "Invented" }),
			hostile(func(a *runtimeapi.Alarm) { a.Limit = "Invented" }),
			hostile(func(a *runtimeapi.Alarm) { a.Name = "\x1b[2J" }),
			hostile(func(a *runtimeapi.Alarm) { a.Occurrence = huge }),
			hostile(func(a *runtimeapi.Alarm) {
				a.Summary = huge
				a.Instruction = huge
				a.Details = huge
				a.Priority = huge
				a.Since = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC)
			}))
		p.wait(time.Minute)
		alarms := p.alarms(site)
		require.Len(t, alarms, 1)
		assert.Equal(t, strings.Repeat("ä", v1alpha1.MaxSummary), alarms[0].Status.Summary)
		assert.Equal(t, v1alpha1.AlarmLow, alarms[0].Status.Priority)
		assert.Equal(t, 2000, alarms[0].Status.RaisedAt.Year())
		assert.Len(t, p.history(level), 1)
	})
}

func TestEndingNamespaceGetsNoRetries(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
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
			p.addUnit(site, "mixing")
			toggle := func() {
				if m.active = !m.active; m.active {
					p.report(site, p.above("t0"))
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
					// The alarm ends, or begins, or does both while the server is unavailable.
					p.stop()
					if toggle(); !m.active && random.IntN(2) == 0 {
						toggle()
					}
					p.start()
				}
				p.wait(2 * time.Second)
				alarm := p.alarm(level)
				require.Equal(t, m.state, shownAs(alarm), "seed %d after %v", seed, done)
				require.Equal(t, m.active, alarm != nil && alarm.Active(), "seed %d after %v", seed, done)
			}
		})
	}
}
