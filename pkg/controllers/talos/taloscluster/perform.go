package taloscluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// This file sends the calls that a reconcile has planned: requests to machines, to Kubernetes and to Units. Each call runs in the
// background and returns a result for later reconciles. result.pause is the time after which the call may be repeated, and a result without
// a pause is final. Even a success usually has a pause, because a call is repeated until its effect is observed.

const (
	// trialSendTimeout limits the request that sends a configuration on trial. It must be shorter than arrivalTimeout, after which the
	// server concludes that the request was lost.
	trialSendTimeout = 20 * time.Second
	// pullTimeout bounds the pull of the new images of a change.
	pullTimeout = 3 * time.Minute
	// evictionPause is the time until the server asks again for an eviction, as in kubectl drain.
	evictionPause = 5 * time.Second
	// refusalPause is the time until the server tries again what a machine has refused.
	refusalPause = time.Minute
)

// errChangedOnMachine means that the machine no longer has the configuration on which the plan is based.
var errChangedOnMachine = errors.New("the configuration has just changed on the machine, or cannot be read")

// perform sends one request that the plan has asked for. It decides nothing: the next observation shows the effect.
func (c *Controller) perform(ctx context.Context, s *observedState, planned call) result {
	m := planned.target
	switch planned.kind {
	case callPrepare:
		return c.prepare(ctx, s, m)
	case callApply:
		if planned.onTrial {
			return c.sendOnTrial(ctx, s, m)
		}
		return c.apply(ctx, s, m, m.desired.config)
	case callConfirm:
		// The machine runs a configuration on trial. Sending the same configuration again makes it permanent.
		return c.apply(ctx, s, m, m.running.config)
	case callInstall:
		return c.install(ctx, s, m)
	case callMark:
		return s.kubernetesResult(s.markNode(ctx, m, planned.mark))
	case callEvict:
		return result{refusals: s.evict(ctx, planned.pods), pause: evictionPause}
	case callHold:
		return s.kubernetesResult(c.hold(ctx, planned))
	case callReboot:
		return c.reboot(ctx, s, m)
	case callRemoveMember:
		c.transferLeadership(ctx, s, m)
		return s.machineResult(c.withSession(ctx, s, planned.peer, machine.RoleAdmin, func(session machine.Client) error {
			return session.RemoveEtcdMember(ctx, planned.memberID)
		}))
	case callReset:
		return s.machineResult(c.inSameBoot(ctx, s, m, func(session machine.Client) error { return session.Reset(ctx) }))
	case callDeleteNode:
		return s.kubernetesResult(s.deleteNode(ctx, m))
	case callUnapprove:
		return s.kubernetesResult(c.unapprove(ctx, m))
	case callTaint:
		return s.patchTaints(ctx, planned)
	case callBootstrap:
		return c.stepOfBootstrap(ctx, s)
	case callCompare:
		return c.compareManifests(ctx, s, m)
	case callKubernetes:
		outcome, pause := kubernetesupgrade.Work(ctx, c.forKubernetesUpgrade(), s.cluster, s.uptime)
		return result{outcome: outcome, pause: pause}
	}
	panic("no call " + string(planned.kind))
}

// machineResult turns the error of a request to a machine, which may be nil, into a result without secrets.
func (s *observedState) machineResult(err error) result {
	switch {
	case err == nil:
		return result{pause: waitingInterval}
	case errors.Is(err, errChangedOnMachine):
		return result{failure: errChangedOnMachine.Error(), pause: waitingInterval}
	}
	return result{failure: machines.Explain(err, s.bundle), class: nodeerror.ClassOf(err), pause: waitingInterval}
}

// kubernetesResult turns the error of a request to an API server, which may be nil, into a result without secrets.
func (s *observedState) kubernetesResult(err error) result {
	if err != nil {
		return result{failure: s.explain(err), pause: activeInterval}
	}
	return result{pause: activeInterval}
}

// withSession runs do in a session with a machine, at the address at which it was observed.
func (o Options) withSession(ctx context.Context, s *observedState, m *member, role machine.Role, do func(machine.Client) error) error {
	session, _, err := o.connect(ctx, s, m, m.address, role)
	if err != nil {
		return err
	}
	defer session.Close()
	return do(session)
}

// inSameBoot runs do only if the machine has not rebooted since its drain, so that a repeated call does not stop the machine twice. After a
// reboot, it does nothing and returns nil.
func (o Options) inSameBoot(ctx context.Context, s *observedState, m *member, do func(machine.Client) error) error {
	return o.withSession(ctx, s, m, machine.RoleAdmin, func(session machine.Client) error {
		if boot, err := session.BootID(ctx); err != nil || boot != m.operation().BootID {
			return err
		}
		return do(session)
	})
}

// checkUnchanged returns an error if the machine's configuration has changed since it was observed, or if the session is not with
// spec.endpoint. Call it in the session that sends a new configuration. All checks of the plan were based on the observed configuration, so
// without this check the server could overwrite an edit that a user has just made with talosctl.
func (s *observedState) checkUnchanged(ctx context.Context, session machine.Client, m *member) error {
	current, err := readConfigurations(ctx, session, s.bundle, m.running)
	if err != nil {
		return errChangedOnMachine
	}
	unchanged := slices.Equal(current.active, m.running.active) && slices.Equal(current.next, m.running.next)
	if !unchanged || m.address.String() != m.Spec.Endpoint {
		return errChangedOnMachine
	}
	return nil
}

// send sends a configuration, and returns the mode in which Talos applies it. The server uses ModeAuto only to ask whether Talos would
// reboot, so that mode is always sent as a dry run. Documents of a newer Talos that the machine already has are sent along, so that they
// are not lost.
func (s *observedState) send(
	ctx context.Context, session machine.Client, m *member, config []byte, mode machine.Mode,
) (machine.Mode, error) {
	if err := s.checkUnchanged(ctx, session, m); err != nil {
		return "", err
	}
	dryRun := mode == machine.ModeAuto
	answer, err := session.Apply(ctx, render.WithUnknown(config, m.running.unknownDocuments), mode, dryRun)
	return machine.Mode(answer.Mode), err
}

func (o Options) apply(ctx context.Context, s *observedState, m *member, config []byte) result {
	return s.machineResult(o.withSession(ctx, s, m, machine.RoleAdmin, func(session machine.Client) error {
		_, err := s.send(ctx, session, m, config, machine.ModeNoReboot)
		return err
	}))
}

// sendOnTrial sends a configuration that the machine rolls back unless it is confirmed. It gives up after trialSendTimeout, so the request
// cannot arrive after a plan has concluded that it was lost.
func (o Options) sendOnTrial(ctx context.Context, s *observedState, m *member) result {
	trial := m.Status.Trial
	ctx, cancel := context.WithTimeout(ctx, trialSendTimeout-o.Clock.Since(trial.StartedAt.Time))
	defer cancel()
	return s.machineResult(o.withSession(ctx, s, m, machine.RoleAdmin, func(session machine.Client) error {
		if err := s.checkUnchanged(ctx, session, m); err != nil {
			return err
		}
		return session.ApplyOnTrial(ctx, render.WithUnknown(m.desired.config, m.running.unknownDocuments), timeoutOf(trial))
	}))
}

// prepare finds the effect of a change, tries the change as a dry run, and makes the machine pull the new images. The images are pulled
// before the change is sent, because Talos would otherwise stop a component even if the image of its replacement cannot be pulled.
func (o Options) prepare(ctx context.Context, s *observedState, m *member) result {
	found, err := effect.OnTalos(m.version(), m.running.config, m.desired.config, m.controlPlane())
	if err != nil {
		return result{reason: v1alpha1.ReasonChangeRefused, failure: "the effect of the change is unknown: " + s.explain(err)}
	}
	if found.Class == kinds.Refused {
		found.AdviseOnRoles(m.Spec.DiskRoles)
		return result{reason: v1alpha1.ReasonChangeRefused, failure: "the configuration is not sent: " + s.describe(found)}
	}

	var mode machine.Mode
	dryRun := s.machineResult(o.withSession(ctx, s, m, machine.RoleAdmin, func(session machine.Client) (err error) {
		mode, err = s.send(ctx, session, m, m.desired.config, machine.ModeAuto)
		return err
	}))
	switch {
	case dryRun.class == nodeerror.Rejected:
		const refuses = "the machine refuses the new configuration and keeps the old one: "
		return result{reason: v1alpha1.ReasonRefused, failure: refuses + dryRun.failure, pause: refusalPause}
	case dryRun.failure != "":
		return result{failure: "the dry run of the configuration failed: " + dryRun.failure, pause: waitingInterval}
	}

	if pulled := s.machineResult(o.pullNewImages(ctx, s, m)); pulled.failure != "" {
		const cannot = "the configuration is not sent, because the machine cannot pull a new image. Check the version and the registry: "
		return result{reason: v1alpha1.ReasonImagePullFailed, failure: cannot + pulled.failure, pause: refusalPause}
	}
	// If the dry run reports no mode, assume that no reboot is needed. If that is wrong, the machine refuses the real request.
	talosReboots := mode != "" && mode != machine.ModeNoReboot
	return result{effect: found, needsReboot: talosReboots || found.Class == kinds.NeedsReboot}
}

func (o Options) pullNewImages(ctx context.Context, s *observedState, m *member) error {
	images := slices.DeleteFunc(slices.Clone(m.desired.summary.Images), func(image render.Image) bool {
		return slices.Contains(m.running.summary.Images, image)
	})
	images = render.ImagesToPull(m.Status.TalosVersion, images)
	if len(images) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	return o.withSession(ctx, s, m, machine.RoleOperator, func(session machine.Client) error {
		for _, image := range images {
			if err := session.PullImage(ctx, machine.Image(image)); err != nil {
				return err
			}
		}
		return nil
	})
}

// install installs the new Talos without a reboot. An old Talos cannot do that, and only pulls the installer. After a success, the result
// has the machine's boot ID.
func (o Options) install(ctx context.Context, s *observedState, m *member) result {
	upgrade := m.operation().Upgrade
	r := s.machineResult(o.withSession(ctx, s, m, machine.RoleAdmin, func(session machine.Client) error {
		// An adopted machine may still have a handwritten text. Save the same settings in a form that the new Talos can read.
		if !m.savedTextBoots(upgrade.TalosVersion) {
			if _, err := s.send(ctx, session, m, m.nextBootConfig(), machine.ModeStaged); err != nil {
				return err
			}
		}
		if installsAtReboot(upgrade.PreviousVersion) {
			return session.PullImage(ctx, machine.Image{Name: upgrade.Image, System: true})
		}
		return session.Install(ctx, upgrade.Image)
	}))
	if r.failure == "" {
		return result{bootID: m.bootID}
	}
	return r
}

// hold sends HOLD to each Unit of the call.
func (o Options) hold(ctx context.Context, planned call) error {
	reason := fmt.Sprintf("node %s reboots, with the consent of %s", planned.target.hostNode, planned.target.operation().Consent.User)
	var failures []error
	for _, unit := range planned.units {
		failures = append(failures, o.Plant.Hold(ctx, unit, reason))
	}
	return errors.Join(failures...)
}

// reboot reboots a drained machine, into the new Talos or the new configuration if its operation has one.
//
// An upgrade reboots through the firmware, and not with the faster kexec. This shows on the first machine whether the firmware can start
// the new Talos. Otherwise the next power failure would show it, on all machines at once.
func (o Options) reboot(ctx context.Context, s *observedState, m *member) result {
	// Remove the taint from the server's own Node before the reboot, because the server may need other pods there to start again. The
	// label stays, and keeps runtimes and probes away.
	if m.node != nil && s.hasOnlyServer(m) {
		if err := s.markNode(ctx, m, markOnly); err != nil {
			return s.kubernetesResult(err)
		}
	}
	o.transferLeadership(ctx, s, m)
	op := m.operation()
	return s.machineResult(o.inSameBoot(ctx, s, m, func(session machine.Client) error {
		switch {
		case op.Upgrade != nil && installsAtReboot(op.Upgrade.PreviousVersion):
			// Without force, Talos can refuse an upgrade that costs etcd its quorum. A user has consented to that loss.
			force := s.losesQuorum(m, op.Type)
			return session.Upgrade(ctx, op.Upgrade.Image, force)
		case op.Upgrade != nil:
			return session.PowerCycle(ctx)
		case op.Change != nil:
			// Store the configuration for the next boot.
			if _, err := s.send(ctx, session, m, m.desired.config, machine.ModeStaged); err != nil {
				return err
			}
		}
		return session.Reboot(ctx)
	}))
}

// transferLeadership avoids an election in etcd when a control plane leaves. If that fails, etcd elects a leader within seconds.
func (o Options) transferLeadership(ctx context.Context, s *observedState, m *member) {
	if len(m.etcdMembers) > 1 {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		_ = o.withSession(ctx, s, m, machine.RoleAdmin, func(session machine.Client) error { return session.ForfeitLeadership(ctx) })
	}
}

// unapprove withdraws the approval of a machine. It fails if the machine has changed since the plan was stored.
func (o Options) unapprove(ctx context.Context, m *member) error {
	desired := m.DeepCopy()
	desired.Spec.Approved = new(false)
	client := o.Client.TalosV1alpha1().TalosMachines(m.Namespace)
	_, err := client.UpdateApproval(ctx, m.Name, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	return err
}

func (c *Controller) stepOfBootstrap(ctx context.Context, s *observedState) result {
	pause, err := c.bootstrap.Step(ctx, work.Key(s.cluster), objectsOf(s.members), s.failureOfControlPlanes())
	if err == nil {
		return result{pause: pause}
	}
	if !apierrors.IsConflict(err) && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "Bootstrap failed")
	}
	return result{pause: activeInterval}
}
