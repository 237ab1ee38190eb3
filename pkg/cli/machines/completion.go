package machines

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// completeMachines completes machines by UUID or any other name.
func completeMachines(env connection.Environment, offers func(*v1alpha1.TalosMachine) bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		prefix := ""
		switch {
		case len(args) == 0 && strings.HasPrefix(toComplete, "machine/"):
			prefix = "machine/"
		case len(args) == 0:
			return []cobra.Completion{"machine"}, cobra.ShellCompDirectiveNoFileComp
		case len(args) > 1 || strings.Contains(args[0], "/"):
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return env.Complete(cmd, func(ctx context.Context, t connection.Target) (out []cobra.Completion, err error) {
			machines, err := listMachines(ctx, t)
			for i := range machines {
				machine := &machines[i]
				if !offers(machine) {
					continue
				}
				for _, name := range append([]string{machine.Name}, otherNames(machine)...) {
					// A shell would split a name with spaces.
					if strings.HasPrefix(prefix+name, toComplete) && !strings.Contains(name, " ") {
						out = append(out, cobra.CompletionWithDesc(prefix+terminal.Clean(name), describeMachine(machine)))
						break
					}
				}
			}
			return out, err
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeName completes the name of a machine without the word machine before it.
func completeName(env connection.Environment, offers func(*v1alpha1.TalosMachine) bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return completeMachines(env, offers)(cmd, []string{"machine"}, toComplete)
	}
}

// describeMachine returns address, serial number and product.
func describeMachine(machine *v1alpha1.TalosMachine) string {
	return terminal.Clean(
		strings.Join(strings.Fields(machine.Spec.Endpoint+" "+machine.Spec.Identity.Serial+" "+product(hardwareOf(machine))), " "))
}

// completeClusters completes TalosClusters.
func completeClusters(env connection.Environment) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return env.Complete(cmd, func(ctx context.Context, t connection.Target) (out []cobra.Completion, err error) {
			list, err := t.Client.TalosV1alpha1().TalosClusters(t.Namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				return nil, err
			}
			for i := range list.Items {
				if cluster := &list.Items[i]; strings.HasPrefix(cluster.Name, toComplete) {
					out = append(out, cobra.CompletionWithDesc(cluster.Name, describeSearch(cluster, env.Clock.Now())))
				}
			}
			return out, nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
