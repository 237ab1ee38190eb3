package fast

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/registry/rest"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/deleteguard"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/permissionrules"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/referencerules"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/unitguard"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/controllers/alarm"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	"github.com/fieldplane/fieldplane/pkg/registry/recording"
	talosregistry "github.com/fieldplane/fieldplane/pkg/registry/talos"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const serverUser = "system:apiserver"

// server is one run of fieldplane-apiserver. Its parts are connected as in pkg/apiserver.
type server struct {
	*process
	cluster       *Cluster
	api           *api
	client        versioned.Interface
	informers     informers.SharedInformerFactory
	index         *sharedindex.Index
	hostInformers kubeinformers.SharedInformerFactory
	certificate   *authority.ControllerClient
	journal       *journal.Journal
	// flushes is true while a server that has ended may still store its records.
	flushes        atomic.Bool
	journalStopped chan struct{}
}

func (c *Cluster) startServer() {
	s := &server{process: newProcess(c.ctx, &c.network), cluster: c}
	s.client = newClient(transport{user: serverUser, api: func() *api {
		s.awaitThaw()
		return s.api
	}})
	s.informers = informers.NewSharedInformerFactory(s.client, 0)
	s.index = must(sharedindex.New(s.informers))
	s.hostInformers = kubeinformers.NewSharedInformerFactory(c.host, 0)
	s.certificate = authority.NewControllerClient(c.authority, clock.RealClock{})
	s.startJournal()
	s.api = &api{
		process:   s.process,
		scheme:    c.scheme,
		codec:     serializer.NewCodecFactory(c.scheme).LegacyCodec(v1alpha1.SchemeGroupVersion, talos.SchemeGroupVersion),
		storage:   s.registry(),
		admission: s.admission(),
	}
	supervisors := s.supervisors()
	s.informers.Start(s.ctx.Done())
	s.hostInformers.Start(s.ctx.Done())
	s.processRestore()
	for name, controller := range supervisors {
		c.running.Go(func() {
			if err := controller.Run(s.ctx); s.ctx.Err() == nil {
				c.t.Errorf("controller %s ended: %v", name, err)
			}
		})
	}
	c.server.Store(s)
}

func (s *server) registry() map[string]rest.Storage {
	c := s.cluster
	now := clock.RealClock{}
	runtimes := runtimeclient.NewRuntimes(c.host.CoreV1(), runtimeclient.DialRuntimes(s.certificate, s.dial, now))
	recorder := recording.Logged{Journal: s.journal}
	stores := &recording.Stores{
		RESTOptionsGetter: c.store, Journal: recorder, Index: s.index.Index, Clock: now,
		IsServer: request.NewServerIdentity(serverUser).Is,
	}
	group := object.NewGroup(c.scheme, stores, now)
	return must(group.Served, errors.Join(
		physicalregistry.InstallControllers(group),
		physicalregistry.InstallIOModules(group, nil),
		physicalregistry.InstallControlModules(group),
		physicalregistry.InstallDeviceProfiles(group),
		physicalregistry.InstallUnits(group, physicalregistry.PlantOf(group), runtimes, recorder),
		physicalregistry.InstallJournalRecords(group, s.journal),
		// START reads the operations of machines.
		talosregistry.InstallClusters(group, nil, nil, nil),
		physicalregistry.InstallAlarms(group),
		// Machines are a source of alarms.
		talosregistry.InstallMachines(group, talosregistry.MachineDependencies{}),
	))
}

func (s *server) admission() admission.Interface {
	identity := request.NewServerIdentity(serverUser)
	namespaces := lookup.NewNamespaces(s.cluster.host.CoreV1().Namespaces(), s.hostInformers.Core().V1().Namespaces().Informer())
	return admission.NewChainHandler(
		referencerules.New(s.client, s.index),
		permissionrules.New(allButEditor{}, identity, namespaces),
		deleteguard.New(s.client, namespaces),
		unitguard.New(unitguard.Dependencies{
			Client: s.client, Informers: s.informers, Index: s.index, Authorizer: allButEditor{}, Server: identity, Namespaces: namespaces,
			PendingRestore: func(context.Context) (string, error) { return "", nil },
		}),
	)
}

// allButEditor grants the additional permissions that admission plugins ask for. All users may watch tags.
type allButEditor struct{}

func (allButEditor) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if name := history.User(a.GetUser().GetName()); name == history.Administrator || name == history.Tool || a.GetVerb() == "watch" {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionDeny, "", nil
}

func (s *server) supervisors() map[string]controllers.Controller {
	metrics := prometheus.NewRegistry()
	return controllers.NewNamed(controllers.Dependencies{
		Client:           s.client,
		Informers:        s.informers,
		Index:            s.index,
		Host:             s.cluster.host,
		HostInformers:    s.hostInformers,
		ProbeInformers:   s.hostInformers,
		RuntimeInformers: s.hostInformers,
		Installation:     func(context.Context) (string, error) { return "robustness", nil },
		Pods: controllers.PodSettings{
			ProbeImage:    fmt.Sprint("io-probe:", s.cluster.release.Load()),
			RuntimeImage:  fmt.Sprint("unit-runtime:", s.cluster.release.Load()),
			EnsureSecrets: func(context.Context, string) error { return nil },
			Credentials:   s.certificate,
			Dial:          s.dial,
		},
		Journal:     s.journal,
		Recorder:    &record.FakeRecorder{},
		HoldMetrics: unit.NewMetrics(metrics),
		Clock:       processClock{process: s.process},
		NewID:       s.cluster.ids.next,
	}, failure.NewTracker(failure.NewMetrics(metrics), controllers.Names(controllers.Supervisor)...), alarm.Name)
}
