//go:build extended

package units

import (
	"bytes"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// runPlugin runs a plugin command. The test fails unless it ends with the exit code and prints all words.
func (s site) runPlugin(t *testing.T, code int, args []string, words ...string) {
	t.Helper()
	command := env.Plugin(t.Context(), s.name, args...)
	output, _ := command.CombinedOutput()
	have := command.ProcessState.ExitCode()
	assert.Equal(t, code, have, "kubectl fieldplane %s ended with code %d, not %d\n%s", strings.Join(args, " "), have, code, output)
	for _, word := range words {
		assert.Contains(t, string(output), word, "kubectl fieldplane %s does not say %q\n%s", strings.Join(args, " "), word, output)
	}
}

// output collects the output of a running program.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(data []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(data)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Req: A-08, P-16, P-16c
func TestOperatorControlsUnitWithPlugin(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, readOnlyTag("temperature", "pump", temperature), outputTag("speed", "pump", speed, "5"))
	s.ready(t, "mixing")

	s.runPlugin(t, 0, []string{"start", "mixing"}, "Running")
	s.runPlugin(t, 0, []string{"status"}, "mixing", "Running")
	s.runPlugin(t, 0, []string{"tags", "mixing"}, "temperature", "215", "Good")
	harness.Within(settleLimit).Until(t, func() string {
		// The runtime learns the Unit's new state a moment after it is stored.
		output, err := env.Plugin(t.Context(), s.name, "write", "mixing", "mixing/speed=1200", "--reason", "trial run").CombinedOutput()
		if err != nil {
			return string(output)
		}
		return ""
	})
	assert.EqualValues(t, 1200, d.Unit(1).Holding(speedRegister))

	var lines output
	follower := env.Plugin(t.Context(), s.name, "tags", "mixing", "-w")
	follower.Stdout = &lines
	follower.Stderr = &lines
	require.NoError(t, follower.Start())
	harness.Within(settleLimit).Until(t, func() string {
		if !strings.Contains(lines.String(), "215") {
			return "the output is " + lines.String()
		}
		return ""
	})
	d.Unit(1).SetHolding(0, 333)
	harness.Within(settleLimit).Until(t, func() string {
		if !strings.Contains(lines.String(), "333") {
			return "the output is " + lines.String()
		}
		return ""
	})

	d.cut(t, "silent")
	s.waitForState(t, faultLimit+settleLimit, "mixing", v1alpha1.UnitHeld)
	s.waitForConditions(t, settleLimit, "mixing", "EquipmentHealthy False ModuleFault")
	s.runPlugin(t, 0, []string{"status"}, "mixing", "Held", "pump", "Fault")
	s.runPlugin(t, 0, []string{"tags", "mixing"}, "333", "Bad")
	s.runPlugin(t, 1, []string{"restart", "mixing", "--reason", "let us see"}, "pump", "Fault")
	s.runPlugin(t, 1, []string{"write", "mixing", "mixing/speed=900"}, "Running")
	d.heal(t)
	s.waitForConditions(t, onlineLimit+settleLimit, "mixing", "EquipmentHealthy True AsExpected")
	s.runPlugin(t, 0, []string{"status"}, "mixing", "Held")
	s.runPlugin(t, 0, []string{"restart", "mixing", "--reason", "the pump is back"}, "Running")
	last := s.unit(t, "mixing").Status.LastCommand
	assert.Equal(t, v1alpha1.CommandRestart, last.Command)
	assert.Equal(t, "the pump is back", last.Reason)
	assert.Equal(t, v1alpha1.CommandDone, last.Outcome)
	assert.NotEmpty(t, last.Actor)
	s.runPlugin(t, 0, []string{"hold", "mixing", "--reason", "leak at the pump"}, "Held")
	s.runPlugin(t, 0, []string{"status", "-o", "wide"}, "mixing", "Held", "Operator")
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister))
	s.runPlugin(t, 0, []string{"stop", "mixing"}, "Stopped")
	s.runPlugin(t, 0, []string{"reset", "mixing"}, "Idle")
	s.runPlugin(t, 1, []string{"hold", "mixing"}, "send STOP to stop the equipment")
	d.Unit(1).SetHolding(speedRegister, 77)
	s.runPlugin(t, 0, []string{"stop", "mixing"}, "mixing: Stopped, outputs have their safe values")
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister))

	require.NoError(t, follower.Process.Signal(syscall.SIGINT))
	assert.NoError(t, follower.Wait(), "tags -w printed:\n%s", lines.String())
	assert.Contains(t, lines.String(), "Bad")
}

// Req
func TestNextShiftReadsRunAndAcknowledgesAlarm(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	level := readOnlyTag("level", "pump", temperature)
	level.Alarm = &v1alpha1.TagAlarm{High: new(300.), Delay: &scalar.Duration{Duration: time.Second}, Instruction: "Close valve V7."}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, level)
	s.ready(t, "mixing")
	// awaitOutput repeats a command until it has printed a text, and returns all that it has printed.
	awaitOutput := func(text string, args ...string) (printed string) {
		t.Helper()
		harness.Within(settleLimit).Until(t, func() string {
			output, _ := env.Plugin(t.Context(), s.name, args...).CombinedOutput()
			if printed += string(output); !strings.Contains(printed, text) {
				return "the last output is " + string(output)
			}
			return ""
		})
		return printed
	}
	follow := []string{"journal", "mixing", "-o", "wide", "--cursor-file", filepath.Join(t.TempDir(), "cursor")}

	s.runPlugin(t, 0, []string{"start", "mixing", "--batch", "B-1"}, "mixing: Running, run ")
	awaitOutput("began for batch B-1", follow...)
	d.Unit(1).SetHolding(0, 321)
	awaitOutput("mixing.mixing.level.high", "alarm", "list", "mixing")
	d.Unit(1).SetHolding(0, 215)
	awaitOutput("mixing/level is above 300. Ended", "alarm", "list", "mixing", "-o", "wide")
	s.runPlugin(t, 0, []string{"alarm", "acknowledge", "mixing.mixing.level.high", "--reason", "seen at 6"}, "acknowledged")
	assert.NotContains(t, awaitOutput("Reason: seen at 6", follow...), "began for batch B-1", "the follower repeats records")
	s.runPlugin(t, 0, []string{"journal", "--batch", "B-1", "-o", "wide"}, " B-1\n", "Rules:", "START: Done", "Reason: seen at 6")
	s.runPlugin(t, 1, []string{"journal", "--run", "B-2"}, "has no run")
}
