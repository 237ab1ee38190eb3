package taloscluster

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// A Talos upgrade has three steps on each machine: Installing, Draining and Rebooting. This file has the first step, and the check of the
// version after the last. The new Talos is installed next to the running Talos while the Node still runs its pods, so a failed download
// does not disturb the plant. From then on, any reboot starts the new version, even a power failure.
//
// Talos before 1.13 cannot install without rebooting. There, the step Installing only pulls the installer image.

// upgradeTimeout is the time in which the installation of an upgrade must succeed, with all its attempts.
const upgradeTimeout = 30 * time.Minute

// installsAtReboot reports whether a Talos version is too old to install an upgrade and reboot in separate requests.
func installsAtReboot(talosVersion string) bool {
	parsed, err := version.ParseGeneric(talosVersion)
	return err == nil && parsed.LessThan(version.MustParseGeneric("1.13"))
}

// imageFor returns the installer image that upgrades a machine. The error explains why there is none.
func (s *observedState) imageFor(m *member, target string) (string, error) {
	if !m.responds() || m.statusProblem != nil {
		return "", errors.New("the machine does not respond")
	}
	// The validation reads the version from the status, so give it a copy with the latest known version.
	running := m.DeepCopy()
	running.Status.TalosVersion = m.version()
	if err := render.ValidateTalosUpgrade(target, s.cluster.Spec.KubernetesVersion, running); err != nil {
		return "", fmt.Errorf("the Talos version %w", err)
	}
	for _, change := range s.talosChanges(m, target) {
		if change.Fatal {
			return "", errors.New(change.Text)
		}
	}
	if m.desired.problem != "" {
		return "", errors.New("the configuration has the installer image, but cannot be rendered: " + m.desired.problem)
	}
	for _, config := range [][]byte{m.nextBootConfig(), m.desired.config} {
		if err := render.CheckBoots(config, m.version(), target); err != nil {
			return "", err
		}
	}
	if cause := s.whyNoPodStarts(m, target, false /* with change */); cause != "" {
		return "", errors.New(cause)
	}
	if cause := s.volumeChange(m, m.nextBootConfig()).CheckUpgrade(m.hardware, m.version(), target); cause != "" {
		return "", errors.New(cause)
	}
	build := v1alpha1.BootMedium{
		Schematic: m.reported.Schematic, ImageFactory: m.reported.ImageFactory, Extensions: m.reported.Extensions,
		SecureBoot: new(m.reported.SecureBoot),
	}
	// Fall back to the cluster's installer, because an adopted machine may have none in its configuration.
	configured := cmp.Or(m.desired.summary.InstallImage, render.InstallerOf(&s.cluster.Spec, nil /* boot medium */))
	return render.UpgradeImage(configured, build, target)
}

// talosChanges returns the differences of the new Talos version that affect a machine's configuration. It checks both the running and the
// desired configuration, because the machine may have either when it boots the new version.
func (s *observedState) talosChanges(m *member, target string) []render.TalosChange {
	var cluster []render.Summary
	for _, other := range s.controlPlanes() {
		cluster = append(cluster, other.running.summary, other.desired.summary)
	}
	return slices.Concat(m.running.summary.ChangesOfTalos(m.version(), target, cluster...),
		m.desired.summary.ChangesOfTalos(m.version(), target, cluster...))
}

// nextBootConfig returns the configuration with which the machine would boot, or nil if the server cannot read it.
func (m *member) nextBootConfig() []byte {
	if m.running.staged != nil {
		return m.running.staged
	}
	return m.running.config
}

// savedTextBoots reports whether a version of Talos can parse the text that the machine has saved for its next boot.
func (m *member) savedTextBoots(talos string) bool {
	saved := m.running.next
	if saved == nil {
		saved = m.running.active
	}
	return !bytes.HasPrefix(saved, []byte(machine.SharedAnchorsComment)) || render.IsBefore(talos, "v1.15.0")
}

// beginUpgrade chooses the installer image, and moves the operation to the step Installing. An operation can get here several times,
// because a suspended drain returns to the step Waiting.
func (d *decision) beginUpgrade(m *member) {
	op := m.operation()
	target := op.Upgrade.TalosVersion
	image, err := d.imageFor(m, target)
	if err != nil {
		d.wait(m, newBlocker(v1alpha1.ReasonCannotUpgrade, m.BlockerObject(), "cannot be upgraded: "+d.explain(err)))
		return
	}
	// BootID records a finished installation. Forget it if that installation was of another image.
	if image != op.Upgrade.Image {
		op.BootID = ""
	}
	op.Upgrade = &v1alpha1.MachineUpgrade{TalosVersion: target, Image: image, PreviousVersion: m.version(), Schematic: m.reported.Schematic}
	d.step(m, v1alpha1.StepInstalling, installing(op))
}

func installing(op *v1alpha1.MachineOperation) string {
	return "the machine downloads and prepares Talos " + op.Upgrade.TalosVersion
}

// install runs the step Installing. It uses three boot IDs:
//
//	last.bootID   the boot in which the call has installed the upgrade, or empty if the call has not succeeded
//	op.BootID     a copy of last.bootID in the status, so that the success is still known after a server restart
//	m.bootID      the present boot, or empty if the machine does not respond
func (d *decision) install(m *member) {
	op := m.operation()
	planned := disturbing(callInstall, m)
	last := d.keepCall(planned.callKey)
	op.BootID = cmp.Or(last.bootID, op.BootID)
	justInstalled := last.bootID != ""
	installedInThisBoot := m.bootID != "" && m.bootID == op.BootID
	switch {
	// In the first two cases, the machine has rebooted by itself, and already runs the new version. It needs no drain then, so go straight
	// to the step that checks its health, unless the installer has failed.
	case m.runsNewTalos() && last.running:
		d.show(m, installing(op)) // The installer may still report a failure.
	case m.runsNewTalos() && last.class != nodeerror.Rejected:
		d.step(m, v1alpha1.StepRebooting, "the machine has rebooted without the server")
	// Go on without installing again, because that could overwrite the running Talos, which the machine needs as its fallback.
	case justInstalled || installedInThisBoot:
		d.step(m, v1alpha1.StepDraining, draining)
	case last.class == nodeerror.Rejected || d.stepHasLasted(m, upgradeTimeout):
		d.fail(m, withDetail("the installation failed", last.failure)+
			". Check the version, the registry and the disk. Its next boot may start either version")
	case m.bootID == "":
		d.wait(m, requestFailed("the installation waits until the machine responds"))
	default:
		d.request(planned, installing(op))
	}
}

// runsNewTalos reports whether a machine runs the Talos version of its upgrade.
func (m *member) runsNewTalos() bool {
	upgrade := m.operation().Upgrade
	return upgrade != nil && m.reported.TalosVersion == upgrade.TalosVersion
}

// wrongTalos checks a machine after the reboot of its upgrade. It returns a message if the machine runs the wrong version or has the wrong
// extensions. It returns "" if both are right, or not known yet.
func (d *decision) wrongTalos(m *member) string {
	const advice = "Read its console, remove its install medium, and check its boot order"
	upgrade := m.operation().Upgrade
	// The schematic identifies the extensions of an image. Talos reports it late in its boot, so compare it only on a healthy machine.
	schematicDiffers := upgrade.Schematic != "" && m.reported.Schematic != upgrade.Schematic
	wrongSchematic := schematicDiffers && d.fault(m) == ""
	switch running := m.reported.TalosVersion; {
	case running == "":
		return ""
	case running == upgrade.TalosVersion && wrongSchematic:
		return fmt.Sprintf("the machine runs Talos %s, but not with its schematic %s. Check the image %s",
			running, upgrade.Schematic, upgrade.Image)
	case running == upgrade.TalosVersion:
		return ""
	case running == upgrade.PreviousVersion:
		return fmt.Sprintf("the machine has started its previous Talos %s, not %s. %s", running, upgrade.TalosVersion, advice)
	default:
		return fmt.Sprintf("the machine has started Talos %s (it ran %s before), not %s. %s",
			running, upgrade.PreviousVersion, upgrade.TalosVersion, advice)
	}
}
