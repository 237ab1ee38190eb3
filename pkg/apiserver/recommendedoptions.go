package apiserver

import (
	"errors"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	fieldplaneadmission "github.com/fieldplane/fieldplane/pkg/admission"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/namespacebudget"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// applyRecommended applies the RecommendedOptions of k8s.io/apiserver, and adds fieldplane's admission plugins. It replaces three parts:
//   - The storage factory, because that of the library ignores the media type.
//   - The authorizer, because that of the library has a rate limit for all users together.
//   - The client of the host cluster (CoreAPI), because that of the library sends only 5 requests per second. The caller has already set
//     another client in config.
func applyRecommended(settings Settings, config *genericapiserver.RecommendedConfig,
	scheme *runtime.Scheme, codecs serializer.CodecFactory, server *Server,
) error {
	if err := applyStorage(settings, config, scheme, codecs); err != nil {
		return err
	}
	identity := request.NewServerIdentity(settings.ServiceAccountUser, LoopbackUser)
	server.budget = namespacebudget.New(identity, settings.Memory, settings.Clock.Now)

	cached, uncached, err := newHostAuthorizers(settings)
	if err != nil {
		return err
	}
	if err := applyOtherOptions(settings, config, identity, cached); err != nil {
		return err
	}
	if err := server.connectLoopback(config.LoopbackClientConfig); err != nil {
		return err
	}
	namespaces := lookup.NewNamespaces(server.HostClient.CoreV1().Namespaces(), server.HostInformers.Core().V1().Namespaces().Informer())
	config.AdmissionControl = withOwnPlugins(fieldplaneadmission.Dependencies{
		Client:           server.Client,
		Informers:        server.Informers,
		Index:            server.index,
		Authorizer:       uncached,
		Server:           identity,
		Namespaces:       namespaces,
		ClusterSecrets:   server.bundles,
		Planner:          &server.inspector,
		Budget:           server.budget,
		LoopbackMachines: settings.LoopbackMachines,
		PendingRestore:   server.marks.pending,
	}, config.AdmissionControl)
	// Mark the commands that the kube-apiserver has already authorized, so that they need no second access review.
	config.Authentication.Authenticator = markProxiedUsers(config.Authentication.Authenticator,
		config.Authentication.RequestHeaderConfig)
	// Wrap the CAs of client certificates, so that LoadAuthorities can load them before the server listens.
	if source := config.SecureServing.ClientCA; source != nil {
		server.authorities = newAuthorities(source, authorityKeys(settings.Recommended.Authentication))
		config.SecureServing.ClientCA = server.authorities
	}
	return nil
}

// applyStorage applies the options of etcd with fieldplane's storage factory.
func applyStorage(settings Settings, config *genericapiserver.RecommendedConfig,
	scheme *runtime.Scheme, codecs serializer.CodecFactory,
) error {
	etcd := settings.Recommended.Etcd
	storage := etcd.StorageConfig
	storage.StorageObjectCountTracker = config.StorageObjectCountTracker
	factory := NewStorageFactory(storage, etcd.DefaultStorageMediaType, scheme, codecs)
	if err := etcd.ApplyWithStorageFactoryTo(factory, &config.Config); err != nil {
		return fmt.Errorf("storage: %w", err)
	}
	return nil
}

// newHostAuthorizers returns two authorizers that ask the host cluster. The cached one authorizes requests. The uncached one is for the
// admission plugins, where a revoked permission takes effect immediately.
func newHostAuthorizers(settings Settings) (cached, uncached authorizer.Authorizer, err error) {
	reviewConfig := rest.CopyConfig(settings.Host)
	reviewConfig.QPS = -1 // No rate limit.
	reviewConfig.Timeout = settings.Recommended.Authorization.ClientTimeout
	reviews, err := kubernetes.NewForConfig(reviewConfig)
	if err != nil {
		return nil, nil, fmt.Errorf("client for access reviews: %w", err)
	}
	cached, err = NewAuthorizer(settings.Recommended.Authorization, reviews.AuthorizationV1())
	if err != nil {
		return nil, nil, err
	}
	uncached, err = NewUncachedAuthorizer(settings.Recommended.Authorization, reviews.AuthorizationV1())
	if err != nil {
		return nil, nil, err
	}
	return cached, uncached, nil
}

// applyOtherOptions lets the library apply the options that fieldplane does not replace, and installs the authorizer.
func applyOtherOptions(settings Settings, config *genericapiserver.RecommendedConfig,
	identity request.ServerIdentity, hostAuthorizer authorizer.Authorizer,
) error {
	// Remove the three replaced parts from a copy of the options, so that ApplyTo skips them.
	others := *settings.Recommended
	others.Etcd = nil
	others.Authorization = nil
	others.CoreAPI = nil
	others.FeatureGate = config.FeatureGate
	// Let safety-relevant requests, such as HOLD, bypass the Kubernetes admission plugins, so that no webhook or policy of the host cluster
	// can block them.
	plugins := *others.Admission
	plugins.Decorators = append(slices.Clone(plugins.Decorators), fieldplaneadmission.ExemptSafety(identity))
	others.Admission = &plugins
	others.SecureServing.ServerCert.GeneratedCert = settings.Serving
	// Without authorization options, ApplyTo sets an authorizer that allows all requests. Replace it in this callback, which ApplyTo
	// calls before anything uses the authorizer. Refuse to start if the callback was not called.
	authorizerInstalled := false
	others.ExtraAdmissionInitializers = func(config *genericapiserver.RecommendedConfig) ([]admission.PluginInitializer, error) {
		config.Authorization.Authorizer = hostAuthorizer
		authorizerInstalled = true
		return []admission.PluginInitializer{objectCountQuotas{}}, nil
	}
	if err := others.ApplyTo(config); err != nil {
		return err
	}
	if !authorizerInstalled {
		return errors.New("the server would run without its authorizer")
	}
	return nil
}
