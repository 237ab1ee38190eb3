package apiserver

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	mutatingadmissionpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/mutating"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/apiserver/pkg/server/dynamiccertificates"
	"k8s.io/apiserver/pkg/server/flagz"
	"k8s.io/apiserver/pkg/server/healthz"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/client-go/dynamic"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"
	cliflag "k8s.io/component-base/cli/flag"
	"k8s.io/component-base/compatibility"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	generatedopenapi "github.com/fieldplane/fieldplane/generated/openapi"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/namespacebudget"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient/channels"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	"github.com/fieldplane/fieldplane/pkg/registry/precedence"
	"github.com/fieldplane/fieldplane/pkg/registry/recording"
	talosregistry "github.com/fieldplane/fieldplane/pkg/registry/talos"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/configuration"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/version"
)

// connectionsTimeout is how long a stop waits for connections to close after requests and watches have ended. An HTTP/2 connection
// that begins during the stop never closes, and one without a request counts as busy for 5 s. All others close within one
// second.
const connectionsTimeout = 3 * time.Second

// Settings are the dependencies and options of a server.
type Settings struct {
	Recommended *genericoptions.RecommendedOptions
	ServerRun   *genericoptions.ServerRunOptions
	Components  compatibility.ComponentGlobalsRegistry
	Flags       cliflag.NamedFlagSets
	// Host is the client configuration for the host cluster. Its QPS is already set.
	Host *rest.Config
	// Serving is the serving certificate for the aggregator.
	Serving dynamiccertificates.CertKeyContentProvider
	// ServiceAccountUser is the server's own user name in the host cluster.
	ServiceAccountUser string
	// Namespace is the server's own namespace. It contains the secrets bundles.
	Namespace string
	// Probes reads the channels of an IOModule from a probe.
	Probes channels.Ask
	// Runtimes connects to the runtime of a Unit.
	Runtimes runtimeclient.Dial
	// DialMachine connects to configured machines.
	DialMachine machine.Factory
	// LoopbackMachines allows machines at loopback addresses, for simulated machines.
	LoopbackMachines bool
	// Memory is the memory of this process. The budgets of namespaces depend on it.
	Memory namespacebudget.Memory
	// Journal gets the records of what happens, and serves them. The log gets them too.
	Journal *journal.Journal
	// Order lets holds and faults go before other writes of the same object.
	Order *precedence.Order
	// Restored reads and removes the mark of a restored store.
	Restored RestoreMarks
	// StoreHealth, if set, is an additional readiness check.
	StoreHealth func() error
	// Installation prevents the server from serving a store that does not belong to the host cluster.
	Installation *Installation
	Clock        clock.WithTicker
}

// Server is a server that is ready to run, with its clients and informers.
type Server struct {
	Generic *genericapiserver.GenericAPIServer
	// Loopback is the client configuration for the server itself. It has all permissions, but admission plugins apply.
	Loopback *rest.Config
	// Client and Informers are for fieldplane kinds and use the loopback.
	Client    versioned.Interface
	Informers informers.SharedInformerFactory
	// HostClient and HostInformers are for the host cluster.
	HostClient    kubernetes.Interface
	HostInformers kubeinformers.SharedInformerFactory

	// subresourceHost has its own rate limit. Each watch of tags reads a pod, and consoles open hundreds of watches after a failure.
	// That must not delay the controllers or the leader election.
	subresourceHost typedcorev1.CoreV1Interface
	// index follows Informers, for admission and controllers.
	index *sharedindex.Index
	// bundles reads the Secrets of TalosClusters.
	bundles *bundle.Store
	// authorities is nil if client certificates are not used.
	authorities *authorities
	budget      *namespacebudget.Plugin
	inspector   inspector
	journal     *journal.Journal
	marks       restoreMarks
	namespaces  corelisters.NamespaceLister
}

// inspector serves requests for plans and checks, such as talosclusters/upgradeplan. It needs the dependencies of the controllers, which do
// not exist yet when the API is installed. So AddControllers sets it later.
type inspector struct{ *controllers.Inspector }

// New builds a server from its settings.
func New(settings Settings) (*Server, error) {
	scheme := NewScheme()
	codecs := serializer.NewCodecFactory(scheme)
	config := genericapiserver.NewRecommendedConfig(codecs)
	server := &Server{journal: settings.Journal, marks: restoreMarks{marks: settings.Restored, journal: settings.Journal}}

	// Use the feature gates of the Kubernetes component, because the libraries register theirs there. Only the version is fieldplane's.
	runOptions := *settings.ServerRun
	runOptions.ComponentName = compatibility.DefaultKubeComponent
	if err := runOptions.ApplyTo(&config.Config); err != nil {
		return nil, err
	}
	config.EffectiveVersion = settings.Components.EffectiveVersionFor(ComponentName)
	config.JSONPatchMaxCopyBytes = maxCopyBytes
	for _, feature := range RequiredFeatures() {
		if !config.FeatureGate.Enabled(feature) {
			return nil, fmt.Errorf("feature gate %s is off, but the server needs it: remove it from --feature-gates", feature)
		}
	}

	configureOpenAPI(config)
	config.Flagz = flagz.NamedFlagSetsReader{FlagSets: settings.Flags}

	if err := server.connectHost(settings, config); err != nil {
		return nil, err
	}
	if err := applyRecommended(settings, config, scheme, codecs, server); err != nil {
		return nil, err
	}
	if settings.StoreHealth != nil {
		config.AddReadyzChecks(healthz.NamedCheck("embedded-etcd", func(*http.Request) error { return settings.StoreHealth() }))
	}

	config.AddReadyzChecks(healthz.NamedCheck("installation", func(*http.Request) error { return settings.Installation.Problem() }))
	queue, err := newRequestQueue(server.Informers)
	if err != nil {
		return nil, err
	}
	// checkRequests needs the Go type of each resource, but the handler chain is built before the resources are installed. So it gets an
	// empty map, which bodies.add fills below, before the first request.
	bodies := bodyTypes{}
	config.BuildHandlerChainFunc = func(handler http.Handler, chain *genericapiserver.Config) http.Handler {
		// A request passes the library's filters first, and then these from the last to the first.
		handler = physicalregistry.WithTagPatterns(handler)
		handler = endRevokedWatches(handler, chain.LongRunningFunc, chain.Authorization.Authorizer.Authorize)
		handler = checkRequests(handler, queue, scheme, bodies, codecs, chain.MaxRequestBodyBytes)
		return genericapiserver.DefaultBuildHandlerChain(settings.Installation.guard(handler, codecs), chain)
	}

	generic, err := config.Complete().New(ComponentName, genericapiserver.NewEmptyDelegate())
	if err != nil {
		return nil, err
	}
	generic.ShutdownTimeout = connectionsTimeout
	server.Generic = generic
	stores, err := server.installAPI(settings, config, scheme, codecs)
	if err != nil {
		return nil, err
	}
	bodies.add(stores)
	if err := server.followStore(settings.Installation); err != nil {
		return nil, err
	}
	generic.AddPostStartHookOrDie("start-fieldplane-informers", func(hook genericapiserver.PostStartHookContext) error {
		server.Informers.Start(hook.Done())
		return nil
	})
	return server, nil
}

// installAPI serves both API groups, and returns their stores by the name of the group.
func (s *Server) installAPI(
	settings Settings, config *genericapiserver.RecommendedConfig, scheme *runtime.Scheme, codecs serializer.CodecFactory,
) (map[string]object.Group, error) {
	subresources := s.subresources(settings)
	// Wrap the storage in two layers. The outer one (ordered) lets urgent writes, such as the HOLD of a Unit, go before other writes of
	// the same object. The inner one (recorded) creates the journal records of each write.
	recorded := &recording.Stores{
		RESTOptionsGetter: config.RESTOptionsGetter, Journal: subresources.Recorder, Index: s.index.Index, Clock: settings.Clock,
		IsServer: request.NewServerIdentity(settings.ServiceAccountUser, LoopbackUser).Is,
	}
	ordered := precedence.Stores{RESTOptionsGetter: recorded, Order: settings.Order}
	return InstallGroups(s.Generic, scheme, codecs, ordered, settings.Clock, subresources)
}

func configureOpenAPI(config *genericapiserver.RecommendedConfig) {
	namer := newDefinitionNamer()
	config.OpenAPIConfig = genericapiserver.DefaultOpenAPIConfig(generatedopenapi.GetOpenAPIDefinitions, namer)
	config.OpenAPIConfig.Info.Title = "fieldplane"
	config.OpenAPIConfig.Info.Version = version.Version
	config.OpenAPIV3Config = genericapiserver.DefaultOpenAPIV3Config(generatedopenapi.GetOpenAPIDefinitions, namer)
	config.OpenAPIV3Config.Info.Title = "fieldplane"
	config.OpenAPIV3Config.Info.Version = version.Version
}

func (s *Server) subresources(settings Settings) Subresources {
	talos := s.Client.TalosV1alpha1()
	host := s.subresourceHost
	configurations := configuration.NewReader(talos, s.bundles, settings.DialMachine)
	return Subresources{
		Journal:   settings.Journal,
		Recorder:  recording.Logged{Logger: klog.Background(), Journal: settings.Journal},
		Catalogue: channels.NewReader(host, s.Client.PhysicalV1alpha1(), s.index.Index, settings.Probes),
		Runtimes:  runtimeclient.NewRuntimes(host, settings.Runtimes),
		Issuer:    &access.Issuer{Client: talos, Bundles: s.bundles, Events: host, EventSource: EventSource, Clock: settings.Clock},
		Planner:   &s.inspector,
		Machines: talosregistry.MachineDependencies{
			Configurations: configurations,
			Reviewer:       configurations,
			Operations:     &s.inspector,
			Events:         host,
			EventSource:    EventSource,
		},
	}
}

// connectHost creates the clients and the informers for the host cluster.
func (s *Server) connectHost(settings Settings, config *genericapiserver.RecommendedConfig) error {
	client, err := kubernetes.NewForConfig(settings.Host)
	if err != nil {
		return fmt.Errorf("client for the host cluster: %w", err)
	}
	if s.subresourceHost, err = typedcorev1.NewForConfig(settings.Host); err != nil {
		return fmt.Errorf("client for subresources: %w", err)
	}
	config.ClientConfig = settings.Host
	config.SharedInformerFactory = kubeinformers.NewSharedInformerFactory(client, 0)
	if s.bundles, err = bundle.NewStore(client.CoreV1(), settings.Namespace); err != nil {
		return err
	}
	s.HostClient = client
	s.HostInformers = config.SharedInformerFactory
	s.namespaces = s.HostInformers.Core().V1().Namespaces().Lister()
	if slices.Contains(settings.Recommended.Admission.DisablePlugins, mutatingadmissionpolicy.PluginName) {
		return nil
	}
	policies, err := dynamic.NewForConfig(settings.Host)
	if err != nil {
		return fmt.Errorf("client for admission policies: %w", err)
	}
	return addMutatingPolicyInformers(s.HostInformers, client.DiscoveryClient, policies)
}
