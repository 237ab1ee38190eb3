// Package connection opens the connection to the server and holds what all commands share.
package connection

import (
	"cmp"
	"context"
	"io"
	"net"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	rbacv1client "k8s.io/client-go/kubernetes/typed/rbac/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
)

const (
	// PollInterval is the time between two reads of an object that a command waits for.
	PollInterval = 500 * time.Millisecond
	// ReadTimeout is the longest time that one read may take.
	ReadTimeout = 10 * time.Second
	// completionTimeout is the longest time that a completion in the shell may take.
	completionTimeout = 3 * time.Second
)

// Environment is what every command needs. Tests replace each part.
type Environment struct {
	terminal.Terminal
	// Connect opens the connection. Commands check their arguments first.
	Connect func() (Target, error)
	// Contexts returns the contexts of the kubeconfig and the selected one, and ConnectTo connects to one of them. Only console uses them.
	Contexts  func() (names []string, selected string)
	ConnectTo func(context string) (Target, error)
	// GenerateSecrets creates the secrets of a new cluster for a Talos version.
	GenerateSecrets func(talosVersion string) ([]byte, error)
	// ReadTalosCluster reads the machines of a running cluster.
	ReadTalosCluster func(context.Context, adoption.Source) ([]adoption.Machine, error)
	// NewID returns a new id for a command to a Unit.
	NewID func() string
}

// Target is the server and the namespace that kubectl's own flags select.
type Target struct {
	Client            versioned.Interface
	ReadConfiguration ConfigurationReader
	ReadChannels      ChannelsReader
	WatchTags         TagsWatcher
	// Secrets are those of the cluster in which fieldplane runs.
	Secrets corev1client.SecretsGetter
	// The next five are of the same cluster. Objects reads and deletes all kinds.
	ConfigMaps      corev1client.ConfigMapsGetter
	ServiceAccounts corev1client.ServiceAccountsGetter
	RoleBindings    rbacv1client.RoleBindingsGetter
	Objects         metadata.Interface
	ServerNamespace ServerNamespaceReader
	// Live is for a long connection, and for questions about rights.
	Live      Live
	Namespace string
}

// Open returns the connection that the flags and the kubeconfig describe. Warnings of the server go to errOut.
func Open(flags *Flags, errOut io.Writer) (Target, error) {
	const check = "Check the cluster that kubectl is set to: kubectl config current-context"
	config := flags.Config()
	namespace, _, err := config.Namespace()
	if err != nil {
		return Target{}, terminal.NewError("cannot read the kubeconfig: "+err.Error(), check)
	}
	restConfig, err := config.ClientConfig()
	if err != nil {
		return Target{}, terminal.NewError("cannot read the kubeconfig: "+err.Error(), check)
	}
	restConfig.WarningHandler = rest.NewWarningWriter(errOut, rest.WarningWriterOptions{Deduplicate: true})
	// A HOLD for many Units must not wait in the client. The API servers limit requests themselves.
	restConfig.QPS = -1
	dialer := NewDialer()
	restConfig.Dial = dialer.DialContext
	target, err := NewTarget(restConfig, namespace, dialer.CloseAll)
	if err != nil {
		return Target{}, terminal.NewError("cannot use the kubeconfig: "+err.Error(), check)
	}
	return target, nil
}

// NewDialer returns a dialer that can close all its connections.
func NewDialer() *connrotation.Dialer {
	return connrotation.NewDialer((&net.Dialer{Timeout: ReadTimeout, KeepAlive: ReadTimeout}).DialContext)
}

// NewTarget returns the clients of a configuration. disconnect closes their connections.
func NewTarget(config *rest.Config, namespace string, disconnect func()) (Target, error) {
	// A command that follows a Unit reads it several times a second. The client's default limits would delay these reads.
	config = rest.CopyConfig(config)
	config.QPS = cmp.Or(config.QPS, 50)
	config.Burst = 100
	// All clients share the connections of one HTTP client.
	httpClient, err := rest.HTTPClientFor(config)
	if err != nil {
		return Target{}, err
	}
	client, err := versioned.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return Target{}, err
	}
	core, err := corev1client.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return Target{}, err
	}
	rbac, err := rbacv1client.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return Target{}, err
	}
	live, err := newLive(config, httpClient, client.Discovery().RESTClient(), disconnect)
	if err != nil {
		return Target{}, err
	}
	objects, err := metadata.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return Target{}, err
	}
	return Target{
		Client:            client,
		Secrets:           core,
		ConfigMaps:        core,
		ServiceAccounts:   core,
		RoleBindings:      rbac,
		Objects:           objects,
		ServerNamespace:   newServerNamespaceReader(client.Discovery().RESTClient()),
		ReadConfiguration: newConfigurationReader(client.TalosV1alpha1().RESTClient()),
		ReadChannels:      newChannelsReader(client.PhysicalV1alpha1().RESTClient()),
		WatchTags: func(ctx context.Context, namespace, unit string, patterns ...string) (watch.Interface, error) {
			options := metav1.ListOptions{AllowWatchBookmarks: true}
			return client.PhysicalV1alpha1().Units(namespace).WatchTags(ctx, unit, options, patterns...)
		},
		Live:      live,
		Namespace: namespace,
	}, nil
}

// Complete returns the completions that list reads from the server. After an error there are none, because a shell cannot show it.
func (e Environment) Complete(cmd *cobra.Command, list func(context.Context, Target) ([]cobra.Completion, error)) []cobra.Completion {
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
