package apiserver

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
)

// samples returns the lines of a page of metrics without comments.
func samples(registry *prometheus.Registry) string {
	page := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	var lines strings.Builder
	for line := range strings.Lines(page.Body.String()) {
		if !strings.HasPrefix(line, "#") {
			lines.WriteString(line)
		}
	}
	return lines.String()
}

// Req: I-06
func TestPlantMetrics(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	metrics := newPlantMetrics(factory, func() time.Time { return now })
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics)
	named := func(namespace, name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name}
	}
	physical := factory.Physical().V1alpha1()
	talos := factory.Talos().V1alpha1()
	add := func(err error) {
		t.Helper()
		require.NoError(t, err)
	}
	for i, state := range []physicalv1alpha1.UnitState{
		physicalv1alpha1.UnitRunning, physicalv1alpha1.UnitRunning, physicalv1alpha1.UnitHeld, "",
	} {
		unit := &physicalv1alpha1.Unit{ObjectMeta: named("site-a", fmt.Sprint(i)), Status: physicalv1alpha1.UnitStatus{State: state}}
		if state == physicalv1alpha1.UnitHeld {
			unit.Status.Conditions = []metav1.Condition{{
				Type: "SafeState", Status: metav1.ConditionFalse, Reason: "SafeValuesNotKept",
			}}
		}
		add(physical.Units().Informer().GetIndexer().Add(unit))
	}
	for i, status := range []physicalv1alpha1.AlarmStatus{
		{Priority: "High", State: "Unacknowledged", Summary: "Too hot", Instruction: "Cool it."},
		{Priority: "Low", State: "Acknowledged"}, {Priority: "Low", State: "Acknowledged"},
		{Priority: "High", State: "Returned", ReturnedAt: &metav1.Time{}},
		{Priority: "Low", State: "Acknowledged", ReturnedAt: &metav1.Time{}},
		{Priority: "High", State: "Shelved", Shelf: &physicalv1alpha1.AlarmShelf{}},
	} {
		add(physical.Alarms().Informer().GetIndexer().Add(&physicalv1alpha1.Alarm{
			ObjectMeta: named("site-a", fmt.Sprint(i)), Spec: physicalv1alpha1.AlarmSpec{Kind: "Unit", Name: "1", Reason: "Held"},
			Status: status,
		}))
	}
	for i, module := range []struct {
		state        physicalv1alpha1.ModuleState
		reason       string
		outOfService time.Duration
	}{
		{physicalv1alpha1.ModuleOnline, "Connected", 0},
		{physicalv1alpha1.ModuleFault, "Timeout", 0},
		{physicalv1alpha1.ModuleFault, "Timeout", -time.Second},
		{physicalv1alpha1.ModuleFault, "Refused", time.Hour},
		{"", "", 0},
	} {
		m := &physicalv1alpha1.IOModule{
			ObjectMeta: named("site-a", fmt.Sprint(i)), Status: physicalv1alpha1.IOModuleStatus{State: module.state, Reason: module.reason},
		}
		if module.outOfService != 0 {
			m.Status.TimedOverrides = []physicalv1alpha1.TimedOverride{
				{Type: physicalv1alpha1.OverrideOutOfService, Until: metav1.NewTime(now.Add(module.outOfService))},
			}
		}
		add(physical.IOModules().Informer().GetIndexer().Add(m))
	}
	for i, machine := range []struct {
		approved bool
		phase    talosv1alpha1.MachinePhase
		problem  string
	}{
		{false, talosv1alpha1.MachinePending, ""},
		{true, talosv1alpha1.MachineRunning, ""},
		{true, talosv1alpha1.MachineFailed, talosv1alpha1.ReasonInstallDiskNotFound},
	} {
		m := &talosv1alpha1.TalosMachine{
			ObjectMeta: named("site-a", fmt.Sprint(i)), Status: talosv1alpha1.TalosMachineStatus{Phase: machine.phase},
		}
		m.Spec.Approved = new(machine.approved)
		m.Spec.ClusterRef.Name = "edge"
		m.Status.NodeName = "mixer"
		if machine.problem != "" {
			m.Status.Blockers = []talosv1alpha1.Blocker{{Reason: machine.problem}}
		}
		add(talos.TalosMachines().Informer().GetIndexer().Add(m))
	}
	add(talos.TalosMachines().Informer().GetIndexer().Add(&talosv1alpha1.TalosMachine{
		ObjectMeta: named("site-b", "0"), Status: talosv1alpha1.TalosMachineStatus{Phase: talosv1alpha1.MachineRejected},
		Spec: talosv1alpha1.TalosMachineSpec{Rejected: &talosv1alpha1.MachineRejection{}},
	}))
	add(talos.TalosClusters().Informer().GetIndexer().Add(&talosv1alpha1.TalosCluster{
		ObjectMeta: named("site-a", "edge"),
		Status: talosv1alpha1.TalosClusterStatus{Discovery: &talosv1alpha1.DiscoveryStatus{
			Candidates: 254, Answered: 3, Weak: []talosv1alpha1.WeakCandidate{{}}, Collisions: []talosv1alpha1.IdentityCollision{{}},
		}},
	}))

	assert.Equal(t, "fieldplane_controllers_running 0\n", samples(registry), "another replica runs the controllers")
	metrics.running.Store(true)
	assert.Equal(t, "fieldplane_controllers_running 0\n", samples(registry), "the caches are not complete")
	metrics.synced = nil
	const want = `fieldplane_active_alarms{kind="Unit",name="1",namespace="site-a",priority="High",reason="Held"} 1
fieldplane_active_alarms{kind="Unit",name="1",namespace="site-a",priority="Low",reason="Held"} 2
fieldplane_alarms{namespace="site-a",priority="High",state="Returned"} 1
fieldplane_alarms{namespace="site-a",priority="High",state="Shelved"} 1
fieldplane_alarms{namespace="site-a",priority="High",state="Unacknowledged"} 1
fieldplane_alarms{namespace="site-a",priority="Low",state="Acknowledged"} 2
fieldplane_controllers_running 1
fieldplane_discovery_addresses{cluster="edge",namespace="site-a"} 254
fieldplane_discovery_machines{cluster="edge",namespace="site-a"} 3
fieldplane_discovery_unregistered_machines{cluster="edge",namespace="site-a"} 2
fieldplane_high_alarm_info{alarm="0",instruction="Cool it.",kind="Unit",name="1",namespace="site-a",reason="Held",` +
		`summary="Too hot",unit="1"} 1
fieldplane_machine_not_ready{cluster="edge",machine="mixer",namespace="site-a",uuid="1"} 1
fieldplane_machine_out_of_sync{cluster="edge",machine="mixer",namespace="site-a",uuid="1"} 1
fieldplane_machines{namespace="site-a",phase="Failed"} 1
fieldplane_machines{namespace="site-a",phase="Pending"} 1
fieldplane_machines{namespace="site-a",phase="Running"} 1
fieldplane_machines{namespace="site-b",phase="Rejected"} 1
fieldplane_machines_awaiting_approval{namespace="site-a"} 2
fieldplane_machines_awaiting_approval{namespace="site-b"} 0
fieldplane_module_not_online{module="1",namespace="site-a",state="Fault"} 1
fieldplane_module_not_online{module="2",namespace="site-a",state="Fault"} 1
fieldplane_module_not_online{module="4",namespace="site-a",state="Unknown"} 1
fieldplane_modules{namespace="site-a",reason="",state="Unknown"} 1
fieldplane_modules{namespace="site-a",reason="Connected",state="Online"} 1
fieldplane_modules{namespace="site-a",reason="Timeout",state="Fault"} 2
fieldplane_modules_out_of_service{namespace="site-a"} 1
fieldplane_unit_safe_state_unconfirmed{namespace="site-a",reason="SafeValuesNotKept",unit="2"} 1
fieldplane_unit_state{namespace="site-a",state="Held",unit="2"} 1
fieldplane_unit_state{namespace="site-a",state="Idle",unit="3"} 1
fieldplane_unit_state{namespace="site-a",state="Running",unit="0"} 1
fieldplane_unit_state{namespace="site-a",state="Running",unit="1"} 1
`
	assert.Equal(t, want, samples(registry))
}

// Req: I-06
func TestOnlySupervisedMachinesReportProblems(t *testing.T) {
	const (
		yes     = metav1.ConditionTrue
		no      = metav1.ConditionFalse
		unknown = metav1.ConditionUnknown
		running = talosv1alpha1.MachineRunning
	)
	for _, tc := range []struct {
		name                     string
		approved, paused         bool
		phase                    talosv1alpha1.MachinePhase
		ready, upToDate, drifted metav1.ConditionStatus
		notReady, outOfSync      bool
	}{
		{"healthy", true, false, running, yes, yes, no, false, false},
		{"dead", true, false, running, no, yes, unknown, true, false},
		{"state unknown", true, false, running, unknown, unknown, no, true, true},
		{"drifted", true, false, running, yes, yes, yes, false, true},
		{"change waits", true, false, running, yes, no, no, false, true},
		{"paused", true, true, running, no, no, yes, false, false},
		{"approval withdrawn", false, false, running, no, no, yes, false, false},
		{"installing", true, false, talosv1alpha1.MachineInstalling, no, no, no, false, false},
		{"failed has its own alert", true, false, talosv1alpha1.MachineFailed, no, no, no, false, false},
	} {
		factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
		metrics := newPlantMetrics(factory, time.Now)
		metrics.running.Store(true)
		metrics.synced = nil
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(metrics)

		cluster := &talosv1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "edge"}}
		cluster.Spec.Paused = tc.paused
		machine := &talosv1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "m"}}
		machine.Spec.ClusterRef.Name = cluster.Name
		machine.Spec.Approved = &tc.approved
		machine.Status.Phase = tc.phase
		machine.Status.Conditions = []metav1.Condition{
			{Type: talosv1alpha1.ConditionReady, Status: tc.ready},
			{Type: talosv1alpha1.ConditionUpToDate, Status: tc.upToDate},
			{Type: talosv1alpha1.ConditionDrifted, Status: tc.drifted},
		}
		require.NoError(t, factory.Talos().V1alpha1().TalosClusters().Informer().GetIndexer().Add(cluster))
		require.NoError(t, factory.Talos().V1alpha1().TalosMachines().Informer().GetIndexer().Add(machine))

		page := samples(registry)
		assert.Equal(t, tc.notReady, strings.Contains(page, "fieldplane_machine_not_ready{"), tc.name)
		assert.Equal(t, tc.outOfSync, strings.Contains(page, "fieldplane_machine_out_of_sync{"), tc.name)
	}
}

// Req: I-06
func TestInventedReasonsAreMerged(t *testing.T) {
	counts := map[series]int{{"site-a", "Online", "Connected"}: 50, {"site-b", "Fault", "Timeout"}: 1}
	for i := range 100 {
		counts[series{"site-a", "Fault", fmt.Sprintf("Invented%03d", i)}] = 1
	}
	bounded := boundReasons(counts)
	require.Len(t, bounded, maxReasons+2)
	assert.Equal(t, 50, bounded[series{"site-a", "Online", "Connected"}])
	assert.Equal(t, 1, bounded[series{"site-b", "Fault", "Timeout"}])
	assert.Equal(t, 100-(maxReasons-1), bounded[series{"site-a", "Fault", otherReasons}])
}

// Req: L-07
func TestBackupMetricsComeFromStoredClusters(t *testing.T) {
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	metrics := newPlantMetrics(factory, func() time.Time { return time.Unix(90_000, 0) })
	for name, status := range map[string]talosv1alpha1.TalosClusterStatus{
		"backed-up": {Backup: &talosv1alpha1.BackupStatus{SucceededAt: new(metav1.Unix(3600, 0))}},
		"never": {Conditions: []metav1.Condition{
			{Type: talosv1alpha1.ConditionBootstrapped, Status: metav1.ConditionTrue},
			{Type: talosv1alpha1.ConditionBackedUp, Status: metav1.ConditionFalse, LastTransitionTime: metav1.Unix(500, 0)},
		}},
		"no-etcd": {},
	} {
		require.NoError(t, factory.Talos().V1alpha1().TalosClusters().Informer().GetIndexer().Add(&talosv1alpha1.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: name},
			Spec:       talosv1alpha1.TalosClusterSpec{Backup: &talosv1alpha1.ClusterBackup{Schedule: "0 * * * *"}},
			Status:     status,
		}))
	}
	metrics.running.Store(true)
	metrics.synced = nil
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics)
	assert.Equal(t, `fieldplane_cluster_backup_due_timestamp_seconds{cluster="backed-up",namespace="a"} 7200
fieldplane_cluster_backup_due_timestamp_seconds{cluster="never",namespace="a"} 500
fieldplane_cluster_backup_last_success_timestamp_seconds{cluster="backed-up",namespace="a"} 3600
fieldplane_controllers_running 1
`, samples(registry))
}
