package alarm

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate/statetest"
)

func noon() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

func ago(age time.Duration) *metav1.Time { return &metav1.Time{Time: noon().Add(-age)} }

func heldBy(cause v1alpha1.HoldCause, object string) func(*v1alpha1.UnitStatus) {
	return func(s *v1alpha1.UnitStatus) {
		s.State = v1alpha1.UnitHeld
		s.Hold = &v1alpha1.UnitHold{
			StartedAt: new(metav1.Now()), Causes: []v1alpha1.UnitHoldCause{{Cause: cause, Object: object, Message: object + " failed"}},
		}
	}
}

func conditions(kind string, status metav1.ConditionStatus, reason string, age time.Duration) []metav1.Condition {
	return []metav1.Condition{{Type: kind, Status: status, Reason: reason, Message: "details", LastTransitionTime: *ago(age)}}
}

// ruleCase applies rules to an object with a name.
type ruleCase struct {
	name string
	got  func(name string) *evaluation
	want string
}

// apply returns a function that evaluates an object. Its namespace has no other objects.
func apply[T metav1.Object](add func(*evaluation, T), object T, contacts ...runtimelink.Contact) func(string) *evaluation {
	return func(name string) *evaluation {
		object.SetName(name)
		object.SetNamespace(site)
		options := &Options{Index: &plant{}, Contacts: func(types.NamespacedName) []runtimelink.Contact { return contacts }}
		options.Modules.SharedIndexInformer = cache.NewSharedIndexInformer(&cache.ListWatch{}, &v1alpha1.IOModule{}, 0, nil)
		s := newEvaluation(options, site, noon())
		add(s, object)
		return s
	}
}

// describe returns each finding as NAME PRIORITY <CAUSE, with † if it waits, and each unknown source as NAME?.
func describe(s *evaluation) string {
	var all []string
	for source, f := range s.findings {
		text := isa18.Name(source) + " " + string(f.priority)
		if f.wait > 0 {
			text += "†"
		}
		for _, cause := range f.causes {
			text += " <" + isa18.Name(cause)
		}
		all = append(all, text)
	}
	for source := range s.undetermined {
		all = append(all, isa18.Name(source)+"?")
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func unitCases() []ruleCase {
	type change = func(*v1alpha1.Unit)
	observe := func(contacts []runtimelink.Contact, changes ...change) func(string) *evaluation {
		unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "u"}, Status: v1alpha1.UnitStatus{State: v1alpha1.UnitRunning}}
		unit.Spec.Interlocks = []v1alpha1.Interlock{{Name: "full"}}
		for _, change := range changes {
			change(unit)
		}
		return apply((*evaluation).addUnit, unit, contacts...)
	}
	unit := func(changes ...change) func(string) *evaluation { return observe(nil, changes...) }
	held := func(cause v1alpha1.HoldCause, object string) change {
		return func(u *v1alpha1.Unit) { heldBy(cause, object)(&u.Status) }
	}
	in := func(state v1alpha1.UnitState) change { return func(u *v1alpha1.Unit) { u.Status.State = state } }
	with := func(kind string, status metav1.ConditionStatus, reason string, age time.Duration) change {
		return func(u *v1alpha1.Unit) { u.Status.Conditions = conditions(kind, status, reason, age) }
	}
	tripped := func(u *v1alpha1.Unit) { u.Status.Interlocks = []v1alpha1.TrippedInterlock{{Name: "full"}} }
	runsInIdle := func(u *v1alpha1.Unit) { u.Status.Interlocks[0].IdleActivity = "tank/flow is not below 1" }
	tolerated := func(u *v1alpha1.Unit) {
		u.Status.Run = &v1alpha1.UnitRun{Manual: &v1alpha1.ManualRun{Tolerated: []string{"full"}}}
	}
	bypassed := func(u *v1alpha1.Unit) {
		u.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideBypass, Subject: "full", Until: *ago(-time.Hour)}}
	}
	sensorBypassed := func(u *v1alpha1.Unit) {
		u.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "m/flow"}}
		u.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideBypass, Subject: "m/flow", Until: *ago(-time.Hour)}}
	}
	withPendingStop := func(stop v1alpha1.PendingStopState) change {
		return func(u *v1alpha1.Unit) {
			u.Status.OutOfService = []v1alpha1.DeviceOutOfService{{Name: "plc", PendingStop: stop}}
		}
	}
	failed := func(name v1alpha1.SequenceName) change {
		return func(u *v1alpha1.Unit) {
			u.Status.Sequence = &v1alpha1.SequenceStatus{Name: name, Phase: v1alpha1.SequenceFailed}
		}
	}
	undecided := []runtimelink.Contact{{InContact: true, Reported: runtimeapi.ReportedState{UndecidedInterlocks: []string{"full"}}}}
	badQuality := func(u *v1alpha1.Unit) {
		u.Status.Interlocks = []v1alpha1.TrippedInterlock{{Name: "full", BadQualityTag: "tank/level"}}
	}
	monitoring := func(u *v1alpha1.Unit) { u.Status = v1alpha1.UnitStatus{State: v1alpha1.UnitIdle, MonitorOnly: true} }
	urgent := func(u *v1alpha1.Unit) { u.Spec.HoldPriority = v1alpha1.AlarmHigh }
	return []ruleCase{
		{"running", unit(), ""},
		{"HOLD", unit(held("Operator", "alice")), ""},
		{"trip after HOLD", unit(held("Operator", "alice"), tripped), "x.held Medium"},
		{"held by a device", unit(held("Device", "plc")), "x.held Medium <plc.not-online"},
		{"held by a device with a long name", unit(held("Device", strings.Repeat("d", 253))),
			"x.held Medium <" + isa18.Name(deviceSource(strings.Repeat("d", 253)))},
		{"held by an interlock", unit(held("Interlock", "full"), tripped), "x.held Medium"},
		{"held by bad quality", unit(held("Interlock", "full"), badQuality), "x.held Medium"},
		{"spoiling hold", unit(held("Sequence", "start"), urgent), "x.held High"},
		{"held without a runtime", unit(held("System", "runtime")), "x.held Medium"},
		{"stopped after a hold", unit(held("Device", "plc"), in("Stopped")), ""},
		{"still tripped after STOP", unit(held("Interlock", "full"), tripped, in("Stopped")), "x.held Medium"},
		{"tolerated in a manual run", unit(tolerated, tripped), "x.held Medium"},
		{"still tripped after a manual run", unit(tolerated, tripped, in("Aborted")), "x.held Medium"},
		{"tripped after another hold", unit(held("Interlock", "door"), tripped, in("Stopped")), ""},
		{"bad quality while stopping", unit(badQuality, in("Stopping")), ""},
		{"held by an output", unit(held("Output", "valve/open")), "x.held Medium"},
		{"end of a manual run", unit(held("Manual", "until"), urgent), "x.held Low"},
		{"failed stop", unit(held("Operator", "alice"), with("SafeState", "False", "StopFailed", 0)), "x.not-safe High"},
		{"tripped at rest", unit(tripped, in("Idle")), ""},
		{"tripped while the equipment runs in Idle", unit(tripped, runsInIdle, in("Idle")), "x.held Medium"},
		{"undecided interlock", observe(undecided, tolerated), "x.held?"},
		{"bypassed", unit(tripped, bypassed), "x.full.interlock-bypassed Medium"},
		{"bypassed at rest", unit(bypassed, in("")), "x.full.interlock-bypassed Low"},
		{"sensor bypassed", unit(sensorBypassed, with("SafeState", "Unknown", "Bypassed", time.Hour)), "x.safe-when-bypassed Medium"},
		{"pending stop without a runtime", unit(in("Idle"), withPendingStop(v1alpha1.PendingStopPending)), "x.not-safe High†"},
		{"overdue stop", unit(in("Idle"), withPendingStop(v1alpha1.PendingStopOverdue)), "x.not-safe High"},
		{"not safe at rest", unit(in("Stopped"), with("SafeState", "False", "NotReached", 0)), "x.not-safe High"},
		{"safe values unreachable", unit(with("SafeState", "False", "SafeValuesUnreachable", 0)), "x.not-safe High"},
		{"plan is loading", unit(with("SafeState", "False", "HoldPlanOutdated", 0)), "x.not-safe High†"},
		{"stopping", unit(with("SafeState", "Unknown", "Pending", time.Hour)), "x.not-safe?"},
		{"out of service", unit(with("SafeState", "Unknown", "NotSupervised", time.Hour)), ""},
		{"not observed", unit(with("SafeState", "Unknown", "RuntimeUnreachable", 0)), "x.not-safe High†"},
		{"complete sequence", unit(failed(v1alpha1.SequenceComplete)), "x.sequence-failed Medium <x.held"},
		{"stop sequence after a hold", unit(held("Device", "plc"), in("Stopped"), failed(v1alpha1.SequenceStop)),
			"x.held Medium <plc.not-online, x.sequence-failed Medium <x.held"},
		{"start sequence", unit(failed(v1alpha1.SequenceStart)), ""},
		{"stops too long", unit(in("Stopping"), with("TransientStateTimeout", "True", "StateTooLong", 0)),
			"x.state-too-long High <x.runtime-not-ready <x.not-safe <x.reconcile-failed"},
		{"panic", unit(with("ReconcileFailed", "True", "InternalError", 0)), "x.reconcile-failed High"},
		{"restored", unit(with("Restored", "True", "Restored", 0)), "x.restored Medium <x.held"},
		{"restored in Idle", unit(in("Idle"), with("Restored", "True", "EquipmentUnchecked", 0)), ""},
		{"left running by a restore", unit(in("Idle"), with("Restored", "True", "EquipmentRuns", 0)), "x.restored High <x.held"},
		{"watchdog", unit(with("WatchdogFailed", "True", "WatchdogRefused", 0)), "x.watchdog-failed Medium†"},
		{"references", unit(with("ReferencesResolved", "False", "ReferenceNotFound", 0)), "x.references-unresolved Medium†"},
		{"no node", unit(with("RuntimeDeployed", "False", "RuntimeUnschedulable", 0)),
			"x.runtime-not-ready Medium† <x.references-unresolved"},
		{"planned move", unit(with("RuntimeDeployed", "False", "RuntimeMoving", 0)), ""},
		{"runtime lost at rest", unit(in("Idle"), with("RuntimeReady", "False", "RuntimeUnreachable", 0)),
			"x.runtime-not-ready Medium† <x.references-unresolved"},
		{"previous plan at rest", unit(in("Stopped"), with("RuntimeDeployed", "False", "HoldPlanIncomplete", 0)), ""},
		{"planned move while monitoring", unit(monitoring, with("RuntimeDeployed", "False", "RuntimeMoving", 0)), ""},
		{"restored while monitoring", unit(monitoring, with("Restored", "True", "Restored", 0)), ""},
		{"slow line while monitoring", unit(monitoring, with("EquipmentHealthy", "False", "ValuesTooOld", 0)), "x.values-too-old Low†"},
		{"slow line", unit(with("EquipmentHealthy", "False", "ValuesTooOld", 0)), "x.values-too-old Low†"},
		{"broker away", unit(with("Publishing", "False", "BrokerUnreachable", 0)), "x.publishing-failed Low† <x.runtime-not-ready"},
		{"values dropped in Idle", unit(in("Idle"), with("Publishing", "False", "QueueFull", 0)),
			"x.publishing-failed Low† <x.runtime-not-ready"},
		{"publishing", unit(with("Publishing", "True", "BrokerConnected", 0)), ""},
		{"publishing without a runtime", unit(with("Publishing", "Unknown", "RuntimeUnreachable", time.Hour)), "x.publishing-failed?"},
		{"device with its own alarm", unit(with("EquipmentHealthy", "False", "DeviceHalted", 0)), ""},
	}
}

func infrastructureCases() []ruleCase {
	module := func(state v1alpha1.ModuleState, reason string, changes ...func(*v1alpha1.IOModule)) func(string) *evaluation {
		m := &v1alpha1.IOModule{Status: v1alpha1.IOModuleStatus{State: state, Reason: reason}}
		for _, change := range changes {
			change(m)
		}
		return apply((*evaluation).addModule, m)
	}
	outOfService := func(m *v1alpha1.IOModule) {
		m.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideOutOfService, Until: *ago(-time.Hour)}}
	}
	onRack := func(m *v1alpha1.IOModule) { m.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: "rack"} }
	controller := func(phase v1alpha1.ControllerPhase) func(string) *evaluation {
		return apply((*evaluation).addController, &v1alpha1.Controller{
			Spec:   v1alpha1.ControllerSpec{MachineRef: &v1alpha1.MachineReference{Name: "m"}},
			Status: v1alpha1.ControllerStatus{Phase: phase},
		})
	}
	machine := func(phase talos.MachinePhase, ready string, step talos.OperationStep) func(string) *evaluation {
		m := &talos.TalosMachine{Spec: talos.TalosMachineSpec{Approved: new(true)}}
		m.Status = talos.TalosMachineStatus{Phase: phase, Conditions: conditions("Ready", "False", ready, settleDelay)}
		if step != "" {
			m.Status.Operation = &talos.MachineOperation{Type: talos.OperationReboot, Step: step}
		}
		return apply((*evaluation).addMachine, m)
	}
	cluster := func(backup string, upgrade talos.UpgradePhase) func(string) *evaluation {
		return apply((*evaluation).addCluster, &talos.TalosCluster{Status: talos.TalosClusterStatus{
			Conditions: conditions("BackedUp", "False", backup, 0),
			Upgrade:    &talos.ClusterUpgradeStatus{Talos: &talos.UpgradeProgress{Phase: upgrade, MachineName: "m"}},
		}})
	}
	return []ruleCase{
		{"online", module("Online", ""), ""},
		{"silent device", module("Fault", "Timeout"), "x.not-online Low"},
		{"reason with a long text", module("Fault", "CredentialsNotBound"), "x.not-online Low"},
		{"unknown reason", module("Fault", "Invented"), "x.not-online Low"},
		{"wrong settings", module("Unknown", "ConfigurationError"), "x.not-online Low†"},
		{"stopped simulation", module("Offline", "ControllerUnresponsive", onRack),
			"rack.not-measured Low <rack.node-not-ready, x.not-online Low <rack.not-measured"},
		{"device out of service", module("Fault", "Timeout", outOfService), ""},
		{"probe starts", module("Unknown", "ProbePending"), "site.probe-lost?, x.not-online?"},
		{"probe never starts", module("Unknown", "ProbePending", func(m *v1alpha1.IOModule) {
			m.Status.LastTransitionTime = new(metav1.Unix(1, 0))
		}), "site.probe-lost Low†, x.not-online Low† <site.probe-lost"},
		{"probe lost", module("Unknown", "ProbeUnavailable"), "site.probe-lost Low†, x.not-online Low† <site.probe-lost"},
		{"ready Controller", controller(v1alpha1.ControllerReady), ""},
		{"lost Controller", controller(v1alpha1.ControllerNotReady), "x.node-not-ready Medium† <m.unreachable <m.machine-failed"},
		{"failed machine", machine(talos.MachineFailed, "Other", ""), "x.machine-failed Medium"},
		{"dead machine", machine(talos.MachineRunning, talos.ReasonUnreachable, ""), "x.unreachable Medium†"},
		{"no Talos at the address", machine(talos.MachineRunning, talos.ReasonNodeError, ""), "x.unreachable Medium†"},
		{"foreign certificate", machine(talos.MachineRunning, talos.ReasonUntrusted, ""), "x.unreachable Medium†"},
		{"other machine at the address", machine(talos.MachineRunning, talos.ReasonIdentityMismatch, ""), "x.unreachable Medium†"},
		{"wrong response during the installation", machine(talos.MachineInstalling, talos.ReasonNodeError, ""), ""},
		{"reboot", machine(talos.MachineRunning, talos.ReasonUnreachable, talos.StepRebooting), ""},
		{"failed reboot", machine(talos.MachineRunning, "Other", talos.StepFailed), "x.operation-failed Medium"},
		{"new cluster", cluster(talos.ReasonFirstBackup, talos.UpgradeRunning), ""},
		{"cluster in trouble", cluster("Other", talos.UpgradeFailed), "x.backup-failed Low, x.upgrade-failed Medium <m.operation-failed"},
	}
}

// Req: R-05
func TestRulesFindTheDocumentedAlarms(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/alarms.md")
	require.NoError(t, err)
	for _, tc := range append(unitCases(), infrastructureCases()...) {
		s := tc.got("x")
		assert.Equal(t, tc.want, describe(s), tc.name)
		for source, f := range s.findings {
			assert.NotEmpty(t, f.instruction, tc.name)
			assert.True(t, strings.Contains(string(page), "| `"+source.Reason+"` |"), "document the reason %s", source.Reason)
		}
	}
}

// Req
func TestAlarmsShowEachMachineState(t *testing.T) {
	for _, tc := range statetest.Cases() {
		t.Run(tc.Name, func(t *testing.T) {
			var reasons []string
			for source, f := range apply((*evaluation).addMachine, tc.Machine)("x").findings {
				reasons = append(reasons, source.Reason)
				if source.Reason != isa18.ReasonOperationFailed {
					assert.Contains(t, f.details, tc.Reason)
				}
				assert.Contains(t, f.instruction, tc.NextStep)
				assert.Equal(t, tc.Since.Time, f.since)
			}
			assert.Equal(t, tc.Alarm, strings.Join(reasons, ", "))
		})
	}
}

// Req: E-13, S-24
func TestOverdueStopHasTheReasonOfItsDevice(t *testing.T) {
	unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{
		OutOfService: []v1alpha1.DeviceOutOfService{{Name: "drive", PendingStop: v1alpha1.PendingStopOverdue}},
	}}
	contact := runtimelink.Contact{InContact: true, Reported: runtimeapi.ReportedState{Refusals: []runtimeapi.Refusal{
		{IOModule: "another", Message: "its stop command: busy"}, {IOModule: "drive", Message: "its stop command: locked"},
	}}}
	findings := apply((*evaluation).addNotSafe, unit, contact)("x").findings
	require.Len(t, findings, 1)
	for _, f := range findings {
		assert.Contains(t, f.details, "It refuses its stop command: locked")
	}
}

// Req: R-07
func TestMachineSummariesNeedNoGlossary(t *testing.T) {
	summaries := map[string]bool{}
	for phase, reasons := range map[talos.MachinePhase][]string{
		talos.MachineRunning: {
			talos.ReasonUnreachable, talos.ReasonNodeError, talos.ReasonUntrusted, talos.ReasonIdentityMismatch, talos.ReasonClockSkew,
			talos.ReasonEndpointInvalid, talos.ReasonLeavingMaintenance,
		},
		talos.MachineFailed: {talos.ReasonBackInMaintenance, talos.ReasonInstallationFailed, talos.ReasonRenderFailed},
	} {
		for _, reason := range reasons {
			m := &talos.TalosMachine{Spec: talos.TalosMachineSpec{Approved: new(true)}}
			m.Status = talos.TalosMachineStatus{Phase: phase, Conditions: conditions("Ready", "False", reason, settleDelay)}
			findings := apply((*evaluation).addMachine, m)("talos-zdz-ly2").findings
			assert.Len(t, findings, 1, reason)
			for _, f := range findings {
				assert.NotContains(t, f.summary, reason)
				assert.False(t, summaries[f.summary], "%s has the summary of another reason: %s", reason, f.summary)
				summaries[f.summary] = true
			}
		}
	}
}

// Req: R-07
func TestSummariesFitWithNamesOfAnyLength(t *testing.T) {
	for _, tc := range append(unitCases(), infrastructureCases()...) {
		for _, length := range []int{1, 10, 20, 30, 40, 50, 63, 253} {
			for source, f := range tc.got(strings.Repeat("q", length)).findings {
				assert.LessOrEqual(t, utf8.RuneCountInString(f.summary), v1alpha1.MaxSummary, f.summary)
				assert.LessOrEqual(t, strings.Count(f.summary, ":"), 1, f.summary)
				assert.False(t, strings.HasSuffix(f.summary, "…"), f.summary)
				if length <= 20 && len(source.Name) == length {
					assert.Contains(t, strings.ToLower(f.summary), source.Name)
				}
			}
		}
	}
}

// Req: R-07
func TestSummaryNamesTheKindOfTrip(t *testing.T) {
	unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}}
	for want, trip := range map[string]v1alpha1.TrippedInterlock{
		"The full interlock of Mixing has tripped": {Name: "full"},
		"Mixing has no value for tank/level":       {Name: "full", BadQualityTag: "tank/level"},
		"Mixing ran in Idle: full has tripped":     {Name: "full", IdleActivity: "tank/flow is not below 1"},
	} {
		assert.Equal(t, want, summarizeTrip(unit, trip))
	}
}

// Req: R-07
func TestHeldNamesItsFirstCauses(t *testing.T) {
	for want, second := range map[string]v1alpha1.UnitHoldCause{
		"Mixing is held: overfill":            {DetectedAt: ago(time.Minute - time.Second)},
		"Mixing is held: overfill and door":   {DetectedAt: ago(time.Minute), Simultaneous: true},
		"Mixing is held: overfill, then door": {DetectedAt: ago(0)},
	} {
		second.Cause = v1alpha1.HoldCauseInterlock
		second.Object = "door"
		second.Message = "door is open"
		unit := &v1alpha1.Unit{Spec: v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{{Name: "door"}}}}
		heldBy(v1alpha1.HoldCauseInterlock, "overfill")(&unit.Status)
		unit.Status.Hold.StartedAt = ago(time.Minute)
		unit.Status.Hold.Causes = append(unit.Status.Hold.Causes, second)
		unit.Status.Interlocks = []v1alpha1.TrippedInterlock{{Name: "door", TrippedAt: second.DetectedAt}}
		f := apply((*evaluation).addUnit, unit)("mixing").findings[ofUnit(unit, isa18.ReasonHeld)]
		assert.Equal(t, want, f.summary)
		assert.Contains(t, f.details, "overfill failed; door is open")
	}
}

// Req: E-13
func TestAlarmsHaveTheAdviceWithoutItsFallback(t *testing.T) {
	unit := &v1alpha1.Unit{}
	heldBy(v1alpha1.HoldCauseOutput, "x")(&unit.Status)
	unit.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionSafeState, Status: metav1.ConditionFalse}}
	unit.Status.Advice = &v1alpha1.UnitAdvice{
		Steps: []v1alpha1.AdviceStep{{Message: "Look."}, {Message: "Then send STOP."}}, Fallback: &v1alpha1.AdviceStep{Message: "Bypass."},
	}
	findings := apply((*evaluation).addUnit, unit)("u").findings
	for _, reason := range []string{isa18.ReasonHeld, v1alpha1.ReasonNotSafe} {
		assert.Equal(t, "Look. Then send STOP.", findings[ofUnit(unit, reason)].instruction, reason)
	}
}

// Req: S-22
func TestMissingRuntimeIsAnAlarmAtRest(t *testing.T) {
	for _, state := range []v1alpha1.UnitState{v1alpha1.UnitIdle, v1alpha1.UnitStopped, v1alpha1.UnitAborted, v1alpha1.UnitComplete} {
		for pod, wait := range map[types.UID]time.Duration{"silent": settleDelay, "": startGrace} {
			inPlant(t, func(t *testing.T, p *plant) {
				p.addUnit(site, "mixing")
				p.wait(startGrace)
				p.changeUnit(func(s *v1alpha1.UnitStatus) { *s = v1alpha1.UnitStatus{State: state, RuntimePodUID: pod} })
				p.changeUnit(setCondition("RuntimeReady", "False", "RuntimeUnreachable"))
				p.wait(wait - time.Second)
				assert.Empty(t, p.names(), "%s with pod %q", state, pod)
				p.wait(2 * time.Second)
				assert.Equal(t, []string{"mixing.runtime-not-ready"}, p.names(), "%s with pod %q", state, pod)
			})
		}
	}
}

// Req: S-22
func TestMonitoredDeviceHasAnAlarm(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addUnit(site, "mixing", "meter")
		p.wait(settleDelay)
		require.Equal(t, []string{"meter.not-online"}, p.names(), "its IOModule is missing")
		p.addModule("meter", "10.0.0.1", "")
		p.setModule("meter", v1alpha1.ModuleFault, "Timeout")
		p.wait(startGrace)
		assert.True(t, p.alarm("meter.not-online").Active())
		assert.Equal(t, v1alpha1.AlarmLow, p.alarm("meter.not-online").Status.Priority)
	})
}

// Req: R-07
func TestSwingingSafeStateIsOneAlarm(t *testing.T) {
	const name = "mixing.not-safe"
	setMoved := func(p *plant, moved bool) {
		p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.Reported.Stop.RecentlyMoved = moved })
	}
	for ending, end := range map[string]func(*plant){
		"standstill": func(p *plant) { setMoved(p, false) },
		"RESTART":    func(p *plant) { p.changeUnit(func(s *v1alpha1.UnitStatus) { s.Conditions = nil }) },
	} {
		for reason, status := range map[string]metav1.ConditionStatus{"Confirmed": "True", v1alpha1.ReasonBypassed: "Unknown"} {
			inPlant(t, func(t *testing.T, p *plant) {
				p.addUnit(site, "mixing")
				setMoved(p, true)
				for range 4 {
					p.changeUnit(setCondition("SafeState", "False", "NotReached"))
					p.wait(time.Second)
					p.changeUnit(setCondition("SafeState", status, reason))
					p.wait(3 * time.Second)
				}
				assert.Equal(t, []string{"Unacknowledged"}, p.history(name), reason)
				end(p)
				p.wait(time.Second)
				assert.Equal(t, "Returned", shownAs(p.alarm(name)), "%s after %s", ending, reason)
			})
		}
	}
}
