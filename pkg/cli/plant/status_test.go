package plant

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// ailing returns a plant with a problem in each kind of object.
func ailing() []runtime.Object {
	meta := func(namespace, name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name}
	}
	unit := func(name string, edits ...func(*physical.Unit)) *physical.Unit {
		return plugintest.Mixer(append(edits, func(u *physical.Unit) { u.Name = name })...)
	}
	module := func(name string, state physical.ModuleState, reason string) *physical.IOModule {
		return &physical.IOModule{
			ObjectMeta: meta("site-a", name),
			Spec: physical.IOModuleSpec{
				Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.7:502"},
			},
			Status: physical.IOModuleStatus{
				State:              state,
				Reason:             reason,
				LastTransitionTime: plugintest.Ago(5 * time.Minute),
				ProbePodName:       "network-io-probe",
				Message:            "no answer\x1b",
			},
		}
	}
	controller := func(name string, phase physical.ControllerPhase, ready metav1.ConditionStatus, reason string) *physical.Controller {
		return &physical.Controller{
			ObjectMeta: meta("site-a", name),
			Status: physical.ControllerStatus{Phase: phase, NodeName: "node-" + name, Conditions: []metav1.Condition{
				{Type: "Ready", Status: ready, Reason: reason, LastTransitionTime: *plugintest.Ago(7 * time.Minute), Message: "of " + name},
			}},
		}
	}
	taken := func(m *physical.IOModule) *physical.IOModule {
		plugintest.OutOfService(m)
		return m
	}
	machine := func(name string, edit func(*talos.TalosMachine)) *talos.TalosMachine {
		return plugintest.PendingMachine(edit, func(m *talos.TalosMachine) { m.Name = name })
	}
	return []runtime.Object{
		unit("a-idle", plugintest.InState(physical.UnitIdle), func(u *physical.Unit) { u.Status.AlarmCount = 1 }),
		plugintest.TagAlarm("a-idle", "tank/level", physical.AlarmMedium, plugintest.AlarmAcknowledged),
		plugintest.TagAlarm("b-runs", "tank/level", physical.AlarmHigh, plugintest.AlarmEnded),
		plugintest.TagAlarm("b-runs", "tank/weight", physical.AlarmHigh, plugintest.AlarmShelved),
		unit("b-runs"),
		unit("c-held", plugintest.HeldByFault("plc-1", "plc-2", "plc-3", "plc-4"),
			plugintest.UnitCondition(physical.ConditionEquipmentHealthy, metav1.ConditionFalse, "ModuleFault", "plc-1"),
			func(u *physical.Unit) {
				u.Status.LastCommand = &physical.UnitCommandRecord{
					Command: physical.CommandRestart, Actor: "bob", RequestedAt: plugintest.Ago(time.Minute),
					Outcome: physical.CommandAccepted,
				}
			}),
		unit("d-unsure", plugintest.UnitCondition(physical.ConditionEquipmentHealthy, metav1.ConditionUnknown, "ModuleUnknown", "plc-9"),
			plugintest.UnitCondition(physical.ConditionRuntimeReady, metav1.ConditionFalse, "RuntimeUnreachable", ""),
			plugintest.UnitCondition(physical.ConditionRuntimeDeployed, metav1.ConditionFalse, "RuntimeUnschedulable", "")),
		unit("e-stuck", plugintest.InState(physical.UnitHolding), func(u *physical.Unit) {
			u.Status.Hold = &physical.UnitHold{
				Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseOperator, Object: "alice\x1b"}},
			}
		}, plugintest.UnitCondition(physical.ConditionTransientStateTimeout, metav1.ConditionTrue, "HoldTimeout", ""),
			plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, "SafeValuesRefused", "")),
		unit("f-aborted", plugintest.InState(physical.UnitAborted)),
		unit("g-overridden", func(u *physical.Unit) {
			u.Status.Overridden = []physical.OverriddenObject{{Name: "plc-1"}}
			u.Status.AlarmCount = 40
		}),
		plugintest.TagAlarm("g-overridden", "drive/speed", physical.AlarmLow),
		plugintest.TagAlarm("g-overridden", "drive/heat", physical.AlarmHigh, func(a *physical.Alarm) { a.Status.Summary += "\x1b" }),
		module("plc-1", physical.ModuleFault, "Timeout"), module("plc-2", physical.ModuleOnline, "Connected"), module("plc-9", "", ""),
		module("plc-0", physical.ModuleOffline, "HeartbeatLost"),
		taken(module("plc-3", physical.ModuleFault, "Refused")),
		controller("one", physical.ControllerReady, metav1.ConditionTrue, "AsExpected"),
		controller("two", physical.ControllerNotReady, metav1.ConditionFalse, "NodeNotReady"),
		controller("three", physical.ControllerAwaitingNode, metav1.ConditionFalse, "NodeNotFound"),
		controller("four", physical.ControllerSimulated, metav1.ConditionTrue, "AsExpected"),
		machine("m-pending", func(*talos.TalosMachine) {}),
		machine("m-back", plugintest.BackInMaintenance),
		machine("m-failed", func(m *talos.TalosMachine) {
			plugintest.ApproveAs(m, talos.RoleWorker)
			m.Status.Phase = talos.MachineFailed
			m.Status.Conditions = []metav1.Condition{{
				Type: "Ready", Status: metav1.ConditionFalse, Reason: "NotRunning", Message: "it does not come back",
			}}
		}),
		machine("m-reboot", plugintest.WaitingForReboot),
		machine("m-runs", func(m *talos.TalosMachine) {
			plugintest.ApproveAs(m, talos.RoleWorker)
			m.Status.Phase = talos.MachineRunning
		}),
		plugintest.PlantCluster(func(c *talos.TalosCluster) {
			c.Status.Conditions = []metav1.Condition{{
				Type: "BundleReady", Status: metav1.ConditionFalse, Reason: "BundleNotFound", Message: "there is no such Secret",
			}}
			c.Status.Discovery = &talos.DiscoveryStatus{
				Weak: make([]talos.WeakCandidate, 2), Collisions: make([]talos.IdentityCollision, 1),
			}
		}),
		plugintest.PlantCluster(func(c *talos.TalosCluster) {
			c.Name = "resting"
			c.Spec.Paused = true
		}),
		plugintest.PlantCluster(func(c *talos.TalosCluster) {
			c.Name = "well"
			c.Status.Conditions = []metav1.Condition{{Type: "DiscoveryReady", Status: metav1.ConditionFalse, Reason: "NoRanges"}}
		}),
		plugintest.Mixer(func(u *physical.Unit) {
			u.Namespace = "site-b"
			u.Name = "filler"
		}),
	}
}

func TestStatusShowsWorstFirst(t *testing.T) {
	for _, flags := range []string{"", "-A", "-n site-b", "-o wide", "-o name", "--no-headers"} {
		newSession(ailing()...).Run(t, strings.Fields("status "+flags)...).WantOK(t)
	}
	newSession().Run(t, "status").WantOK(t)
}

func TestStatusPrintsStoredObjects(t *testing.T) {
	for format, wants := range map[string][]string{
		"json": {`"kind": "List"`, `"kind": "TalosCluster"`, `"name": "e-stuck"`},
		"yaml": {"kind: List\n", "kind: IOModule\n"},
	} {
		out := newSession(ailing()...).RunUnrecorded("status", "-o", format).WantOK(t).Out
		for _, want := range wants {
			assert.Contains(t, out, want)
		}
		assert.NotRegexp(t, "managedFields|\x1b", out)
	}
}

func TestStatusOfUnitShowsItsAlarms(t *testing.T) {
	newSession(ailing()...).Run(t, "status", "unit/g-overridden").WantOK(t)
}

// Req: R-05
func TestStatusOfUnitNeedsNoPermissionOnAlarms(t *testing.T) {
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no"))
	newSession(ailing()...).Deny("alarms", forbidden).Run(t, "status", "g-overridden").WantOK(t)
	newSession(ailing()...).Deny("units", forbidden).Run(t, "status", "g-overridden").WantRefused(t)
}

func TestStatusHasColoursOnTerminal(t *testing.T) {
	s := newSession(ailing()...)
	s.Display.Colours = true
	s.Run(t, "status").WantOK(t)
}

func TestStatusShowsReadableKinds(t *testing.T) {
	forbidden := func(resource string) error {
		return apierrors.NewForbidden(schema.GroupResource{Resource: resource}, "", errors.New("no"))
	}
	s := newSession(ailing()...).Deny("alarms", forbidden("alarms")).
		Deny("talosmachines", forbidden("talosmachines")).Deny("talosclusters", forbidden("talosclusters")).
		Deny("controllers", apierrors.NewServiceUnavailable("away\x1b")).Deny("iomodules",
		apierrors.NewGenericServerResponse(404, "get", schema.GroupResource{}, "", "404", 0, true))
	s.Run(t, "status").WantOK(t)
	for _, test := range []struct {
		name string
		err  error
		args []string
	}{
		{"missing permission", forbidden("units"), []string{"status", "-A"}},
		{
			"API groups not served", apierrors.NewGenericServerResponse(404, "get", schema.GroupResource{}, "", "404", 0, true),
			[]string{"status"},
		},
		{"unknown credentials", apierrors.NewUnauthorized("no"), []string{"status"}},
		{"server unavailable", apierrors.NewServiceUnavailable("away"), []string{"status"}},
		{"connection lost", io.ErrUnexpectedEOF, []string{"status"}},
		{"two Units", nil, []string{"status", "mixer", "filler"}},
		{"invalid name", nil, []string{"status", "Mixer!"}},
		{"unknown Unit", nil, []string{"status", "mixer"}},
		{"unsupported output", nil, []string{"status", "-o", "table"}},
		{"-o json with -w", nil, []string{"status", "-w", "-o", "json"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			newSession().Deny("*", test.err).Run(t, test.args...).WantRefused(t)
		})
	}
}

func TestStatusIsRedrawnOnTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(ailing()...)
		window := s.UseTerminal(200, 50)
		w := plugintest.Start(t, s, "status", "-w").Until("Updated 0s ago")
		w.Show()
		window.Resize(200, 12)
		w.Tick(0).Show()
		window.Resize(200, 50)
		s.Deny("*", apierrors.NewServiceUnavailable("away"))
		w.Tick(statusEvery).Until("OUT OF DATE")
		w.Tick(0).Show()
		w.End(terminal.ExitDone)
		_, after, ok := plugintest.CutLast(w.Out.String(), terminal.LeaveScreen)
		require.True(t, ok, "the terminal is not restored with the last picture")
		assert.NotContains(t, after, "\x1b", "the terminal is not restored with the last picture")
	})
}

func TestStatusLogsChangesWithoutTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unit := plugintest.Mixer()
		s := newSession(unit, plugintest.Mixer(func(u *physical.Unit) { u.Name = "other" }))
		w := plugintest.Start(t, s, "status", "-w").Until("other: Running")
		edit := func(edits ...func(*physical.Unit)) {
			t.Helper()
			changed := plugintest.Mixer(edits...)
			require.NoError(t, s.Client.Tracker().Update(physical.SchemeGroupVersion.WithResource("units"), changed, "site-a"))
		}
		edit(plugintest.HeldByFault("plc-1"))
		w.Tick(statusEvery).Until("Unit site-a/mixer: Held")
		edit(plugintest.HeldByFault("plc-1"), func(u *physical.Unit) { u.Status.RuntimePodName = "another" })
		w.Tick(statusEvery).Tick(0)
		require.NoError(t, s.Client.Tracker().Delete(physical.SchemeGroupVersion.WithResource("units"), "site-a", "other"))
		w.Tick(statusEvery).Until("no longer listed")
		w.End(terminal.ExitDone)
	})
}

func TestRefusedStatusEndsWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession().Deny("*", apierrors.NewUnauthorized("no"))
		w := plugintest.Start(t, s, "status", "-w")
		s.Ticks <- s.Clock.Now()
		w.WantEnd(terminal.ExitFailed)
	})
}

// TestStatusFitsAnyTerminal checks that the picture is never larger than the terminal.
func TestStatusFitsAnyTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := ailing()
		for i := range 40 {
			objects = append(objects, plugintest.Mixer(func(u *physical.Unit) { u.Name = fmt.Sprintf("unit-%02d", i) }))
		}
		s := newSession(objects...)
		window := s.UseTerminal(80, 24)
		w := plugintest.Start(t, s, "status", "-w", "-A").Until("Updated 0s ago")
		for height := 1; height < 60; height += 7 {
			for width := 1; width < 200; width += 33 {
				window.Resize(width, height)
				picture := strings.Split(w.Tick(0).Picture(), "\n")
				require.LessOrEqual(t, len(picture), height)
				for _, line := range picture {
					require.LessOrEqual(t, terminal.TextWidth(line), width, "%q", line)
				}
			}
		}
		w.End(terminal.ExitDone)
	})
}
