package clusterinit

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// This file gives the first machine its configuration. The command can be interrupted and run again at any point, so it saves its progress
// in a file, the record (r.record). The record shows which machine the user has confirmed, and whether a configuration may have been sent.
//
// The caller repeats advanceMachine until etcd runs. All advance functions and send return a text for the user that explains why another
// attempt is needed. An error ends the command.

// advanceMachine observes the machine, and takes the next step towards a running etcd. It returns the reason to wait, or ""
// if etcd runs. A machine begins in maintenance mode, in which Talos has no configuration and accepts one from any client.
func (r *run) advanceMachine(ctx context.Context) (string, error) {
	if !r.record.perhapsSent() {
		observed, err := r.readHardware(ctx)
		if err != nil {
			return "", r.explainMaintenanceError(err)
		}
		return r.advanceInMaintenance(ctx, observed)
	}

	// The machine may have its configuration, so try to connect with the secrets of the cluster.
	session, err := r.connect(ctx)
	if err == nil {
		defer session.Close()
		return r.advanceEtcd(ctx, session)
	}
	// Waiting cannot help if the machine has another UUID, or a certificate that is not from this cluster.
	var other *machine.OtherMachineError
	class := nodeerror.ClassOf(err)
	if errors.As(err, &other) || class == nodeerror.Untrusted {
		return "", frontend.NewError(fmt.Sprintf("the machine at %s is not the one that got the configuration: %s",
			r.request.finalAddress(), r.explain(err)), "Find out which machine has this address.")
	}
	return r.advanceAfterFailedConnect(ctx, err)
}

// advanceAfterFailedConnect handles a machine that may have got its configuration, but cannot be reached with the secrets of the cluster.
// It may only be restarting, and then the run waits. Or it may be in maintenance mode, still or again.
func (r *run) advanceAfterFailedConnect(ctx context.Context, connectErr error) (string, error) {
	// If the machine keeps its address, connectErr shows whether it is in maintenance mode. If the configuration gives it another address,
	// connectErr cannot show that, because a machine in maintenance mode responds only at the original address.
	changesAddress := r.request.Address != r.request.finalAddress()
	mayBeInMaintenance := nodeerror.ClassOf(connectErr) == nodeerror.InMaintenance || changesAddress
	if !mayBeInMaintenance {
		return r.explain(connectErr), nil
	}
	observed, readErr := r.readHardware(ctx)
	switch {
	case readErr != nil:
		// No machine responds in maintenance mode either, so keep waiting.
		return r.explain(connectErr), nil
	case inventory.Equal(r.record.Identity, inventory.Identity(observed)):
		return r.advanceInMaintenance(ctx, observed)
	case changesAddress:
		// Another machine has the original address. Keep waiting, because DHCP may have reassigned the address after the machine left it.
		return r.explain(connectErr), nil
	}
	return "", frontend.NewError(fmt.Sprintf("another machine responds at %s, not %s", r.request.Address, r.record.Identity.UUID),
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

func (r *run) explainMaintenanceError(err error) error {
	if nodeerror.ClassOf(err) == nodeerror.NotInMaintenance {
		return frontend.NewError(fmt.Sprintf("the machine at %s already has a configuration", r.request.Address),
			"If init configured it, use the --dir of that run. Otherwise wipe it, or adopt its cluster. "+nothingSent)
	}
	return frontend.NewError(fmt.Sprintf("cannot read the machine at %s: %s", r.request.Address, r.explain(err)),
		"Start it from a Talos medium, and use the address on its console. "+nothingSent)
}

// advanceInMaintenance takes the next step for a machine in maintenance mode. The record decides whether the machine is new, has not
// received its configuration, is about to apply it, or has lost it.
func (r *run) advanceInMaintenance(ctx context.Context, observed maintenance.Hardware) (string, error) {
	switch r.record.chooseAction(observed.Fingerprint, r.request.Reinstall, r.Clock.Now()) {
	case install:
		newRecord, err := r.confirm(ctx, observed)
		if err != nil {
			return "", err
		}
		if err := r.saveSecrets(newRecord.BootMedium); err != nil {
			return "", err
		}
		// Clear the flag, so that one --reinstall erases the disk only once.
		r.request.Reinstall = false
		return r.send(ctx, newRecord)
	case resend:
		// The configuration has not arrived. The user has already confirmed it, so do not ask again.
		return r.send(ctx, r.record)
	case awaitStart:
		return "the machine is still in maintenance mode", nil
	case refuseLostCluster:
		return "", frontend.NewError("the machine had an etcd and was wiped; init does not bootstrap a cluster twice",
			"Restore etcd from a snapshot with talosctl. For a new cluster with new secrets, use another --dir. "+nothingSent)
	default: // refuseReinstall
		return "", frontend.NewError("the machine is in maintenance mode after its configuration: the installation failed, or it was wiped",
			"Read its console. "+v1alpha1.HowToStartOver+". Then add --reinstall. You can also change flags.")
	}
}

// saveSecrets creates the secrets, unless they exist.
func (r *run) saveSecrets(medium *v1alpha1.BootMedium) error {
	if r.bundle != nil {
		return nil
	}
	// The contract decides the types of the keys.
	content, err := r.GenerateSecrets(r.request.contract(ptr.Deref(medium, v1alpha1.BootMedium{}).TalosVersion).String())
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

// send sends the configuration, which contains the secrets of the cluster and can erase the install disk. newRecord describes the machine
// and the disk that the user has confirmed. The steps are:
//  1. Verify the machine again, on the connection that then carries the configuration, because time has passed since the confirmation.
//  2. Save newRecord, so that a run after a crash knows that the configuration may have arrived.
//  3. Send the configuration, and save whether the machine has accepted it.
func (r *run) send(ctx context.Context, newRecord record) (string, error) {
	planned := newPlan(r.request, newRecord.Identity, newRecord.LinkMAC, newRecord.BootMedium)
	config, err := r.render(planned)
	if err != nil {
		return "", err
	}
	session, observed, err := r.openMaintenance(ctx)
	if err != nil {
		return "", r.explainMaintenanceError(err)
	}
	defer session.Close()
	// r.verify reads what it expects from a TalosMachine. So put the confirmed disk, and below each fingerprint, into planned.machine.
	planned.machine.Status.Approval.InstallDisk = newRecord.InstallDisk
	// The certificate of the machine must have both the fingerprint that was seen at the confirmation and the one in --fingerprint.
	for _, fingerprint := range []string{newRecord.Fingerprint, r.request.Fingerprint} {
		planned.machine.Spec.Trust = v1alpha1.NewFingerprintTrust(fingerprint)
		if err := r.verify(planned.machine, observed, session.Fingerprint()); err != nil {
			return "", err
		}
	}
	if err := planned.checkVolumes(config, observed); err != nil {
		return "", err
	}

	previousRecord := r.record
	newRecord.ConfigHash = render.HashOf(config)
	newRecord.SentAt = r.Clock.Now()
	if err := r.save(func(saved *record) { *saved = newRecord }); err != nil {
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
		// The configuration may have arrived despite the error. Wait, because the next attempt observes the machine again.
		return r.explain(err), nil
	}
	r.progress.End()
	for _, warning := range result.Warnings {
		r.Warn("%s", warning)
	}
	return talosInstalls, r.save(func(saved *record) { saved.Accepted = true })
}
