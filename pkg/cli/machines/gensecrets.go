package machines

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const genSecretsLong = `Create a cluster's secrets, in the Secret referenced by the TalosCluster's spec.secretsRef. The Secret is in the
namespace of the fieldplane server. You need permission to create Secrets there.

The command never replaces a Secret, because machines that have the old secrets would become unreachable. For the same reason it
creates no new secrets for a cluster with configured machines. Restore their secrets with --from-file.

Only --dry-run with -o prints the secrets. They give full control of the cluster.`

const genSecretsExample = `  # Create secrets for a new cluster
  kubectl fieldplane cluster gen-secrets plant

  # Import the secrets of an existing cluster, from talosctl gen secrets
  kubectl fieldplane cluster gen-secrets plant --from-file secrets.yaml

  # Print a manifest for a user who may create it
  kubectl fieldplane cluster gen-secrets plant --dry-run -o yaml`

const (
	serverNamespace = "fieldplane-system"
	// maxSecretMiB is the limit for a Secret, and so for the files that go into one.
	maxSecretMiB = 1
	// notYetGenerated stands for the hash of new secrets, which differ from those of any machine.
	notYetGenerated = ""
)

// genSecretsCommand is one run of the command.
type genSecretsCommand struct {
	clusterCommand

	secretNamespace, file string
	dryRun                bool
	output                terminal.Output
}

func newGenSecretsCommand(env connection.Environment) *cobra.Command {
	command := &genSecretsCommand{clusterCommand: clusterCommand{Environment: env}}
	dryRun := ""
	cmd := &cobra.Command{
		Use:     "gen-secrets CLUSTER",
		Short:   "Create or import a cluster's secrets",
		Long:    genSecretsLong,
		Example: genSecretsExample,
	}
	check := func() (err error) {
		if command.dryRun, err = parseDryRun(dryRun); err != nil {
			return err
		}
		return checkManifestFlags(command.output, command.dryRun, command.secretNamespace)
	}
	command.bind(cmd, "cluster gen-secrets", check, command.run)
	set := cmd.Flags()
	set.SortFlags = false
	set.StringVar(&command.file, "from-file", "", "Import the secrets from a file created by talosctl gen secrets, or - for stdin")
	set.StringVar(&command.secretNamespace, "server-namespace", serverNamespace, "Namespace of the fieldplane server")
	addDryRunFlag(cmd, &dryRun, "checks the request and creates nothing")
	command.output.AddFlag(cmd)
	connection.CompleteFlag(cmd, "server-namespace")
	return cmd
}

// checkManifestFlags checks the flags of a command that creates Secrets or prints manifests.
func checkManifestFlags(output terminal.Output, dryRun bool, secretNamespace string) error {
	switch {
	case output.Structured() && !dryRun:
		return frontend.NewError("-o "+output.Format+" needs --dry-run", "Use --dry-run -o yaml.")
	case len(validation.IsDNS1123Label(secretNamespace)) > 0:
		return frontend.NewError(fmt.Sprintf("--server-namespace %q is not a valid namespace name", secretNamespace),
			"Use the namespace in which the fieldplane server runs.")
	}
	return nil
}

func (g *genSecretsCommand) run(ctx context.Context) error {
	cluster, err := getCluster(ctx, g.Target, g.cluster)
	if err != nil {
		return err
	}
	if cluster.DeletionTimestamp != nil {
		return frontend.NewError(fmt.Sprintf("TalosCluster %s/%s is being deleted", g.Namespace, g.cluster), "It needs no secrets.")
	}
	label := bundle.LabelOf(cluster)
	if problems := content.IsLabelValue(label); len(problems) > 0 {
		return frontend.NewError(fmt.Sprintf("no Secret can carry the label %s: %s: %s", bundle.ClusterLabel, label, problems[0]),
			"Use a shorter name for the TalosCluster.")
	}
	machines, err := listMachines(ctx, g.Target)
	if err != nil {
		return err
	}
	content, err := g.content(cluster, machines)
	if err != nil {
		return err
	}
	secret := bundle.NewSecret(cluster, g.secretNamespace, cluster.Spec.SecretsRef.Name, map[string][]byte{bundle.Key: content})
	if g.dryRun {
		return g.checkOnServer(ctx, secret)
	}
	if _, err := g.Secrets.Secrets(g.secretNamespace).Create(ctx, secret, metav1.CreateOptions{}); err != nil {
		return g.explain(secret.Name, err)
	}
	fmt.Fprintf(g.Out, "secret/%s created in namespace %s\n", secret.Name, g.secretNamespace)
	fmt.Fprintf(g.Out, "Keep a safe copy. Without it you cannot reach the machines of TalosCluster %s/%s again.\n", g.Namespace, g.cluster)
	fmt.Fprintf(g.Out, "Check that the server uses it, condition BundleReady: kubectl -n %s describe taloscluster %s\n",
		g.Namespace, g.cluster)
	return nil
}

// content returns the secrets from the file, or new ones. Errors never contain them.
func (g *genSecretsCommand) content(cluster *v1alpha1.TalosCluster, machines []v1alpha1.TalosMachine) ([]byte, error) {
	if g.file == "" {
		return g.generate(cluster, machines)
	}
	return g.importFile(cluster, machines)
}

func (g *genSecretsCommand) generate(cluster *v1alpha1.TalosCluster, machines []v1alpha1.TalosMachine) ([]byte, error) {
	if name := machineWithOtherSecrets(cluster, machines, notYetGenerated); name != "" {
		return nil, frontend.NewError(fmt.Sprintf(
			"machine %s has the old secrets of TalosCluster %s/%s; new secrets would lock you out of it", name, g.Namespace, g.cluster),
			"Restore the old secrets from your copy with --from-file. "+
				"If you no longer need the machine, withdraw its approval and delete its TalosMachine.")
	}
	content, err := g.GenerateSecrets(cluster.Spec.VersionContract)
	if err != nil {
		return nil, frontend.NewError("cannot create the secrets: "+frontend.Clean(err.Error()), "Nothing was written.")
	}
	return content, nil
}

func (g *genSecretsCommand) importFile(cluster *v1alpha1.TalosCluster, machines []v1alpha1.TalosMachine) ([]byte, error) {
	const advice = "Use a complete file from talosctl gen secrets. Nothing was written."
	content, err := g.readFile()
	if err != nil {
		return nil, frontend.NewError("cannot read --from-file: "+err.Error(), advice)
	}
	hash, err := hashOfBundle(content)
	if err != nil {
		return nil, frontend.NewError("--from-file "+g.file+": "+frontend.Clean(err.Error()), advice)
	}
	if name := machineWithOtherSecrets(cluster, machines, hash); name != "" {
		return nil, frontend.NewError(
			fmt.Sprintf("--from-file %s: machine %s has other secrets; with these you could not reach it", g.file, name),
			"Use the file of this cluster. If you no longer need the machine, withdraw its approval and delete its TalosMachine.")
	}
	return content, nil
}

// hashOfBundle returns the hash of the secrets in a text. It does not depend on the formatting.
func hashOfBundle(text []byte) (string, error) {
	parsed, err := render.ParseBundle(text)
	if err != nil {
		return "", err
	}
	return bundle.HashOf(parsed)
}

func (g *genSecretsCommand) readFile() ([]byte, error) {
	content, err := terminal.ReadText(g.file, g.In, maxSecretMiB)
	if err == nil && len(bytes.TrimSpace(content)) == 0 {
		return nil, errors.New("the file is empty")
	}
	return content, err
}

// machineWithOtherSecrets returns the name of a machine of the cluster that has secrets with another hash, or "".
func machineWithOtherSecrets(cluster *v1alpha1.TalosCluster, machines []v1alpha1.TalosMachine, hash string) string {
	for i := range machines {
		machine := &machines[i]
		sent := machine.Status.Configuration
		if machine.Spec.ClusterRef.Name != cluster.Name || sent == nil {
			continue
		}
		if sent.IntendedAt == nil && sent.AppliedAt == nil {
			// The server has not begun to send a configuration, so the machine has no secrets.
			continue
		}
		// Imported secrets are accepted if the machine's status has no hash to compare with.
		otherBundle := sent.BundleHash != "" && sent.BundleHash != hash
		if hash == notYetGenerated || otherBundle {
			return machinename.Of(machine)
		}
	}
	return ""
}

// checkOnServer checks on the server whether the Secret could be created. The request does not contain the secrets.
func (g *genSecretsCommand) checkOnServer(ctx context.Context, secret *corev1.Secret) error {
	probe := secret.DeepCopy()
	probe.Data = map[string][]byte{bundle.Key: []byte("dry run")}
	_, err := g.Secrets.Secrets(g.secretNamespace).Create(ctx, probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	cannotCreate := apierrors.IsForbidden(err) || apierrors.IsNotFound(err)
	switch {
	case err == nil:
	case g.output.Structured() && cannotCreate:
		// Only warn, because a user with more permissions may apply the printed manifest.
		g.Warn("you cannot create it now: %s", err)
	default:
		return g.explain(secret.Name, err)
	}
	if !g.output.Structured() {
		fmt.Fprintf(g.Out, "secret/%s would be created in namespace %s (server dry run: nothing was stored)\n",
			secret.Name, g.secretNamespace)
		return nil
	}
	g.Warn("this output has the secrets of the cluster. They give full control of every machine.")
	return g.output.Print(g.Out, secret)
}

func (g *genSecretsCommand) explain(name string, err error) error {
	failed := &frontend.Error{Cause: err, Problem: "cannot create the Secret: " + frontend.Clean(err.Error())}
	switch {
	case apierrors.IsAlreadyExists(err):
		failed.Problem = fmt.Sprintf("Secret %s/%s already exists and is never replaced: machines with its secrets would be unreachable",
			g.secretNamespace, name)
		failed.Advice = fmt.Sprintf("Check condition BundleReady: kubectl -n %s describe taloscluster %s", g.Namespace, g.cluster)
	case apierrors.IsForbidden(err):
		failed.Problem = "the server refuses: " + frontend.Clean(err.Error())
		failed.Advice = fmt.Sprintf(
			"Creating it needs create on secrets in namespace %s; check with: kubectl auth can-i create secrets -n %s. "+
				"A user with this permission can apply the output of --dry-run -o yaml.", g.secretNamespace, g.secretNamespace)
	case apierrors.IsNotFound(err):
		failed.Advice = "Name the namespace in which the fieldplane server runs with --server-namespace."
	case !g.dryRun && frontend.OutcomeUnknown(err):
		failed.Advice = fmt.Sprintf(
			"It is unknown whether the Secret was created. Check before you try again: kubectl -n %s get secret %s",
			g.secretNamespace, name)
	default:
		failed.Advice = "Nothing was written. Fix the problem and run the command again."
	}
	return failed
}
