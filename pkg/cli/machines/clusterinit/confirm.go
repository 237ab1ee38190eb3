package clusterinit

import (
	"context"
	"fmt"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// confirm shows and checks the machine, and asks the user. It returns what the user has confirmed.
func (r *run) confirm(ctx context.Context, observed maintenance.Hardware) (record, error) {
	r.progress.End()
	id := inventory.Identity(observed)
	hardware := inventory.Describe(observed)
	linkMAC, linkErr := chooseLink(r.request, hardware.Links)
	p := newPlan(r.request, inventory.Stored(id), linkMAC, hardware.BootMedium)
	shown := p.machine
	shown.Spec.Trust = v1alpha1.NewFingerprintTrust(r.request.Fingerprint)
	shown.Status.Hardware = hardware

	if err := r.checkIdentity(observed); err != nil {
		return record{}, err
	}
	reviewed := review.Of(p.input())
	if err := r.Review(shown, reviewed); err != nil {
		return record{}, err
	}
	// Report this error only after the review, so that the user has seen the links of the machine.
	if linkErr != nil {
		return record{}, linkErr
	}
	if err := r.verify(shown, observed, observed.Fingerprint); err != nil {
		return record{}, err
	}
	if err := p.validate(ctx); err != nil {
		return record{}, err
	}
	preview, _ := render.Preview(p.input()) // validate has reported its error.
	if err := p.checkVolumes(preview.Config, observed); err != nil {
		return record{}, err
	}
	if err := p.checkInstaller(reviewed.ErasesDisk); err != nil {
		return record{}, err
	}
	if err := r.Confirm(reviewed); err != nil {
		return record{}, err
	}
	return record{
		Flags:       r.request.fixedFlags(),
		Identity:    shown.Spec.Identity,
		InstallDisk: reviewed.InstallDisk,
		BootMedium:  hardware.BootMedium,
		LinkMAC:     linkMAC,
		Fingerprint: observed.Fingerprint,
	}, nil
}

// checkVolumes refuses a configuration with a volume that does not name its disk.
func (p plan) checkVolumes(config []byte, observed maintenance.Hardware) error {
	if problem := (volumeplan.Change{Input: p.input(), Wanted: config}).Check(observed); problem != "" {
		return frontend.NewError(frontend.Clean(problem), "Give a patch of the TalosMachine with --machine-patch. "+nothingSent)
	}
	return nil
}

// checkIdentity refuses a machine with a weak identity, such as one without a serial number or without a MAC address.
// --accept-weak-identity allows it, but only if the identity that a TalosMachine stores would match the machine again.
func (r *run) checkIdentity(observed maintenance.Hardware) error {
	id := inventory.Identity(observed)
	usable := inventory.Equal(inventory.Stored(id), id)
	accepted := usable && r.request.AcceptWeakIdentity
	if id.Strong() || accepted {
		return nil
	}
	advice := frontend.Clean(identity.Repair(inventory.Board(observed), id.Missing())) + "."
	if usable {
		advice += " Or add --accept-weak-identity."
	}
	return frontend.NewError(fmt.Sprintf("the identity of the machine at %s is weak: it lacks %s", r.request.Address, id.Missing()), advice)
}

// verify checks that the observed hardware has the identity, the install disk and the boot medium of the confirmed machine. fingerprint
// belongs to the certificate that the machine has presented, and is checked against confirmed.Spec.Trust.
func (r *run) verify(confirmed *v1alpha1.TalosMachine, observed maintenance.Hardware, fingerprint string) error {
	mismatch := inventory.Verify(confirmed, r.request.Address.String(), observed, fingerprint)
	if mismatch == nil {
		return nil
	}
	advice := "Check the machine. "
	if mismatch.Reason == v1alpha1.ReasonFingerprintMismatch {
		advice = "Read the last line \"server certificate issued\" on its console again. If it still differs, another machine responds. "
	}
	return frontend.NewError(frontend.Clean(mismatch.Message), advice+nothingSent)
}
