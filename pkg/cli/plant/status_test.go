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
		m.Status.Conditions = []metav1.Condition{{
			Type:    physical.ConditionOutOfService,
			Status:  metav1.ConditionTrue,
			Reason:  "Maintenance",
			Message: "out of service until 2026-03-01T18:00:00Z by ada: new seal",
		}}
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
			plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, "HoldValuesRefused", "")),
		unit("f-aborted", plugintest.InState(physical.UnitAborted)),
		unit("g-overridden", func(u *physical.Unit) {
			u.Status.Overridden = []physical.OverriddenObject{{Kind: physical.OverriddenIOModule, Name: "plc-1"}}
			u.Status.AlarmCount = 40
		}),
		plugintest.TagAlarm("g-overridden", "drive/speed", physical.AlarmLow),
		plugintest.TagAlarm("g-overridden", "drive/heat", physical.AlarmHigh, func(a *physical.Alarm) { a.Status.Message += "\x1b" }),
		module("plc-1", physical.ModuleFault, "Timeout"), module("plc-2", physical.ModuleOnline, "Connected"), module("plc-9", "", ""),
		module("plc-0", physical.ModuleOffline, "HeartbeatLost"),
		taken(module("plc-3", physical.ModuleFault, "Refused")),
		controller("one", physical.ControllerReady, metav1.ConditionTrue, "NodeReady"),
		controller("two", physical.ControllerNotReady, metav1.ConditionFalse, "NodeNotReady"),
		controller("three", physical.ControllerAwaitingNode, metav1.ConditionFalse, "NodeNotFound"),
		controller("four", physical.ControllerSimulated, metav1.ConditionTrue, "Simulation"),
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
	s := newSession(ailing()...).Run(t, "status").WantOK(t)
	plugintest.WantText(t, s.Out,
		`Namespace site-a: 7 Units (1 Holding, 1 Aborted, 1 Held, 3 Running, 1 Idle);
  5 alarms (2 Unacknowledged, 1 Acknowledged, 1 Returned, 1 Shelved);
  5 IOModules (2 Fault, 1 Offline, 1 Unknown, 1 Online);
  4 Controllers (2 not ready, 2 ready); 5 machines (4 to check);
  3 TalosClusters (2 with a problem)

UNIT          STATE    SINCE  HELD BY                         RUNTIME
e-stuck       Holding  120m   Operator alice`+"\uFFFD"+`                 ready
  ALARMS: NOT SAFE (HoldValuesRefused), TransientStateTimeout
f-aborted     Aborted  120m                                   ready
c-held        Held     5m     Device: plc-1, plc-2, plc-3     ready
                              and 1 more
  ALARMS: ModuleFault, RESTART not executed yet
d-unsure      Running  120m                                   RuntimeUnreachable
  ALARMS: ModuleUnknown, RuntimeUnschedulable
g-overridden  Running  120m                                   ready
  ALARMS: 40 tag alarms, 1 ignored
b-runs        Running  120m                                   ready
a-idle        Idle     120m                                   ready
  ALARMS: 1 tag alarm

ALARM                           PRIORITY   STATE            SINCE
g-overridden.drive.heat.high    High       Unacknowledged   5m
  drive/heat: above 80`+"\uFFFD"+`. Close valve V7.
a-idle.tank.level.high          Medium     Acknowledged     5m
  tank/level: above 80. Close valve V7. Acknowledged by bob.
g-overridden.drive.speed.high   Low        Unacknowledged   5m
  drive/speed: above 80. Close valve V7.
b-runs.tank.level.high          High       Returned         5m
  tank/level: above 80. Ended 60s ago.

IOMODULE   STATE     REASON                  SINCE   ENDPOINT
plc-1      Fault     Timeout                 5m      tcp://192.0.2.7:502
plc-0      Offline   HeartbeatLost           5m      tcp://192.0.2.7:502
plc-9      Unknown                           5m      tcp://192.0.2.7:502
plc-3      Fault     OutOfService, Refused   5m      tcp://192.0.2.7:502

CONTROLLER   PHASE          REASON         SINCE   NODE
two          NotReady       NodeNotReady   7m      node-two
three        AwaitingNode   NodeNotFound   7m      node-three

MACHINE    ADDRESS     PHASE    WAITS FOR
m-failed   192.0.2.10  Failed   NotRunning: it does not come back
m-back     192.0.2.10  Running  renewed approval: back in maintenance mode
m-pending  192.0.2.10  Pending  approval
m-reboot   192.0.2.10  Running  reboot: machine.install.extraKernelArgs changes

TALOSCLUSTER  REASON          FINDINGS
plant         BundleNotFound  2 with an incomplete identity, 1 with the identity
                              of another machine
resting       Paused
`)
	for _, test := range []struct {
		name  string
		args  []string
		wants []string
	}{
		{"all namespaces", []string{"-A"}, []string{"All namespaces: 8 Units (", "NAMESPACE  UNIT ", "\nsite-b     filler "}},
		{"another namespace", []string{"-n", "site-b"},
			[]string{"Namespace site-b: 1 Unit (1 Running); 0 IOModules; 0 Controllers; 0 machines;\n  0 TalosClusters\n\nUNIT "}},
		{
			"wide", []string{"-o", "wide"},
			[]string{
				"unit-runtime-mixer   RESTART of bob, 60s ago: Accepted\n", "network-io-probe   no answer\uFFFD\n",
				"until 2026-03-01T18:00:00Z by ada: new seal; no answer\uFFFD\n", "of two\n", "7MK1J33   Dell Inc. PowerEdge R650\n",
				"there is no such Secret\n",
			},
		},
		{
			"names", []string{"-o", "name"},
			[]string{
				"unit.physical.fieldplane.dev/e-stuck\n", "iomodule.physical.fieldplane.dev/plc-1\n",
				"talosmachine.talos.fieldplane.dev/m-failed\n",
			},
		},
		{"json", []string{"-o", "json"}, []string{`"kind": "List"`, `"kind": "TalosCluster"`, `"name": "e-stuck"`}},
		{"yaml", []string{"-o", "yaml"}, []string{"kind: List\n", "kind: IOModule\n"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(ailing()...).Run(t, append([]string{"status"}, test.args...)...).WantOK(t)
			plugintest.WantContains(t, s.Out, test.wants...)
			assert.NotContains(t, s.Out, "/plc-2\n")
			assert.NotContains(t, s.Out, "managedFields")
			assert.NotContains(t, s.Out, "\x1b[")
		})
	}
	s = newSession(ailing()...).Run(t, "status", "--no-headers").WantOK(t)
	assert.True(t, strings.HasPrefix(s.Out, "e-stuck "), s.Out)
	s = newSession().Run(t, "status").WantOK(t)
	plugintest.WantText(t, s.Out, "Namespace site-a: 0 Units; 0 IOModules; 0 Controllers; 0 machines;\n  0 TalosClusters\n")
}

func TestStatusOfUnitShowsItsAlarms(t *testing.T) {
	s := newSession(ailing()...).Run(t, "status", "unit/g-overridden").WantOK(t)
	plugintest.WantText(t, s.Out, `Namespace site-a: 1 Unit (1 Running); 2 alarms (2 Unacknowledged)

UNIT           STATE     SINCE   HELD BY   RUNTIME   ALARMS
g-overridden   Running   120m              ready     40 tag alarms, 1 ignored

ALARM                           PRIORITY   STATE            SINCE
g-overridden.drive.heat.high    High       Unacknowledged   5m
  drive/heat: above 80`+"\uFFFD"+`. Close valve V7.
g-overridden.drive.speed.high   Low        Unacknowledged   5m
  drive/speed: above 80. Close valve V7.
`)
}

// Req: R-05
func TestStatusOfUnitNeedsNoRightOnAlarms(t *testing.T) {
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no"))
	s := newSession(ailing()...).Deny("alarms", forbidden).Run(t, "status", "g-overridden").WantOK(t)
	assert.Equal(t, "Not shown: alarms. You may not list them.\n", s.ErrOut)
	assert.Contains(t, s.Out, "40 tag alarms")
	newSession(ailing()...).Deny("units", forbidden).Run(t, "status", "g-overridden").WantRefused(t, "forbidden", "fieldplane-view")
}

func TestStatusHasColoursOnTerminal(t *testing.T) {
	s := newSession(ailing()...)
	s.Display.Colours = true
	s.Run(t, "status").WantOK(t)
	plugintest.WantContains(t, s.Out, "\x1b[1;31mHeld\x1b[0m", "\x1b[1;31mFault\x1b[0m", "\x1b[32mRunning\x1b[0m", "\x1b[33mUnknown\x1b[0m")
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
	plugintest.WantText(t, s.ErrOut, `Not shown: iomodules. This cluster does not serve them.
Not shown: controllers. Cannot read them: away`+"\uFFFD"+`
Not shown: alarms, talosmachines, talosclusters. You may not list them.
`)
	assert.True(t, strings.HasPrefix(s.Out, "Namespace site-a: 7 Units (1 Holding, 1 Aborted, 1 Held, 3 Running, 1 Idle)\n\nUNIT "), s.Out)
	for _, test := range []struct {
		name       string
		err        error
		args       []string
		what, todo string
	}{
		{"missing permission", forbidden("units"), []string{"status", "-A"}, "forbidden",
			"as in the ClusterRole fieldplane-view. Without -A, the command reads only one namespace."},
		{"API groups not served", apierrors.NewGenericServerResponse(404, "get", schema.GroupResource{}, "", "404", 0, true),
			[]string{"status"}, "does not serve the API groups of fieldplane", "kubectl get apiservice"},
		{"unknown credentials", apierrors.NewUnauthorized("no"), []string{"status"}, "cannot read the state of the plant", "whoami"},
		{"server unavailable", apierrors.NewServiceUnavailable("away"), []string{"status"}, "away",
			"kubectl get apiservice v1alpha1.physical.fieldplane.dev"},
		{"connection lost", io.ErrUnexpectedEOF, []string{"status"}, "unexpected EOF", "kubectl version"},
		{"two Units", nil, []string{"status", "mixer", "filler"}, `status takes one Unit, but got "filler" too`, "--help"},
		{"invalid name", nil, []string{"status", "Mixer!"}, `"Mixer!" is not the name of a Unit`, "kubectl fieldplane status [UNIT]"},
		{"unknown Unit", nil, []string{"status", "mixer"}, "Namespace site-a: there is no Unit mixer", "kubectl get units -A"},
		{"unsupported output", nil, []string{"status", "-o", "table"}, "json, yaml or jsonpath", "--help"},
		{"-o json with -w", nil, []string{"status", "-w", "-o", "json"}, "-o json cannot be used with -w", "--watch"},
	} {
		t.Run(test.name, func(t *testing.T) {
			newSession().Deny("*", test.err).Run(t, test.args...).WantRefused(t, test.what, test.todo)
		})
	}
}

func TestStatusIsRedrawnOnTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(ailing()...)
		window := s.UseTerminal(200, 50)
		w := plugintest.Start(t, s, "status", "-w").Until("Updated 0s ago. Press Ctrl-C to end.")
		plugintest.WantContains(t, w.Picture(), "\nNamespace site-a: 7 Units (", "\ne-stuck ", "\nplc-1 ", "\nm-failed ")
		window.Resize(200, 12)
		plugintest.WantContains(t, w.Tick(0).Picture(),
			"\nc-held ", "2 healthy Units", "more lines do not fit. Without -w, the command shows all")
		window.Resize(200, 50)
		s.Deny("*", apierrors.NewServiceUnavailable("away"))
		w.Tick(statusEvery).Until("OUT OF DATE FOR 2s. Trying again: cannot read the state of the plant: away")
		plugintest.WantContains(t, w.Tick(0).Picture(), "\ne-stuck ")
		w.End(terminal.ExitDone)
		_, after, ok := plugintest.CutLast(w.Out.String(), terminal.LeaveScreen)
		require.True(t, ok, "the terminal is not restored with the last picture")
		assert.Contains(t, after, "\ne-stuck ", "the terminal is not restored with the last picture")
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
		plugintest.WantText(t, w.Out.String(),
			`2026-11-29T12:00:00.000Z Namespace site-a: 2 Units (2 Running); 0 IOModules; 0 Controllers; 0 machines; 0 TalosClusters
2026-11-29T12:00:00.000Z Unit site-a/mixer: Running
2026-11-29T12:00:00.000Z Unit site-a/other: Running
2026-11-29T12:00:02.000Z Unit site-a/mixer: Held Device: plc-1
2026-11-29T12:00:06.000Z Unit site-a/other: no longer listed
`)
	})
}

func TestRefusedStatusEndsWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession().Deny("*", apierrors.NewUnauthorized("no"))
		w := plugintest.Start(t, s, "status", "-w")
		s.Ticks <- s.Clock.Now()
		w.WantEnd(terminal.ExitFailed)
		plugintest.WantContains(t, w.ErrOut.String(), "error: cannot read the state of the plant: ")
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
