// Package uninstall removes fieldplane from a cluster.
package uninstall

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const long = `Remove fieldplane from the cluster: the server, probe and runtime pods, their Secrets, and what the manifests or the
Helm chart installed. Machines and devices are not changed. Nothing supervises the devices afterwards.

The command refuses while a Unit is active or not safe, or has a pending stop. If it is interrupted, run it again.

The store, the journal, and the server's namespace with your Secrets are kept. A new installation reuses them. With --delete-data,
the store, all objects in it, the journal on its volume, and the client certificates for OPC UA servers are deleted too.
To keep the records, export them first: see journal. A journal in your own PostgreSQL is always kept.

The admission policy fieldplane-active-units and its binding are always kept, but deny no requests. If you delete them, restart each
kube-apiserver before you install again.

Requires cluster administrator permissions.`

const example = `  # Remove fieldplane, and keep the store for a new installation
  kubectl fieldplane uninstall

  # Remove fieldplane and all its objects
  kubectl fieldplane uninstall --delete-data`

const (
	server = "fieldplane-apiserver"
	// activeUnits is the ConfigMap in which the server keeps the names of the Units that are not at rest, by namespace.
	// The admission policy that reads it, and its binding, have the same name.
	activeUnits = "fieldplane-active-units"
	// maxNamed is the number of Units that a message names.
	maxNamed = 10
)

// uninstallCommand is one run of the command.
type uninstallCommand struct {
	connection.Environment
	frontend.Target

	serverNamespace string
	deleteData, yes bool
}

// NewCommand returns the command uninstall.
func NewCommand(env connection.Environment) *cobra.Command {
	u := uninstallCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               "uninstall",
		Short:             "Remove fieldplane from the cluster",
		Long:              long,
		Example:           example,
		ValidArgsFunction: cobra.NoFileCompletions,
		Args:              connection.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if u.Target, err = env.Connect(); err != nil {
				return err
			}
			return u.run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&u.serverNamespace, "server-namespace", "fieldplane-system", "Namespace of the server")
	cmd.Flags().BoolVar(&u.deleteData, "delete-data", false, "Delete the store, all objects in it, and the journal on its volume")
	cmd.Flags().BoolVarP(&u.yes, "yes", "y", false, "Skip the confirmation prompt")
	return cmd
}

func (u uninstallCommand) run(ctx context.Context) error {
	namespace, err := u.installedNamespace(ctx)
	if err != nil {
		return explain(err, terminal.ExitFailed)
	}
	// Require the flag instead of using the detected namespace, because a repeated run may no longer be able to detect it.
	if namespace != "" && namespace != u.serverNamespace {
		return frontend.NewError(fmt.Sprintf("the server is in namespace %s, not in %s", namespace, u.serverNamespace),
			"Add --server-namespace="+namespace)
	}
	active, serverResponds, err := u.unitsNotAtRest(ctx)
	if err != nil {
		return explain(err, terminal.ExitFailed)
	}
	if len(active) > 0 {
		names := shortlist.Join(active, maxNamed)
		advice := "Stop them first: kubectl fieldplane stop UNIT -n NAMESPACE"
		if serverResponds {
			advice += ". If one keeps a pending stop or cannot become safe, unlock and delete it."
		} else {
			advice += fmt.Sprintf(
				". If the server is lost, bring the plant to a safe state, delete ConfigMap %s/%s and run the command again.",
				u.serverNamespace, activeUnits)
		}
		return frontend.NewError("these Units are not at rest: "+names, advice)
	}
	question := "Remove fieldplane from this cluster?"
	if u.deleteData {
		question = "Remove fieldplane from this cluster, and delete its store with all Units, devices and machines, and its journal?"
	}
	if err := u.ConfirmUnless(u.yes, question, "removed"); err != nil {
		return err
	}

	// The Units are not checked again. If a user starts one from now on, its runtime still writes the safe values before it ends.
	if u.deleteData && serverResponds {
		if err := u.unapprove(ctx); err != nil {
			return explain(err, terminal.ExitUnfinished)
		}
	}
	for _, step := range steps(u.serverNamespace, u.deleteData, serverResponds) {
		if err := u.remove(ctx, step); err != nil {
			return explain(err, terminal.ExitUnfinished)
		}
	}
	u.printRest(serverResponds)
	return nil
}

// installedNamespace returns the namespace of the server, or "". A server that is not ready yet has no APIService, but a Deployment.
func (u uninstallCommand) installedNamespace(ctx context.Context) (string, error) {
	servers, err := u.Objects.Resource(deployments).List(ctx, metav1.ListOptions{
		LabelSelector: partOf, FieldSelector: "metadata.name=fieldplane-apiserver",
	})
	if err != nil {
		return "", err
	}
	namespace, err := u.ServerNamespace(ctx)
	if namespace == "" && len(servers.Items) == 1 {
		namespace = servers.Items[0].Namespace
	}
	return namespace, err
}

// unitsNotAtRest returns the Units that are active, not safe, or have a pending stop. If the server does not respond, the names come from
// the ConfigMap that the server keeps.
func (u uninstallCommand) unitsNotAtRest(ctx context.Context) (active []string, serverResponds bool, err error) {
	units, err := u.Client.PhysicalV1alpha1().Units(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err == nil {
		for _, unit := range units.Items {
			if state := unit.Status.State; state != "" && isa88.Active(isa88.State(state)) {
				active = append(active, fmt.Sprintf("%s/%s (%s)", unit.Namespace, unit.Name, state))
			} else if plantconfig.NotSafe(&unit) || plantconfig.AwaitsSafeWhen(&unit) {
				active = append(active, fmt.Sprintf("%s/%s (%s, not safe)", unit.Namespace, unit.Name, state))
			} else if len(unit.Status.PendingStops()) > 0 {
				active = append(active, fmt.Sprintf("%s/%s (%s, stop pending)", unit.Namespace, unit.Name, state))
			}
		}
		return active, true, nil
	}
	if !frontend.NotServed(err) && !frontend.Unavailable(err) {
		return nil, false, err
	}
	configMap, err := u.ConfigMaps.ConfigMaps(u.serverNamespace).Get(ctx, activeUnits, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	for _, namespace := range slices.Sorted(maps.Keys(configMap.Data)) {
		active = append(active, configMap.Data[namespace]+" in "+namespace)
	}
	return active, false, nil
}

// unapprove withdraws the approval of all machines. The server refuses to delete approved ones.
func (u uninstallCommand) unapprove(ctx context.Context) error {
	machines, err := u.Client.TalosV1alpha1().TalosMachines(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, machine := range machines.Items {
		if !ptr.Deref(machine.Spec.Approved, false) {
			continue
		}
		_, err := u.Client.TalosV1alpha1().TalosMachines(machine.Namespace).Patch(ctx, machine.Name, types.MergePatchType,
			[]byte(`{"spec":{"approved":false}}`), metav1.PatchOptions{}, "approval")
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func (u uninstallCommand) printRest(serverResponds bool) {
	fmt.Fprintf(u.Out, "fieldplane is removed. The admission policy %s and its binding stay, and refuse nothing.\n", activeUnits)
	if !u.deleteData {
		fmt.Fprintf(u.Out, "Its store, its journal and your Secrets stay in namespace %s. A new installation uses them.\n",
			u.serverNamespace)
		return
	}
	fmt.Fprintln(u.Out, "A journal in your own PostgreSQL stays. So does the namespace, because it may have the secrets of machines.")
	fmt.Fprintln(u.Out, "To delete it: kubectl delete namespace", u.serverNamespace)
	if !serverResponds {
		u.Warn("the server did not respond. If it used your own etcd, its objects are still there. Delete the keys below /fieldplane.")
	}
}

// explain returns the error for a request that failed.
func explain(err error, exitCode int) error {
	advice := "Run the command again. It continues where it stopped."
	if apierrors.IsForbidden(err) && !apierrors.HasStatusCause(err, plantconfig.CauseUnitLocked) {
		advice = "Requires cluster administrator permissions."
	}
	return &frontend.Error{
		Cause: err, Problem: frontend.Clean(err.Error()), Advice: advice, Unfinished: exitCode == terminal.ExitUnfinished,
	}
}
