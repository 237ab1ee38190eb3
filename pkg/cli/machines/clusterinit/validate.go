package clusterinit

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/operation"
	kubevalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// validate makes the checks of the server now. Otherwise the server would refuse the objects after the disk was erased.
func (p plan) validate(ctx context.Context) error {
	for _, check := range []func() error{func() error { return p.validateFields(ctx) }, p.validateTalosVersion, p.validatePatches} {
		if err := check(); err != nil {
			return frontend.NewError(frontend.Clean(render.Explain(err)), "Correct the flags. "+nothingSent)
		}
	}
	return nil
}

func (p plan) validateFields(ctx context.Context) error {
	if len(kubevalidation.IsDNS1123Label(p.cluster.Namespace)) > 0 {
		return fmt.Errorf("--namespace %q is not a valid namespace name", p.cluster.Namespace)
	}
	// Refuse a host name with dots. The store's volume selects the Node by this name, but the name of a Node ends at the first dot.
	if hostname := p.machine.Spec.Network.Hostname; len(kubevalidation.IsDNS1123Label(hostname)) > 0 {
		return fmt.Errorf("--hostname %q must have only lower-case letters, digits and -", hostname)
	}
	create := operation.Operation{Type: operation.Create}
	return slices.Concat(
		talosrules.ValidateTalosCluster(p.cluster), v1alpha1.Validate_TalosCluster(ctx, create, nil, p.cluster, nil),
		talosrules.ValidateTalosMachine(p.machine), v1alpha1.Validate_TalosMachine(ctx, create, nil, p.machine, nil),
	).ToAggregate()
}

func (p plan) validateTalosVersion() error {
	spec := &p.cluster.Spec
	if version := spec.VersionContract; render.IsOlder(version, "v1.12") {
		return fmt.Errorf("the machine boots or gets Talos %s, but the store directory needs v1.12 or later. Use a newer Talos", version)
	}
	named := render.ImageVersion(spec.InstallImage)
	target := spec.Upgrade.TalosVersion
	bothSet := named != "" && target != ""
	if bothSet && named != target {
		return fmt.Errorf("--install-image has Talos %s, but --talos-version is %s. Use the same version", named, target)
	}
	return nil
}

// checkInstaller refuses an installer image for which the server would refuse to approve the machine. installs is false if the machine
// keeps the Talos that is already on its disk.
func (p plan) checkInstaller(installs bool) error {
	fit, err := render.CheckInstaller(p.input(), ptr.Deref(render.MediumOf(p.machine), v1alpha1.BootMedium{}), installs)
	if err != nil || fit.Blocker == "" {
		return err
	}
	return frontend.NewError(frontend.Clean(fit.Blocker),
		"The flags for these fields are --install-image, --talos-version and --kubernetes-version. "+nothingSent)
}

// validatePatches checks that the patches give a valid configuration, both for this machine and for machines that join later.
//
// An example machine of each role represents the later machines. It gets only the patches of the cluster, which all machines share. These
// must not set a value that only one machine may have, such as a host name. Package render calls such a value an exclusive claim.
func (p plan) validatePatches() error {
	in := p.input()
	own, err := render.Preview(in)
	if err != nil {
		return p.blamePatches(in.Machine, err)
	}
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker} {
		in.Machine = render.ExampleMachine(role)
		shared, err := render.Preview(in)
		exclusive := slices.IndexFunc(shared.Claims, render.Claim.Exclusive)
		switch {
		case err != nil && role == v1alpha1.RoleWorker:
			return fmt.Errorf("--patch is not valid for workers; use --control-plane-patch: %w", p.blamePatches(in.Machine, err))
		case err != nil:
			return fmt.Errorf("a patch is valid only for this machine; use --machine-patch: %w", p.blamePatches(in.Machine, err))
		case exclusive >= 0:
			return fmt.Errorf("a patch sets the same %s for several machines; use --machine-patch", shared.Claims[exclusive].What)
		case shared.WorkerTaints:
			return fmt.Errorf("--patch sets taints, which a %s cannot apply", role)
		}
		// Keep only the MAC addresses from this machine's own settings, because a patch of the cluster may select links of other
		// machines.
		own.MACs = slices.DeleteFunc(own.MACs, func(mac string) bool { return slices.Contains(shared.MACs, mac) })
	}
	return p.validateLinks(own.MACs)
}

// validateLinks checks that the machine has the links that its own settings select.
func (p plan) validateLinks(macs []string) error {
	hardware := p.machine.Status.Hardware
	for _, mac := range macs {
		hasMAC := func(link v1alpha1.MachineLink) bool { return link.PermanentMAC == mac }
		if hardware != nil && !slices.ContainsFunc(hardware.Links, hasMAC) {
			return fmt.Errorf("--machine-patch selects the MAC address %s, which the machine does not have", mac)
		}
	}
	return nil
}
