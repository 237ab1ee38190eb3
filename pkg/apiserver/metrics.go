package apiserver

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	physicallisters "github.com/fieldplane/fieldplane/generated/listers/physical/v1alpha1"
	taloslisters "github.com/fieldplane/fieldplane/generated/listers/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/etcdbackup"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// maxReasons limits the series of fieldplane_modules in each namespace. The label "reason" comes from io-probe pods, so a compromised pod
// could otherwise create any number of series.
const maxReasons = 32

// otherReasons replaces the reasons beyond maxReasons.
const otherReasons = "Other"

// plantMetrics counts the objects in the informers' caches. Only the replica that runs the controllers does so. Otherwise sums over all
// replicas would count each object several times.
type plantMetrics struct {
	clusters taloslisters.TalosClusterLister
	machines taloslisters.TalosMachineLister
	modules  physicallisters.IOModuleLister
	units    physicallisters.UnitLister
	alarms   physicallisters.AlarmLister
	synced   []cache.InformerSynced
	now      func() time.Time

	// running is true while this replica runs the controllers.
	running atomic.Bool

	controllersRunning                               *prometheus.Desc
	machinesByPhase, machinesAwaitingApproval        *prometheus.Desc
	machineNotReady, machineOutOfSync                *prometheus.Desc
	sweptAddresses, sweptMachines, sweptUnregistered *prometheus.Desc
	lastBackup, backupDue                            *prometheus.Desc
	modulesByState, modulesOutOfService              *prometheus.Desc
	moduleNotOnline                                  *prometheus.Desc
	unitState, activeAlarms, unconfirmed             *prometheus.Desc
	alarmsByState, highAlarm                         *prometheus.Desc
}

func newPlantMetrics(factory informers.SharedInformerFactory, now func() time.Time) *plantMetrics {
	physical := factory.Physical().V1alpha1()
	talos := factory.Talos().V1alpha1()
	return &plantMetrics{
		clusters: talos.TalosClusters().Lister(), machines: talos.TalosMachines().Lister(),
		modules: physical.IOModules().Lister(), units: physical.Units().Lister(), alarms: physical.Alarms().Lister(),
		synced: []cache.InformerSynced{
			talos.TalosClusters().Informer().HasSynced, talos.TalosMachines().Informer().HasSynced,
			physical.IOModules().Informer().HasSynced, physical.Units().Informer().HasSynced, physical.Alarms().Informer().HasSynced,
		},
		now: now,
		controllersRunning: prometheus.NewDesc("fieldplane_controllers_running",
			"1 if this replica runs the controllers. Only this replica has the metrics of machines, devices and Units.", nil, nil),
		machinesByPhase: prometheus.NewDesc("fieldplane_machines",
			"TalosMachines by phase.", []string{"namespace", "phase"}, nil),
		machinesAwaitingApproval: prometheus.NewDesc("fieldplane_machines_awaiting_approval",
			"TalosMachines that wait for a first or another approval.", []string{"namespace"}, nil),
		machineNotReady: prometheus.NewDesc("fieldplane_machine_not_ready",
			"1 for each approved TalosMachine that has run and is not Ready, unless its cluster is paused.",
			[]string{"namespace", "cluster", "machine", "uuid"}, nil),
		machineOutOfSync: prometheus.NewDesc("fieldplane_machine_out_of_sync",
			"1 for each approved TalosMachine that has run and is Drifted or not UpToDate, unless its cluster is paused.",
			[]string{"namespace", "cluster", "machine", "uuid"}, nil),
		sweptAddresses: prometheus.NewDesc("fieldplane_discovery_addresses",
			"Addresses that the last sweep of a TalosCluster queried.", []string{"namespace", "cluster"}, nil),
		sweptMachines: prometheus.NewDesc("fieldplane_discovery_machines",
			"Machines in maintenance mode that responded to the last sweep.", []string{"namespace", "cluster"}, nil),
		sweptUnregistered: prometheus.NewDesc("fieldplane_discovery_unregistered_machines",
			"Machines that the last sweep could not register: their identity is incomplete, or another machine has it.",
			[]string{"namespace", "cluster"}, nil),
		lastBackup: prometheus.NewDesc("fieldplane_cluster_backup_last_success_timestamp_seconds",
			"Time of the newest backup of a TalosCluster's etcd. There is no sample before the first one.",
			[]string{"namespace", "cluster"}, nil),
		backupDue: prometheus.NewDesc("fieldplane_cluster_backup_due_timestamp_seconds",
			"Time at which the next backup of a TalosCluster with spec.backup and an etcd is or was due.",
			[]string{"namespace", "cluster"}, nil),
		modulesByState: prometheus.NewDesc("fieldplane_modules",
			"IOModules by state and reason, without those that are out of service.", []string{"namespace", "state", "reason"}, nil),
		modulesOutOfService: prometheus.NewDesc("fieldplane_modules_out_of_service",
			"IOModules that are out of service.", []string{"namespace"}, nil),
		moduleNotOnline: prometheus.NewDesc("fieldplane_module_not_online",
			"1 for each IOModule that is neither Online nor out of service.", []string{"namespace", "module", "state"}, nil),
		unitState: prometheus.NewDesc("fieldplane_unit_state",
			"1 for each Unit, with its state.", []string{"namespace", "unit", "state"}, nil),
		unconfirmed: prometheus.NewDesc("fieldplane_unit_safe_state_unconfirmed",
			"1 for each Unit whose condition SafeState is False or Unknown.", []string{"namespace", "unit", "reason"}, nil),
		activeAlarms: prometheus.NewDesc("fieldplane_active_alarms",
			"Active Alarms of each object, without shelved ones. Suppressed alarms raise the priority of their cause.",
			[]string{"namespace", "kind", "name", "reason", "priority"}, nil),
		highAlarm: prometheus.NewDesc("fieldplane_high_alarm_info",
			"1 for each active Alarm with the priority High that is not shelved. The label unit is empty for other kinds.",
			[]string{"namespace", "alarm", "kind", "name", "unit", "reason", "summary", "instruction"}, nil),
		alarmsByState: prometheus.NewDesc("fieldplane_alarms",
			"Alarms of all sources by state and priority. Unacknowledged and Returned ones wait for an operator.",
			[]string{"namespace", "state", "priority"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (m *plantMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{
		m.controllersRunning, m.machinesByPhase, m.machinesAwaitingApproval, m.sweptAddresses, m.sweptMachines, m.sweptUnregistered,
		m.modulesByState, m.modulesOutOfService, m.unitState, m.activeAlarms, m.unconfirmed, m.machineNotReady, m.machineOutOfSync,
		m.lastBackup, m.backupDue, m.alarmsByState, m.moduleNotOnline, m.highAlarm,
	} {
		descs <- desc
	}
}

// Collect implements prometheus.Collector.
func (m *plantMetrics) Collect(out chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value int, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...)
	}
	// Report 0 until all caches have synced. Otherwise missing series would look like lost objects and ended alarms.
	syncing := slices.ContainsFunc(m.synced, func(synced cache.InformerSynced) bool { return !synced() })
	if !m.running.Load() || syncing {
		gauge(m.controllersRunning, 0)
		return
	}
	gauge(m.controllersRunning, 1)
	m.collectMachines(gauge)
	m.collectClusters(gauge)
	m.collectModules(gauge)
	m.collectUnits(gauge)
	m.collectAlarms(gauge)
}

// emitGauge sends one sample of a gauge to Prometheus.
type emitGauge func(desc *prometheus.Desc, value int, labels ...string)

// series has the labels of a count.
type series struct{ namespace, state, reason string }

func (m *plantMetrics) collectMachines(gauge emitGauge) {
	// The error of a cache is always nil.
	machines, _ := m.machines.List(labels.Everything())
	phases := map[series]int{}
	awaiting := map[string]int{}
	for _, machine := range machines {
		phases[series{namespace: machine.Namespace, state: string(cmp.Or(machine.Status.Phase, talosv1alpha1.MachinePending))}]++
		// Also add 0, so that each namespace with machines has a sample.
		waits := 0
		if machinestate.AwaitsApproval(machine) {
			waits = 1
		}
		awaiting[machine.Namespace] += waits
		m.collectHealth(machine, gauge)
	}
	for key, n := range phases {
		gauge(m.machinesByPhase, n, key.namespace, key.state)
	}
	for namespace, n := range awaiting {
		gauge(m.machinesAwaitingApproval, n, namespace)
	}
}

func (m *plantMetrics) collectClusters(gauge emitGauge) {
	clusters, _ := m.clusters.List(labels.Everything())
	for _, cluster := range clusters {
		if due, expected := etcdbackup.Due(cluster, m.now()); expected {
			gauge(m.backupDue, int(due.Unix()), cluster.Namespace, cluster.Name)
		}
		if last := etcdbackup.Last(cluster); !last.IsZero() {
			gauge(m.lastBackup, int(last.Unix()), cluster.Namespace, cluster.Name)
		}
		// Weak lists the machines with an incomplete identity.
		if sweep := cluster.Status.Discovery; sweep != nil {
			gauge(m.sweptAddresses, int(sweep.Candidates), cluster.Namespace, cluster.Name)
			gauge(m.sweptMachines, int(sweep.Answered), cluster.Namespace, cluster.Name)
			gauge(m.sweptUnregistered, len(sweep.Weak)+len(sweep.Collisions), cluster.Namespace, cluster.Name)
		}
	}
}

// collectHealth reports the problems of an approved machine in phase Running. The series have no label for the reason, because a new
// reason would begin a new series, and so restart the waiting time of an alert.
func (m *plantMetrics) collectHealth(machine *talosv1alpha1.TalosMachine, gauge emitGauge) {
	if !talosv1alpha1.IsApproved(machine) || machine.Status.Phase != talosv1alpha1.MachineRunning {
		return
	}
	clusterName := machine.Spec.ClusterRef.Name
	if cluster, err := m.clusters.TalosClusters(machine.Namespace).Get(clusterName); err == nil && cluster.Spec.Paused {
		return
	}
	isTrue := func(condition string) bool { return meta.IsStatusConditionTrue(machine.Status.Conditions, condition) }
	if !isTrue(talosv1alpha1.ConditionReady) {
		gauge(m.machineNotReady, 1, machine.Namespace, clusterName, machinename.Of(machine), machine.Name)
	}
	if isTrue(talosv1alpha1.ConditionDrifted) || !isTrue(talosv1alpha1.ConditionUpToDate) {
		gauge(m.machineOutOfSync, 1, machine.Namespace, clusterName, machinename.Of(machine), machine.Name)
	}
}

func (m *plantMetrics) collectModules(gauge emitGauge) {
	modules, _ := m.modules.List(labels.Everything())
	now := m.now()
	states := map[series]int{}
	outOfService := map[string]int{}
	for _, module := range modules {
		if module.OutOfServiceAt(now) != nil {
			outOfService[module.Namespace]++
			continue
		}
		state := cmp.Or(module.Status.State, physicalv1alpha1.ModuleUnknown)
		states[series{module.Namespace, string(state), module.Status.Reason}]++
		if state != physicalv1alpha1.ModuleOnline {
			// The series has no reason, because a hostile probe can invent reasons.
			gauge(m.moduleNotOnline, 1, module.Namespace, module.Name, string(state))
		}
	}
	for key, n := range boundReasons(states) {
		gauge(m.modulesByState, n, key.namespace, key.state, key.reason)
	}
	for namespace, n := range outOfService {
		gauge(m.modulesOutOfService, n, namespace)
	}
}

func (m *plantMetrics) collectUnits(gauge emitGauge) {
	units, _ := m.units.List(labels.Everything())
	for _, unit := range units {
		gauge(m.unitState, 1, unit.Namespace, unit.Name, string(cmp.Or(unit.Status.State, physicalv1alpha1.UnitIdle)))
		safeState := meta.FindStatusCondition(unit.Status.Conditions, physicalv1alpha1.ConditionSafeState)
		if safeState != nil && safeState.Status != metav1.ConditionTrue {
			gauge(m.unconfirmed, 1, unit.Namespace, unit.Name, safeState.Reason)
		}
	}
}

func (m *plantMetrics) collectAlarms(gauge emitGauge) {
	alarms, _ := m.alarms.List(labels.Everything())
	// The keys of both maps are the label values of the metric, in their order.
	byState := map[[3]string]int{}
	active := map[[5]string]int{}
	for _, alarm := range alarms {
		if isa18.Normal(alarm) {
			continue
		}
		priority := string(alarm.Status.Priority)
		byState[[3]string{alarm.Namespace, string(alarm.Status.State), priority}]++
		if alarm.Active() && alarm.Status.Shelf == nil {
			active[[5]string{alarm.Namespace, alarm.Spec.Kind, alarm.Spec.Name, alarm.Spec.Reason, priority}]++
			m.collectTexts(alarm, gauge)
		}
	}
	for values, n := range byState {
		gauge(m.alarmsByState, n, values[:]...)
	}
	for values, n := range active {
		gauge(m.activeAlarms, n, values[:]...)
	}
}

// collectTexts reports the strings of a High alarm for notifications. The Alarm budget in a namespace limits the number of series. The
// details are no label, because they have measured values, and each new value would begin a series.
func (m *plantMetrics) collectTexts(alarm *physicalv1alpha1.Alarm, gauge emitGauge) {
	if alarm.Status.Priority != physicalv1alpha1.AlarmHigh {
		return
	}
	source := alarm.Spec
	unit := ""
	if source.Kind == isa18.KindUnit {
		unit = source.Name
	}
	gauge(m.highAlarm, 1, alarm.Namespace, alarm.Name, source.Kind, source.Name, unit, source.Reason,
		alarm.Status.Summary, alarm.Status.Instruction)
}

// boundReasons keeps the maxReasons series with the highest counts in each namespace. All further series get the reason "Other", and those
// with the same state are added up.
func boundReasons(counts map[series]int) map[series]int {
	byNamespace := map[string][]series{}
	for key := range counts {
		byNamespace[key.namespace] = append(byNamespace[key.namespace], key)
	}
	bounded := make(map[series]int, len(counts))
	for _, groups := range byNamespace {
		slices.SortFunc(groups, func(a, b series) int {
			return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a.state, b.state), cmp.Compare(a.reason, b.reason))
		})
		for i, key := range groups {
			n := counts[key]
			if i >= maxReasons {
				key.reason = otherReasons
			}
			bounded[key] += n
		}
	}
	return bounded
}
