//go:build extended

package outputs

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// An output that leaves its safe value is reported and written again. A second HOLD writes all outputs.
func outputChangesWhileHeld(s *site) {
	s.allowSlowStop()
	s.run()
	s.expectSuccess("hold")
	require.NoError(s, s.device.Restart(300*time.Millisecond, map[int]float64{pump: 100}))
	s.expectCorrection(pump)

	repeated := time.Now()
	s.expectSuccess("hold")
	if points := s.writesSince(repeated); len(points) < 3 {
		s.Errorf("the second HOLD writes only points %v", points)
	}
}

func (s *site) expectCorrection(point int) {
	s.Helper()
	s.waitForSafeState(metav1.ConditionFalse, "SafeValuesNotKept", s.tags[point].Name)
	s.waitForNotSafe(s.tags[point].Name)
	s.waitForOutputs(point)
	s.waitForSafeState(metav1.ConditionTrue, "SafeValuesConfirmed")
	s.expectState(v1alpha1.UnitHeld)
}

// A Unit of another namespace may use the same output. It gets a warning, and the held Unit notices its writes.
func secondWriter(s *site) {
	s.allowSlowStop()
	s.run()
	s.expectSuccess("hold")
	other := newSite(s.T, s.device)
	other.create()
	output := other.plugin(0, "start")
	s.expectWords(output, "another namespace", "pump")
	if strings.Contains(output, s.namespace) {
		s.Errorf("START names the other namespace:\n%s", output)
	}
	other.retry(func() error { return other.write(77, pump) })
	s.expectCorrection(pump)
}

// One command holds several Units. Neither a Unit whose device ignores writes nor a missing Unit keeps another one running.
func severalUnits(s *site) {
	other := newSite(s.T, startDevice(s.T, devices.Options{Protocol: v1alpha1.ProtocolModbus}))
	label := []byte(`{"metadata":{"labels":{"area":"` + s.namespace + `"}}}`)
	for _, one := range []*site{s, other} {
		one.run()
		_, err := one.admin.Units(one.namespace).Patch(s.Context(), unitName, types.MergePatchType, label, metav1.PatchOptions{})
		require.NoError(s, err)
	}
	other.device.OnWrite(pump, devices.IgnoreWrites)
	command := env.Plugin(s.Context(), s.namespace, "hold", "-A", "-l", "area="+s.namespace)
	output, _ := command.CombinedOutput()
	require.Equal(s, 2, command.ProcessState.ExitCode(), "%s", output)
	require.True(s, s.atSafeValues(pump, discharge, agitator), "%s", output)
	s.expectWords(string(output), s.namespace+"/line: Held, outputs have their safe values", other.namespace+"/line: ERROR")
	other.waitForOutputs(discharge, agitator)

	s.plugin(0, "restart")
	s.retry(func() error { return s.write(setpoint, pump) })
	s.expectWords(s.plugin(2, "hold", "missing"), "line: Held, outputs have their safe values", "missing: ERROR")
	require.True(s, s.atSafeValues(pump))
}

// Outputs whose writes get no reply do not stop the next one, and all are named.
func ignoredWrites(s *site) {
	s.allowSlowStop()
	s.run()
	s.device.OnWrite(pump, devices.IgnoreWrites)
	s.device.OnWrite(discharge, devices.IgnoreWrites)
	s.expectFailure("hold")
	s.waitForOutputs(agitator)
	s.waitForSafeState(metav1.ConditionFalse, "pump", "discharge")

	s.device.OnWrite(pump, devices.TakeWrites)
	s.device.OnWrite(discharge, devices.TakeWrites)
	s.waitForOutputs(pump, discharge)
	s.waitForSafeState(metav1.ConditionTrue, "SafeValuesConfirmed")
}

// A reading confirms a write whose reply is incomplete.
func shortReply(s *site) {
	s.run()
	s.device.OnWrite(pump, devices.ShortReply)
	require.NoError(s, s.command(v1alpha1.CommandAbort))
	s.waitForOutputs(pump, discharge, agitator)
	s.waitForSafeState(metav1.ConditionTrue, "SafeValuesConfirmed")
}

// Outputs are written in the declared order, which is not the alphabetical one.
func declaredOrder(s *site) {
	s.run()
	held := time.Now()
	s.expectSuccess("hold")
	if points := s.writesSince(held); !slices.Equal(points, []int{pump, discharge, agitator}) {
		s.Errorf("HOLD writes points %v", points)
	}
}

// A safe value that the device limits is written four times, and then only reported. After safeWithin, the stop has failed.
func clampedSafeValue(s *site) {
	const tries = 4
	s.unit.SafeWithin = &scalar.Duration{Duration: 25 * time.Second}
	s.run()
	s.device.OnWrite(pump, devices.ClampWrites)
	held := time.Now()
	s.expectFailure("hold")
	s.waitForSafeState(metav1.ConditionFalse, "SafeValuesNotKept", "pump")
	s.waitForNotSafe("20")
	writes := func() int {
		return len(slices.DeleteFunc(s.writesSince(held), func(point int) bool { return point != pump }))
	}
	harness.Within(settleLimit).For(s, "the output is written again", func() bool { return writes() >= tries })
	time.Sleep(2 * quietTime)
	if n := writes(); n != tries {
		s.Errorf("the output was written %d times, want %d", n, tries)
	}
	s.waitForSafeState(metav1.ConditionFalse, "StopFailed", "pump")
}

// A gateway that shows each write late raises no alarm.
func slowReadback(s *site) {
	s.module.FaultTime = &scalar.Duration{Duration: 15 * time.Second}
	s.run()
	s.device.DelayReadback(3 * time.Second)
	s.expectSuccess("stop")
	s.waitForSafeState(metav1.ConditionTrue, "SafeValuesConfirmed")
	alarms, err := s.admin.Alarms(s.namespace).List(s.Context(), metav1.ListOptions{})
	require.NoError(s, err)
	for _, alarm := range alarms.Items {
		require.NotEqual(s, v1alpha1.ReasonNotSafe, alarm.Spec.Reason, alarm.Status.Details)
	}
}

// After a stop has failed, the status and the Alarm follow the sensor and the Outputs that still contradict it.
func unsafeTagsAfterLatch(s *site) {
	s.unit.SafeWhen = []v1alpha1.TagCondition{{Tag: "tank/level", Below: new(1.0)}}
	s.unit.SafeWithin = &scalar.Duration{Duration: 3 * time.Second}
	s.run()
	s.device.Set(level, 50)
	s.device.OnWrite(pump, devices.DiscardWrites)
	s.device.OnWrite(discharge, devices.DiscardWrites)
	require.NoError(s, s.command(v1alpha1.CommandHold))
	expectUnsafe := func(tags ...string) {
		s.Helper()
		list := strings.Join(tags, ", ")
		s.waitForSafeState(metav1.ConditionFalse, "StopFailed", "Not safe now: "+list+".")
		s.waitForNotSafe("Not safe now: " + list + ".")
		status := s.status()
		require.Equal(s, tags, status.UnsafeTags)
		s.expectWords(status.Advice.Describe(), "see "+list+".")
	}
	expectUnsafe("tank/level", "tank/pump", "tank/discharge")
	s.device.Set(level, 0)
	expectUnsafe("tank/pump", "tank/discharge")
	s.device.Set(pump, 0)
	expectUnsafe("tank/discharge")
	s.device.Set(discharge, 0)
	s.waitForSafeState(metav1.ConditionFalse, "StopFailed", "the stop has failed: tank/level was not below 1")
	require.Empty(s, s.status().UnsafeTags)
}

// Objects that are restored without status are Idle while the equipment runs. STOP and ABORT reach the safe values.
func stopAndAbortInIdle(s *site) {
	s.create()
	for _, verb := range []string{"stop", "abort"} {
		s.device.Set(pump, setpoint)
		s.expectState(v1alpha1.UnitIdle)
		s.expectSuccess(verb)
		s.plugin(0, "reset")
	}
}

// START shows active alarms. Without safe values, HOLD says that it has written nothing.
func noSafeValues(s *site) {
	created := time.Now()
	s.makeSetpoints(pump, discharge, agitator)
	s.tags[level].Alarm = &v1alpha1.TagAlarm{High: new(80.0), Instruction: "Check the tank."}
	s.device.Set(level, 90)
	s.create()
	s.waitForAlarm(level)
	s.expectWords(s.plugin(0, "start"), "level")
	s.expectWords(s.plugin(0, "hold"), "safe value")
	s.waitForSafeState(metav1.ConditionTrue, "NothingToStop")
	s.expectNoWritesSince(created)
}

// An Output that changes during a run holds the Unit.
func outputLost(s *site) {
	s.run()
	s.device.Set(discharge, 0)
	s.waitForHeld(v1alpha1.HoldCauseOutput, controlName+"/discharge", "30")
	s.waitForOutputs(pump, discharge, agitator)
}

// A Setpoint that a power cycle changes raises an alarm, unless its tag accepts that. RESTART is refused until a user writes it again.
func setpointLost(s *site) {
	s.makeSetpoints(pump, discharge)
	s.tags[discharge].OnDifference = v1alpha1.DifferenceAccept
	// On a busy machine, the power cycle must still be shorter than the fault time.
	s.module.FaultTime = &scalar.Duration{Duration: 10 * time.Second}
	s.run()
	cycled := time.Now()
	require.NoError(s, s.device.Restart(1500*time.Millisecond, map[int]float64{pump: 100, discharge: 100}))
	s.expectWords(s.waitForAlarm(pump), "30", "100")
	time.Sleep(quietTime)
	if message := s.alarm(discharge); message != "" {
		s.Errorf("an accepted difference has the alarm %q", message)
	}
	s.expectNoWritesSince(cycled)
	s.expectState(v1alpha1.UnitRunning)

	s.plugin(0, "hold")
	s.expectWords(s.plugin(1, "restart"), controlName+"/pump")
	s.retry(func() error { return s.write(setpoint, pump) })
	s.retry(func() error { return s.command(v1alpha1.CommandRestart) })
}
