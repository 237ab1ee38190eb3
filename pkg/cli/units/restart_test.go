package units

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// outage is a plant in which a device has held the Units a, b and c. A restart sequence lasts until the next pause of the plugin.
type outage struct {
	*plugintest.Session
	t *testing.T
	// arrives is called before the server handles a command.
	arrives   func(unit string)
	restarted []string
}

func newOutage(t *testing.T) *outage {
	o := &outage{Session: newSession(), t: t, arrives: func(string) {}}
	o.Input = "y\n"
	for _, name := range []string{"c", "a", "b"} {
		o.add(name)
	}
	o.HandleUnits(o.answer, nil, nil)
	return o
}

func (o *outage) add(name string, edits ...func(*v1alpha1.Unit)) {
	unit := plugintest.Mixer(slices.Insert(edits, 0, plugintest.HeldByFault("plc"))...)
	unit.Name = name
	unit.ResourceVersion = "1"
	unit.Labels = map[string]string{"line": name}
	require.NoError(o.t, o.Client.Tracker().Add(unit))
}

func (o *outage) unit(name string) *v1alpha1.Unit {
	stored, err := o.Client.Tracker().Get(v1alpha1.SchemeGroupVersion.WithResource("units"), "site-a", name)
	require.NoError(o.t, err)
	return stored.(*v1alpha1.Unit)
}

func (o *outage) edit(name string, edit func(*v1alpha1.Unit)) {
	unit := o.unit(name)
	edit(unit)
	unit.ResourceVersion += "1"
	require.NoError(o.t, o.Client.Tracker().Update(v1alpha1.SchemeGroupVersion.WithResource("units"), unit, "site-a"))
}

func (o *outage) answer(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
	assert.Equal(o.t, v1alpha1.UnitCommandSpec{ID: command.Spec.ID, Command: v1alpha1.CommandRestart}, command.Spec)
	for _, name := range o.restarted {
		assert.Equal(o.t, v1alpha1.UnitRunning, o.unit(name).Status.State, "%s does not wait for %s", command.Name, name)
	}
	o.arrives(command.Name)
	unit := o.unit(command.Name)
	refusal := apierrors.NewConflict(v1alpha1.Resource("units"), unit.Name, errors.New("RESTART is refused"))
	if command.ResourceVersion != "" && command.ResourceVersion != unit.ResourceVersion {
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: v1alpha1.CauseUnitChanged}}
		return nil, refusal
	}
	if len(unit.Status.Blockers) > 0 {
		return nil, refusal
	}
	o.restarted = append(o.restarted, unit.Name)
	o.Steps = append(o.Steps, func() { o.edit(unit.Name, plugintest.InState(v1alpha1.UnitRunning)) })
	return plugintest.Done(v1alpha1.UnitRestarting)(command)
}

// once calls do when the first command for a Unit arrives.
func (o *outage) once(unit string, do func()) {
	o.arrives = func(name string) {
		if name == unit {
			o.arrives = func(string) {}
			do()
		}
	}
}

func (o *outage) expect(args string, code int, restarted ...string) {
	o.t.Helper()
	o.Run(o.t, strings.Fields("restart "+args)...)
	assert.Equal(o.t, code, o.Code, args)
	assert.Equal(o.t, restarted, o.restarted, args)
}

func alsoHeldBy(cause v1alpha1.HoldCause, object, badQualityTag string) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		added := v1alpha1.UnitHoldCause{Cause: cause, Object: object, BadQualityTag: badQualityTag}
		u.Status.Hold.Causes = append(u.Status.Hold.Causes, added)
	}
}

func heldInManualRun(u *v1alpha1.Unit) {
	u.Status.Run = &v1alpha1.UnitRun{Manual: &v1alpha1.ManualRun{}}
}

// Req: P-16
func TestRecoveryTakesOnlyUnitsHeldByDevices(t *testing.T) {
	o := newOutage(t)
	badQuality := alsoHeldBy(v1alpha1.HoldCauseInterlock, "overfill", "tank/level")
	o.edit("a", plugintest.HeldByFault())
	o.edit("a", badQuality)
	o.edit("b", badQuality)
	o.edit("b", alsoHeldBy(v1alpha1.HoldCauseInterlock, "empty", "tank/level"))
	o.edit("c", plugintest.WithLogic)
	o.edit("c", plugintest.Overfilled)
	o.edit("c", plugintest.Bypassed(time.Hour))
	o.edit("c", func(u *v1alpha1.Unit) {
		u.Status.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceHold, Phase: v1alpha1.SequenceFailed}
	})
	o.add("operator", alsoHeldBy(v1alpha1.HoldCauseOperator, "bob", ""))
	o.add("tripped", badQuality, alsoHeldBy(v1alpha1.HoldCauseInterlock, "overfill", ""))
	o.add("output", alsoHeldBy(v1alpha1.HoldCauseOutput, "pump/speed", ""))
	o.add("sequence", alsoHeldBy(v1alpha1.HoldCauseSequence, "restart", ""))
	o.add("system", alsoHeldBy(v1alpha1.HoldCauseSystem, v1alpha1.ObjectSupervision, ""))
	o.add("manual", heldInManualRun)
	o.add("starting", func(u *v1alpha1.Unit) { u.Status.Hold.PreviousState = v1alpha1.UnitStarting })
	o.add("completing", func(u *v1alpha1.Unit) { u.Status.Hold.PreviousState = v1alpha1.UnitCompleting })
	o.add("no-cause", plugintest.HeldByFault())
	o.add("many-causes", plugintest.HeldByFault(make([]string, v1alpha1.MaxHoldCauses)...))
	o.add("holding", plugintest.InState(v1alpha1.UnitHolding))
	o.add("stopped", plugintest.InState(v1alpha1.UnitStopped))
	o.expect("--held-by-devices", terminal.ExitDone, "a", "b", "c")

	newOutage(t).expect("--held-by-devices -l line=b -o name", terminal.ExitDone, "b")
	newOutage(t).expect("--held-by-devices -l line=x", terminal.ExitDone)
}

func TestFailedRestartDoesNotStopTheOthers(t *testing.T) {
	o := newOutage(t)
	o.edit("a", alsoHeldBy(v1alpha1.HoldCauseOperator, "bob", ""))
	o.edit("b", func(u *v1alpha1.Unit) {
		u.Status.Blockers = []v1alpha1.UnitBlocker{{Message: "plc is Fault (Timeout)"}}
	})
	o.add("manual", heldInManualRun)
	o.expect("c missing b manual a c", terminal.ExitUnfinished, "c", "a")
}

// Req: P-16
func TestUnitWithChangedHoldDoesNotRestart(t *testing.T) {
	for name, change := range map[string]func(*v1alpha1.Unit){
		"cause":   alsoHeldBy(v1alpha1.HoldCauseInterlock, "overfill", ""),
		"episode": func(u *v1alpha1.Unit) { u.Status.Hold.Episode = "next" },
		"command": func(u *v1alpha1.Unit) { u.Status.LastCommand = &v1alpha1.UnitCommandRecord{ID: "hold"} },
	} {
		t.Run(name, func(t *testing.T) {
			// The change comes before the turn of b, or between its check and its command.
			for _, turn := range []string{"a", "b"} {
				o := newOutage(t)
				o.once(turn, func() { o.edit("b", change) })
				o.expect("--held-by-devices --yes", terminal.ExitUnfinished, "a", "c")
			}
		})
	}
}

func TestHarmlessChangeRepeatsTheRestart(t *testing.T) {
	countAlarm := func(u *v1alpha1.Unit) { u.Status.AlarmCount++ }
	o := newOutage(t)
	o.once("a", func() { o.edit("a", countAlarm) })
	o.expect("a b --yes", terminal.ExitDone, "a", "b")

	o = newOutage(t)
	o.arrives = func(string) { o.edit("a", countAlarm) }
	o.expect("a b --yes", terminal.ExitUnfinished, "b")
}

func TestInterruptRestartsNoFurtherUnit(t *testing.T) {
	o := newOutage(t)
	o.once("a", func() { o.Interrupt() })
	o.expect("--held-by-devices --yes", terminal.ExitUnfinished, "a")
}

func TestSeveralRestartsNeedConfirmation(t *testing.T) {
	o := newOutage(t)
	o.Input = "\n"
	o.expect("a b", terminal.ExitFailed)
	o.NoTerminal = true
	o.expect("a b", terminal.ExitFailed)
	o.expect("a b --yes", terminal.ExitDone, "a", "b")
}

func TestSeveralRestartsNeedPermissionToRead(t *testing.T) {
	forbidden := apierrors.NewForbidden(v1alpha1.Resource("units"), "", errors.New("no"))
	o := newOutage(t)
	o.Deny("units", forbidden)
	o.expect("--held-by-devices", terminal.ExitFailed)
	o.expect("a b --yes", terminal.ExitDone, "a", "b")

	o = newOutage(t)
	o.Fail("get", "units", forbidden)
	o.expect("a b", terminal.ExitFailed)
	o.expect("--held-by-devices -l line=a --yes", terminal.ExitFailed)
}

func TestUnclearRestartSendsNothing(t *testing.T) {
	for _, args := range []string{
		"a b --manual", "a b --set size=1", "--held-by-devices --override --reason r", "a --held-by-devices", "-l line=a",
		"--held-by-devices --selector=",
	} {
		newOutage(t).expect(args, terminal.ExitFailed)
	}
}
