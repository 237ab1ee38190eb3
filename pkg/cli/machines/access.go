package machines

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
)

const kubeconfigLong = `Get a short-lived kubeconfig for the Kubernetes API of a TalosCluster. Its certificate has your user name, and
cannot be revoked. The private key is created on this computer.

Without --group it has no permissions until a RoleBinding in that cluster names you. --group requires the escalate verb.`

const kubeconfigExample = `  # Write a kubeconfig that is valid for one hour to a new file
  kubectl fieldplane cluster kubeconfig plant --file plant.kubeconfig

  # Print a kubeconfig for the first administrator of a new cluster
  kubectl fieldplane cluster kubeconfig plant --group system:masters --for 10m`

const talosconfigLong = `Get a short-lived talosconfig for the machines of a TalosCluster. Its certificate has your user name, and
cannot be revoked. The private key is created on this computer.

The default role is os:reader. Other roles require the escalate verb. With os:admin you can read the cluster's keys.`

const talosconfigExample = `  # Write a talosconfig that is valid for one hour to a new file
  kubectl fieldplane cluster talosconfig plant --file plant.talosconfig

  # Print a talosconfig that can restart services
  kubectl fieldplane cluster talosconfig plant --talos-role os:operator --for 10m`

// accessCommand is one run of the command kubeconfig or talosconfig.
type accessCommand struct {
	clusterCommand

	// subresource is also the name of the command.
	subresource string
	file        string
	ttl         time.Duration
	groups      []string
	output      terminal.Output
}

func newKubeconfigCommand(env connection.Environment) *cobra.Command {
	command := &accessCommand{clusterCommand: clusterCommand{Environment: env}, subresource: v1alpha1.SubresourceKubeconfig}
	cmd := command.build("Get a short-lived kubeconfig for a cluster", kubeconfigLong, kubeconfigExample)
	cmd.Flags().StringArrayVar(&command.groups, "group", nil, "Group in that cluster, such as system:masters; may be repeated")
	connection.CompleteFlag(cmd, "group", "system:masters")
	return cmd
}

func newTalosconfigCommand(env connection.Environment) *cobra.Command {
	command := &accessCommand{clusterCommand: clusterCommand{Environment: env}, subresource: v1alpha1.SubresourceTalosconfig}
	cmd := command.build("Get a short-lived talosconfig for a cluster", talosconfigLong, talosconfigExample)
	cmd.Flags().StringArrayVar(&command.groups, "talos-role", nil,
		"Talos role to use instead of os:reader, such as os:operator; may be repeated")
	connection.CompleteFlag(cmd, "talos-role", "os:reader", "os:operator", "os:etcd:backup", "os:admin")
	return cmd
}

func (a *accessCommand) build(short, long, example string) *cobra.Command {
	cmd := &cobra.Command{
		Use:     a.subresource + " CLUSTER",
		Short:   short,
		Long:    long,
		Example: example,
	}
	a.bind(cmd, "cluster "+a.subresource, nil, a.run)
	set := cmd.Flags()
	set.SortFlags = false
	set.StringVar(&a.file, "file", "", "Write to this new file, readable only by you. Defaults to stdout")
	set.DurationVar(&a.ttl, "for", v1alpha1.DefaultAccessSeconds*time.Second, "Certificate lifetime, from 1m to 8h")
	connection.CompleteFlag(cmd, "for", "10m", "1h", "8h")
	a.output.AddFlag(cmd)
	return cmd
}

func (a *accessCommand) run(ctx context.Context) (err error) {
	out := terminal.Verbatim(a.Out)
	if a.file != "" {
		// Create the file first, so that no certificate is issued in vain.
		file, openErr := os.OpenFile(a.file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if openErr != nil {
			return frontend.NewError("cannot create --file: "+frontend.Clean(openErr.Error()),
				"The command never replaces a file. Remove it, or choose another path.")
		}
		defer func() {
			if closeErr := file.Close(); err == nil {
				err = closeErr
			}
			if err != nil {
				_ = os.Remove(a.file) // the first error is the one to report
			}
		}()
		out = file
	}

	key, err := access.NewKey()
	if err != nil {
		return err
	}
	status, err := a.request(ctx, key)
	if err != nil {
		return err
	}
	credentials := access.Credentials{CA: []byte(status.CertificateAuthority), Certificate: []byte(status.Certificate), Key: key.PrivatePEM}
	pair, err := tls.X509KeyPair(credentials.Certificate, credentials.Key)
	if err != nil {
		return frontend.NewError("the server's response has no certificate for the key", "Check the log of the fieldplane server.")
	}
	text, err := a.render(credentials, pair.Leaf.Subject.CommonName, status.Endpoints)
	if err != nil {
		return err
	}
	if err := a.write(out, text); err != nil {
		return fmt.Errorf("cannot write the %s: %w", a.subresource, err)
	}
	a.report(pair.Leaf, status.Endpoints)
	return nil
}

func (a *accessCommand) write(out io.Writer, text []byte) error {
	if !a.output.Structured() {
		_, err := out.Write(text)
		return err
	}
	var fields map[string]any
	if err := yaml.Unmarshal(text, &fields); err != nil {
		return err
	}
	return a.output.Print(out, fields)
}

func (a *accessCommand) request(ctx context.Context, key access.Key) (*v1alpha1.AccessRequestStatus, error) {
	clusters := a.Client.TalosV1alpha1().TalosClusters(a.Namespace)
	send := clusters.RequestKubeconfig
	if a.subresource == v1alpha1.SubresourceTalosconfig {
		send = clusters.RequestTalosconfig
	}
	// Clamp to the range of int32, so that a huge --for cannot overflow into a lifetime that the server accepts.
	seconds := int32(min(max(a.ttl.Seconds(), math.MinInt32), math.MaxInt32))
	spec := v1alpha1.AccessRequestSpec{PublicKey: string(key.PublicPEM), ExpirationSeconds: &seconds, Groups: a.groups}
	response, err := send(ctx, a.cluster, &v1alpha1.AccessRequest{Spec: spec}, metav1.CreateOptions{})
	if err != nil {
		return nil, a.explain(err)
	}
	return &response.Status, nil
}

func (a *accessCommand) explain(err error) error {
	if apierrors.HasStatusCause(err, v1alpha1.CauseUserRefused) {
		return frontend.NewError("the server refuses: "+frontend.Clean(err.Error()), "Check your user name: kubectl auth whoami")
	}
	permission := frontend.Permission{
		Verb: "create", Resource: "talosclusters", Subresource: a.subresource, Role: "fieldplane-" + a.subresource,
		AllNamespaces: a.subresource == v1alpha1.SubresourceTalosconfig,
	}
	if apierrors.HasStatusCause(err, v1alpha1.CauseEscalationRefused) {
		permission.Verb = "escalate"
		permission.Role = "fieldplane-access-escalate"
		permission.AllNamespaces = true
	}
	return frontend.MachineRequest{
		Operation: "get a " + a.subresource, Namespace: a.Namespace, Cluster: a.cluster, Permission: permission,
	}.Explain(err)
}

func (a *accessCommand) render(credentials access.Credentials, user string, endpoints []string) ([]byte, error) {
	if a.subresource == v1alpha1.SubresourceTalosconfig {
		return credentials.Talosconfig(a.cluster, endpoints)
	}
	if len(endpoints) == 0 {
		return nil, frontend.NewError("the server's response has no endpoint", "Check the log of the fieldplane server.")
	}
	return credentials.Kubeconfig(a.cluster, user, endpoints[0])
}

// report shows for whom the certificate is, until when, and what it allows.
func (a *accessCommand) report(certificate *x509.Certificate, endpoints []string) {
	user := frontend.Clean(certificate.Subject.CommonName)
	groups := frontend.Clean(strings.Join(certificate.Subject.Organization, ", "))
	owner := user
	if groups != "" {
		owner += " (" + groups + ")"
	}
	fmt.Fprintf(a.ErrOut, "This %s is for %s until %s.\n",
		a.subresource, owner, certificate.NotAfter.UTC().Format(time.RFC3339))
	switch forTalos := a.subresource == v1alpha1.SubresourceTalosconfig; {
	case forTalos && len(endpoints) == 0:
		fmt.Fprintln(a.ErrOut, "The cluster has no configured control plane. Give talosctl an address with --endpoints and --nodes.")
	case forTalos:
		fmt.Fprintf(a.ErrOut, "Choose a machine with --nodes, for example: talosctl --nodes %s version\n", frontend.Clean(endpoints[0]))
	case groups == "":
		fmt.Fprintf(a.ErrOut, "It has no permissions until a RoleBinding or ClusterRoleBinding in that cluster names the user %s.\n", user)
		fmt.Fprintln(a.ErrOut, "The first administrator creates it with a kubeconfig from --group system:masters.")
	}
}
