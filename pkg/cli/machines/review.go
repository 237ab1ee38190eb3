package machines

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// review is the information for an approver.
type review struct {
	machine, wanted *v1alpha1.TalosMachine
	// cluster is nil if the approver may not read it.
	cluster    *v1alpha1.TalosCluster
	clusterErr error
	now        time.Time
}

func (r review) print(out io.Writer) {
	r.printIdentity(out)
	hardware := hardwareOf(r.machine)
	r.printLinks(out, hardware.Links)
	r.printDisks(out, hardware.Disks)
	r.printCluster(out)
	for _, warning := range r.warnings() {
		fmt.Fprintf(out, "\nWarning: %s\n", warning)
	}
}

func hardwareOf(machine *v1alpha1.TalosMachine) *v1alpha1.MachineHardware {
	if machine.Status.Hardware == nil {
		return &v1alpha1.MachineHardware{}
	}
	return machine.Status.Hardware
}

// printIdentity prints identity and state of the machine.
func (r review) printIdentity(out io.Writer) {
	spec := &r.machine.Spec
	status := &r.machine.Status
	hardware := hardwareOf(r.machine)
	table := printers.GetNewTabWriter(out)
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(table, "%s:\t%s\n", name, value)
		}
	}
	line("Machine", terminal.Clean(r.machine.Name))
	line("Namespace", r.machine.Namespace)
	line("Cluster", terminal.Clean(spec.ClusterRef.Name))
	line("Approval", r.approval())
	if status.Phase != "" && status.Phase != v1alpha1.MachinePending {
		line("Phase", terminal.Clean(string(status.Phase)))
	}
	if status.NodeName != "" {
		line("Node", terminal.Clean(status.NodeName))
	}
	line("Address", r.address())
	line("Manufacturer", terminal.Clean(hardware.Manufacturer))
	line("Product", terminal.Clean(hardware.Product))
	line("Serial", terminal.Clean(spec.Identity.Serial))
	line("MACs", terminal.Clean(strings.Join(spec.Identity.MACAddresses, ", ")))
	fingerprint := terminal.Clean(hardware.Fingerprint)
	if hardware.Fingerprint != "" {
		fingerprint += "  (read over the network: compare it with the machine's console)"
	}
	line("Fingerprint", fingerprint)
	if !r.machine.CreationTimestamp.IsZero() {
		line("First seen", terminal.Age(r.now, r.machine.CreationTimestamp)+" ago")
	}
	_ = table.Flush()
}

func (r review) approval() string {
	spec := &r.machine.Spec
	switch given := r.machine.Status.Approval; {
	case spec.Rejected != nil:
		return "rejected: " + terminal.Clean(spec.Rejected.Reason)
	case !approved(r.machine) && configured(r.machine):
		return "none: the machine keeps its configuration and gets no changes"
	case !approved(r.machine):
		return "none: the machine waits and is unchanged"
	case given == nil:
		return "approved as " + terminal.Clean(string(spec.Role))
	default:
		return fmt.Sprintf("approved as %s by %s, %s ago",
			terminal.Clean(string(spec.Role)), terminal.Clean(given.User), terminal.Age(r.now, given.Time))
	}
}

func (r review) address() string {
	endpoint := r.machine.Spec.Endpoint
	observed := r.machine.Status.ObservedEndpoint
	if observed == "" || observed == endpoint {
		return terminal.Clean(endpoint)
	}
	return fmt.Sprintf("%s  (last answered at %s)", terminal.Clean(endpoint), terminal.Clean(observed))
}

func (r review) printLinks(out io.Writer, links []v1alpha1.MachineLink) {
	if len(links) == 0 {
		return
	}
	fmt.Fprint(out, "\nLinks:\n")
	table := printers.GetNewTabWriter(out)
	fmt.Fprint(table, "  NAME\tMAC\tCABLE\tDRIVER\n")
	for _, link := range links {
		cable := "no"
		if link.Up {
			cable = "yes"
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\n",
			terminal.Clean(link.Name), terminal.Clean(link.PermanentMAC), cable, terminal.Clean(link.Driver))
	}
	_ = table.Flush()
}

func (r review) printDisks(out io.Writer, disks []v1alpha1.MachineDisk) {
	if len(disks) == 0 {
		fmt.Fprint(out, "\nDisks: unknown. The machine checks the install disk when it is configured.\n")
		return
	}
	picked := installdisk.Choose(r.wanted.Spec.Install, disks)
	fmt.Fprint(out, "\nDisks (* is where Talos would be installed):\n")
	table := printers.GetNewTabWriter(out)
	fmt.Fprint(table, "    PATH\tSIZE\tTYPE\tMODEL\tSERIAL\n")
	for i, disk := range disks {
		mark := " "
		switch {
		case picked.Chosen[i] && picked.Count > 1:
			mark = "?"
		case picked.Chosen[i]:
			mark = "*"
		}
		fmt.Fprintf(table, "  %s %s\t%s\t%s\t%s\t%s\n",
			mark, terminal.Clean(disk.Path), size(disk.SizeBytes), diskType(disk), terminal.Clean(disk.Model), terminal.Clean(disk.Serial))
	}
	_ = table.Flush()
	if disk := installdisk.Only(r.wanted.Spec.Install, disks); disk != nil {
		fmt.Fprintf(out, "\nInstall disk: %s\n", describeDisk(disk))
	}
}

// printCluster prints the configuration that comes from the TalosCluster. The approval of a machine does not cover it.
func (r review) printCluster(out io.Writer) {
	if r.cluster == nil || r.clusterErr != nil {
		return
	}
	spec := &r.cluster.Spec
	fmt.Fprintf(out, "\nTalosCluster %s decides the rest of the configuration:\n", terminal.Clean(r.cluster.Name))
	table := printers.GetNewTabWriter(out)
	line := func(name, value string) { fmt.Fprintf(table, "  %s:\t%s\n", name, value) }
	line("Endpoint", terminal.Clean(spec.ControlPlaneEndpoint))
	line("Kubernetes", terminal.Clean(spec.KubernetesVersion))
	line("Talos", terminal.Clean(cmp.Or(spec.Upgrade.TalosVersion, spec.TalosVersion)))
	image := "default of the Talos version"
	if spec.InstallImage != "" {
		image = terminal.Clean(render.InstallerOf(spec))
	}
	line("Install image", image)
	if at := changedAt(r.cluster); at != nil {
		line("Last change", terminal.Age(r.now, *at)+" ago")
	}
	_ = table.Flush()
	printPatches(out, render.PatchesOf(r.cluster, r.wanted))
}

// printPatches prints what each patch sets, because users who may not approve can write patches and the labels that select them.
func printPatches(out io.Writer, patches []render.Patch) {
	if len(patches) > 0 {
		fmt.Fprint(out, "\nThe machine gets these patches:\n")
	}
	for _, patch := range patches {
		if ref := patch.SecretRef; ref != nil {
			fmt.Fprintf(out, "  %s from Secret %s, key %s\n", patch.Field, terminal.Clean(ref.Name), terminal.Clean(ref.Key))
			continue
		}
		fmt.Fprintf(out, "  %s sets\n", patch.Field)
		settings, _ := setting.List([]byte(patch.Inline)) // Admission refuses patches that are not readable.
		for _, path := range setting.Paths(slices.DeleteFunc(settings, setting.Setting.NamesDocument)) {
			fmt.Fprintf(out, "    %s\n", terminal.Clean(path))
		}
	}
}

// changedAt returns the last change of a cluster, without status updates, or nil.
func changedAt(cluster *v1alpha1.TalosCluster) *metav1.Time {
	var last *metav1.Time
	for i := range cluster.ManagedFields {
		entry := &cluster.ManagedFields[i]
		if entry.Subresource == "" && entry.Time != nil && (last == nil || last.Before(entry.Time)) {
			last = entry.Time
		}
	}
	return last
}

// warnings returns doubts about the identity of the machine.
func (r review) warnings() []string {
	var out []string
	if observed := r.machine.Status.ObservedEndpoint; observed != "" && observed != r.machine.Spec.Endpoint {
		out = append(out, fmt.Sprintf(
			"the machine last answered at %s.\nIts configuration is sent only to spec.endpoint, %s, if this machine answers there.",
			terminal.Clean(observed), terminal.Clean(r.machine.Spec.Endpoint)))
	}
	if found := condition(r.machine, v1alpha1.ConditionBackInMaintenance); found != nil {
		out = append(out, "the machine is back in maintenance mode: "+terminal.Clean(found.Message))
	}
	if found := condition(r.machine, v1alpha1.ConditionSharesHardware); found != nil {
		out = append(out, "hardware is shared: "+terminal.Clean(found.Message))
	}
	switch {
	case apierrors.IsNotFound(r.clusterErr):
		out = append(out, fmt.Sprintf("TalosCluster %s does not exist in namespace %s. The machine is configured when it exists.",
			terminal.Clean(r.machine.Spec.ClusterRef.Name), r.machine.Namespace))
	case r.clusterErr != nil || r.cluster == nil:
		// Without the right to read the cluster, its findings are unknown. The server checks identities again.
		return out
	case r.cluster.Spec.Paused:
		out = append(out, fmt.Sprintf("TalosCluster %s is paused. The machine is configured when spec.paused is removed.", r.cluster.Name))
	}
	if r.cluster == nil {
		return out
	}
	given := r.machine.Status.Approval
	if at := changedAt(r.cluster); approved(r.machine) && given != nil && at != nil && given.Time.Before(at) {
		out = append(out, fmt.Sprintf("TalosCluster %s was changed %s ago, after the machine was approved.",
			terminal.Clean(r.cluster.Name), terminal.Age(r.now, *at)))
	}
	if r.cluster.Status.Discovery == nil {
		return out
	}
	for _, collision := range r.cluster.Status.Discovery.Collisions {
		if collision.MachineName == r.machine.Name || collision.Identity.UUID == r.machine.Spec.Identity.UUID {
			out = append(out, "identity in doubt: "+terminal.Clean(collision.Message))
		}
	}
	return out
}
