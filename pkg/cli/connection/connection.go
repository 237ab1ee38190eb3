// Package connection opens the connection to the server and holds what all commands share.
package connection

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
)

// completionTimeout is the longest time that a completion in the shell may take.
const completionTimeout = 3 * time.Second

// Environment is what every command needs. Tests replace each part.
type Environment struct {
	terminal.Terminal
	// Connect opens the connection. Commands check their arguments first.
	Connect func() (frontend.Target, error)
	// Contexts returns the contexts of the kubeconfig and the selected one, and ConnectTo connects to one of them. Only console uses them.
	Contexts  func() (names []string, selected string)
	ConnectTo func(context string) (frontend.Target, error)
	// GenerateSecrets creates the secrets of a new cluster for a Talos version.
	GenerateSecrets func(talosVersion string) ([]byte, error)
	// ReadTalosCluster reads the machines of a running cluster.
	ReadTalosCluster func(context.Context, adoption.Source) ([]adoption.Machine, error)
	// NewID returns a new id for a command to a Unit.
	NewID func() string
}

// Open returns the connection that the flags and the kubeconfig describe.
func Open(flags *Flags, warnings rest.WarningHandler) (frontend.Target, error) {
	const check = "Check the cluster that kubectl is set to: kubectl config current-context"
	config := flags.Config()
	namespace, _, err := config.Namespace()
	if err != nil {
		return frontend.Target{}, frontend.NewError("cannot read the kubeconfig: "+err.Error(), check)
	}
	restConfig, err := config.ClientConfig()
	if err != nil {
		return frontend.Target{}, frontend.NewError("cannot read the kubeconfig: "+err.Error(), check)
	}
	restConfig.WarningHandler = warnings
	// Turn off the client's rate limit, because it would delay a HOLD for many Units. The API servers limit requests themselves.
	restConfig.QPS = -1
	link, err := frontend.NewLink(restConfig)
	if err != nil {
		return frontend.Target{}, frontend.NewError("cannot use the kubeconfig: "+err.Error(), check)
	}
	target, err := frontend.NewTarget(restConfig, namespace, link)
	if err != nil {
		return frontend.Target{}, frontend.NewError("cannot use the kubeconfig: "+err.Error(), check)
	}
	return target, nil
}

// ConnectIn is Connect. If allNamespaces is true, the target has all namespaces.
func (e Environment) ConnectIn(allNamespaces bool) (frontend.Target, error) {
	t, err := e.Connect()
	if allNamespaces {
		t.Namespace = metav1.NamespaceAll
	}
	return t, err
}

// RunConnected connects a target, and calls run with a context that ends at Ctrl-C.
func (e Environment) RunConnected(cmd *cobra.Command, t *frontend.Target, run func(context.Context) error) (err error) {
	if *t, err = e.Connect(); err != nil {
		return err
	}
	ctx, cancel := e.Interruptible(cmd.Context())
	defer cancel()
	return run(ctx)
}

// FirstArgument limits a completion to the first argument of a command.
func FirstArgument(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, toComplete)
	}
}

// Complete returns the completions that list reads from the server. After an error there are none, because a shell cannot show it.
func (e Environment) Complete(
	cmd *cobra.Command, list func(context.Context, frontend.Target) ([]cobra.Completion, error),
) []cobra.Completion {
	t, err := e.Connect()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	out, err := list(ctx, t)
	if err != nil {
		return nil
	}
	return out
}
