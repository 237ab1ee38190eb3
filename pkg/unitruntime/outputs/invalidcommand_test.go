package outputs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// A device has no writer if its only Command has an invalid entry. It still needs a record of its stop.
//
// Req: E-08
func TestInvalidStopCommandIsReported(t *testing.T) {
	command := func(module string) string {
		return TagEntry("m/command", module, `"dataType":"int16","access":"Write","role":"Command"`)
	}
	for name, entries := range map[string][]string{"twice": {command("plc"), command("plc")}, "no IOModule": {command("")}} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				s.RunDevices([]string{ModuleEntry("plc", 1)}, stopsWith(WriteStep("command", "4")), entries...)
				s.Next(isa88.Holding)
				After(5 * time.Second)
				assert.Contains(t, s.ReportedState().Equipment.Message, "does not take its stop command")
			})
		})
	}
	t.Run("own sensor", func(t *testing.T) {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Device("uid-plc").Set("speed", uint16(0))
			logic := `"safeWhen":[{"tag":"m/speed","below":1}],` + stopsWith(WriteStep("command", "4"))
			s.RunDevices([]string{ModuleEntry("plc", 1)}, logic, command("plc"), command("plc"), TagEntry("m/speed", "plc", ""))
			s.Next(isa88.Holding)
			After(5 * time.Second)
			assert.EqualValues(t, "True", new(s.ReportedState()).SafeState())
		})
	})
	t.Run("repaired", func(t *testing.T) {
		Bubble(t, func(t *testing.T, s *Site) {
			s.RunDevices([]string{ModuleEntry("plc", 1)}, stopsWith(WriteStep("command", "4")), command("plc"), command("plc"))
			s.Next(isa88.Holding)
			After(5 * time.Second)
			s.Device("uid-plc").With(func(f *FakeDevice) { f.RefusesWrite = func(string) bool { return true } })
			s.Configure(strings.Replace(string(s.Config().File), command("plc")+",", "", 1))
			After(15 * time.Second)
			assert.Len(t, s.ReportedState().Refusals, 1)
		})
	})
}
