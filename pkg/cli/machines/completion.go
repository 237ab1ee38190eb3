package machines

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// completeMachines completes machines by UUID or any other name.
func completeMachines(env connection.Environment, offers func(*v1alpha1.TalosMachine) bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
			machines, err := listMachines(ctx, t)
			for i := range machines {
				machine := &machines[i]
				if !offers(machine) {
					continue
				}
				for _, name := range uniqueNames(machine, machines) {
					if strings.HasPrefix(name, toComplete) {
						out = append(out, cobra.CompletionWithDesc(name, describeMachine(machine)))
						break
					}
				}
			}
			return out, err
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// describeMachine returns address, serial number and product.
func describeMachine(machine *v1alpha1.TalosMachine) string {
	return frontend.Clean(
		strings.Join(strings.Fields(machine.Spec.Endpoint+" "+machine.Spec.Identity.Serial+" "+frontend.Product(machine)), " "))
}

// completeClusters completes TalosClusters.
func completeClusters(env connection.Environment) cobra.CompletionFunc {
	return connection.FirstArgument(func(cmd *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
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
	})
}
