package deploy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// alertCase is what a plant measures in three hours, and the alert at their end.
type alertCase struct {
	series string
	// summary of the alert that fires, or "".
	summary string
}

// highAlarm is the beginning of a series.
const highAlarm = `fieldplane_high_alarm_info{alarm="mixing.hot",kind="Unit",name="mixing",`

// alertCases has, for each alert, series that raise it and series that do not.
var alertCases = map[string][]alertCase{
	"FieldplaneUnitNotSafe": {
		{`fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="mixing",reason="NotReached"} _x180 1
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="dosing",reason="SafeValuesNotKept"} _x180 1`,
			"Unit site-a/dosing is NOT SAFE; Unit site-a/mixing is NOT SAFE"},
		{`fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="mixing",reason="Pending"} 1x180
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="dosing",reason="NotSupervised"} 1x180
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="filling",reason="Bypassed"} 1x180
		  fieldplane_active_alarms{namespace="site-a",kind="Unit",name="drying",reason="NotSafe",priority="High"} 1x180
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="drying",reason="RuntimeUnreachable"} 1x180`, ""},
		// A device refuses its pending stop while the Unit is Idle.
		{`fieldplane_active_alarms{namespace="site-a",kind="Unit",name="mixing",reason="NotSafe",priority="High"} _x180 1`,
			"Unit site-a/mixing is NOT SAFE"},
		// After each edit, the plan is outdated for a moment.
		{`fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="mixing",reason="HoldPlanOutdated"} _x180 1`, ""},
		// A user has repeated HOLD for mixing, and the plan of dosing stays outdated.
		{`fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="mixing",reason="Pending"} _x180 1
		  fieldplane_active_alarms{namespace="site-a",kind="Unit",name="mixing",reason="NotSafe",priority="High"} 1x180
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="dosing",reason="HoldPlanOutdated"} 1x180
		  fieldplane_active_alarms{namespace="site-a",kind="Unit",name="dosing",reason="NotSafe",priority="High"} 1x180
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-b",unit="mixing",reason="Pending"} 1x180`,
			"Unit site-a/dosing is NOT SAFE; Unit site-a/mixing is NOT SAFE"},
	},
	"FieldplaneSafeStateUnknown": {
		{`fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="mixing",reason="RuntimeUnreachable"} _x177 1x3`,
			"No runtime observes whether the equipment of Unit site-a/mixing is safe"},
		{`fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="mixing",reason="RuntimeUnreachable"} _x180 1
		  fieldplane_unit_safe_state_unconfirmed{namespace="site-a",unit="dosing",reason="Pending"} 1x180`, ""},
	},
	"FieldplaneHoldIncomplete": {
		{`fieldplane_unit_state{namespace="site-a",unit="mixing",state="Holding"} _x167 1x13`,
			"Unit site-a/mixing has been Holding for 12 minutes"},
		// One Unit holds after the other.
		{`fieldplane_unit_state{namespace="site-a",unit="mixing",state="Holding"} _x160 1x10 stale
		  fieldplane_unit_state{namespace="site-a",unit="dosing",state="Holding"} _x169 1x11
		  fieldplane_unit_state{namespace="site-a",unit="drying",state="Held"} 1x180`, ""},
	},
	"FieldplaneUnitHeld": {
		{`fieldplane_unit_state{namespace="site-a",unit="mixing",state="Held"} 1x180
		  fieldplane_unit_state{namespace="site-a",unit="dosing",state="Held"} 1x180`,
			"Unit site-a/dosing is Held; Unit site-a/mixing is Held"},
		{`fieldplane_unit_state{namespace="site-a",unit="mixing",state="Running"} 1x180`, ""},
	},
	"FieldplaneAlarmHigh": {
		{highAlarm + `namespace="site-a",summary="Too hot",instruction="Cool it."} _x180 1
		  ` + highAlarm + `namespace="site-b",summary="Too cold"} 1x180`, "Unit site-a/mixing: Too hot; Unit site-b/mixing: Too cold"},
		// Two replicas report during a failover.
		{highAlarm + `instance="a",namespace="site-a",summary="Too hot",instruction="Cool it."} 1x180
		  ` + highAlarm + `instance="b",namespace="site-a",summary="Too hot",instruction="Drain it."} _x180 1`,
			"Unit site-a/mixing: Too hot"},
		{highAlarm + `namespace="site-a",summary="Too hot"} 1x179 stale
		  ` + highAlarm + `namespace="site-a",summary="Very hot"} _x180 1
		  fieldplane_controllers_running 1x180`, "Unit site-a/mixing: Very hot"},
		// The server dies, and no replica takes over.
		{highAlarm + `namespace="site-a",summary="Too hot"} 1x10 stale
		  fieldplane_controllers_running{instance="a"} 1x10 stale
		  fieldplane_controllers_running{instance="b"} 0x90 stale`, "Unit site-a/mixing: Too hot"},
		// The alarm ends while the server is unavailable.
		{highAlarm + `namespace="site-a",summary="Too hot"} 1x10 stale
		  fieldplane_controllers_running 1x10 stale _x168 1`, ""},
		// It ends just before the server dies.
		{highAlarm + `namespace="site-a",summary="Too hot"} 1x10 stale
		  fieldplane_controllers_running 1x11 stale`, ""},
	},
	"FieldplaneTagsNotSupervised": {
		{`fieldplane_active_alarms{namespace="site-a",name="freezer",reason="RuntimeNotReady",priority="Medium"} 1x180
		  fieldplane_active_alarms{namespace="site-a",name="mixing",reason="RuntimeNotReady",priority="Medium"} 1x180`,
			"A runtime, probe or node of site-a has failed"},
		// The alarm of the probe begins to suppress that of the runtime.
		{`fieldplane_active_alarms{namespace="site-a",reason="RuntimeNotReady",priority="Medium"} 1x177 stale
		  fieldplane_active_alarms{namespace="site-a",reason="ProbeLost",priority="Medium"} _x178 1x2`,
			"A runtime, probe or node of site-a has failed"},
		{`fieldplane_active_alarms{namespace="site-a",reason="RuntimeNotReady",priority="Medium"} _x178 1x2`, ""},
		{`fieldplane_active_alarms{namespace="site-a",reason="ProbeLost",priority="Low"} 1x180
		  fieldplane_active_alarms{namespace="site-a",reason="Held",priority="Medium"} 1x180`, ""},
	},
	"FieldplaneHoldSlow": {
		{`fieldplane_unit_hold_latency_seconds_bucket{le="1"} 0x180
		  fieldplane_unit_hold_latency_seconds_bucket{le="2.5"} 0x175 10x4
		  fieldplane_unit_hold_latency_seconds_bucket{le="+Inf"} 0x175 10x4`, "Holds take 2.485s"},
		{`fieldplane_unit_hold_latency_seconds_bucket{le="1"} 0x175 10x4
		  fieldplane_unit_hold_latency_seconds_bucket{le="+Inf"} 0x175 10x4`, ""},
		{`fieldplane_unit_hold_latency_seconds_bucket{le="+Inf"} 0x180`, ""},
	},
	"FieldplaneRuntimeWithoutDesiredState": {
		{`fieldplane_runtime_since_desired_state_seconds{namespace="site-a",unit="mixing",pod="unit-mixing"} 0x170 30+60x9`,
			"The runtime of Unit site-a/mixing gets no desired state"},
		{`fieldplane_runtime_since_desired_state_seconds{namespace="site-a",unit="mixing",pod="unit-mixing"} 2x180`, ""},
	},
	"FieldplaneTagsBad": {
		{`fieldplane_runtime_tags{namespace="site-a",unit="mixing",pod="unit-mixing",quality="Bad"} 4x180
		  fieldplane_runtime_modules{namespace="site-a",unit="mixing",pod="unit-mixing",state="Connected"} 2x180
		  fieldplane_runtime_modules{namespace="site-a",unit="mixing",pod="unit-mixing",state="Lost"} 0x180`,
			"Unit site-a/mixing has Bad tags, although all devices respond"},
		{`fieldplane_runtime_tags{namespace="site-a",unit="mixing",pod="unit-mixing",quality="Bad"} 4x180
		  fieldplane_runtime_modules{namespace="site-a",unit="mixing",pod="unit-mixing",state="Connected"} 1x180
		  fieldplane_runtime_modules{namespace="site-a",unit="mixing",pod="unit-mixing",state="Lost"} 1x180`, ""},
		{`fieldplane_runtime_tags{namespace="site-a",unit="mixing",pod="unit-mixing",quality="Good"} 4x180
		  fieldplane_runtime_tags{namespace="site-a",unit="mixing",pod="unit-mixing",quality="Bad"} 0x180
		  fieldplane_runtime_modules{namespace="site-a",unit="mixing",pod="unit-mixing",state="Lost"} 0x180`, ""},
	},
	"FieldplanePublishingFailed": {
		{`fieldplane_runtime_mqtt_connected{namespace="site-a",unit="mixing",pod="unit-mixing"} 1x170 0x9
		  fieldplane_runtime_mqtt_enabled{namespace="site-a",unit="mixing",pod="unit-mixing"} 1x180`,
			"Unit site-a/mixing cannot publish to its MQTT broker"},
		{`fieldplane_runtime_mqtt_connected{namespace="site-a",unit="mixing",pod="unit-mixing"} 0x180
		  fieldplane_runtime_mqtt_enabled{namespace="site-a",unit="mixing",pod="unit-mixing"} 0x180`, ""},
	},
	"FieldplaneValuesDropped": {
		{`fieldplane_runtime_mqtt_dropped_values_total{namespace="site-a",unit="mixing",pod="unit-mixing"} 0x175 2500x4`,
			"Unit site-a/mixing drops values that its MQTT broker has not accepted"},
		{`fieldplane_runtime_mqtt_dropped_values_total{namespace="site-a",unit="mixing",pod="unit-mixing"} 0x100 2500x79`, ""},
	},
	"FieldplaneDeviceFailed": {
		{`fieldplane_module_not_online{namespace="site-a",module="plc",state="Fault"} _x170 1x7 stale
		  fieldplane_module_not_online{namespace="site-a",module="plc",state="Offline"} _x178 1x2`, "Device site-a/plc has failed"},
		{`fieldplane_module_not_online{namespace="site-a",module="plc",state="Fault"} _x177 1x3
		  fieldplane_module_not_online{namespace="site-a",module="fan",state="Unknown"} 1x180`, ""},
	},
	"FieldplaneDeviceNotMeasured": {
		{`fieldplane_module_not_online{namespace="site-a",module="plc",state="Unknown"} 1x180`, "Device site-a/plc is not measured"},
		{`fieldplane_module_not_online{namespace="site-a",module="plc",state="Unknown"} _x177 1x3
		  fieldplane_module_not_online{namespace="site-a",module="fan",state="Fault"} 1x180`, ""},
	},
	"FieldplaneConfigRejected": {
		{`fieldplane_probe_config_valid{namespace="site-a",pod="network-io-probe"} 0x180
		  fieldplane_runtime_config_valid{namespace="site-a",unit="mixing",pod="unit-mixing"} 1x180`,
			"Pod site-a/network-io-probe rejects its configuration"},
		{`fieldplane_probe_config_valid{namespace="site-a",pod="network-io-probe"} 1x180
		  fieldplane_runtime_config_valid{namespace="site-a",unit="mixing",pod="unit-mixing"} 0x180`,
			"Pod site-a/unit-mixing of Unit mixing rejects its configuration"},
		{`fieldplane_probe_config_valid{namespace="site-a",pod="network-io-probe"} 1x180
		  fieldplane_runtime_config_valid{namespace="site-a",unit="mixing",pod="unit-mixing"} 1x180`, ""},
	},
	"FieldplanePodNotScraped": {
		{`up{job="unit-runtime",instance="a:9080",namespace="site-a",unit="mixing",pod="unit-mixing"} 1x160 0x19`,
			"Prometheus gets no metrics from pod site-a/unit-mixing of Unit mixing"},
		{`up{job="io-probe",instance="b:9443",namespace="site-a",pod="network-io-probe"} 1x170 0x9
		  up{job="node-exporter",instance="c:9100"} 0x180`, ""},
	},
	"FieldplaneMachineAwaitsApproval": {
		{`fieldplane_machines_awaiting_approval{namespace="site-a"} 3x180`, "3 machines in site-a wait for approval"},
		{`fieldplane_machines_awaiting_approval{namespace="site-a"} 0x130 3x49`, ""},
	},
	"FieldplaneMachineNotRegistered": {
		{`fieldplane_discovery_unregistered_machines{namespace="site-a",cluster="line-1"} 1x180`,
			"1 machines of site-a/line-1 respond but cannot be registered"},
		{`fieldplane_discovery_unregistered_machines{namespace="site-a",cluster="line-1"} 0x180`, ""},
	},
	"FieldplaneMachineFailed": {
		{`fieldplane_machines{namespace="site-a",phase="Failed"} 1x180`, "1 machines in site-a have failed"},
		{`fieldplane_machines{namespace="site-a",phase="Ready"} 9x180`, ""},
	},
	"FieldplaneMachineNotReady": {
		// Another replica takes over the controllers.
		{`fieldplane_machine_not_ready{instance="a",namespace="site-a",cluster="line-1",machine="m1",uuid="u1"} _x165 1x8
		  fieldplane_machine_not_ready{instance="b",namespace="site-a",cluster="line-1",machine="m1",uuid="u1"} _x174 1x6`,
			"Machine m1 of site-a/line-1 is unreachable or not ready"},
		// Machines reboot one after the other.
		{`fieldplane_machine_not_ready{namespace="site-a",cluster="line-1",machine="m1",uuid="u1"} _x166 1x6 stale
		  fieldplane_machine_not_ready{namespace="site-a",cluster="line-1",machine="m2",uuid="u2"} _x173 1x7`, ""},
	},
	"FieldplaneMachineOutOfSync": {
		{`fieldplane_machine_out_of_sync{namespace="site-a",cluster="line-1",machine="m1"} 1x180
		  fieldplane_machine_out_of_sync{namespace="site-a",cluster="line-1",machine="m2"} _x170 1x10`,
			"2 machines of site-a/line-1 do not run the declared configuration"},
		{`fieldplane_machine_out_of_sync{namespace="site-a",cluster="line-1",machine="m1"} _x90 1x90`, ""},
	},
	"FieldplaneControllersNotRunning": {
		{`fieldplane_controllers_running{instance="a"} 0x180
		  fieldplane_controllers_running{instance="b"} 1x170 0x9`, "No server runs the controllers of fieldplane"},
		{`fieldplane_controllers_running{instance="a"} 1x170`, "No server runs the controllers of fieldplane"},
		{`fieldplane_controllers_running{instance="a"} 0x180
		  fieldplane_controllers_running{instance="b"} 1x180`, ""},
	},
	"FieldplaneAPIUnavailable": {
		{`aggregator_unavailable_apiservice{name="v1alpha1.physical.fieldplane.dev",instance="a"} 0x180
		  aggregator_unavailable_apiservice{name="v1alpha1.physical.fieldplane.dev",instance="b"} 1x180`,
			"The kube-apiserver does not reach v1alpha1.physical.fieldplane.dev"},
		{`aggregator_unavailable_apiservice{name="v1alpha1.physical.fieldplane.dev"} 0x180
		  aggregator_unavailable_apiservice{name="v1beta1.metrics.k8s.io"} 1x180`, ""},
	},
	"FieldplaneControllerBehind": {
		// The other replica ran the controllers before.
		{`workqueue_depth{job="fieldplane-apiserver",instance="a",name="unit"} 250x180
		  workqueue_depth{job="fieldplane-apiserver",instance="b",name="unit"} 0x180`,
			"At least 250 objects have waited for the controller unit for 10 minutes"},
		{`workqueue_depth{job="fieldplane-apiserver",instance="a",name="unit"} 0x170 1000x4 0x4
		  workqueue_depth{job="kube-controller-manager",instance="c",name="job"} 5000x180`, ""},
	},
	"FieldplaneReconcileFailed": {
		{`fieldplane_reconcile_failures{controller="iomodule",kind="IOModule"} 0x170 1x9`,
			"The controller iomodule cannot reconcile an object of kind IOModule"},
		{`fieldplane_reconcile_failures{controller="iomodule",kind="IOModule"} 1x170 0x9`, ""},
	},
	"FieldplaneStoreAlmostFull": {
		{`apiserver_storage_size_bytes{job="fieldplane-apiserver",storage_cluster_id="etcd-0"} 900x180
		  apiserver_storage_size_bytes{job="apiserver",storage_cluster_id="etcd-0"} 5000x180
		  fieldplane_store_quota_bytes{job="fieldplane-apiserver"} 1000x180`, "The store is 90% full"},
		{`apiserver_storage_size_bytes{job="fieldplane-apiserver",storage_cluster_id="etcd-0"} 700x180
		  apiserver_storage_size_bytes{job="apiserver",storage_cluster_id="etcd-0"} 5000x180
		  fieldplane_store_quota_bytes{job="fieldplane-apiserver"} 1000x180`, ""},
		// An etcd that is not embedded has no such metric.
		{`apiserver_storage_size_bytes{job="fieldplane-apiserver",storage_cluster_id="etcd-0"} 900x180`, ""},
	},
	"FieldplaneStoreDiskAlmostFull": {
		{`fieldplane_store_disk_available_bytes{instance="a"} 1073741824x180
		  fieldplane_store_disk_size_bytes{instance="a"} 10000000000x180`, "The store volume has only 1GiB free"},
		{`fieldplane_store_disk_available_bytes{instance="a"} 209715200x180
		  fieldplane_store_disk_size_bytes{instance="a"} 500000000x180`, "The store volume has only 200MiB free"},
		{`fieldplane_store_disk_available_bytes{instance="a"} 2000000000x180
		  fieldplane_store_disk_size_bytes{instance="a"} 10000000000x180`, ""},
	},
	"FieldplaneStoreBackupOld": {
		// Another replica takes over the controllers.
		{`fieldplane_store_backup_due_timestamp_seconds{instance="a"} 3600x174
		  fieldplane_store_backup_due_timestamp_seconds{instance="b"} _x175 3600x5`, "The store backup is 2h 0m 0s late"},
		// Retries have an hour to succeed.
		{`fieldplane_store_backup_due_timestamp_seconds{instance="a"} 7200x180`, ""},
	},
	"FieldplaneJournalFailing": {
		{`fieldplane_journal_write_failures_total{pod="server-a"} 0x170 6+6x9
		  fieldplane_journal_write_failures_total{pod="server-b"} 3x180`, "The server server-a cannot store records in the journal"},
		// The database restarts.
		{`fieldplane_journal_write_failures_total{pod="server-a"} 0x178 20x1`, ""},
	},
	"FieldplaneJournalAlmostFull": {
		{`fieldplane_journal_size_bytes{instance="a"} 900x180
		  fieldplane_journal_limit_bytes{instance="a"} 1000x180`, "The journal is 90% full"},
		// The database of one server has never responded.
		{`fieldplane_journal_size_bytes{instance="a"} 700x180
		  fieldplane_journal_limit_bytes{instance="a"} 1000x180
		  fieldplane_journal_size_bytes{instance="b"} 0x180
		  fieldplane_journal_limit_bytes{instance="b"} 0x180`, ""},
	},
	"FieldplaneJournalBackupOld": {
		{`fieldplane_journal_backup_due_timestamp_seconds{instance="a"} 3600x180`, "The journal backup is 2h 0m 0s late"},
		{`fieldplane_journal_backup_due_timestamp_seconds{instance="a"} 7200x180`, ""},
	},
	"FieldplaneClusterBackupOld": {
		// The first backup has never succeeded.
		{`fieldplane_cluster_backup_due_timestamp_seconds{namespace="site-a",cluster="line-1"} 0x180
		  fieldplane_cluster_backup_due_timestamp_seconds{namespace="site-a",cluster="line-2"} 86400x180`,
			"The backup of site-a/line-1 is 3h 0m 0s late"},
		{`fieldplane_cluster_backup_due_timestamp_seconds{namespace="site-a",cluster="line-1"} 0x170 14400x9`, ""},
	},
	"FieldplaneCertificateExpires": {
		{`fieldplane_certificate_expiration_timestamp_seconds{namespace="site-a",pod="unit-mixing"} 874800x180`,
			"The certificate of pod site-a/unit-mixing expires in 10d 0h 0m 0s"},
		{`fieldplane_certificate_expiration_timestamp_seconds{namespace="site-a",pod="unit-mixing"} 0x180`,
			"The certificate of pod site-a/unit-mixing has expired or does not exist"},
		{`fieldplane_certificate_expiration_timestamp_seconds{namespace="site-a",pod="unit-mixing"} 2000000x180`, ""},
	},
}

// Req: I-06
func TestAlertsFireWhenNecessary(t *testing.T) {
	missing := maps.Clone(alertCases)
	for _, group := range manifest[monitoringv1.PrometheusRule](t, "rules.yaml").Spec.Groups {
		var recordings []monitoringv1.Rule
		for _, rule := range group.Rules {
			if rule.Record != "" {
				recordings = append(recordings, rule)
				continue
			}
			t.Run(rule.Alert, func(t *testing.T) {
				delete(missing, rule.Alert)
				fires := map[bool]bool{}
				for _, c := range alertCases[rule.Alert] {
					fires[c.summary != ""] = true
					data := record(t, c.series)
					for _, recording := range recordings {
						data = data.withRecording(t, recording.Record, recording.Expr.String())
					}
					assert.Equal(t, c.summary, summariesOf(t, &rule, data), c.series)
				}
				assert.True(t, fires[true], "no series raise the alert, or no series do not")
				assert.True(t, fires[false])
			})
		}
	}
	for name := range missing {
		t.Errorf("there is no alert %s", name)
	}
}

// summariesOf returns the summaries of the alerts that fire after three hours with these series.
func summariesOf(t *testing.T, rule *monitoringv1.Rule, data recorded) string {
	t.Helper()
	var hold model.Duration
	if rule.For != nil {
		var err error
		hold, err = model.ParseDuration(string(*rule.For))
		require.NoError(t, err)
	}
	engine := newEngine(t)
	var result promql.Vector
	// since has the minute since which an alert is true without a gap.
	since := map[string]int{}
	for minute := range minutes + 1 {
		result = data.query(t, engine, rule.Expr.String(), minute)
		active := map[string]int{}
		for _, sample := range result {
			key := sample.Metric.String()
			active[key] = minute
			if began, known := since[key]; known {
				active[key] = began
			}
		}
		since = active
	}
	lookUp := func(_ context.Context, text string, _ time.Time) (promql.Vector, error) {
		return data.query(t, engine, text, minutes), nil
	}
	var summaries []string
	for _, sample := range result {
		if atMinute(minutes).Sub(atMinute(since[sample.Metric.String()])) < time.Duration(hold) {
			continue
		}
		for _, name := range []string{"summary", "description"} {
			text, err := expand(t, rule.Annotations[name], sample, lookUp)
			require.NoError(t, err, name)
			assert.NotEmpty(t, text, name)
			if name == "summary" {
				summaries = append(summaries, text)
			}
		}
	}
	slices.Sort(summaries)
	return strings.Join(summaries, "; ")
}

// expand expands a text of an alert. Labels that the alert does not have are errors, although Prometheus would leave them out.
func expand(t *testing.T, text string, sample promql.Sample, lookUp template.QueryFunc) (string, error) {
	return template.NewTemplateExpander(t.Context(), "{{$labels := .Labels}}{{$value := .Value}}"+text, "",
		template.AlertTemplateData(sample.Metric.Map(), nil, "", sample), model.Time(sample.T), lookUp, nil, []string{"missingkey=error"}).
		Expand()
}
