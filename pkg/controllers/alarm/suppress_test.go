package alarm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	device = "plc.not-online"
	sensor = "mixing.mixing.t1.bad-measurement"
)

// withFailedDevice runs a test after the device plc has failed. It causes the alarm sensor. The alarm level began before.
func withFailedDevice(t *testing.T, test func(t *testing.T, p *plant, high, bad runtimeapi.Alarm)) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addModule("plc", "10.0.0.1", "")
		p.addUnit(site, "mixing", "plc")
		p.wait(startGrace)
		high := p.above("t0")
		bad := p.bad("t1", "plc")
		p.report(site, high, bad)
		p.connect("mixing", runtimeapi.ModuleConnection{Name: "plc", Reason: "Timeout"})
		p.wait(settleDelay)
		require.Equal(t, []string{level, device}, p.names())
		test(t, p, high, bad)
	})
}

// Req: R-07
func TestCauseShowsItsConsequencesAndTheirPriority(t *testing.T) {
	withFailedDevice(t, func(t *testing.T, p *plant, high, _ runtimeapi.Alarm) {
		status := p.alarm(device).Status
		assert.Equal(t, "plc does not respond", status.Summary)
		assert.Equal(t, v1alpha1.AlarmHigh, status.Priority)
		require.Len(t, status.Consequences, 1)
		assert.Equal(t, sensor, isa18.Name(status.Consequences[0].Source))
		assert.EqualValues(t, 1, p.unit().Status.AlarmCount)

		p.report(site, high)
		p.wait(time.Second)
		assert.Equal(t, v1alpha1.AlarmMedium, p.alarm(device).Status.Priority)
		assert.Equal(t, 1, p.listed(), "the consequence is dismissed")
		p.act(device, acknowledge)
		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitResetting })
		p.wait(settleDelay)
		assert.Equal(t, v1alpha1.AlarmLow, p.alarm(device).Status.Priority)
		assert.Equal(t, "Acknowledged", shownAs(p.alarm(device)))

		p.report(site, high, p.bad("t1", "plc"))
		p.wait(time.Second)
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm(device)), "it has become more urgent")
	})
}

// Req: R-07
func TestShelvedCauseSuppressesNothing(t *testing.T) {
	withFailedDevice(t, func(t *testing.T, p *plant, _, _ runtimeapi.Alarm) {
		p.act(device, shelveFor(time.Hour))
		p.wait(time.Second)
		assert.Equal(t, []string{level, sensor, device}, p.names())
		assert.Empty(t, p.alarm(device).Status.Consequences)

		p.act(sensor, shelveFor(2*time.Hour))
		p.wait(time.Hour)
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm(device)))
		assert.Equal(t, "Shelved", shownAs(p.alarm(sensor)), "a consequence keeps its shelf")
		p.wait(time.Hour + time.Second)
		assert.Equal(t, []string{level, device}, p.names())
	})
}

// Req: R-07
func TestRestartsKeepTheAcknowledgementOfCause(t *testing.T) {
	withFailedDevice(t, func(t *testing.T, p *plant, _, _ runtimeapi.Alarm) {
		p.setModule("plc", v1alpha1.ModuleFault, "Timeout")
		p.wait(time.Second)
		p.act(device, acknowledge)
		for _, restart := range []bool{false, true} {
			p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.InContact = false })
			if restart {
				p.stop()
				p.start()
			}
			p.wait(2 * settleDelay)
			p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.InContact = true })
			p.wait(time.Hour)
			assert.Equal(t, "Acknowledged", shownAs(p.alarm(device)))
			assert.Equal(t, []string{level, device}, p.names())
		}
	})
}

// Req: R-07
func TestConsequenceThatOutlastsItsCauseAppears(t *testing.T) {
	withFailedDevice(t, func(t *testing.T, p *plant, high, bad runtimeapi.Alarm) {
		bad.Cause = runtimeapi.AlarmCause{}
		p.connect("mixing", runtimeapi.ModuleConnection{Name: "plc", Connected: true})
		p.report(site, high, bad)
		p.wait(settleDelay - time.Second)
		assert.Nil(t, p.alarm(sensor))
		p.wait(2 * time.Second)
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm(sensor)))
	})
}

// Req: R-07
func TestOuterLimitAbsorbsTheInnerOne(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		inner := p.above("t0")
		p.report(site, inner)
		p.wait(time.Minute)
		outer := p.above("t0")
		outer.Limit = v1alpha1.LimitHighHigh
		inner.Cause.Limit = outer.Limit
		p.report(site, outer, inner)
		p.wait(time.Minute)
		assert.Equal(t, []string{level + "-high"}, p.names())
		p.report(site)
		p.wait(time.Minute)
		assert.Equal(t, []string{level + "-high"}, p.names())
		assert.Zero(t, p.listed())
	})
}

// Req: R-07
func TestOnlyFailuresThatBeginTogetherAreGrouped(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		for _, name := range []string{"a", "b", "c", "d"} {
			p.addModule(name, "gateway", "")
		}
		p.setModule("b", v1alpha1.ModuleFault, "Timeout")
		p.wait(settleDelay)
		p.setModule("a", v1alpha1.ModuleFault, "Timeout")
		p.setModule("c", v1alpha1.ModuleFault, "UnitNotResponding")
		p.wait(time.Hour)
		p.setModule("d", v1alpha1.ModuleFault, "Timeout")
		p.wait(time.Second)
		assert.Equal(t, []string{"b.not-online", "c.not-online", "d.not-online"}, p.names())
	})
}

// Req: R-07
func TestUnusableDevicesOfAGatewayAreOneProblem(t *testing.T) {
	for _, problem := range []runtimeapi.DeviceProblem{runtimeapi.DeviceUnreadable, runtimeapi.DeviceHalted} {
		inPlant(t, func(t *testing.T, p *plant) {
			p.addModule("a", "gateway", "")
			p.addModule("b", "gateway", "")
			p.addUnit(site, "mixing", "a", "b")
			p.wait(startGrace)
			p.connect("mixing", runtimeapi.ModuleConnection{Name: "a", Connected: true, Problem: problem})
			p.connect("mixing", runtimeapi.ModuleConnection{Name: "b", Connected: true, Problem: problem})
			p.wait(time.Minute)
			assert.Equal(t, []string{"a.not-online"}, p.names(), problem)
		})
	}
}

// Req: R-07
func TestHeldRecursOnlyForRealTrips(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		trip := func(name, badQualityTag string) {
			p.changeUnit(func(s *v1alpha1.UnitStatus) {
				s.Interlocks = []v1alpha1.TrippedInterlock{{Name: name, BadQualityTag: badQualityTag, TrippedAt: new(metav1.Now())}}
				cause := v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseInterlock, Object: name, DetectedAt: new(metav1.Now())}
				s.Hold.Causes = append(s.Hold.Causes, cause)
			})
			p.wait(time.Minute)
		}
		p.addUnit(site, "mixing")
		p.addInterlocks("mixing", "overfill", "door")
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(time.Minute)
		p.act("mixing.held", acknowledge)
		trip("overfill", "tank/level")
		assert.Equal(t, "Acknowledged", shownAs(p.alarm("mixing.held")))
		for _, name := range []string{"door", "overfill"} {
			trip(name, "")
			assert.Equal(t, "Unacknowledged", shownAs(p.alarm("mixing.held")), name)
			p.act("mixing.held", acknowledge)
		}

		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.Interlocks = nil })
		p.wait(time.Minute)
		assert.Equal(t, "Acknowledged", shownAs(p.alarm("mixing.held")))
		p.stop()
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.start()
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm("mixing.held")), "another hold began while the server was away")
	})
}

// Req: R-07, I-15
func TestFloodStaysWithinTheBudgetOfItsNamespace(t *testing.T) {
	const tooMany = "site.too-many-alarms"
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit("other", "mixing")
		p.addUnit(site, "mixing")
		p.wait(startGrace)
		flood := p.floodOf(budgetHigh+100, "Low")
		p.report(site, flood...)
		p.wait(time.Second)
		p.report("other", p.above("t0"))
		p.wait(2 * batchDelay)
		assert.Len(t, p.alarms("other"), 1)
		p.wait(time.Minute)
		assert.Equal(t, budgetLow, len(p.names()))
		assert.EqualValues(t, len(flood)-budgetLow+1, p.alarm(tooMany).Status.ConsequenceCount)
		assert.Len(t, p.events.Events, 2)

		flood = append(flood, p.above("t0"))
		p.report(site, flood...)
		p.wait(time.Second)
		assert.NotNil(t, p.alarm(level), "lower priorities leave room")

		p.report(site, p.floodOf(len(flood), "High")...)
		p.wait(time.Minute)
		p.changeUnit(setCondition("SafeState", "False", "StopFailed"))
		p.wait(time.Second)
		assert.Equal(t, budgetHigh+1, len(p.names()))
		assert.NotNil(t, p.alarm("mixing.not-safe"))
		assert.Equal(t, v1alpha1.AlarmHigh, p.alarm(tooMany).Status.Priority)

		p.report(site)
		p.wait(time.Minute)
		assert.Equal(t, "Returned", shownAs(p.alarm(tooMany)))
		assert.Zero(t, p.listed())
	})
}

// Req: I-15
func TestDeletedUnitsCannotFillTheStore(t *testing.T) {
	stored := map[v1alpha1.AlarmSpec]*v1alpha1.Alarm{}
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "unit-0")
		for i := range orphanCleanupThreshold + 1 {
			source := sourceOf(isa18.KindUnit, fmt.Sprint("unit-", i), v1alpha1.ReasonNotSafe)
			stored[source] = &v1alpha1.Alarm{Spec: source, Status: isa18.End(isa18.Begin(v1alpha1.AlarmStatus{}, "a", noon()), noon())}
		}
		changes := p.controller.decide(newEvaluation(&p.controller.Options, site, time.Now()), nil, nil, stored)
		assert.Len(t, changes, orphanCleanupThreshold)
	})
}

// Req: R-07
func TestAcknowledgedAlarmHidesNoNewProblem(t *testing.T) {
	held := func(p *plant) { p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc")) }
	safeState := func(reason string) func(*plant) {
		return func(p *plant) { p.changeUnit(setCondition("SafeState", "False", reason)) }
	}
	addTags := func(reason string, from, to int) func(*plant) {
		return func(p *plant) {
			p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) {
				c.Reported.Alarms = slices.Clone(c.Reported.Alarms)
				for i := from; i <= to; i++ {
					alarm := p.bad(fmt.Sprint("t", i), "")
					alarm.Reason = reason
					alarm.Priority = "Low"
					c.Reported.Alarms = append(c.Reported.Alarms, alarm)
				}
			})
		}
	}
	const bad, many = v1alpha1.ReasonBadMeasurement, 2 * maxConsequences
	for name, tc := range map[string]struct {
		alarm       string
		first, next func(*plant)
	}{
		"second sensor":          {sensor, addTags(bad, 1, 1), addTags(bad, 2, 2)},
		"sensor beyond the list": {sensor, addTags(bad, 1, many), addTags(bad, 99, 99)},
		"lost value in a hold":   {"mixing.held", held, addTags(v1alpha1.ReasonValueLost, 1, 1)},
		"failed stop sequence": {"mixing.held", held, func(p *plant) {
			p.changeUnit(func(s *v1alpha1.UnitStatus) {
				s.State = v1alpha1.UnitStopped
				s.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceStop, Phase: v1alpha1.SequenceFailed}
			})
		}},
		"failed stop": {"mixing.not-safe", safeState("HoldPlanOutdated"), safeState("StopFailed")},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.addUnit(site, "mixing")
				tc.first(p)
				p.wait(settleDelay + time.Second)
				p.act(tc.alarm, acknowledge)
				tc.next(p)
				p.wait(settleDelay)
				assert.Equal(t, []string{tc.alarm}, p.names())
				assert.Equal(t, "Unacknowledged", shownAs(p.alarm(tc.alarm)))

				p.act(tc.alarm, acknowledge)
				p.stop()
				p.start()
				p.wait(time.Hour)
				assert.Equal(t, "Acknowledged", shownAs(p.alarm(tc.alarm)), "a restart is no new problem")
			})
		})
	}
}

// Req: R-07
func TestKnownProblemsKeepTheirAcknowledgement(t *testing.T) {
	withFailedDevice(t, func(t *testing.T, p *plant, high, bad runtimeapi.Alarm) {
		p.changeUnit(setCondition("SafeState", "False", "SafeValuesUnreachable"))
		p.wait(time.Second)
		p.act(device, acknowledge)
		p.act("mixing.not-safe", acknowledge)
		p.report(site, high, bad, p.bad("t2", "plc"))
		p.changeUnit(setCondition("SafeState", "Unknown", "RuntimeUnreachable"))
		p.wait(time.Minute)
		p.changeUnit(setCondition("SafeState", "False", "SafeValuesUnreachable"))
		p.wait(time.Minute)
		assert.Equal(t, "Acknowledged", shownAs(p.alarm(device)))
		assert.Equal(t, "Acknowledged", shownAs(p.alarm("mixing.not-safe")))
	})
}

// Req: R-07
func TestNotSafeOvertakesFloodOfHighAlarms(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		p.report(site, p.floodOf(budgetLow, "High")...)
		p.wait(time.Second)
		p.changeUnit(setCondition("SafeState", "False", "StopFailed"))
		p.wait(time.Second)
		assert.NotNil(t, p.alarm("mixing.not-safe"))
		assert.Less(t, len(p.names()), budgetLow)
	})
}

// Req: R-07
func TestShelfDoesNotSilenceTheNextHold(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(time.Second)
		p.act("mixing.held", shelveFor(168*time.Hour))
		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitRunning })
		p.wait(time.Hour)
		p.changeUnit(heldBy(v1alpha1.HoldCauseInterlock, "overfill"))
		p.wait(time.Second)
		assert.Equal(t, "Unacknowledged", shownAs(p.alarm("mixing.held")))
		assert.Nil(t, p.alarm("mixing.held").Status.Shelf)
	})
}

// Req: R-07
func TestLostValueAtTheEndOfAHoldIsNotHidden(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing")
		before := p.unit().Status.DeepCopy()
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
		p.wait(2 * settleDelay)
		lost := p.bad("t1", "")
		lost.Reason = v1alpha1.ReasonValueLost
		p.report(site, lost)
		p.wait(detectionDelay / 2)
		p.changeUnit(func(s *v1alpha1.UnitStatus) { *s = *before })
		p.wait(detectionDelay)
		assert.Len(t, p.names(), 2)
	})
}
