package apiserver

import (
	"context"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	genericapiserver "k8s.io/apiserver/pkg/server"
	kubeinformers "k8s.io/client-go/informers"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit"
	"github.com/fieldplane/fieldplane/pkg/controllers/restored"
	"github.com/fieldplane/fieldplane/pkg/controllers/storebackup"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// EventSource is the source component of fieldplane's Events.
const EventSource = "fieldplane"

// restartPause is the delay before all controllers restart after one fails.
const restartPause = time.Second

// ControllerSettings are the dependencies and options of the controllers.
type ControllerSettings struct {
	// Authority signs the certificates of the probes and of the controllers.
	Authority *authority.Authority
	// Namespace is the server's own namespace. It contains the secrets bundles and the Lease.
	Namespace string
	// ProbeImage and RuntimeImage are the images of io-probe and unit-runtime.
	ProbeImage, RuntimeImage string
	// PodTemplate has the administrator's settings for their pods.
	PodTemplate corev1.PodTemplateSpec
	// PodPriorityClass is their class, unless PodTemplate has one.
	PodPriorityClass string
	// Backups has the volume for backups, and defines those of the store.
	Backups controllers.BackupSettings
	// StoreAlarms is nil with an external etcd.
	StoreAlarms *StoreAlarms
	// Controllers selects the controllers that run.
	Controllers ControllerSelection
	// Elect enables leader election between replicas. The embedded store does not need
	// it, because only one server can lock its data directory.
	Elect bool
	// Identity is this replica's name in the Lease.
	Identity string
	// Installation prevents the controllers from running on a store that does not belong to the host cluster.
	Installation *Installation
	Clock        clock.WithTicker
	// Metrics takes the metrics of the plant.
	Metrics prometheus.Registerer
}

// DialProbe opens a connection to a probe or runtime pod. The timeout is short, because the pods are in the same cluster.
func DialProbe(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, network, address)
}

// AddControllers makes the server run the controllers. They start after the server
// begins to serve, and stop before it drains requests.
func (s *Server) AddControllers(settings ControllerSettings) error {
	broadcaster := record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{
		// Raise the limits for similar Events. One discovery sweep can find many machines with an incomplete identity, and each needs its
		// own Event.
		BurstSize: 100, MaxEvents: 100,
	}))
	recorder := broadcaster.NewRecorder(NewScheme(), corev1.EventSource{Component: EventSource})

	deps := s.controllerDependencies(settings, recorder)
	// Register the informers now, because a factory starts only those that were requested before its start.
	deps.RequestInformers()
	// Count the ConfigMaps of probes and runtimes in the budget of their namespace. They contain copies of profiles, so they can be much
	// larger than the objects that users have stored.
	for _, factory := range []kubeinformers.SharedInformerFactory{deps.ProbeInformers, deps.RuntimeInformers} {
		if _, err := factory.Core().V1().ConfigMaps().Informer().AddEventHandler(s.budget); err != nil {
			return err
		}
	}
	// Complete the subresources that need the dependencies of the controllers, such as talosclusters/upgradeplan.
	s.inspector.Inspector = controllers.NewInspector(deps)

	lead, err := s.newLeaderTask(settings, deps, recorder)
	if err != nil {
		return err
	}

	// Stop the controllers with a channel of their own. They must stop before requests drain, and the context of the hook ends later.
	running := controllerRun{stop: make(chan struct{})}
	if err := s.Generic.AddPostStartHook("start-fieldplane-controllers", func(hook genericapiserver.PostStartHookContext) error {
		broadcaster.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: s.HostClient.CoreV1().Events("")})
		// The controllers start after these steps:
		//  1. Installation.Run waits until the store is known to belong to this host cluster.
		//  2. Claim takes over the pods of a lost installation, if this one replaces it.
		//  3. lead wins the election if there is one, and cleans up after a restore from a snapshot.
		running.start(hook.Context, func(ctx context.Context) {
			settings.Installation.Run(ctx, func(ctx context.Context) {
				// Label the pods of replaced installations before the informers start. The informers see only objects with this
				// installation's id, and the leader would create any pod again that they do not show.
				if !retryUntilDone(ctx, settings.Installation.Claim, settings.Clock) {
					return
				}
				deps.ProbeInformers.Start(hook.Done())
				deps.RuntimeInformers.Start(hook.Done())
				lead(ctx)
			})
		})
		return nil
	}); err != nil {
		return err
	}
	return s.Generic.AddPreShutdownHook("stop-fieldplane-controllers", func() error {
		running.stopAndWait()
		broadcaster.Shutdown()
		klog.InfoS("Controllers stopped")
		return nil
	})
}

// newLeaderTask registers the metrics of the controllers, and returns a function that runs the controllers until its context ends. With
// leader election, that function runs them only while this replica holds the Lease.
func (s *Server) newLeaderTask(
	settings ControllerSettings, deps controllers.Dependencies, recorder record.EventRecorder,
) (func(context.Context), error) {
	plant := newPlantMetrics(s.Informers, settings.Clock.Now)
	settings.Metrics.MustRegister(plant)
	failures := failure.NewMetrics(settings.Metrics)

	// A function creates the controllers, because runControllers needs a new set after each failure.
	newControllers := func() map[string]controllers.Controller {
		tracker := failure.NewTracker(failures, controllers.Names(controllers.Supervisor)...)
		return settings.Controllers.apply(tracker, controllers.New(deps, tracker, controllers.Optional, controllers.Mandatory))
	}
	afterRestore := restored.New(restored.Options{
		Client: s.Client, Marks: s.marks, Recorder: recorder,
		Clock: settings.Clock, NewID: deps.NewID,
	})
	// If the store was restored from a snapshot, its objects describe the plant as it was in the past. Process the restore first, so that
	// no controller acts on these outdated states.
	lead := func(ctx context.Context) {
		if retryUntilDone(ctx, afterRestore.Process, settings.Clock) {
			plant.running.Store(true)
			defer plant.running.Store(false)
			defer failures.Reset()
			runControllers(ctx, newControllers)
		}
	}
	if !settings.Elect {
		return lead, nil
	}
	election, err := newElection(s.HostClient, settings.Namespace, settings.Identity)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) { election.run(ctx, lead) }, nil
}

func (s *Server) controllerDependencies(settings ControllerSettings, recorder record.EventRecorder) controllers.Dependencies {
	ownObjects := func(label string) kubeinformers.SharedInformerFactory {
		selection := kubeinformers.WithTweakListOptions(settings.Installation.selectOwn(label))
		return kubeinformers.NewSharedInformerFactoryWithOptions(s.HostClient, 0, selection)
	}
	pull := pullSecrets{secrets: s.HostClient.CoreV1(), namespace: settings.Namespace, names: settings.PodTemplate.Spec.ImagePullSecrets}
	ensureSecrets := func(ctx context.Context, namespace string) error {
		// Only log a failure, because a pod can start without the pull secret if its node has the image.
		if err := pull.ensure(ctx, namespace); err != nil {
			klog.FromContext(ctx).Error(err, "Nodes may not be able to pull the images of probes and runtimes", "namespace", namespace)
		}
		return pki.EnsureNamespaceCertificate(ctx, s.HostClient.CoreV1(), settings.Authority, settings.Clock, namespace)
	}
	return controllers.Dependencies{
		Client:           s.Client,
		Informers:        s.Informers,
		Index:            s.index,
		Host:             s.HostClient,
		HostInformers:    s.HostInformers,
		ProbeInformers:   ownObjects(podspec.KindLabel),
		RuntimeInformers: ownObjects(podspec.RuntimeLabel),
		Namespace:        settings.Namespace,
		Installation:     settings.Installation.ID,
		Pods: controllers.PodSettings{
			ProbeImage:    settings.ProbeImage,
			RuntimeImage:  settings.RuntimeImage,
			Template:      settings.PodTemplate,
			PriorityClass: settings.PodPriorityClass,
			EnsureSecrets: ensureSecrets,
			Credentials:   authority.NewControllerClient(settings.Authority, settings.Clock),
			Dial:          DialProbe,
		},
		Journal:       s.journal,
		Bundles:       s.bundles,
		Recorder:      recorder,
		Backups:       settings.Backups,
		BackupMetrics: storebackup.NewMetrics(settings.Metrics),
		Problems: []func() []isa18.Problem{
			func() []isa18.Problem {
				return journalProblems(s.journal.Health(), s.sites(), s.journal.BusyNamespaces(), settings.Clock.Now())
			},
			func() []isa18.Problem { return settings.StoreAlarms.problems(s.sites()) },
			s.budget.Problems,
		},
		HoldMetrics: unit.NewMetrics(settings.Metrics),
		Clock:       settings.Clock,
		NewID:       func() string { return string(uuid.NewUUID()) },
	}
}
