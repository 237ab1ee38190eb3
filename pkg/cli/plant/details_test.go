package plant

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: E-01, E-02, E-03, E-05
func TestStatusShowsInterlocksAndSequence(t *testing.T) {
	type edits = []func(*physical.Unit)
	for name, test := range map[string]struct {
		edits edits
		wants []string
	}{
		"running, and the bypass has ended": {
			edits{plugintest.Bypassed(0)},
			[]string{
				"ready Interlock overfill: clear; trips if tank/level is above 90 Interlock dry-run: clear;",
				"Completes when: plc/state is 17",
			},
		},
		"starting": {
			edits{
				plugintest.InState(physical.UnitStarting), plugintest.AtStep(physical.SequenceStart, physical.SequenceRunning, 3),
			},
			[]string{
				"ready step 3 of 3 Sequence: start sequence, step 3 of 3: wait 2s",
				"dry-run: not armed; trips if pump-3/flow is below 1, only while the Unit runs",
			},
		},
		"held": {
			edits{
				plugintest.HeldByInterlock("overfill"), plugintest.Overfilled,
				plugintest.AtStep(physical.SequenceHold, physical.SequenceFailed, 1),
			},
			[]string{
				"Interlock overfill ready hold sequence failed, overfill tripped", "First cause: interlock overfill: the value is 91",
				"Sequence: hold sequence failed at step 1 of 3", "Interlock overfill: tripped 60s ago: tank/level is 93 %, above 90",
			},
		},
		"not safe": {
			edits{plugintest.WithSafeWhen, plugintest.InState(physical.UnitStopped), plugintest.NotReached},
			[]string{
				"ready NOT SAFE (NotReached) Safe state", "Safe state: NOT SAFE (NotReached): plc/state is not 2 or 17",
				"Safe when: plc/state is 2 or 17 Safe when: pump-3/flow is below 1",
			},
		},
		"not supervised": {
			edits{
				plugintest.InState(physical.UnitHeld),
				plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionUnknown, physical.ReasonNotSupervised, "see plc"),
			},
			[]string{"ready safe state not supervised", "Safe state: not supervised (NotSupervised): see plc"},
		},
		"bypassed": {
			edits{plugintest.Overfilled, plugintest.Bypassed(time.Hour)},
			[]string{"ready overfill bypassed", "Bypass of overfill: until ", "(60m left): new sensor"},
		},
		"unresolved": {
			edits{plugintest.UnitCondition(physical.ConditionReferencesResolved, metav1.ConditionFalse, "TagNotFound", "no tank\x1b")},
			[]string{"ready TagNotFound References: no tank\uFFFD Interlock overfill: unknown;"},
		},
		"with description and run": {
			edits{func(u *physical.Unit) {
				u.Spec.Description = "Mixer of line 3"
				u.Status.Run = &physical.UnitRun{ID: "B-1", StartedAt: *plugintest.Ago(time.Hour)}
			}},
			[]string{"Description: Mixer of line 3 Run: B-1, started 60m ago"},
		},
		"no runtime": {
			edits{plugintest.UnitCondition(physical.ConditionRuntimeReady, metav1.ConditionFalse, "RuntimeUnreachable", "")},
			[]string{"Interlock overfill: unknown;"},
		},
	} {
		s := newSession(plugintest.Mixer(append(edits{plugintest.WithLogic}, test.edits...)...)).Run(t, "status", "mixer").WantOK(t)
		for _, want := range test.wants {
			assert.Contains(t, strings.Join(strings.Fields(s.Out), " "), want, name)
		}
	}
}

// Req: E-03
func TestStatusShowsTextsOfTagOrChannel(t *testing.T) {
	texts := map[string]string{"17": "Complete"}
	module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "packer", Namespace: "site-a"}}
	module.Spec.Protocol = physical.ProtocolModbus
	module.Spec.Channels = []physical.Channel{{Name: "state", Address: "holding:0", DataType: physical.DataTypeUint16, Texts: texts}}
	for _, tag := range []physical.Tag{{Channel: "state"}, {Address: "holding:1", DataType: physical.DataTypeUint16, Texts: texts}} {
		tag.Name = "state"
		tag.IOModuleRef.Name = module.Name
		plc := &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "plc", Namespace: "site-a"}}
		plc.Spec.UnitRef.Name = "mixer"
		plc.Spec.Tags = []physical.Tag{tag}
		s := newSession(plugintest.Mixer(plugintest.WithLogic), plc, module).Run(t, "status", "mixer").WantOK(t)
		assert.Contains(t, s.Out, "plc/state is 17 (Complete)\n")
	}
}

// Req: A-12
func TestStatusShowsBlockers(t *testing.T) {
	unit := plugintest.Mixer(plugintest.Blocked(physical.UnitBlocker{Reason: "OfALaterVersion", Message: "the lid is open"}))
	unit.Status.BlockerCount = 40
	s := newSession(unit).Run(t, "status", "mixer").WantOK(t)
	assert.Regexp(t, `Blocker:? +the lid is open\nBlocker:? +and 39 more\n`, s.Out)
}

func TestUnsafeEquipmentIsNoTagAlarm(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithSafeWhen, plugintest.NotReached, func(u *physical.Unit) { u.Status.AlarmCount = 2 })
	unsafe := plugintest.TagAlarm("mixer", "plc/state", physical.AlarmHigh, func(a *physical.Alarm) {
		a.Spec.Reason = physical.ReasonNotSafe
	})
	assert.Contains(t, newSession(unit, unsafe).Run(t, "status").WantOK(t).Out, "NOT SAFE (NotReached), 1 tag alarm\n")
}
