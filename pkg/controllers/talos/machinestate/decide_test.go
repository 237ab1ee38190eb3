package machinestate

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const (
	oldHash = "0000"
	newHash = "1111"
)

// base is the time of the tables.
func base() time.Time { return time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC) }

func at(d time.Duration) *metav1.Time { return ptr.To(metav1.NewTime(base().Add(d))) }

// pictureOf returns the facts of a healthy machine that runs its desired configuration.
func pictureOf(m *v1alpha1.TalosMachine, cluster *v1alpha1.TalosCluster) input {
	m.Status.ConfigHash = oldHash
	m.Status.Approval.ApprovedAt = metav1.NewTime(base().Add(-time.Hour))
	m.Status.Configuration.AppliedAt = at(-time.Hour)
	return input{
		machine: m, cluster: cluster, now: base(), bundleHash: bundleHash(0),
		desired: desiredConfig{hash: oldHash},
		observed: observedState{
			address: address(1), atEndpoint: true, configHash: oldHash,
			status: machine.Status{Stage: machine.StageRunning, Ready: true},
		},
		peerHealth: &peerHealth{},
	}
}

func waiting(p *input) {
	p.desired.hash = newHash
	p.machine.Status.Update = &v1alpha1.MachineUpdate{Hash: newHash, DetectedAt: at(-time.Minute)}
}

func waitingForReboot(p *input) {
	waiting(p)
	p.machine.Status.Update.RebootRequired = true
}

func asked(p *input) {
	waitingForReboot(p)
	p.machine.Status.Reboot = &v1alpha1.MachineRebootStatus{RequestedAt: at(-time.Second), RequestedBy: "ada", Hash: newHash}
	p.machine.Status.Operation = drained()
}

func etcdOf(a, b uint64) []machine.EtcdMember { return []machine.EtcdMember{{ID: a}, {ID: b}} }

// begun is an update that was started some time ago.
func begun(ago time.Duration) func(*input) {
	return func(p *input) {
		waiting(p)
		p.machine.Status.Update.IntendedAt = at(-ago)
	}
}

func applied(ago time.Duration) func(*input) {
	return func(p *input) {
		begun(ago)(p)
		p.machine.Status.Update.AppliedAt = at(-ago)
		p.machine.Status.ConfigHash = newHash
		p.observed.configHash = newHash
	}
}

// rebootBegun is a reboot into the update that was started some time ago. heard: the machine accepted the request.
func rebootBegun(ago time.Duration, heard bool) func(*input) {
	return func(p *input) {
		asked(p)
		u := p.machine.Status.Update
		r := p.machine.Status.Reboot
		u.IntendedAt = at(-ago)
		u.AppliedAt = at(-ago)
		r.IntendedAt = at(-ago)
		u.RebootRequired = !heard
		u.DetectedAt = at(-ago - time.Minute)
		r.RequestedAt = at(-ago - time.Second)
	}
}

// Req: T-15, T-18a
func TestUpdateSteps(t *testing.T) {
	later := func(edits ...func(*input)) func(*input) {
		return func(p *input) {
			for _, edit := range edits {
				edit(p)
			}
		}
	}

	for _, c := range []struct {
		name string
		edit func(*input)
		want string
		step step
		// update is the resulting status.update: "" (none), waits, reboot (waits for a reboot) or sent (the machine has the lock).
		update string
		hash   string
	}{
		{"no change", func(*input) {}, v1alpha1.ReasonUpToDate, stepNone, "", oldHash},
		{"no change, no response", func(p *input) { p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, ""}} },
			v1alpha1.ReasonNotObserved, stepNone, "", oldHash},
		{"configuration changed: dry run first", func(p *input) { p.desired.hash = newHash }, "", stepDryRun, "", oldHash},
		{"dry run: no reboot needed", func(p *input) {
			p.desired.hash = newHash
			p.dryRun = &dryRunResult{mode: machine.ModeNoReboot}
		}, v1alpha1.ReasonUpdating, stepApply, "waits", oldHash},
		{"dry run: mode not reported", func(p *input) {
			p.desired.hash = newHash
			p.dryRun = &dryRunResult{}
		}, v1alpha1.ReasonUpdating, stepApply, "waits", oldHash},
		{"dry run: reboot needed", func(p *input) {
			p.desired.hash = newHash
			p.dryRun = &dryRunResult{mode: machine.ModeReboot}
		}, v1alpha1.ReasonRebootRequired, stepNone, "reboot", oldHash},
		{"dry run: unknown mode", func(p *input) {
			p.desired.hash = newHash
			p.dryRun = &dryRunResult{mode: "SOMETHING"}
		}, v1alpha1.ReasonRebootRequired, stepNone, "reboot", oldHash},
		{"dry run: refused", func(p *input) {
			p.desired.hash = newHash
			p.dryRun = &dryRunResult{problem: &problem{v1alpha1.ReasonRefused, ""}}
		}, v1alpha1.ReasonRefused, stepNone, "waits", oldHash},
		{"dry run: machine busy", func(p *input) {
			p.desired.hash = newHash
			p.dryRun = &dryRunResult{problem: &problem{v1alpha1.ReasonMachineBusy, ""}}
		}, v1alpha1.ReasonMachineBusy, stepNone, "", oldHash},
		{"dry run in an earlier reconcile", waiting, v1alpha1.ReasonUpdating, stepApply, "waits", oldHash},
		{"refused in an earlier reconcile: new dry run", later(waiting, func(p *input) {
			p.machine.Status.Conditions = append(p.machine.Status.Conditions, metav1.Condition{
				Type: v1alpha1.ConditionUpToDate, Status: no, Reason: v1alpha1.ReasonRefused,
			})
		}), v1alpha1.ReasonRefused, stepDryRun, "waits", oldHash},
		{"another configuration was waiting", later(waiting, func(p *input) { p.machine.Status.Update.Hash = "2222" }), "", stepDryRun, "",
			oldHash},
		{"change reverted while it waited", later(waiting, func(p *input) { p.desired.hash = oldHash }), v1alpha1.ReasonUpToDate, stepNone,
			"", oldHash},
		{"state of the other machines not read yet", later(waiting, func(p *input) { p.peerHealth = nil }), "", stepAskPeers, "waits",
			oldHash},
		{"lock taken by another machine", later(waiting, func(p *input) { p.lockProblem = &problem{v1alpha1.ReasonWaitingForLock, ""} }),
			v1alpha1.ReasonWaitingForLock, stepNone, "waits", oldHash},
		{
			"configuration cannot be rendered",
			func(p *input) { p.desired = desiredConfig{problem: &problem{v1alpha1.ReasonRenderFailed, ""}} }, v1alpha1.ReasonRenderFailed,
			stepNone, "", oldHash,
		},
		{"different bundle", later(waiting, func(p *input) { p.bundleHash = "other" }), v1alpha1.ReasonBundleRotated, stepNone, "waits",
			oldHash},
		{"bundle of the machine unknown", later(waiting, func(p *input) { p.machine.Status.Configuration.BundleHash = "" }),
			v1alpha1.ReasonBundleRotated, stepNone, "waits", oldHash},
		{
			"no response",
			later(waiting, func(p *input) { p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, ""}} }),
			v1alpha1.ReasonNotAnswering, stepNone, "waits", oldHash,
		},
		{"response from another machine", later(waiting, func(p *input) {
			p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonIdentityMismatch, ""}}
		}), v1alpha1.ReasonNotAnswering, stepNone, "waits", oldHash},
		{"response from another address", later(waiting, func(p *input) { p.observed.atEndpoint = false }),
			v1alpha1.ReasonAnswersElsewhere, stepNone, "waits", oldHash},
		{"installation in progress", later(waiting, func(p *input) { p.observed.status.Stage = "installing" }), v1alpha1.ReasonMachineBusy,
			stepNone, "waits", oldHash},
		{
			"machine does not start: the change may repair it",
			later(waiting, func(p *input) { p.observed.status = machine.Status{Stage: "booting"} }), v1alpha1.ReasonUpdating, stepApply,
			"waits", oldHash,
		},
		{"running configuration unknown", later(waiting, func(p *input) { p.observed.configHash = "" }), v1alpha1.ReasonMachineBusy,
			stepNone, "waits", oldHash},
		{"new configuration already applied by another client", later(waiting, func(p *input) { p.observed.configHash = newHash }),
			v1alpha1.ReasonUpToDate, stepNone, "", newHash},

		{"intent recorded, wait time not over", begun(settleTime - time.Second), v1alpha1.ReasonUpdating, stepNone, "sent", oldHash},
		{"intent recorded, configuration not applied", begun(settleTime), v1alpha1.ReasonUpdating, stepApply, "waits", oldHash},
		{"intent recorded, configuration applied", later(begun(settleTime), func(p *input) { p.observed.configHash = newHash }),
			v1alpha1.ReasonUpToDate, stepNone, "sent", newHash},
		{
			"intent recorded, no response",
			later(begun(time.Hour), func(p *input) {
				p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, ""}}
			}), v1alpha1.ReasonUpdating, stepNone, "sent", oldHash,
		},
		{"intent recorded, not applied, another configuration wanted",
			later(begun(settleTime), func(p *input) { p.desired.hash = "2222" }), "", stepDryRun, "", oldHash},
		{
			"intent recorded, not applied, configuration cannot be rendered",
			later(begun(settleTime), func(p *input) { p.desired = desiredConfig{problem: &problem{v1alpha1.ReasonRenderFailed, ""}} }),
			v1alpha1.ReasonRenderFailed, stepNone, "waits", oldHash,
		},
		{"just sent", later(begun(0), func(p *input) { p.sendResult = &changeResult{} }), v1alpha1.ReasonUpdating, stepNone, "sent",
			newHash},
		{"just sent, refused", later(begun(0), func(p *input) { p.sendResult = &changeResult{failed: true, failure: changeRefused} }),
			v1alpha1.ReasonRefused, stepNone, "waits", oldHash},
		{"just sent, not accepted", later(begun(0), func(p *input) { p.sendResult = &changeResult{failed: true, failure: changeNotMade} }),
			v1alpha1.ReasonMachineBusy, stepNone, "waits", oldHash},
		{
			"just sent, result unknown",
			later(begun(0), func(p *input) { p.sendResult = &changeResult{failed: true, failure: changeUnknown} }),
			v1alpha1.ReasonUpdating, stepNone, "sent", oldHash,
		},
		{"applied, healthy for too short a time", applied(minHealthyTime - time.Second), v1alpha1.ReasonUpToDate, stepNone, "sent",
			newHash},
		{"applied, healthy", applied(minHealthyTime), v1alpha1.ReasonUpToDate, stepNone, "", newHash},
		{"applied, not healthy", later(applied(time.Hour), func(p *input) { p.observed.status.Ready = false }), v1alpha1.ReasonUpToDate,
			stepNone, "sent", newHash},
		{
			"applied, no response",
			later(applied(time.Hour), func(p *input) {
				p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, ""}}
			}), v1alpha1.ReasonUpdating, stepNone, "sent", newHash,
		},
		{"applied, not healthy, another configuration wanted", later(applied(time.Hour), func(p *input) {
			p.observed.status.Ready = false
			p.desired.hash = "2222"
		}), "", stepDryRun, "", newHash},
		{"applied, not healthy, configuration can no longer be rendered", later(applied(time.Hour), func(p *input) {
			p.observed.status.Ready = false
			p.desired = desiredConfig{problem: &problem{v1alpha1.ReasonRenderFailed, ""}}
		}), v1alpha1.ReasonRenderFailed, stepNone, "sent", newHash},
		{"applied, then changed manually", later(applied(time.Hour), func(p *input) { p.observed.configHash = "3333" }),
			v1alpha1.ReasonDriftNotAccepted, stepNone, "sent", newHash},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pictureOf(worker(1), newCluster())
			c.edit(&p)
			status, step := decide(p)
			assert.Equal(t, c.step, step)
			if c.want != "" {
				expectReasons(t, status, c.want)
			}
			assert.Equal(t, c.update, describe(status.Update), status.Update)
			assert.Equal(t, c.hash, status.ConfigHash)
		})
	}
}

func describe(u *v1alpha1.MachineUpdate) string {
	switch {
	case u == nil:
		return ""
	case u.IntendedAt != nil && u.RebootRequired:
		return "sent, reboot"
	case u.IntendedAt != nil:
		return "sent"
	case u.RebootRequired:
		return "reboot"
	}
	return "waits"
}

// Req: T-18a
func TestRebootHappensOnceForItsConfiguration(t *testing.T) {
	after := func(edits ...func(*input)) func(*input) {
		return func(p *input) {
			for _, edit := range edits {
				edit(p)
			}
		}
	}

	for _, c := range []struct {
		name   string
		edit   func(*input)
		want   string
		step   step
		update string
		done   bool
	}{
		{"no reboot requested", waitingForReboot, v1alpha1.ReasonRebootRequired, stepNone, "reboot", false},
		{"reboot requested", asked, v1alpha1.ReasonRebooting, stepStage, "reboot", false},
		{"reboot requested for another configuration", after(asked, func(p *input) { p.machine.Status.Reboot.Hash = "2222" }),
			v1alpha1.ReasonRebootRequired, stepNone, "reboot", false},
		{"reboot requested without a configuration hash", after(asked, func(p *input) { p.machine.Status.Reboot.Hash = "" }),
			v1alpha1.ReasonRebootRequired, stepNone, "reboot", false},
		{"reboot requested before the current approval", after(asked, func(p *input) { p.machine.Status.Approval.ApprovedAt = *at(0) }),
			v1alpha1.ReasonRebootRequired, stepNone, "reboot", false},
		{"reboot requested before the change", after(asked, func(p *input) { p.machine.Status.Reboot.RequestedAt = at(-2 * time.Minute) }),
			v1alpha1.ReasonRebootRequired, stepNone, "reboot", false},
		{"requested reboot already done", after(asked, func(p *input) { p.machine.Status.Reboot.CompletedAt = at(0) }),
			v1alpha1.ReasonRebootRequired, stepNone, "reboot", true},
		{"reboot requested, another configuration wanted now", after(asked, func(p *input) { p.desired.hash = "2222" }), "", stepDryRun,
			"", false},
		{"reboot requested, different bundle", after(asked, func(p *input) { p.bundleHash = "other" }), v1alpha1.ReasonBundleRotated,
			stepNone, "reboot", false},
		{"reboot requested, state of the other machines not read yet", after(asked, func(p *input) { p.peerHealth = nil }), "",
			stepAskPeers, "reboot", false},
		{"reboot requested, etcd not healthy", after(asked, func(p *input) { p.peerHealth.etcd = []machines.EtcdView{{Problem: "no"}} }),
			v1alpha1.ReasonWaitingForHealth, stepNone, "reboot", false},

		{"staged", after(asked, func(p *input) {
			p.machine.Status.Update.IntendedAt = at(0)
			p.sendResult = &changeResult{}
		}), v1alpha1.ReasonRebooting, stepReboot, "sent, reboot", false},
		{"not staged", after(asked, func(p *input) {
			p.machine.Status.Update.IntendedAt = at(0)
			p.sendResult = &changeResult{failed: true, failure: changeRefused}
		}), v1alpha1.ReasonRefused, stepNone, "reboot", false},
		{"staging result unknown: waits", after(asked, func(p *input) { p.machine.Status.Update.IntendedAt = at(-time.Second) }),
			v1alpha1.ReasonUpdating, stepNone, "sent, reboot", false},
		{
			"staging result unknown for some time: staged again",
			after(asked, func(p *input) { p.machine.Status.Update.IntendedAt = at(-settleTime) }), v1alpha1.ReasonRebooting, stepStage,
			"reboot", false,
		},

		{"reboot accepted", after(rebootBegun(0, false), func(p *input) { p.rebootResult = &changeResult{} }), v1alpha1.ReasonRebooting,
			stepNone, "sent", false},
		{
			"reboot just sent, response lost",
			after(rebootBegun(0, false), func(p *input) { p.rebootResult = &changeResult{failed: true, failure: changeUnknown} }),
			v1alpha1.ReasonRebooting, stepNone, "sent", false,
		},
		{
			"reboot not possible now",
			after(rebootBegun(0, false), func(p *input) { p.rebootResult = &changeResult{failed: true, failure: changeNotMade} }),
			v1alpha1.ReasonRebooting, stepNone, "sent, reboot", false,
		},
		{
			"reboot refused",
			after(rebootBegun(0, false), func(p *input) { p.rebootResult = &changeResult{failed: true, failure: changeRefused} }),
			v1alpha1.ReasonRebootFailed, stepNone, "reboot", false,
		},

		{"result unknown: waits", rebootBegun(rebootSettling-time.Second, false), v1alpha1.ReasonRebooting, stepNone, "sent, reboot",
			false},
		{"result unknown, no sign of a reboot: requested again", rebootBegun(rebootSettling, false), v1alpha1.ReasonRebooting, stepReboot,
			"sent, reboot", false},
		{
			"result unknown, machine goes down",
			after(rebootBegun(rebootSettling, false), func(p *input) { p.observed.status.Stage = "rebooting" }), v1alpha1.ReasonRebooting,
			stepNone, "sent, reboot", false,
		},
		{
			"result unknown, machine does not answer",
			after(rebootBegun(rebootSettling, false), func(p *input) {
				p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, ""}}
			}), v1alpha1.ReasonRebooting, stepNone, "sent, reboot", false,
		},
		{
			"result unknown, another configuration wanted",
			after(rebootBegun(rebootSettling, false), func(p *input) { p.desired.hash = "2222" }), v1alpha1.ReasonRebootRequired, stepNone,
			"reboot", false,
		},
		{
			"result unknown, approved again",
			after(rebootBegun(rebootSettling, false), func(p *input) { p.machine.Status.Approval.ApprovedAt = *at(0) }),
			v1alpha1.ReasonRebootRequired, stepNone, "reboot", false,
		},
		{"result unknown for long: given up", rebootBegun(rebootTime+time.Second, false), v1alpha1.ReasonRebootFailed, stepNone, "reboot",
			false},
		{"result unknown, machine runs it", after(rebootBegun(rebootSettling, false), func(p *input) { p.observed.configHash = newHash }),
			v1alpha1.ReasonUpToDate, stepNone, "", true},

		{"reboot accepted: waits", rebootBegun(rebootTime, true), v1alpha1.ReasonRebooting, stepNone, "sent", false},
		{
			"reboot accepted, no response for a long time",
			after(rebootBegun(time.Hour, true), func(p *input) {
				p.observed = observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, ""}}
			}), v1alpha1.ReasonRebooting, stepNone, "sent", false,
		},
		{"reboot accepted, old configuration after it: no second request", rebootBegun(rebootTime+time.Second, true),
			v1alpha1.ReasonRebootFailed, stepNone, "reboot", false},
		{
			"reboot accepted, new configuration after it",
			after(rebootBegun(time.Minute, true), func(p *input) { p.observed.configHash = newHash }), v1alpha1.ReasonUpToDate, stepNone,
			"", true,
		},
		{"reboot accepted, new configuration after it, not healthy", after(rebootBegun(time.Minute, true), func(p *input) {
			p.observed.configHash = newHash
			p.observed.status.Ready = false
		}), v1alpha1.ReasonUpToDate, stepNone, "sent", true},
		{"reboot failed, requested again", after(asked, func(p *input) { p.machine.Status.Reboot.RequestedAt = at(0) }),
			v1alpha1.ReasonRebooting, stepStage, "reboot", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pictureOf(worker(1), newCluster())
			c.edit(&p)
			status, step := decide(p)
			assert.Equal(t, c.step, step)
			if c.want != "" {
				expectReasons(t, status, c.want)
			}
			assert.Equal(t, c.update, describe(status.Update), status.Update)
			assert.Equal(t, c.done, status.Reboot != nil && status.Reboot.CompletedAt != nil, "completed")
			for _, condition := range status.Conditions {
				if condition.Type == v1alpha1.ConditionRebootRequired &&
					(condition.Status == yes) != (status.Update != nil && status.Update.RebootRequired) {
					t.Errorf("have RebootRequired %+v", condition)
				}
			}
			if c.want == v1alpha1.ReasonRebootRequired && c.update == "reboot" && !strings.HasPrefix(c.name, "result unknown") {
				for _, condition := range status.Conditions {
					if condition.Type == v1alpha1.ConditionUpToDate {
						assert.Contains(t, condition.Message,
							"kubectl fieldplane -n "+p.machine.Namespace+" reboot machine "+p.machine.Name, "message without the command")
					}
				}
			}
		})
	}
}

// Req: T-18a
func TestPhaseAndReadinessFollowTheMachine(t *testing.T) {
	silent := observedState{contactProblem: &problem{v1alpha1.ReasonUnreachable, "nothing answers"}}
	says := func(stage string, ready bool) observedState {
		return observedState{atEndpoint: true, status: machine.Status{Stage: stage, Ready: ready}}
	}
	for _, c := range []struct {
		name  string
		was   v1alpha1.MachinePhase
		since time.Duration
		seen  observedState
		want  string
		phase v1alpha1.MachinePhase
	}{
		{"running", v1alpha1.MachineInstalling, time.Minute, says("running", true), v1alpha1.ReasonReady, v1alpha1.MachineRunning},
		{"running, not ready", v1alpha1.MachineInstalling, time.Minute, says("running", false), v1alpha1.ReasonNotReady,
			v1alpha1.MachineRunning},
		{"installing", v1alpha1.MachineInstalling, time.Minute, says("installing", false), v1alpha1.ReasonNotRunning,
			v1alpha1.MachineInstalling},
		{"stage not reported", v1alpha1.MachineInstalling, time.Minute, says("", false), v1alpha1.ReasonNotRunning,
			v1alpha1.MachineInstalling},
		{"no response", v1alpha1.MachineInstalling, time.Minute, silent, v1alpha1.ReasonUnreachable, v1alpha1.MachineInstalling},
		{"no response for too long", v1alpha1.MachineInstalling, installTime + 1, silent, v1alpha1.ReasonInstallTimedOut,
			v1alpha1.MachineFailed},
		{"booting for too long", v1alpha1.MachineInstalling, installTime + 1, says("booting", false), v1alpha1.ReasonInstallTimedOut,
			v1alpha1.MachineFailed},
		{"running after a failed installation", v1alpha1.MachineFailed, time.Hour, says("running", false), v1alpha1.ReasonNotReady,
			v1alpha1.MachineRunning},
		{"no response after it ran", v1alpha1.MachineRunning, time.Hour, silent, v1alpha1.ReasonUnreachable, v1alpha1.MachineRunning},
		{"rebooting after it ran", v1alpha1.MachineRunning, time.Hour, says("rebooting", false), v1alpha1.ReasonNotRunning,
			v1alpha1.MachineRunning},
		{
			"back in maintenance mode", v1alpha1.MachineRunning, time.Hour,
			observedState{contactProblem: &problem{v1alpha1.ReasonBackInMaintenance, ""}}, v1alpha1.ReasonBackInMaintenance,
			v1alpha1.MachineFailed,
		},
		{
			"another machine at the address", v1alpha1.MachineInstalling, time.Hour,
			observedState{contactProblem: &problem{v1alpha1.ReasonIdentityMismatch, ""}}, v1alpha1.ReasonIdentityMismatch,
			v1alpha1.MachineFailed,
		},
		{"state cannot be read", v1alpha1.MachineRunning, time.Hour, observedState{statusProblem: &problem{v1alpha1.ReasonNodeError, ""}},
			v1alpha1.ReasonNodeError, v1alpha1.MachineRunning},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pictureOf(worker(1), newCluster())
			p.machine.Status.Phase = c.was
			p.machine.Status.Configuration.AppliedAt = at(-c.since)
			p.observed = c.seen
			status, _ := decide(p)
			expectReasons(t, status, c.want)
			assert.Equal(t, c.phase, status.Phase)
		})
	}
}

// Req: T-18a
func TestLockOfTheCluster(t *testing.T) {
	changed := func(m *v1alpha1.TalosMachine) { m.Status.ConfigHash = oldHash }
	withUpdate := func(u v1alpha1.MachineUpdate, r string) func(*v1alpha1.TalosMachine) {
		return func(m *v1alpha1.TalosMachine) {
			m.Status.ConfigHash = oldHash
			m.Status.Update = &u
			m.Status.Conditions = append(m.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionUpToDate, Status: no, Reason: r})
		}
	}
	unready := func(m *v1alpha1.TalosMachine) { m.Status.Conditions[0].Status = unknown }
	notBootstrapped := func(p *input) { p.cluster.Status.Bootstrap = nil }
	whole := []machines.EtcdView{{Machine: "a", Members: etcdOf(1, 2)}, {Machine: "b", Members: etcdOf(2, 1)}}
	none := []machines.EtcdView{{Machine: "a", NeverRan: true}, {Machine: "b", NeverRan: true}}
	for _, c := range []struct {
		name  string
		self  *v1alpha1.TalosMachine
		peers []peer
		edit  func(*input)
		want  string // Updating: the machine has the lock
	}{
		{"only machine", worker(1), nil, nil, v1alpha1.ReasonUpdating},
		{"other machine healthy", worker(1), []peer{{worker(2), oldHash}}, nil, v1alpha1.ReasonUpdating},
		{
			"other machine has the lock", worker(1),
			[]peer{{worker(2, withUpdate(v1alpha1.MachineUpdate{Hash: newHash, IntendedAt: at(0)}, "")), ""}}, nil,
			v1alpha1.ReasonWaitingForLock,
		},
		{
			"other machine updated, completion not recorded", worker(1),
			[]peer{{worker(2, withUpdate(v1alpha1.MachineUpdate{Hash: newHash, IntendedAt: at(0), AppliedAt: at(0)}, "")), ""}}, nil,
			v1alpha1.ReasonWaitingForLock,
		},
		{
			"other machine no longer approved", worker(1),
			[]peer{{
				worker(2, withUpdate(v1alpha1.MachineUpdate{Hash: newHash, IntendedAt: at(0)}, ""), func(m *v1alpha1.TalosMachine) {
					m.Spec.Approved = nil
				}), "",
			}}, nil, v1alpha1.ReasonUpdating,
		},
		{"other machine not ready", worker(1), []peer{{worker(2, unready), oldHash}}, nil, v1alpha1.ReasonWaitingForHealth},
		{"other machine never ran", worker(1), []peer{{worker(2, installing), oldHash}}, nil, v1alpha1.ReasonUpdating},
		{"other machine just reported that it is not ready", worker(1), nil, func(p *input) {
			p.peerHealth.unready = "b is not"
			p.peerHealth.etcd = whole
		}, v1alpha1.ReasonWaitingForHealth},
		{"control plane, no worker waits", controlPlane(1), []peer{{worker(2, changed), oldHash}}, nil, v1alpha1.ReasonUpdating},
		{"control plane, worker waits", controlPlane(1), []peer{{worker(2, changed), newHash}}, nil, v1alpha1.ReasonWaitingForLock},
		{"control plane, worker waits and is not ready", controlPlane(1), []peer{{worker(2, changed, unready), newHash}}, nil,
			v1alpha1.ReasonWaitingForHealth},
		{"control plane, another control plane waits", controlPlane(1), []peer{{controlPlane(2, changed), newHash}}, nil,
			v1alpha1.ReasonUpdating},
		{"control plane, worker never ran", controlPlane(1), []peer{{worker(2, installing, changed), newHash}}, nil,
			v1alpha1.ReasonUpdating},
		{"control plane, worker configuration cannot be rendered", controlPlane(1), []peer{{worker(2, changed), ""}}, nil,
			v1alpha1.ReasonUpdating},
		{
			"control plane, worker waits for a reboot", controlPlane(1),
			[]peer{{worker(2, withUpdate(v1alpha1.MachineUpdate{Hash: newHash, RebootRequired: true}, v1alpha1.ReasonRebootRequired)),
				newHash}}, nil, v1alpha1.ReasonUpdating,
		},
		{
			"control plane, worker waited for a reboot of an earlier update", controlPlane(1),
			[]peer{{worker(2, withUpdate(v1alpha1.MachineUpdate{Hash: "2222", RebootRequired: true}, v1alpha1.ReasonRebootRequired)),
				newHash}}, nil, v1alpha1.ReasonWaitingForLock,
		},
		{
			"control plane, worker refused the update", controlPlane(1),
			[]peer{{worker(2, withUpdate(v1alpha1.MachineUpdate{Hash: newHash}, v1alpha1.ReasonRefused)), newHash}}, nil,
			v1alpha1.ReasonUpdating,
		},
		{"worker, another worker waits", worker(1), []peer{{worker(2, changed), newHash}}, nil, v1alpha1.ReasonUpdating},
		{"etcd healthy", worker(1), nil, func(p *input) { p.peerHealth.etcd = whole }, v1alpha1.ReasonUpdating},
		{"etcd does not answer", worker(1), nil,
			func(p *input) { p.peerHealth.etcd = []machines.EtcdView{whole[0], {Machine: "b", Problem: "no"}} },
			v1alpha1.ReasonWaitingForHealth},
		{
			"etcd member missing", worker(1), nil,
			func(p *input) {
				p.peerHealth.etcd = []machines.EtcdView{whole[0], whole[1], {Machine: "c", NeverRan: true}}
			},
			v1alpha1.ReasonWaitingForHealth,
		},
		{"unexpected etcd member", worker(1), nil, func(p *input) { p.peerHealth.etcd = whole[:1] }, v1alpha1.ReasonWaitingForHealth},
		{
			"different etcd member lists", worker(1), nil,
			func(p *input) {
				p.peerHealth.etcd = []machines.EtcdView{whole[0], {Machine: "b", Members: etcdOf(2, 3)}}
			},
			v1alpha1.ReasonWaitingForHealth,
		},
		{"etcd member is a learner", worker(1), nil, func(p *input) {
			members := []machine.EtcdMember{{ID: 1}, {ID: 2, Learner: true}}
			p.peerHealth.etcd = []machines.EtcdView{whole[0], {Machine: "b", Members: members}}
		}, v1alpha1.ReasonWaitingForHealth},
		{"no etcd", worker(1), nil, func(p *input) { p.peerHealth.etcd = none }, v1alpha1.ReasonWaitingForHealth},
		{"no etcd, no machine ready", worker(1), []peer{{controlPlane(2, unready), oldHash}}, func(p *input) {
			notBootstrapped(p)
			p.peerHealth = &peerHealth{unready: "b is not", etcd: none}
		}, v1alpha1.ReasonUpdating},
		{"etcd bootstrapped by a user", worker(1), []peer{{controlPlane(2, unready), oldHash}}, func(p *input) {
			notBootstrapped(p)
			p.peerHealth = &peerHealth{unready: "b is not", etcd: whole}
		}, v1alpha1.ReasonWaitingForHealth},
		{"etcd on some control planes only", worker(1), nil, func(p *input) {
			notBootstrapped(p)
			p.peerHealth = &peerHealth{etcd: []machines.EtcdView{none[0], whole[1]}}
		}, v1alpha1.ReasonWaitingForHealth},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pictureOf(c.self, newCluster())
			p.peers = c.peers
			waiting(&p)
			if c.edit != nil {
				c.edit(&p)
			}
			status, step := decide(p)
			expectReasons(t, status, c.want)
			assert.Equal(t, c.want == v1alpha1.ReasonUpdating, step == stepApply)
			assert.False(t, step != stepApply && step != stepNone, step)
		})
	}
}

// A requested reboot of a control plane does not wait for workers.
// Req: T-18a
func TestRequestedRebootDoesNotWaitForWorkers(t *testing.T) {
	p := pictureOf(controlPlane(1), newCluster())
	p.peers = []peer{{worker(2), "2222"}}
	asked(&p)
	_, step := decide(p)
	assert.Equal(t, stepStage, step)
}

// Req: T-15
func TestEveryMachineErrorHasAReason(t *testing.T) {
	for _, c := range []struct {
		class  nodeerror.Class
		ask    string
		answer changeFailure
	}{
		{nodeerror.Unreachable, v1alpha1.ReasonUnreachable, changeUnknown},
		{nodeerror.NotTalos, v1alpha1.ReasonNotTalos, changeUnknown},
		{nodeerror.InMaintenance, v1alpha1.ReasonBackInMaintenance, changeUnknown},
		{nodeerror.Untrusted, v1alpha1.ReasonUntrusted, changeUnknown},
		{nodeerror.ClockWrong, v1alpha1.ReasonClockWrong, changeUnknown},
		{nodeerror.Denied, v1alpha1.ReasonDenied, changeNotMade},
		{nodeerror.IdentityAbsent, v1alpha1.ReasonIdentityAbsent, changeUnknown},
		{nodeerror.NotBootstrapped, v1alpha1.ReasonNodeError, changeUnknown},
		{nodeerror.AlreadyBootstrapped, v1alpha1.ReasonNodeError, changeUnknown},
		{nodeerror.Busy, v1alpha1.ReasonNodeError, changeNotMade},
		{nodeerror.Rejected, v1alpha1.ReasonNodeError, changeRefused},
		{nodeerror.OutcomeUnknown, v1alpha1.ReasonUnreachable, changeUnknown},
		{nodeerror.NodeError, v1alpha1.ReasonNodeError, changeUnknown},
		{nodeerror.InvalidAccess, v1alpha1.ReasonBundleInvalid, changeNotMade},
		{"", v1alpha1.ReasonNodeError, changeUnknown},
	} {
		ask := readReason(c.class)
		answer := changeFailureOf(c.class)
		assert.Equal(t, c.ask, ask, "%q", c.class)
		assert.Equal(t, c.answer, answer, "%q", c.class)
	}
}

func TestMeaningsAreConsistent(t *testing.T) {
	for r, m := range meanings() {
		switch {
		case m.condition == "" || m.status == "":
			t.Errorf("%s: have incomplete entry %+v", r, m)
		case m.condition == v1alpha1.ConditionReady && m.status == unknown && m.retry == retrySoon &&
			r != v1alpha1.ReasonLeavingMaintenance && r != v1alpha1.ReasonBundleNotFound:
			t.Errorf("%s: have a constant retry delay for a machine that does not respond", r)
		case m.event == warning && m.status == yes && m.condition != v1alpha1.ConditionDrifted:
			t.Errorf("%s: have a warning for a healthy state", r)
		}
	}
}
