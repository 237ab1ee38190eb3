package fast

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints"
	"k8s.io/apiserver/pkg/endpoints/filters"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	genericapiserver "k8s.io/apiserver/pkg/server"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	restclient "k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/install"
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/applyconfiguration"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	fieldplaneadmission "github.com/fieldplane/fieldplane/pkg/admission"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/namespacebudget"
	admissionrequest "github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/discovery"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/machineconfiguration"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/taloscluster"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	talosregistry "github.com/fieldplane/fieldplane/pkg/registry/talos"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/configuration"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

const (
	siteNamespace   = "site-a"
	serverNamespace = "fieldplane-system"
	clusterName     = "plant"

	// The approver and the GitOps tool have the verb approve. The editor and the installer have not, but the installer may write the
	// endpoint subresource.
	approver  = "approver"
	gitOps    = "gitops"
	editor    = "editor"
	installer = "installer"
)

var secretsBundle = sync.OnceValues(rendertest.GenerateBundle)

// machineServer is fieldplane-apiserver with only the controllers of machines. Its writes pass the handlers of the generic API server,
// because dry runs, warnings and server-side apply need them.
type machineServer struct {
	reads  *api
	writes http.Handler
	// replaced is the stored object that the last request of a user has found in admission.
	replaced runtime.Object
}

func startMachineServer(t *testing.T, machines *rack) *machineServer {
	ctx := t.Context()
	scheme := runtime.NewScheme()
	install.Install(scheme)
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	scheme.AddUnversionedTypes(metav1.Unversioned, &metav1.Status{})
	codecs := serializer.NewCodecFactory(scheme)
	versions := schema.GroupVersions{v1alpha1.SchemeGroupVersion, talos.SchemeGroupVersion}
	proto := protobuf.NewSerializer(scheme, scheme)
	store := newStore(codecs.CodecForVersions(proto, proto, versions, runtime.InternalGroupVersioner))
	now := clock.RealClock{}

	host := newHost()
	check(host.Tracker().Add(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: siteNamespace}}))
	check(host.Tracker().Add(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: serverNamespace, Name: clusterName,
			Labels: map[string]string{bundle.ClusterLabel: siteNamespace + "." + clusterName},
		},
		Data: map[string][]byte{bundle.Key: must(secretsBundle())},
	}))
	bundles := must(bundle.NewStore(host.CoreV1(), serverNamespace))
	hostInformers := kubeinformers.NewSharedInformerFactory(host, 0)

	s := &machineServer{}
	client := s.client(serverUser)
	factory := informers.NewSharedInformerFactory(client, 0)
	shared := fleet.Dependencies{
		Client: client, Recorder: &record.FakeRecorder{}, Clock: now,
		Clusters: caches.Of(factory.Talos().V1alpha1().TalosClusters()), Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
	}
	options := taloscluster.Options{
		Dependencies: shared, Bundles: bundles, Dial: machines.dialConfigured, NewID: rand.Text,
		OutageChanged: func(types.NamespacedName) {},
		Host:          host, HostNodes: caches.Of(hostInformers.Core().V1().Nodes()), Namespace: serverNamespace,
		Connect: func(context.Context, *talos.TalosCluster, []*talos.TalosMachine, *secrets.Bundle, time.Time,
		) (kubernetes.Interface, error) {
			return machines.kubernetes, nil
		},
		KubernetesAPI: func(context.Context, *talos.TalosCluster, []*talos.TalosMachine, *secrets.Bundle, time.Time,
		) (*restclient.Config, error) {
			return nil, errors.New("the cluster has no manifests")
		},
	}
	setNoUnits(&options.Plant)

	group := object.NewGroup(scheme, store, now)
	reader := configuration.NewReader(client.TalosV1alpha1(), bundles, machines.dialConfigured)
	check(errors.Join(
		talosregistry.InstallClusters(group, nil, nil, nil),
		talosregistry.InstallMachines(group, talosregistry.MachineDependencies{
			Configurations: reader, Reviewer: reader, Operations: taloscluster.NewInspector(options), Events: host.CoreV1(),
		}),
	))
	identity := admissionrequest.NewServerIdentity(serverUser)
	memory := namespacebudget.Memory{Limit: 1 << 30, InUse: func() int64 { return 0 }}
	plugins := []admission.Interface{s}
	for _, plugin := range fieldplaneadmission.Plugins(fieldplaneadmission.Dependencies{
		Client: client, Informers: factory, Index: must(sharedindex.New(factory)), Authorizer: machineRoles{}, Server: identity,
		Namespaces:     lookup.NewNamespaces(host.CoreV1().Namespaces(), hostInformers.Core().V1().Namespaces().Informer()),
		ClusterSecrets: bundles,
		Budget:         namespacebudget.New(identity, memory, time.Now),
		PendingRestore: func(context.Context) (string, error) { return "", nil },
	}) {
		plugins = append(plugins, plugin.Validator)
	}
	s.writes = newHandler(scheme, group.Served, admission.NewChainHandler(plugins...))

	// The admission plugins have informers for these kinds.
	check(errors.Join(
		physicalregistry.InstallControllers(group),
		physicalregistry.InstallIOModules(group, nil),
		physicalregistry.InstallControlModules(group),
		physicalregistry.InstallDeviceProfiles(group),
		physicalregistry.InstallUnits(group, physicalregistry.PlantOf(group), nil, nil),
	))
	s.reads = &api{
		process: newProcess(ctx, &testnet.Network{}), scheme: scheme, codec: codecs.LegacyCodec(versions...), storage: group.Served,
	}

	var running sync.WaitGroup
	for _, controller := range []controllers.Controller{
		discovery.New(discovery.Options{Dependencies: shared, Dial: machines.dial}),
		machineconfiguration.New(machineconfiguration.Options{
			Dependencies: shared, Bundles: bundles, Dial: machines.dial, DialConfigured: machines.dialConfigured,
		}),
		taloscluster.New(options),
	} {
		running.Go(func() {
			if err := controller.Run(ctx); ctx.Err() == nil {
				t.Errorf("controller %T ended: %v", controller, err)
			}
		})
	}
	factory.Start(ctx.Done())
	hostInformers.Start(ctx.Done())
	t.Cleanup(func() {
		running.Wait()
		// Libraries have goroutines that end with a timer.
		time.Sleep(time.Hour)
	})
	return s
}

// newHandler serves the group of machines.
func newHandler(scheme *runtime.Scheme, storage map[string]rest.Storage, admit admission.Interface) http.Handler {
	codecs := serializer.NewCodecFactory(scheme)
	parser := &request.RequestInfoFactory{APIPrefixes: sets.NewString("apis")}
	handler := genericapiserver.NewAPIServerHandler("machines", codecs, func(handler http.Handler) http.Handler {
		return filters.WithAuditInit(filters.WithRequestInfo(filters.WithWarningRecorder(handler), parser))
	}, nil)
	group := endpoints.APIGroupVersion{
		Root: "/apis", GroupVersion: talos.SchemeGroupVersion, Storage: storage, Admit: admit, Authorizer: machineRoles{},
		Serializer: codecs, ParameterCodec: runtime.NewParameterCodec(scheme), TypeConverter: applyconfiguration.NewTypeConverter(scheme),
		Typer: scheme, Creater: scheme, Convertor: scheme, UnsafeConvertor: scheme, ConvertabilityChecker: scheme, Defaulter: scheme,
		Namer: meta.NewAccessor(), EquivalentResourceRegistry: runtime.NewEquivalentResourceRegistry(),
	}
	_, _, err := group.InstallREST(handler.GoRestfulContainer)
	check(err)
	return handler
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (s *machineServer) client(name string) versioned.Interface {
	config := &restclient.Config{Host: "http://fieldplane", QPS: -1, UserAgent: name, WarningHandler: restclient.NoWarnings{}}
	config.ContentType = runtime.ContentTypeJSON
	config.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodGet {
			return transport{user: name, api: func() *api { return s.reads }}.RoundTrip(r)
		}
		response := httptest.NewRecorder()
		s.writes.ServeHTTP(response, r.WithContext(request.WithUser(r.Context(), &user.DefaultInfo{Name: name})))
		return response.Result(), nil
	})
	return versioned.NewForConfigOrDie(config)
}

func (*machineServer) Handles(admission.Operation) bool { return true }

// Validate notes the object that a write replaces. A read before the write could miss a write of a controller.
func (s *machineServer) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetUserInfo().GetName() != serverUser {
		s.replaced = a.GetOldObject()
	}
	return nil
}

// machineRoles grants the permissions that admission plugins ask for.
type machineRoles struct{}

func (machineRoles) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	name := a.GetUser().GetName()
	if a.GetSubresource() == "" || name != editor && name != installer {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionDeny, "", nil
}

// noUnits is a plant without Units. Usage is a parameter, because that type is internal to the controllers.
type noUnits[Usage any] struct{}

func setNoUnits[Plant interface{ On(string) Usage }, Usage any](plant *Plant) {
	*plant = any(noUnits[Usage]{}).(Plant)
}

func (noUnits[Usage]) Synced() bool                                             { return true }
func (noUnits[Usage]) On(string) (none Usage)                                   { return none }
func (noUnits[Usage]) Active() []types.NamespacedName                           { return nil }
func (noUnits[Usage]) Settled(context.Context) (bool, error)                    { return true, nil }
func (noUnits[Usage]) Hold(context.Context, types.NamespacedName, string) error { return nil }
