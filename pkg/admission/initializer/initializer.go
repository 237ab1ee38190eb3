// Package initializer initializes admission plugins with fieldplane's own dependencies: informers, a client, an
// uncached authorizer, and the user names of the server itself.
package initializer

import (
	"slices"

	"k8s.io/apiserver/pkg/admission"
	genericinitializer "k8s.io/apiserver/pkg/admission/initializer"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/quota/v1/generic"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

// WantsFieldplaneInformers is implemented by plugins that need informers of fieldplane kinds. Informers may be outdated:
// a plugin must read live before it refuses a request.
type WantsFieldplaneInformers interface {
	SetFieldplaneInformers(informers.SharedInformerFactory)
	admission.InitializationValidator
}

// WantsFieldplaneClient is implemented by plugins that read fieldplane objects live.
type WantsFieldplaneClient interface {
	SetFieldplaneClient(versioned.Interface)
	admission.InitializationValidator
}

// WantsUncachedAuthorizer is implemented by plugins that check a permission whose revocation must take effect
// immediately. The authorizer asks the host cluster for each request.
type WantsUncachedAuthorizer interface {
	SetUncachedAuthorizer(authorizer.UnconditionalAuthorizer)
	admission.InitializationValidator
}

// WantsServerIdentity is implemented by plugins that distinguish the server's writes from those of users.
type WantsServerIdentity interface {
	SetServerIdentity(ServerIdentity)
	admission.InitializationValidator
}

// WantsLoopbackMachines is implemented by plugins that refuse machines at loopback addresses by
// default.
type WantsLoopbackMachines interface {
	AllowLoopbackMachines()
}

// LoopbackMachines is an initializer that makes plugins accept machines at loopback addresses. Only tests use it.
type LoopbackMachines struct{}

// Initialize implements admission.PluginInitializer.
func (LoopbackMachines) Initialize(plugin admission.Interface) {
	if wants, ok := plugin.(WantsLoopbackMachines); ok {
		wants.AllowLoopbackMachines()
	}
}

// WantsClusterSecrets is implemented by plugins that read the Secrets of TalosClusters.
type WantsClusterSecrets interface {
	SetClusterSecrets(*bundle.Store)
	admission.InitializationValidator
}

// ClusterSecrets is an initializer that gives plugins the Secrets of TalosClusters.
type ClusterSecrets struct{ Store *bundle.Store }

// Initialize implements admission.PluginInitializer.
func (s ClusterSecrets) Initialize(plugin admission.Interface) {
	if wants, ok := plugin.(WantsClusterSecrets); ok {
		wants.SetClusterSecrets(s.Store)
	}
}

// ServerIdentity contains the user names of the server itself: its service account and the loopback user.
type ServerIdentity struct{ names []string }

// NewServerIdentity returns an identity with the user names. It ignores empty names, so that a request without a user name
// is never considered to come from the server.
func NewServerIdentity(names ...string) ServerIdentity {
	return ServerIdentity{names: slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" })}
}

// Empty reports whether the identity has no user names.
func (s ServerIdentity) Empty() bool { return len(s.names) == 0 }

// Is reports whether the user is the server itself.
func (s ServerIdentity) Is(u user.Info) bool {
	return u != nil && slices.Contains(s.names, u.GetName())
}

// New returns an initializer that gives each plugin the dependencies that it wants.
func New(
	f informers.SharedInformerFactory, c versioned.Interface, uncached authorizer.UnconditionalAuthorizer, identity ServerIdentity,
) admission.PluginInitializer {
	return pluginInitializer{informers: f, client: c, uncached: uncached, identity: identity}
}

type pluginInitializer struct {
	informers informers.SharedInformerFactory
	client    versioned.Interface
	uncached  authorizer.UnconditionalAuthorizer
	identity  ServerIdentity
}

// Initialize implements admission.PluginInitializer.
func (i pluginInitializer) Initialize(plugin admission.Interface) {
	if wants, ok := plugin.(WantsFieldplaneInformers); ok {
		wants.SetFieldplaneInformers(i.informers)
	}
	if wants, ok := plugin.(WantsFieldplaneClient); ok {
		wants.SetFieldplaneClient(i.client)
	}
	if wants, ok := plugin.(WantsUncachedAuthorizer); ok {
		wants.SetUncachedAuthorizer(i.uncached)
	}
	if wants, ok := plugin.(WantsServerIdentity); ok {
		wants.SetServerIdentity(i.identity)
	}
	if wants, ok := plugin.(genericinitializer.WantsQuotaConfiguration); ok {
		// Quotas can limit the number of objects: count/RESOURCE.GROUP.
		wants.SetQuotaConfiguration(generic.NewConfiguration(nil, nil))
	}
}
