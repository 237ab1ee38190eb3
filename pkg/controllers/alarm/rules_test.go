package alarm

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

func noon() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

func ago(age time.Duration) *metav1.Time { return &metav1.Time{Time: noon().Add(-age)} }

func heldBy(cause v1alpha1.HoldCause, object string) func(*v1alpha1.UnitStatus) {
	return func(s *v1alpha1.UnitStatus) {
		s.State = v1alpha1.UnitHeld
		s.Hold = &v1alpha1.UnitHold{Causes: []v1alpha1.UnitHoldCause{{Cause: cause, Object: object, Message: object + " failed"}}}
	}
}

func moduleIn(state v1alpha1.ModuleState, reason string, age time.Duration) *v1alpha1.IOModule {
	return &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "plc", Namespace: site},
		Status:     v1alpha1.IOModuleStatus{State: state, Reason: reason, LastTransitionTime: ago(age)},
	}
}

func conditions(kind string, status metav1.ConditionStatus, reason string, age time.Duration) []metav1.Condition {
	return []metav1.Condition{{Type: kind, Status: status, Reason: reason, Message: "details", LastTransitionTime: *ago(age)}}
}

// summary returns each finding as NAME PRIORITY <CAUSE, and each unknown source as NAME?.
func summary(o *observation) string {
	var all []string
	for source, f := range o.findings {
		text := isa18.Name(source) + " " + string(f.priority)
		for _, cause := range f.causes {
			text += " <" + isa18.Name(cause)
		}
		all = append(all, text)
	}
	for source := range o.unknown {
		all = append(all, isa18.Name(source)+"?")
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

type ruleCase struct {
	name string
	got  *observation
	want string
}

func unitCases() []ruleCase {
	type change = func(*v1alpha1.Unit)
	observe := func(contacts []runtimelink.Contact, changes ...change) *observation {
		unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "u"}, Status: v1alpha1.UnitStatus{State: v1alpha1.UnitRunning}}
		unit.Spec.Interlocks = []v1alpha1.Interlock{{Name: "full"}}
		for _, apply := range changes {
			apply(unit)
		}
		return ofUnit(unit, contacts, noon())
	}
	unit := func(changes ...change) *observation { return observe(nil, changes...) }
	held := func(cause v1alpha1.HoldCause, object string) change {
		return func(u *v1alpha1.Unit) { heldBy(cause, object)(&u.Status) }
	}
	in := func(state v1alpha1.UnitState) change { return func(u *v1alpha1.Unit) { u.Status.State = state } }
	with := func(kind string, status metav1.ConditionStatus, reason string, age time.Duration) change {
		return func(u *v1alpha1.Unit) { u.Status.Conditions = conditions(kind, status, reason, age) }
	}
	tripped := func(u *v1alpha1.Unit) { u.Status.Interlocks = []v1alpha1.TrippedInterlock{{Name: "full"}} }
	tolerated := func(u *v1alpha1.Unit) {
		u.Status.Run = &v1alpha1.UnitRun{Manual: &v1alpha1.ManualRun{Tolerated: []string{"full"}}}
	}
	bypassed := func(u *v1alpha1.Unit) {
		u.Spec.Interlocks[0].Bypass = &v1alpha1.InterlockBypass{Until: *ago(-time.Hour)}
	}
	failed := func(name v1alpha1.SequenceName) change {
		return func(u *v1alpha1.Unit) {
			u.Status.Sequence = &v1alpha1.SequenceStatus{Name: name, Phase: v1alpha1.SequenceFailed}
		}
	}
	undecided := []runtimelink.Contact{{InContact: true, Reported: runtimeapi.ReportedState{UndecidedInterlocks: []string{"full"}}}}
	return []ruleCase{
		{"running", unit(), ""},
		{"HOLD", unit(held("Operator", "alice")), ""},
		{"held by a device", unit(held("Device", "plc")), "u.held High <plc.not-online <u.device-problem"},
		{"held by an interlock", unit(held("Interlock", "full"), tripped),
			"u.full.interlock-tripped High, u.held High <u.full.interlock-tripped"},
		{"held without a runtime", unit(held("System", "runtime")), "u.held High <u.runtime-not-ready"},
		{"stopped after a hold", unit(held("Device", "plc"), in("Stopped")), ""},
		{"still tripped after STOP", unit(held("Interlock", "full"), tripped, in("Stopped")), "u.full.interlock-tripped High"},
		{"still tripped after a manual run", unit(tolerated, tripped, in("Aborted")), "u.full.interlock-tripped High"},
		{"tripped after another hold", unit(held("Interlock", "door"), tripped, in("Stopped")), ""},
		{"held by an output", unit(held("Output", "valve/open")), "u.held High"},
		{"end of a manual run", unit(held("Manual", "until")), "u.held Low"},
		{"failed stop", unit(held("Operator", "alice"), with("SafeState", "False", "StopFailed", 0)), "u.not-safe High"},
		{"tripped at rest", unit(tripped, in("Idle")), ""},
		{"undecided interlock", observe(undecided), "u.full.interlock-tripped?"},
		{"bypassed", unit(tripped, bypassed), "u.full.interlock-bypassed Medium"},
		{"bypassed at rest", unit(bypassed, in("")), "u.full.interlock-bypassed Low"},
		{"not safe at rest", unit(in("Stopped"), with("SafeState", "False", "NotReached", 0)), "u.not-safe High"},
		{"hold values unreachable", unit(held("Device", "plc"), in("Stopped"), with("SafeState", "False", "HoldValuesUnreachable", 0)),
			"u.not-safe High <plc.not-online"},
		{"plan is loading", unit(with("SafeState", "False", "HoldPlanOutdated", 0)), "u.not-safe?"},
		{"stopping", unit(with("SafeState", "Unknown", "Pending", time.Hour)), "u.not-safe?"},
		{"out of service", unit(with("SafeState", "Unknown", "NotSupervised", time.Hour)), ""},
		{"not observed", unit(with("SafeState", "Unknown", "RuntimeUnreachable", settle)),
			"u.not-safe?, u.safe-state-unknown High <u.runtime-not-ready"},
		{"hold sequence", unit(failed(v1alpha1.SequenceHold)), "u.sequence-failed High"},
		{"start sequence", unit(failed(v1alpha1.SequenceStart)), ""},
		{"too long", unit(with("TransientStateTimeout", "True", "StateTooLong", 0)),
			"u.state-too-long High <u.runtime-not-ready <u.not-safe"},
		{"panic", unit(with("ReconcileFailed", "True", "InternalError", 0)), "u.reconcile-failed High"},
		{"restored", unit(with("Restored", "True", "FromSnapshot", 0)), "u.restored Medium"},
		{"watchdog", unit(with("WatchdogFailed", "True", "WatchdogRefused", 0)), "u.watchdog-failed Medium"},
		{"references", unit(with("ReferencesResolved", "False", "TagNotFound", settle)), "u.references-unresolved Medium"},
		{"no node", unit(with("RuntimeDeployed", "False", "RuntimeUnschedulable", settle)), "u.runtime-not-deployed Medium"},
		{"planned move", unit(with("RuntimeDeployed", "False", "RuntimeMoving", settle)), ""},
		{"runtime restarts", unit(with("RuntimeReady", "False", "RuntimeUnreachable", settle-time.Second)), "u.runtime-not-ready?"},
		{"runtime lost", unit(with("RuntimeReady", "False", "RuntimeUnreachable", settle)),
			"u.runtime-not-ready Medium <u.runtime-not-deployed"},
		{"runtime lost at rest", unit(in("Idle"), with("RuntimeReady", "False", "RuntimeUnreachable", settle)), ""},
		{"halted device", unit(with("EquipmentHealthy", "False", "DeviceHalted", settle)), "u.device-problem Medium"},
		{"device with its own alarm", unit(with("EquipmentHealthy", "False", "ModuleFault", settle)), ""},
		{"unknown devices", unit(with("EquipmentHealthy", "Unknown", "RuntimeUnreachable", settle)), "u.device-problem?"},
	}
}

func infrastructureCases() []ruleCase {
	outOfService := moduleIn("Fault", "Timeout", 0)
	outOfService.Spec.OutOfService = &v1alpha1.OutOfService{Until: *ago(-time.Hour)}
	controller := func(phase v1alpha1.ControllerPhase) *observation {
		return ofController(&v1alpha1.Controller{
			ObjectMeta: metav1.ObjectMeta{Name: "c"}, Spec: v1alpha1.ControllerSpec{MachineRef: &v1alpha1.MachineReference{Name: "m"}},
			Status: v1alpha1.ControllerStatus{Phase: phase},
		}, noon())
	}
	machine := func(phase talos.MachinePhase, ready string, step talos.OperationStep) *observation {
		m := &talos.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: talos.TalosMachineSpec{Approved: new(true)}}
		m.Status = talos.TalosMachineStatus{Phase: phase, Conditions: conditions("Ready", "False", ready, settle)}
		if step != "" {
			m.Status.Operation = &talos.MachineOperation{Type: talos.OperationReboot, Step: step}
		}
		return ofMachine(m, noon())
	}
	cluster := func(backup string, upgrade talos.UpgradePhase) *observation {
		return ofCluster(&talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "k"}, Status: talos.TalosClusterStatus{
			Conditions: conditions("BackedUp", "False", backup, 0),
			Upgrade:    &talos.ClusterUpgradeStatus{Talos: &talos.UpgradeProgress{Phase: upgrade, MachineName: "m"}},
		}}, noon())
	}
	return []ruleCase{
		{"online", ofModule(moduleIn("Online", "", 0), true, noon()), ""},
		{"required device", ofModule(moduleIn("Fault", "Timeout", 0), true, noon()), "plc.not-online Medium"},
		{"unused device", ofModule(moduleIn("Offline", "ControllerSilent", 0), false, noon()), "plc.not-online Low"},
		{"device out of service", ofModule(outOfService, true, noon()), ""},
		{"new device", ofModule(moduleIn("", "", time.Hour), true, noon()), "plc.not-online?"},
		{"probe starts", ofModule(moduleIn("Unknown", "ProbePending", time.Hour), true, noon()), "plc.not-online?"},
		{"probe restarts", ofModule(moduleIn("Unknown", "ProbeUnavailable", 0), true, noon()), "plc.not-online?"},
		{"probe lost", ofModule(moduleIn("Unknown", "ProbeUnavailable", settle), true, noon()), "plc.not-online Medium"},
		{"ready Controller", controller(v1alpha1.ControllerReady), ""},
		{"lost Controller", controller(v1alpha1.ControllerNotReady), "c.node-not-ready Medium <m.unreachable"},
		{"failed machine", machine(talos.MachineFailed, "Other", ""), "m.machine-failed Medium"},
		{"dead machine", machine(talos.MachineRunning, talos.ReasonUnreachable, ""), "m.unreachable Medium"},
		{"reboot", machine(talos.MachineRunning, talos.ReasonUnreachable, talos.StepRebooting), ""},
		{"failed reboot", machine(talos.MachineRunning, "Other", talos.StepFailed), "m.operation-failed Medium"},
		{"new cluster", cluster(talos.ReasonFirstBackup, talos.UpgradeRunning), ""},
		{"cluster in trouble", cluster("Other", talos.UpgradeFailed),
			"k.backup-failed Medium, k.upgrade-failed Medium <m.operation-failed"},
	}
}

// Req: R-05
func TestRulesFindTheDocumentedAlarms(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/alarms.md")
	require.NoError(t, err)
	for _, tc := range append(unitCases(), infrastructureCases()...) {
		assert.Equal(t, tc.want, summary(tc.got), tc.name)
		for source, f := range tc.got.findings {
			assert.NotEmpty(t, f.message, tc.name)
			assert.NotEmpty(t, f.response, tc.name)
			assert.True(t, strings.Contains(string(page), "| `"+source.Reason+"` |"), "document the reason %s", source.Reason)
		}
	}
}

func TestSettlingProblemIsCheckedAgain(t *testing.T) {
	assert.Equal(t, settle-3*time.Second, ofModule(moduleIn("Unknown", "ProbeUnavailable", 3*time.Second), true, noon()).recheck)
}

func TestNewLeaderEndsNoAlarmOfServer(t *testing.T) {
	assert.True(t, ofServer(nil, noon(), noon().Add(serverPeriod)).keeps(&v1alpha1.Alarm{}))
	assert.False(t, ofServer(nil, noon(), noon().Add(serverStart)).keeps(&v1alpha1.Alarm{}))
}

// Req: E-11
func TestManualOnlyRunAdvisesManualRestart(t *testing.T) {
	for _, cause := range []v1alpha1.HoldCause{v1alpha1.HoldCauseManual, v1alpha1.HoldCauseOutput, v1alpha1.HoldCauseDevice} {
		for _, manualOnly := range []bool{false, true} {
			unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{Run: &v1alpha1.UnitRun{ManualOnly: manualOnly}}}
			heldBy(cause, "x")(&unit.Status)
			o := ofUnit(unit, nil, noon())
			response := o.findings[o.source(isa18.ReasonHeld)].response
			assert.Equal(t, manualOnly, strings.Contains(response, "manual RESTART"), response)
		}
	}
}
