// Package frontend has what the plugin and the console share: the connection to the server, the requests of users, and the words for the
// state of objects. It prints nothing and asks nothing.
package frontend

import (
	"cmp"
	"context"
	"net/http"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	rbacv1client "k8s.io/client-go/kubernetes/typed/rbac/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/util/ownership"
)

// PatchFlags are the flags for a kubectl patch in a message. With them, Flux keeps the edit.
const PatchFlags = "--field-manager=" + ownership.FieldManager + " --type=merge"

const (
	// PollInterval is the time between two reads of an object that a command waits for.
	PollInterval = 500 * time.Millisecond
	// ReadTimeout limits a read from a browser or an identity provider. For the cluster, see RequestTimeout.
	ReadTimeout = 10 * time.Second
)

// Target is a server, the credentials of a user, and a namespace.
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
	// Live is for a long connection, and for questions about permissions.
	Live Live
	// Link carries the requests of all these clients. It is nil if they are fakes.
	Link      *Link
	Namespace string
}

// NewTarget returns the clients of a configuration, which send their requests over a link.
func NewTarget(config *rest.Config, namespace string, link *Link) (Target, error) {
	// A command that follows a Unit reads it several times a second. The client's default limits would delay these reads.
	config = rest.CopyConfig(config)
	config.QPS = cmp.Or(config.QPS, 50)
	config.Burst = 100
	// The server uses the user agent as the default field manager. So this sets it for all requests.
	config.UserAgent = ownership.FieldManager
	authenticated, err := rest.HTTPWrappersForConfig(config, link)
	if err != nil {
		return Target{}, err
	}
	httpClient := &http.Client{Transport: sendRecorder{authenticated}, Timeout: config.Timeout}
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
	live, err := newLive(config, httpClient, client.Discovery().RESTClient())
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
		Link:      link,
		Namespace: namespace,
	}, nil
}
