package configcheck

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// CheckMachine checks the whole configuration of an approved machine, but only the patches of a machine that is not approved. stored is nil
// for a new machine.
func (c Checker) CheckMachine(stored, machine *v1alpha1.TalosMachine) (field.ErrorList, error) {
	stored = cmp.Or(stored, &v1alpha1.TalosMachine{})
	approved := v1alpha1.IsApproved(machine)
	// Skip an edit that changes nothing of what is checked: the whole spec of an approved machine, or the patches of any other.
	sameApproved := continuesApproval(stored, machine) && equality.Semantic.DeepEqual(stored.Spec, machine.Spec)
	samePatches := !approved && equality.Semantic.DeepEqual(stored.Spec.ConfigPatches, machine.Spec.ConfigPatches)
	if sameApproved || samePatches {
		return nil, nil
	}
	if errs := validatePatches(stored.Spec.ConfigPatches, machine.Spec.ConfigPatches); len(errs) > 0 {
		return errs, nil
	}
	if invalid := checkInstallDisk(stored, machine); invalid != nil {
		return field.ErrorList{invalid}, nil
	}

	cluster, err := c.Cluster(machine.Spec.ClusterRef.Name)
	if cluster == nil {
		return nil, err // err is nil if the cluster does not exist yet. Its creation will check this machine.
	}
	after := render.Input{Cluster: cluster, Machine: machine}
	if after.Machines, err = c.ApprovedMachines(cluster); err != nil {
		return nil, err
	}
	if after.Secrets, err = c.readSecrets(cluster, append([]*v1alpha1.TalosMachine{machine}, after.Machines...)); err != nil {
		return nil, err
	}

	var invalid *field.Error
	if approved {
		// The machine had a previous configuration only if it was already approved. Its stored version is then among after.Machines, so
		// after.Secrets also has the Secrets of that version.
		var previous render.Input
		if continuesApproval(stored, machine) {
			previous = render.Input{Cluster: cluster, Machine: stored, Secrets: after.Secrets}
		}
		change := c.newConfigChange(previous, after)
		invalid = cmp.Or(change.checkApproved(), change.checkLinks())
		// The review reports the volumes of a first configuration.
		if invalid == nil && v1alpha1.KeepsConfiguration(machine) {
			c.warnOfUnnamedDisks(change)
		}
	} else {
		invalid = c.checkPending(after)
	}
	if invalid != nil {
		return field.ErrorList{invalid}, nil
	}
	return nil, nil
}

// continuesApproval reports whether a machine is approved before and after a write, and the write begins no new installation.
func continuesApproval(stored, machine *v1alpha1.TalosMachine) bool {
	reinstalls := v1alpha1.IsConfigured(stored) && !v1alpha1.IsConfigured(machine)
	return v1alpha1.IsApproved(stored) && v1alpha1.IsApproved(machine) && !reinstalls
}

// checkPending checks a machine that is not approved yet. Its patches must give a valid configuration in at least one role. An example
// replaces an install disk that is not chosen yet.
func (c Checker) checkPending(in render.Input) *field.Error {
	// Leave out the Secrets. Users who may not approve machines can make this edit, and the response must not reveal secret values to them.
	in.Secrets = nil
	in.Machine = in.Machine.DeepCopy()
	spec := &in.Machine.Spec
	spec.Install = cmp.Or(spec.Install, render.ExampleInstall())
	roles := []v1alpha1.MachineRole{v1alpha1.RoleWorker, v1alpha1.RoleControlPlane}
	if spec.Role != "" {
		roles = []v1alpha1.MachineRole{spec.Role}
	}
	// The approval may add a label. A patch of the machine can complete the patch that this label selects, such as one with a volume.
	clusters := []*v1alpha1.TalosCluster{in.Cluster}
	for i, patch := range in.Cluster.Spec.ConfigPatches {
		if patch.MachineSelector != nil {
			clusters = append(clusters, in.Cluster.DeepCopy())
			clusters[len(clusters)-1].Spec.ConfigPatches[i].MachineSelector = nil
		}
	}
	var first error
	for _, cluster := range clusters {
		in.Cluster = cluster
		for _, role := range roles {
			spec.Role = role
			_, err := render.Preview(in)
			if err == nil {
				return nil
			}
			if cluster == clusters[0] {
				first = err
			}
		}
	}
	return c.warnIfSecretsMayHelp(in, notRendered(first))
}

// checkLinks checks that a machine has the network links that its own settings newly select by MAC address. It ignores addresses from the
// cluster's patches, because such a patch may list the links of several machines.
func (c configChange) checkLinks() *field.Error {
	machine := c.newInput.Machine
	// Skip a machine that is being adopted, because it keeps the configuration that it already runs.
	if machine.Spec.Trust.HasMode(v1alpha1.TrustAdopt) && machine.Status.Configuration == nil {
		return nil
	}
	for _, mac := range c.after.MACs {
		if slices.Contains(c.before.MACs, mac) || mayHave(machine, mac) {
			continue
		}
		detail := fmt.Sprintf("the machine has no link with the MAC address %s. It has %s", mac, strings.Join(knownMACs(machine), ", "))
		if network := machine.Spec.Network; network != nil {
			hasMAC := func(link v1alpha1.MachineLinkConfig) bool { return link.PermanentMAC == mac }
			if i := slices.IndexFunc(network.Links, hasMAC); i >= 0 {
				return field.Invalid(field.NewPath("spec", "network", "links").Index(i).Child("permanentMAC"), mac, detail)
			}
		}
		// The address comes from a patch. Render without the machine's own patches: if the address is gone then, it is from one of them.
		if shared, _ := render.Preview(withoutOwnPatches(c.newInput)); !slices.Contains(shared.MACs, mac) {
			return invalidPatches(detail)
		}
	}
	return nil
}

// mayHave reports whether a machine has a MAC address, or whether that is unknown.
func mayHave(machine *v1alpha1.TalosMachine, mac string) bool {
	known := knownMACs(machine)
	if len(known) == 0 || slices.Contains(known, mac) {
		return true
	}
	// The known addresses can be incomplete: spec.identity may omit locally administered addresses. Only status.hardware lists all links.
	const localBit = 0x02
	parsed, err := net.ParseMAC(mac)
	isLocal := err == nil && parsed[0]&localBit != 0
	return isLocal && machine.Status.Hardware == nil
}

func knownMACs(machine *v1alpha1.TalosMachine) []string {
	macs := slices.Clone(machine.Spec.Identity.MACAddresses)
	if hardware := machine.Status.Hardware; hardware != nil {
		for _, link := range hardware.Links {
			if link.PermanentMAC != "" && !slices.Contains(macs, link.PermanentMAC) {
				macs = append(macs, link.PermanentMAC)
			}
		}
	}
	return macs
}
