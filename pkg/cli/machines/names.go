package machines

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const (
	uuidLength = 36
	// shortestPrefix is the number of characters of a UUID that are enough to name a machine.
	shortestPrefix = 4
)

// acceptAnyName lets a command take every name of a machine. The command itself gets the name of the TalosMachine.
func acceptAnyName(env connection.Environment, cmd *cobra.Command) *cobra.Command {
	cmd.Long += anyNameHelp()
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name, err := machineArgument(cmd.Name(), args)
		if err != nil {
			return err
		}
		// A complete UUID needs no right to list machines.
		if len(name) != uuidLength {
			t, err := env.Connect()
			if err != nil {
				return err
			}
			if name, err = findMachine(cmd.Context(), t, name); err != nil {
				return err
			}
		}
		return run(cmd, []string{"machine", name})
	}
	return cmd
}

func anyNameHelp() string {
	return fmt.Sprintf(
		"\n\nName the machine by its UUID, by at least the first %d characters of its UUID, by its serial number or by its host name.",
		shortestPrefix)
}

// getByAnyName reads the machine that a user means.
func getByAnyName(ctx context.Context, t connection.Target, name string) (*v1alpha1.TalosMachine, error) {
	if len(name) != uuidLength {
		var err error
		if name, err = findMachine(ctx, t, name); err != nil {
			return nil, err
		}
	}
	return getMachine(ctx, t, strings.ToLower(name))
}

// findMachine returns the name of the TalosMachine that a user means.
func findMachine(ctx context.Context, t connection.Target, name string) (string, error) {
	machines, err := listMachines(ctx, t)
	if err != nil {
		return "", request{operation: "list machines", namespace: t.Namespace}.explain(err)
	}
	var found, candidates []string
	for i := range machines {
		machine := &machines[i]
		switch {
		case strings.EqualFold(machine.Name, name):
			return machine.Name, nil
		case passedOn(machine, name, machines):
		case slices.ContainsFunc(otherNames(machine), func(other string) bool { return strings.EqualFold(other, name) }),
			len(name) >= shortestPrefix && strings.HasPrefix(machine.Name, strings.ToLower(name)):
			found = append(found, machine.Name)
			candidates = append(candidates, "\n  "+machine.Name+"  "+describeMachine(machine))
		}
	}
	switch len(found) {
	case 0:
		return "", terminal.NewError(fmt.Sprintf("no machine in namespace %s has the name %q", t.Namespace, terminal.Clean(name)),
			fmt.Sprintf("Use a UUID or at least its first %d characters, a serial number or a host name. List the machines: "+
				"kubectl get talosmachines -A -o wide", shortestPrefix))
	case 1:
		return found[0], nil
	default:
		return "", terminal.NewError(
			fmt.Sprintf("%q is the name of %d machines in namespace %s", terminal.Clean(name), len(found), t.Namespace),
			"Use the UUID of one of them:"+strings.Join(candidates, ""))
	}
}

// passedOn reports whether name is the host name of a removed machine that an approved machine has now, as after a replacement.
func passedOn(machine *v1alpha1.TalosMachine, name string, all []v1alpha1.TalosMachine) bool {
	return removed(machine) && strings.EqualFold(hostname(machine), name) &&
		slices.ContainsFunc(all, func(other v1alpha1.TalosMachine) bool {
			return v1alpha1.IsApproved(&other) && strings.EqualFold(hostname(&other), name)
		})
}

func hostname(machine *v1alpha1.TalosMachine) string {
	if machine.Spec.Network == nil {
		return ""
	}
	return machine.Spec.Network.Hostname
}

// shortName returns the host name of a machine, else the name of its Node, else its serial number, else its UUID.
func shortName(machine *v1alpha1.TalosMachine) string {
	return cmp.Or(hostname(machine), machine.Status.NodeName, machine.Spec.Identity.Serial, machine.Name)
}

// fullName returns the short name of a machine with its UUID.
func fullName(machine *v1alpha1.TalosMachine) string {
	if name := shortName(machine); name != machine.Name {
		return name + " (" + machine.Name + ")"
	}
	return machine.Name
}

// otherNames returns the serial number and the host names of a machine.
func otherNames(machine *v1alpha1.TalosMachine) []string {
	names := []string{machine.Spec.Identity.Serial, machine.Status.NodeName, hostname(machine)}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// parseMachine reads the arguments of a command about one machine and returns the name of the TalosMachine.
func parseMachine(command string, args []string) (string, error) {
	name, err := machineArgument(command, args)
	if err != nil {
		return "", err
	}
	// TalosMachines have lower-case names. Firmware shows UUIDs in upper case.
	name = strings.ToLower(name)
	if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 {
		return "", terminal.NewError(fmt.Sprintf("%q is not the name of a machine", name), machineForm(command))
	}
	return name, nil
}

func machineForm(command string) string {
	return "Write: kubectl fieldplane " + command + " machine UUID. List machines with: kubectl fieldplane pending"
}

// machineArgument returns NAME of "machine NAME" and "machine/NAME".
func machineArgument(command string, args []string) (string, error) {
	form := machineForm(command)
	kind := ""
	name := ""
	switch len(args) {
	case 1:
		kind, name, _ = strings.Cut(args[0], "/")
	case 2:
		kind = args[0]
		name = args[1]
	case 0:
		return "", terminal.NewError("the machine is missing", form)
	default:
		return "", terminal.NewError(fmt.Sprintf("%s takes one machine, not %d arguments", command, len(args)), form)
	}
	switch resource, group, _ := strings.Cut(strings.ToLower(kind), "."); {
	case group != "" && group != v1alpha1.GroupName:
		return "", terminal.NewError(fmt.Sprintf("%s needs a machine, not %q", command, kind), form)
	case resource != "machine" && resource != "machines" && resource != "talosmachine" && resource != "talosmachines" && resource != "tm":
		return "", terminal.NewError(fmt.Sprintf("%s needs a machine, not %q", command, kind), form)
	case name == "":
		return "", terminal.NewError("the machine is missing", form)
	}
	return name, nil
}

// parseCluster reads "CLUSTER" and "cluster/CLUSTER", the argument of a command about one cluster.
func parseCluster(command string, args []string) (string, error) {
	form := "Write: kubectl fieldplane " + command + " CLUSTER. List them with: kubectl get talosclusters -A"
	switch len(args) {
	case 1:
	case 0:
		return "", terminal.NewError("the cluster is missing", form)
	default:
		return "", terminal.NewError(fmt.Sprintf("%s takes one cluster, not %d arguments", command, len(args)), form)
	}
	kind, name, ok := strings.Cut(args[0], "/")
	if !ok {
		kind = "cluster"
		name = args[0]
	}
	resource, group, _ := strings.Cut(strings.ToLower(kind), ".")
	otherGroup := group != "" && group != v1alpha1.GroupName
	otherResource := resource != "cluster" && resource != "taloscluster" && resource != "talosclusters" && resource != "tc"
	if otherGroup || otherResource {
		return "", terminal.NewError(fmt.Sprintf("%s needs a TalosCluster, not %q", command, kind), form)
	}
	if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 {
		return "", terminal.NewError(fmt.Sprintf("%q is not the name of a TalosCluster", name), form)
	}
	return name, nil
}

func getMachine(ctx context.Context, t connection.Target, name string) (*v1alpha1.TalosMachine, error) {
	machine, err := t.Client.TalosV1alpha1().TalosMachines(t.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, request{operation: "read the machine", namespace: t.Namespace, machine: name}.explain(err)
	}
	return machine, nil
}

func getCluster(ctx context.Context, t connection.Target, name string) (*v1alpha1.TalosCluster, error) {
	cluster, err := t.Client.TalosV1alpha1().TalosClusters(t.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, request{operation: "read the cluster", namespace: t.Namespace, cluster: name}.explain(err)
	}
	return cluster, nil
}

// updateApproval writes the approval of a machine, against the resourceVersion that it carries.
func updateApproval(
	ctx context.Context, t connection.Target, to string, machine *v1alpha1.TalosMachine, options metav1.UpdateOptions,
) (*v1alpha1.TalosMachine, error) {
	stored, err := t.Client.TalosV1alpha1().TalosMachines(t.Namespace).UpdateApproval(ctx, machine.Name, machine, options)
	if err != nil {
		return nil, request{
			operation: to, namespace: t.Namespace, machine: machine.Name, writes: true, permission: approveRight(),
		}.explain(err)
	}
	return stored, nil
}

func resourceName(machine string) string {
	return "talosmachine." + v1alpha1.GroupName + "/" + machine
}

const ExampleUUID = "4c4c4544-004d-4b10-8056-b4c04f4a3133"
