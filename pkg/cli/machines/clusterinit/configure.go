package clusterinit

import (
	"context"
	"errors"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/gendata"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

// advanceMachine observes the machine, and takes the next step towards a running etcd. It returns the reason to wait, or ""
// if etcd runs. A machine begins in maintenance mode, in which Talos has no configuration and accepts one from any client.
func (r *run) advanceMachine(ctx context.Context) (string, error) {
	if !r.record.perhapsSent() {
		observed, err := r.readHardware(ctx)
		if err != nil {
			return "", r.notInMaintenance(err)
		}
		return r.advanceInMaintenance(ctx, observed)
	}

	// The machine may have its configuration, so try to connect with the secrets of the cluster.
	session, err := r.connect(ctx)
	if err == nil {
		defer session.Close()
		return r.advanceEtcd(ctx, session)
	}
	var other *machine.OtherMachineError
	class := nodeerror.ClassOf(err)
	if errors.As(err, &other) || class == nodeerror.Untrusted {
		return "", frontend.NewError(fmt.Sprintf("the machine at %s is not the one that got the configuration: %s",
			r.request.finalAddress(), r.explain(err)), "Find out which machine has this address.")
	}
	// The configured machine does not answer. It may be restarting, or it may be in maintenance mode. Look for it in maintenance mode
	// if the error says so. Also look if it gets a static address, because without its configuration it answers only at the original
	// address.
	changesAddress := r.request.Address != r.request.finalAddress()
	if class != nodeerror.InMaintenance && !changesAddress {
		return r.explain(err), nil
	}
	observed, readErr := r.readHardware(ctx)
	switch {
	case readErr == nil && inventory.Equal(r.record.Identity, inventory.Identity(observed)):
		return r.advanceInMaintenance(ctx, observed)
	case readErr != nil || changesAddress:
		// Keep waiting. If the machine moves to a static address, another machine at its previous address is no error: DHCP may have
		// reassigned that address.
		return r.explain(err), nil
	}
	return "", frontend.NewError(fmt.Sprintf("another machine answers at %s, not %s", r.request.Address, r.record.Identity.UUID),
		"Find out which machine has this address. For another cluster, use another --dir. "+nothingSent)
}

// connect opens a session with the configured machine.
func (r *run) connect(ctx context.Context) (machine.Client, error) {
	access := machine.Access{Bundle: r.bundle, Role: machine.RoleAdmin}
	return machine.Connect(ctx, r.Dial, r.request.finalAddress().String(), r.record.Identity.UUID, access)
}

// openMaintenance opens a session with a machine in maintenance mode, and reads its hardware.
func (r *run) openMaintenance(ctx context.Context) (maintenance.Client, maintenance.Hardware, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	session, err := r.DialMaintenance(ctx, r.request.Address.String())
	if err != nil {
		return nil, maintenance.Hardware{}, err
	}
	observed, err := session.Identity(ctx)
	if err != nil {
		session.Close()
		return nil, maintenance.Hardware{}, err
	}
	return session, observed, nil
}

func (r *run) readHardware(ctx context.Context) (maintenance.Hardware, error) {
	session, observed, err := r.openMaintenance(ctx)
	if err == nil {
		session.Close()
	}
	return observed, err
}

func (r *run) notInMaintenance(err error) error {
	if nodeerror.ClassOf(err) == nodeerror.NotInMaintenance {
		return frontend.NewError(fmt.Sprintf("the machine at %s already has a configuration", r.request.Address),
			"If init configured it, use the --dir of that run. Otherwise wipe it, or adopt its cluster. "+nothingSent)
	}
	return frontend.NewError(fmt.Sprintf("cannot read the machine at %s: %s", r.request.Address, r.explain(err)),
		"Start it from a Talos medium, and use the address on its console. "+nothingSent)
}

func (r *run) advanceInMaintenance(ctx context.Context, observed maintenance.Hardware) (string, error) {
	switch r.record.inMaintenance(observed.Fingerprint, r.request.Reinstall, r.Clock.Now()) {
	case install:
		confirmed, err := r.confirm(ctx, observed)
		if err != nil {
			return "", err
		}
		if err := r.saveSecrets(); err != nil {
			return "", err
		}
		// Clear the flag, so that one --reinstall erases the disk only once.
		r.request.Reinstall = false
		return r.send(ctx, confirmed)
	case resend:
		return r.send(ctx, r.record)
	case awaitStart:
		return "the machine is still in maintenance mode", nil
	case refuseLostCluster:
		return "", frontend.NewError("the machine had an etcd and was wiped; init does not bootstrap a cluster twice",
			"Restore etcd from a snapshot with talosctl. For a new cluster with new secrets, use another --dir. "+nothingSent)
	default:
		return "", frontend.NewError("the machine is in maintenance mode after its configuration: the installation failed, or it was wiped",
			"Read its console. To erase the install disk again, add --reinstall. You can then also change flags.")
	}
}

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
	if err := p.checkInstaller(reviewed.ErasesDisk); err != nil {
		return record{}, err
	}
	if err := r.Confirm(shown); err != nil {
		return record{}, err
	}
	return record{
		Flags:       r.request.fixedFlags(),
		Identity:    shown.Spec.Identity,
		InstallDisk: installdisk.Only(r.request.Install, inventory.Disks(observed)),
		BootMedium:  hardware.BootMedium,
		LinkMAC:     linkMAC,
		Fingerprint: observed.Fingerprint,
	}, nil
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
	advice := frontend.Clean(identity.Repair(observed.Manufacturer, observed.Product, id.Missing())) + "."
	if usable {
		advice += " Or add --accept-weak-identity."
	}
	return frontend.NewError(fmt.Sprintf("the identity of the machine at %s is weak: it lacks %s", r.request.Address, id.Missing()), advice)
}

func (r *run) verify(confirmed *v1alpha1.TalosMachine, observed maintenance.Hardware, fingerprint string) error {
	mismatch := inventory.Verify(confirmed, r.request.Address.String(), observed, fingerprint)
	if mismatch == nil {
		return nil
	}
	advice := "Check the machine. "
	if mismatch.Reason == v1alpha1.ReasonFingerprintMismatch {
		advice = "Read the last line \"server certificate issued\" on its console again. If it still differs, another machine answers. "
	}
	return frontend.NewError(frontend.Clean(mismatch.Message), advice+nothingSent)
}

// saveSecrets creates the secrets, unless they exist.
func (r *run) saveSecrets() error {
	if r.bundle != nil {
		return nil
	}
	// Use the Talos version of the library, because all versions that init accepts need the same kinds of secrets.
	content, err := r.GenerateSecrets(gendata.VersionTag)
	if err != nil {
		return fmt.Errorf("cannot create the secrets: %w", err)
	}
	if r.bundle, err = render.ParseBundle(content); err != nil {
		return err
	}
	if err := r.dir.write(secretsFile, content); err != nil {
		return err
	}
	r.bundleYAML = content
	return nil
}

// send verifies that the machine is the confirmed one, records the attempt, and sends the configuration on the same connection.
func (r *run) send(ctx context.Context, confirmed record) (string, error) {
	p := newPlan(r.request, confirmed.Identity, confirmed.LinkMAC, confirmed.BootMedium)
	config, err := r.render(p)
	if err != nil {
		return "", err
	}
	session, observed, err := r.openMaintenance(ctx)
	if err != nil {
		return "", r.notInMaintenance(err)
	}
	defer session.Close()
	p.machine.Status.Approval.InstallDisk = confirmed.InstallDisk
	// Verify the connection against both the fingerprint that the user has confirmed and the one in --fingerprint.
	for _, fingerprint := range []string{confirmed.Fingerprint, r.request.Fingerprint} {
		p.machine.Spec.Trust = v1alpha1.NewFingerprintTrust(fingerprint)
		if err := r.verify(p.machine, observed, session.Fingerprint()); err != nil {
			return "", err
		}
	}

	previousRecord := r.record
	confirmed.ConfigHash = render.HashOf(config)
	confirmed.SentAt = r.Clock.Now()
	if err := r.save(func(saved *record) { *saved = confirmed }); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	result, err := session.ApplyConfiguration(ctx, config, maintenance.ApplyOptions{})
	switch nodeerror.ClassOf(err) {
	case nodeerror.Rejected, nodeerror.Busy:
		// Restore the previous record. The machine is unchanged, so the user may try again with other flags.
		refusal := frontend.NewError("the machine refuses the configuration: "+r.explain(err), solveAndRepeat)
		return "", errors.Join(refusal, r.save(func(saved *record) { *saved = previousRecord }))
	}
	if err != nil {
		// The configuration may have arrived despite the error. Wait, because the next round observes the machine again.
		return r.explain(err), nil
	}
	r.progress.End()
	for _, warning := range result.Warnings {
		r.Warn("%s", warning)
	}
	return talosInstalls, r.save(func(saved *record) { saved.Accepted = true })
}
