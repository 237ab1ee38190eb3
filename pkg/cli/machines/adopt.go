package machines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

const adoptLong = `Adopt a running Talos cluster. The command reads all machines with an os:admin talosconfig. It creates a
TalosCluster, its Secrets and an approved TalosMachine for each machine.

Settings that differ from the defaults become patches, so nothing is sent to the machines. The command shows the patches first.
Values that may be secret go into Secrets and are never shown.

If the command is interrupted, run it again. It never replaces a Secret, a TalosCluster or an approved machine.

With --dry-run, -o prints the objects, except the Secrets.`

const adoptExample = `  # Show the machines and the patches, and store nothing
  kubectl fieldplane cluster adopt factory --talosconfig talosconfig --dry-run

  # Adopt the cluster
  kubectl fieldplane cluster adopt factory --talosconfig talosconfig

  # Adopt a cluster in which Talos's discovery is disabled
  kubectl fieldplane cluster adopt factory --talosconfig talosconfig --nodes 192.0.2.31,192.0.2.32`

// adoptCommand is one run of the command.
type adoptCommand struct {
	connection.Environment
	frontend.Target

	source      adoption.Source
	options     adoption.Options
	output      terminal.Output
	dryRun, yes bool
	timeout     time.Duration
}

func newAdoptCommand(env connection.Environment) *cobra.Command {
	command := adoptCommand{Environment: env}
	dryRun := ""
	file := ""
	cmd := &cobra.Command{
		Use:               "adopt CLUSTER --talosconfig FILE",
		Short:             "Adopt a running Talos cluster without changing it",
		Long:              adoptLong,
		Example:           adoptExample,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if command.options.Name, err = parseCluster("cluster adopt", args); err != nil {
				return err
			}
			if command.dryRun, err = parseDryRun(dryRun); err != nil {
				return err
			}
			if err := checkManifestFlags(command.output, command.dryRun, command.options.SecretNamespace); err != nil {
				return err
			}
			const advice = "Name the file with which talosctl reaches the cluster, for example ~/.talos/config."
			if file == "" {
				return frontend.NewError("--talosconfig is missing", advice)
			}
			if command.source.Talosconfig, err = terminal.ReadText(file, nil, maxSecretMiB); err != nil {
				return frontend.NewError("cannot read --talosconfig: "+err.Error(), advice)
			}
			if command.Target, err = env.Connect(); err != nil {
				return err
			}
			command.options.Namespace = command.Namespace
			return command.run(cmd.Context())
		},
	}
	set := cmd.Flags()
	set.SortFlags = false
	set.StringVar(&file, "talosconfig", "", "Path to a talosconfig with the os:admin role")
	set.StringVar(&command.source.Context, "talos-context", "", "Context in the talosconfig. Default: its current context")
	set.StringSliceVar(&command.source.Nodes, "nodes", nil, "Addresses or names of all machines to adopt. Default: all members")
	set.StringVar(&command.options.SecretNamespace, "server-namespace", serverNamespace, "Namespace of the fieldplane server")
	addDryRunFlag(cmd, &dryRun, "checks the objects and stores nothing")
	command.output.AddFlag(cmd)
	set.BoolVarP(&command.yes, "yes", "y", false, "Skip the confirmation prompt")
	set.DurationVar(&command.timeout, "timeout", 5*time.Minute, "How long to wait until the server has adopted all machines")
	for _, flag := range []string{"talos-context", "nodes", "server-namespace", "timeout"} {
		connection.CompleteFlag(cmd, flag)
	}
	return cmd
}

func (a adoptCommand) run(ctx context.Context) error {
	machines, err := a.ReadTalosCluster(ctx, a.source)
	if err != nil {
		return explainRefusal(err)
	}
	plan, err := adoption.NewPlan(machines, a.options)
	if err != nil {
		return explainRefusal(err)
	}
	if a.output.Structured() {
		return a.printManifests(plan)
	}
	a.show(a.Preview(a.yes && !a.dryRun), plan, machines)
	if err := a.checkOnServer(ctx, plan); err != nil {
		return err
	}
	if a.dryRun {
		fmt.Fprintf(a.Out, "\nCluster %s can be adopted (server dry run: nothing was stored)\n", plan.Cluster.Name)
		return nil
	}
	if err := a.ConfirmUnless(a.yes, "Store the secrets of this cluster and approve its machines?", "adopted"); err != nil {
		return err
	}
	if err := storePlan(ctx, a.Environment, a.Target, plan, a.timeout); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Cluster %s is adopted. Machines: %d\n", plan.Cluster.Name, len(plan.Machines))
	fmt.Fprintln(a.Out, "Nothing was sent to the machines. From now on, change their configuration only through fieldplane.")
	return nil
}

func explainRefusal(err error) error {
	refusal, ok := errors.AsType[*adoption.Refusal](err)
	if !ok {
		return err
	}
	return frontend.NewError(frontend.Clean(refusal.Problem), frontend.Clean(refusal.Advice)+" Nothing was written.")
}

// checkOnServer checks the permissions, the stored objects and the rules of the server. It does not send the Secrets.
func (a adoptCommand) checkOnServer(ctx context.Context, plan adoption.Plan) error {
	writes, err := missingWrites(ctx, a.Target, plan)
	if err != nil {
		return err
	}
	for _, write := range writes {
		if err := write.send(ctx, []string{metav1.DryRunAll}); err != nil {
			return frontend.MachineRequest{Operation: "check " + write.object, Namespace: a.Namespace}.Explain(err)
		}
	}
	return nil
}

func (a adoptCommand) printManifests(plan adoption.Plan) error {
	objects := []runtime.Object{plan.Cluster}
	for _, machine := range plan.Machines {
		objects = append(objects, machine)
	}
	manifests, err := frontend.Manifests(objects...)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.ErrOut, "The Secrets are not printed. The command creates them when it runs without --dry-run.")
	return a.output.Print(a.Out, terminal.List(manifests))
}

// show prints the plan. It has only public values.
func (a adoptCommand) show(out io.Writer, plan adoption.Plan, machines []adoption.Machine) {
	spec := plan.Cluster.Spec
	fmt.Fprintf(out, "TalosCluster %s/%s\n", plan.Cluster.Namespace, plan.Cluster.Name)
	for _, line := range [][2]string{
		{"Endpoint", spec.ControlPlaneEndpoint},
		{"Kubernetes", spec.KubernetesVersion},
		{"Defaults of", "Talos " + spec.VersionContract},
		{"Installer", cmp.Or(spec.InstallImage, "follows each machine's boot medium")},
		{"Secrets", a.options.SecretNamespace + "/" + spec.SecretsRef.Name},
	} {
		fmt.Fprintf(out, "  %-13s%s\n", line[0]+":", frontend.Clean(line[1]))
	}

	hostnames := xslices.ToMap(machines, func(m adoption.Machine) (uuid, hostname string) { return m.Identity.UUID, m.Hostname })
	table := &terminal.Table{Header: terminal.Columns("MACHINE", "ENDPOINT", "ROLE", "UUID")}
	for _, machine := range plan.Machines {
		table.Add(terminal.Cells(hostnames[machine.Name], machine.Spec.Endpoint, string(machine.Spec.Role), machine.Name)...)
	}
	fmt.Fprintln(out)
	table.Print(out)

	for _, patch := range spec.ConfigPatches {
		subject := "all machines"
		if patch.Role != "" {
			subject = "the role " + string(patch.Role)
		}
		showPatch(out, plan, patch, subject)
	}
	for _, machine := range plan.Machines {
		for _, patch := range machine.Spec.ConfigPatches {
			showPatch(out, plan, patch, frontend.Clean(hostnames[machine.Name]))
		}
	}
	warnOfEach(a.Terminal, plan.Notes)
}

func showPatch(out io.Writer, plan adoption.Plan, patch v1alpha1.ConfigPatch, subject string) {
	lines := strings.Split(strings.TrimSuffix(patch.Inline, "\n"), "\n")
	if ref := patch.SecretRef; ref != nil {
		subject += ", in Secret " + ref.Name + " (values not shown)"
		settings, _ := setting.List(plan.Patches()[*ref].Text) // The plan was rendered, so its patches are readable.
		// List only the paths of the settings. Leave out apiVersion, kind and name, which only identify the YAML document.
		lines = setting.Paths(slices.DeleteFunc(settings, setting.Setting.NamesDocument))
	}
	fmt.Fprintf(out, "\nPatch for %s:\n", subject)
	for _, line := range lines {
		text := strings.TrimLeft(line, " ")
		indentation := strings.Repeat(" ", len(line)-len(text))
		fmt.Fprintf(out, "  %s%s\n", indentation, frontend.Clean(text))
	}
}
