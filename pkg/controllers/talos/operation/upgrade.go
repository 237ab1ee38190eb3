package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// installTime is the time in which an installation must succeed, with all its attempts.
	installTime = 30 * time.Minute
	// returnTime is the time in which a machine must be ready again after a reboot. It includes the drain of Talos up to 1.12.
	returnTime = 20 * time.Minute
	// reactionTime is the time in which a machine shows that it got a request.
	reactionTime = time.Minute
)

// installsAtReboot reports whether a Talos version has only the call that installs and reboots at once.
func installsAtReboot(talosVersion string) bool {
	parsed, err := version.ParseGeneric(talosVersion)
	return err == nil && parsed.LessThan(version.MustParseGeneric("1.13"))
}

// imageFor returns the installer image that upgrades a machine. The error explains why there is none.
func (s *observedState) imageFor(ctx context.Context, m *member, target string) (string, error) {
	if m.silence != "" {
		return "", errors.New("the machine does not answer")
	}
	running := m.DeepCopy()
	running.Status.TalosVersion = m.version()
	if err := render.ValidateTalosUpgrade(target, s.cluster.Spec.KubernetesVersion, running); err != nil {
		return "", fmt.Errorf("the Talos version %w", err)
	}
	patches, err := s.Bundles.Patches(ctx, s.cluster, running)
	if err != nil {
		return "", err
	}
	config, err := render.Render(render.Input{Cluster: s.cluster, Machine: running, Bundle: s.bundle, Secrets: patches})
	if err != nil {
		return "", errors.New("the configuration has the installer image, but cannot be rendered: " + render.Explain(err))
	}
	build := render.Build{Schematic: m.observed.Schematic, Extensions: m.observed.Extensions, SecureBoot: m.observed.SecureBoot}
	return render.UpgradeImage(render.Summarize(config).InstallImage, build, target)
}

func (r run) beginUpgrade(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	image, err := r.imageFor(ctx, m, op.Upgrade.TalosVersion)
	if err != nil {
		return r.wait(ctx, m, op, newBlocker(v1alpha1.ReasonCannotUpgrade, m.BlockerObject(), "cannot be upgraded: "+err.Error()))
	}
	if image != op.Upgrade.Image {
		op.BootID = ""
	}
	op.Upgrade = &v1alpha1.MachineUpgrade{
		TalosVersion: op.Upgrade.TalosVersion, Image: image, Attempt: r.cluster.Spec.Upgrade.Attempt,
		FormerVersion: m.version(), Schematic: m.observed.Schematic,
	}
	return r.takeLock(ctx, m, op, v1alpha1.StepInstalling, "the machine downloads and prepares Talos "+op.Upgrade.TalosVersion)
}

// install does the part of an upgrade that needs no drain. Afterwards op.BootID is the boot in which that succeeded.
func (r run) install(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if m.observed.TalosVersion == op.Upgrade.TalosVersion {
		return r.step(ctx, m, op, v1alpha1.StepRebooting, "the machine has rebooted without the server")
	}
	// The installer may run for minutes, and users must see that meanwhile.
	if err := r.report(ctx); err != nil {
		return err
	}
	var boot string
	err := r.call(ctx, m, machine.RoleAdmin, func(session machine.Client) (err error) {
		switch boot, err = session.BootID(ctx); {
		// A second installation could overwrite the running Talos, to which the machine falls back.
		case err != nil || boot == op.BootID:
			return err
		case installsAtReboot(op.Upgrade.FormerVersion):
			return session.PullImage(ctx, machine.Image{Name: op.Upgrade.Image, System: true})
		}
		return session.Install(ctx, op.Upgrade.Image)
	})
	// A user may have given consent meanwhile. A conflict would repeat the installation.
	if stored, _ := r.LiveMachine(ctx, m.Namespace, m.Name); stored != nil && sameStep(stored.Status.Operation, op) {
		m.TalosMachine = stored
		op = stored.Status.Operation.DeepCopy()
	}
	switch {
	case err == nil:
		op.BootID = boot
		return r.step(ctx, m, op, v1alpha1.StepDraining, draining)
	case ctx.Err() != nil:
		return ctx.Err()
	case nodeerror.ClassOf(err) == nodeerror.Rejected || r.stepLasts(op, installTime):
		return r.fail(ctx, m, op, fmt.Sprintf(
			"the installation failed: %s. Check the version, the registry and the disk. Its next boot may start either version",
			machines.Explain(err, r.bundle)))
	}
	return r.wait(ctx, m, op, requestFailed("the server repeats the installation: "+machines.Explain(err, r.bundle)))
}

func sameStep(a, b *v1alpha1.MachineOperation) bool {
	return a != nil && a.ID == b.ID && a.Step == b.Step
}

// bootID returns the current boot id of a machine. Its error is a message for users.
func (s *observedState) bootID(ctx context.Context, m *member) (id string, err error) {
	err = s.call(ctx, m, machine.RoleAdmin, func(session machine.Client) (err error) {
		id, err = session.BootID(ctx)
		return err
	})
	if err != nil {
		return "", errors.New("waits for the machine: " + machines.Explain(err, s.bundle))
	}
	return id, nil
}

// rebootForUpgrade always reboots through the firmware. A Talos that starts only with kexec would otherwise fail at the next power cut,
// on all machines at once.
func (r run) rebootForUpgrade(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if err := r.step(ctx, m, op, v1alpha1.StepRebooting, "the machine reboots into Talos "+op.Upgrade.TalosVersion); err != nil {
		return err
	}
	// Report before the reboot, because the server may run on this machine.
	_ = r.report(ctx)
	err := r.call(ctx, m, machine.RoleAdmin, func(session machine.Client) error {
		if installsAtReboot(op.Upgrade.FormerVersion) {
			return session.Upgrade(ctx, op.Upgrade.Image, r.losesQuorum(m, op.Type))
		}
		return session.PowerCycle(ctx)
	})
	if isRefusal(err) {
		return r.fail(ctx, m, op, "the machine refuses the upgrade: "+machines.Explain(err, r.bundle))
	}
	return nil // The next observation shows the result.
}

// isRefusal reports whether a machine has answered a request with an error that a repetition would not remove.
func isRefusal(err error) bool {
	class := nodeerror.ClassOf(err)
	return class == nodeerror.Rejected || class == nodeerror.Denied || class == nodeerror.NodeError
}

// verifyUpgrade waits until a machine is back, and compares what it runs.
func (r run) verifyUpgrade(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	upgrade := op.Upgrade
	pending := r.unready(m)
	switch running := m.observed.TalosVersion; {
	case m.inMaintenance:
		return r.fail(ctx, m, op, "the machine has started in maintenance mode. Remove its install medium, and check its boot order")
	case running == upgrade.TalosVersion && upgrade.Schematic != "" && m.observed.Schematic != upgrade.Schematic:
		if pending == "" {
			return r.fail(ctx, m, op, fmt.Sprintf("the machine runs Talos %s, but not with its schematic %s. Check the image %s",
				running, upgrade.Schematic, upgrade.Image))
		}
	case running == upgrade.TalosVersion && pending == "":
		return r.end(ctx, m, fmt.Sprintf("The machine was upgraded from Talos %s to %s", upgrade.FormerVersion, running))
	case running != upgrade.TalosVersion && running != "" && m.observed.IsUp():
		return r.checkFormerVersion(ctx, m, op)
	}
	if r.stepLasts(op, returnTime) {
		pending = cmp.Or(pending, "the machine reports no version")
		return r.fail(ctx, m, op, fmt.Sprintf("%s, %s after its reboot. Read its console", pending, returnTime))
	}
	return nil
}

// checkFormerVersion handles a machine that runs another version than the target after the request to reboot.
func (r run) checkFormerVersion(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	boot, err := r.bootID(ctx, m)
	switch {
	case err != nil && r.stepLasts(op, returnTime):
		return r.fail(ctx, m, op, err.Error())
	case err != nil:
		return nil
	case boot == op.BootID && r.stepLasts(op, reactionTime):
		// The checks before the lost request are old, so all are repeated.
		return r.step(ctx, m, op, v1alpha1.StepDraining, "the machine did not get the request to reboot")
	case boot == op.BootID:
		return nil
	}
	// The machine may have rebooted after the observation.
	if r.observe(ctx, m); m.observed.TalosVersion == "" || m.observed.TalosVersion == op.Upgrade.TalosVersion {
		return nil
	}
	what := "its former Talos " + m.observed.TalosVersion
	if m.observed.TalosVersion != op.Upgrade.FormerVersion {
		what = fmt.Sprintf("Talos %s (it ran %s before)", m.observed.TalosVersion, op.Upgrade.FormerVersion)
	}
	return r.fail(ctx, m, op, fmt.Sprintf(
		"the machine has started %s, not %s. Read its console, remove its install medium, and check its boot order",
		what, op.Upgrade.TalosVersion))
}
