//go:build extended

package outputs

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// A device that reports a failure for all tags holds the Unit.
func allReadsFail(s *site) { s.expectHoldWhile(devices.FailReads, "read") }

// A device that responds only to its check holds the Unit.
func allReadsIgnored(s *site) {
	s.expectHoldWhile(devices.IgnoreReads, "read|could not reach")
}

func (s *site) expectHoldWhile(quirk devices.ReadQuirk, pattern string) {
	s.run()
	s.device.OnAllReads(quirk)
	s.waitForHeld(v1alpha1.HoldCauseDevice, moduleName, pattern)
	s.waitForOutputs(pump, discharge, agitator)
	s.expectNoRestart()
	s.device.OnAllReads(devices.ServeReads)
	s.retry(func() error { return s.command(v1alpha1.CommandRestart) })
}

func (s *site) expectNoRestart() {
	s.Helper()
	err := s.command(v1alpha1.CommandRestart)
	require.True(s, apierrors.IsConflict(err), "RESTART returns %v, want a conflict", err)
}

// A request without a reply makes only its own tag Bad, and the Unit names that tag.
func oneReadIgnored(s *site) {
	s.device.OnRead(discharge, devices.IgnoreReads)
	s.create()
	s.retry(func() error {
		tags, err := s.admin.Units(s.namespace).GetTags(s.Context(), unitName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		qualities := map[string]v1alpha1.TagQuality{}
		for _, tag := range tags.Items {
			qualities[strings.TrimPrefix(tag.Tag, controlName+"/")] = tag.Quality
		}
		if got := fmt.Sprint(qualities); got != "map[agitator:Good discharge:Bad level:Good pump:Good]" {
			return fmt.Errorf("the qualities are %s", got)
		}
		return nil
	})
	harness.Within(settleLimit).For(s, "a condition names the tag", func() bool {
		return slices.ContainsFunc(s.status().Conditions, func(c metav1.Condition) bool { return strings.Contains(c.Message, "discharge") })
	})
}

// Another product at the address holds the Unit, and gets no write until a user accepts it.
func replacedDevice(s *site) {
	s.run()
	replaced := time.Now()
	require.NoError(s, s.device.Replace(1))
	for range 3 {
		if s.write(40, pump) == nil {
			s.Error("a user's write succeeds")
		}
	}
	s.waitForHeld(v1alpha1.HoldCauseDevice, moduleName, "another device")
	s.expectFailure("hold")
	s.waitForSafeState(metav1.ConditionFalse, "SafeValuesUnreachable")
	s.expectNoRestart()
	output, err := env.Plugin(s.Context(), s.namespace, "restart", unitName, "--override", "--reason", "it looks fine").CombinedOutput()
	require.Error(s, err, "%s", output)
	require.Contains(s, string(output), "does not ignore: "+moduleName+": another device")
	s.expectNoWritesSince(replaced)

	s.retry(func() error {
		return env.Plugin(s.Context(), s.namespace, "device", "accept", moduleName, "--yes").Run()
	})
	s.waitForOutputs(pump, discharge, agitator)
	s.retry(func() error { return s.command(v1alpha1.CommandRestart) })
}

// New firmware is not a device replacement.
func newFirmware(s *site) {
	s.run()
	require.NoError(s, s.device.UpdateFirmware())
	time.Sleep(quietTime)
	s.retry(func() error { return s.write(40, pump) })
	s.expectState(v1alpha1.UnitRunning)
}

// A measurement that is infinite or Bad raises the alarm of its tag.
func badMeasurement(s *site) {
	s.tags[level].Alarm = &v1alpha1.TagAlarm{Low: new(-10.0), Instruction: "Check the tank."}
	s.run()
	s.device.Set(level, math.Inf(1))
	s.waitForAlarm(level)
	s.device.Set(level, 50)
	harness.Within(settleLimit).For(s, "the alarm ends", func() bool { return s.alarm(level) == "" })
	s.device.OnRead(level, devices.FailReads)
	s.waitForAlarm(level)
	s.expectState(v1alpha1.UnitRunning)
}

// An index keeps its namespace when the server changes their order.
func reorderedNamespaces(s *site) {
	s.run()
	require.NoError(s, s.device.ReorderNamespaces())
	s.retry(func() error { return s.write(40, pump) })
	s.expectSuccess("hold")
	if slices.ContainsFunc(s.device.Record(), func(entry devices.Entry) bool { return entry.Kind == devices.Misdirected }) {
		s.Error("another machine got a write")
	}
}
