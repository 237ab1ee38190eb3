package controllers

import (
	"math/rand/v2"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/types"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/alarm"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/failurestatus"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/nodeusage"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/activeunits"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/controlmodule"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/devicescan"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/heartbeat"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/iomodule"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/controllers/storebackup"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/discovery"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/etcdbackup"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/machineconfiguration"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/nodebinding"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/taloscluster"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// This file builds each controller from the Dependencies, and connects the controllers with each other.

// shared has the caches and topics that several controllers use. An arrow leads from the controller that writes to the one that reads.
type shared struct {
	Dependencies
	probes, runtimes hostpods.Dependencies
	alarms           caches.Alarms
	units            caches.Units
	controlModules   caches.ControlModules
	modules          caches.IOModules
	profiles         caches.DeviceProfiles
	controllers      caches.Controllers
	nodes            caches.Nodes

	tracker       *failure.Tracker
	rollout       *hostpods.Rollout      // networkprobe and unitruntime share its slots
	probeProblems networkprobe.Problems  // networkprobe → iomodule
	backupProblem atomic.Pointer[string] // storebackup → alarm

	probeCertificateErrors   work.Topic[string]               // iomodule → networkprobe
	runtimeCertificateErrors work.Topic[string]               // runtimelink → unitruntime
	unstoredChanges          work.Topic[types.NamespacedName] // iomodule → unit
	outageChanges            work.Topic[types.NamespacedName] // taloscluster → unit
	contactChanges           work.Topic[types.NamespacedName] // runtimelink → unit
}

// wiring adds the controllers that others call. The first two have the connections to the pods.
type wiring struct {
	*shared
	ioModule    *iomodule.Controller
	runtimeLink *runtimelink.Controller
	unit        *unit.Controller
}

func newWiring(d Dependencies, tracker *failure.Tracker) *wiring {
	plant := d.Informers.Physical().V1alpha1()
	s := &shared{
		Dependencies:   d,
		alarms:         caches.Of(plant.Alarms()),
		units:          caches.Of(plant.Units()),
		controlModules: caches.Of(plant.ControlModules()),
		modules:        caches.Of(plant.IOModules()),
		profiles:       caches.Of(plant.DeviceProfiles()),
		controllers:    caches.Of(plant.Controllers()),
		nodes:          caches.Of(d.HostInformers.Core().V1().Nodes()),
		tracker:        tracker,
		rollout:        hostpods.NewRollout(d.Clock),
	}
	s.probes = s.program(d.Pods.ProbeImage, d.ProbeInformers.Core().V1())
	s.runtimes = s.program(d.Pods.RuntimeImage, d.RuntimeInformers.Core().V1())
	w := &wiring{shared: s, ioModule: newIOModule(s)}
	w.runtimeLink = newRuntimeLink(s, func() bool { return w.unit.UrgentWaits() })
	w.unit = newUnit(w)
	return w
}

// program returns the dependencies of a controller that runs pods with this image.
func (s *shared) program(image string, own coreinformers.Interface) hostpods.Dependencies {
	return hostpods.Dependencies{
		Image: image, Template: s.Pods.Template, EnsureCertificate: s.Pods.EnsureSecrets, Installation: s.Installation,
		Host: s.Host, Pods: caches.Of(own.Pods()), ConfigMaps: caches.Of(own.ConfigMaps()),
		Nodes: s.nodes, Namespaces: caches.Of(s.HostInformers.Core().V1().Namespaces()),
		Modules: s.modules, Profiles: s.profiles, Clock: s.Clock,
		PriorityClass: func() string {
			return hostpods.PriorityClass(s.Pods.PriorityClass, append(s.probes.Pods.All(), s.runtimes.Pods.All()...))
		},
	}
}

func newIOModule(s *shared) *iomodule.Controller {
	return iomodule.New(iomodule.Options{
		Client: s.Client.PhysicalV1alpha1(), Recorder: s.Recorder, Clock: s.Clock,
		Modules: s.modules, Controllers: s.controllers,
		Pods: s.probes.Pods, ConfigMaps: s.probes.ConfigMaps, Nodes: s.nodes,
		Follow:          iomodule.FollowProbes(s.Pods.Credentials, s.Pods.Dial, s.Clock),
		CanHold:         unit.CanHold(s.Index, s.units),
		Problems:        &s.probeProblems,
		Untrusted:       s.probeCertificateErrors.Publish,
		UnstoredChanged: s.unstoredChanges.Publish,
	})
}

func newRuntimeLink(s *shared, urgentWaits func() bool) *runtimelink.Controller {
	return runtimelink.New(runtimelink.Options{
		Pods: s.runtimes.Pods, Units: s.units, Journal: s.Journal, Clock: s.Clock,
		Connect:      runtimelink.ConnectRuntimes(s.Pods.Credentials, s.Pods.Dial, s.Clock),
		Untrusted:    s.runtimeCertificateErrors.Publish,
		Changed:      s.contactChanges.Publish,
		ProbeAddress: runtimelink.ProbeAddresses(s.probes.Modules, s.probes.Pods),
		StoredAlarms: runtimelink.StoredAlarms(s.alarms, s.Index.ModulesOf),
		UrgentWaits:  urgentWaits,
	})
}

func newNetworkProbe(w *wiring) Controller {
	return networkprobe.New(networkprobe.Options{
		Dependencies: w.probes, Controllers: w.controllers, Recorder: w.Recorder,
		UnresponsiveFor:   w.ioModule.UnresponsiveFor,
		Rollout:           w.rollout,
		PlanMove:          newPlant(w.Dependencies).PlanMove,
		Problems:          &w.probeProblems,
		CertificateErrors: &w.probeCertificateErrors,
	})
}

func newUnitRuntime(w *wiring) Controller {
	return unitruntime.New(unitruntime.Options{
		Dependencies: w.runtimes, Client: w.Client.PhysicalV1alpha1(), Recorder: w.Recorder,
		Units: w.units, Index: w.Index, ProbePods: w.probes.Pods,
		Budgets:           caches.Of(w.RuntimeInformers.Policy().V1().PodDisruptionBudgets()),
		End:               w.runtimeLink.End,
		Failover:          w.unit.Failover,
		Rollout:           w.rollout,
		CertificateErrors: &w.runtimeCertificateErrors,
	})
}

func newUnit(w *wiring) *unit.Controller {
	clusters := caches.Of(w.Informers.Talos().V1alpha1().TalosClusters())
	return unit.New(unit.Options{
		Client: w.Client.PhysicalV1alpha1(), Recorder: w.Recorder, Clock: w.Clock, Wall: w.Clock.Now,
		Units: w.units, ControlModules: w.controlModules, Modules: w.modules, Profiles: w.profiles, Index: w.Index,
		NewEpisode: w.NewID, Metrics: w.HoldMetrics, Tracker: w.tracker,
		Runtimes:        w.runtimeLink,
		Evidence:        w.ioModule,
		ContactChanges:  &w.contactChanges,
		UnstoredChanges: &w.unstoredChanges,
		Outages:         nodeusage.Outages{Plant: newPlant(w.Dependencies), Client: w.Client.TalosV1alpha1(), Clusters: clusters},
		OutageChanges:   &w.outageChanges,
	})
}

func newAlarm(w *wiring) Controller {
	talos := w.talos()
	return alarm.New(alarm.Options{
		Client: w.Client.PhysicalV1alpha1(), Recorder: w.Recorder, Clock: w.Clock, NewID: w.NewID, Namespace: w.Namespace,
		Alarms: w.alarms, Units: w.units, Modules: w.modules, Index: w.Index,
		Controllers: w.controllers, Clusters: talos.Clusters, Machines: talos.Machines,
		Dismiss:        w.runtimeLink.DismissAlarms,
		Contacts:       w.runtimeLink.Contacts,
		ContactChanges: &w.contactChanges,
		UrgentWaits:    w.unit.UrgentWaits,
		Problems:       append([]func() []isa18.Problem{w.backupProblems}, w.Problems...),
	})
}

func (s *shared) backupProblems() []isa18.Problem {
	problem := ptr.Deref(s.backupProblem.Load(), "")
	if problem == "" {
		return nil
	}
	return []isa18.Problem{{
		Reason: isa18.ReasonStoreBackupFailed, Priority: v1alpha1.AlarmLow, Summary: "The last backup of fieldplane has failed",
		Instruction: "Check the target of the backups.", Details: problem,
	}}
}

func newControlModule(w *wiring) Controller {
	return controlmodule.New(controlmodule.Options{
		Client: w.Client.PhysicalV1alpha1(), Clock: w.Clock,
		Units: w.units, ControlModules: w.controlModules, Index: w.Index,
	})
}

func newDeviceScan(w *wiring) Controller {
	return devicescan.New(devicescan.Options{
		Dependencies: w.probes, Client: w.Client.PhysicalV1alpha1(),
		Scans: caches.Of(w.Informers.Physical().V1alpha1().DeviceScans()),
		Query: devicescan.QueryPods(w.Pods.Credentials, w.Pods.Dial, w.Clock),
	})
}

func newHeartbeat(w *wiring) Controller {
	return heartbeat.New(heartbeat.Options{
		Client: w.Client.PhysicalV1alpha1(), Controllers: w.controllers, Clock: w.Clock, Random: rand.Float64,
	})
}

func newActiveUnits(w *wiring) Controller {
	return activeunits.New(activeunits.Options{
		ConfigMaps: w.Host.CoreV1().ConfigMaps(w.Namespace), Units: w.units, Installation: w.Installation, Clock: w.Clock,
	})
}

func newStoreBackup(w *wiring) Controller {
	return storebackup.New(storebackup.Options{
		Settings: w.Backups.Store, Volume: w.Backups.Volume,
		Secrets: w.Host.CoreV1().Secrets(w.Namespace), ConfigMaps: w.Host.CoreV1().ConfigMaps(w.Namespace),
		Installation: w.Installation, Metrics: w.BackupMetrics, Recorder: w.Recorder, Clock: w.Clock,
		Report: func(problem string) { w.backupProblem.Store(&problem) },
	})
}

func newFailureStatus(w *wiring) Controller {
	return failurestatus.New(failurestatus.Options{
		Client: w.Client, Informers: w.Informers, Tracker: w.tracker, Clock: w.Clock,
	})
}

// talos returns the dependencies of the controllers of Talos clusters.
func (s *shared) talos() fleet.Dependencies {
	informers := s.Informers.Talos().V1alpha1()
	return fleet.Dependencies{
		Client: s.Client, Recorder: s.Recorder, Clock: s.Clock,
		Clusters: caches.Of(informers.TalosClusters()), Machines: caches.Of(informers.TalosMachines()),
	}
}

func newDiscovery(w *wiring) Controller {
	return discovery.New(discovery.Options{Dependencies: w.talos(), Dial: maintenance.Dial})
}

func newMachineConfiguration(w *wiring) Controller {
	return machineconfiguration.New(machineconfiguration.Options{
		Dependencies: w.talos(), Bundles: w.Bundles, Dial: maintenance.Dial, DialConfigured: machine.Dial,
	})
}

func newTalosCluster(w *wiring) Controller { return taloscluster.New(w.clusterOptions()) }

// Inspector reports what the controllers would do with a cluster or a machine.
type Inspector = taloscluster.Inspector

// NewInspector returns an Inspector. It needs no controller, so it works on every replica. The caller starts the informers.
func NewInspector(d Dependencies) *Inspector {
	return taloscluster.NewInspector((&shared{Dependencies: d}).clusterOptions())
}

func (s *shared) clusterOptions() taloscluster.Options {
	return taloscluster.Options{
		Dependencies: s.talos(), Bundles: s.Bundles, Dial: machine.Dial, NewID: s.NewID,
		Host: s.Host, HostNodes: caches.Of(s.HostInformers.Core().V1().Nodes()), Namespace: s.Namespace,
		Plant: newPlant(s.Dependencies), OutageChanged: s.outageChanges.Publish,
	}
}

func newEtcdBackup(w *wiring) Controller {
	return etcdbackup.New(etcdbackup.Options{Dependencies: w.talos(), Bundles: w.Bundles, Dial: machine.Dial, Volume: w.Backups.Volume})
}

func newNodeBinding(w *wiring) Controller {
	return nodebinding.New(nodebinding.Options{
		Client: w.Client, Clock: w.Clock,
		Machines: w.talos().Machines, Controllers: w.controllers, Nodes: w.nodes,
	})
}
