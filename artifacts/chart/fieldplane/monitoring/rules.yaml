# Alerts. docs/howto/monitor.md names each of them. After a change, run hack/update-chart.sh.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: fieldplane
  namespace: fieldplane-system
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  groups:
  - name: fieldplane-units
    rules:
    - alert: FieldplaneUnitNotSafe
      # The Unit's alarm decides where the reason does not: after a repeated HOLD or an edit, and for a pending stop in any state.
      expr: >-
        max by (namespace, unit)
        (fieldplane_unit_safe_state_unconfirmed{reason!~"Pending|HoldPlanOutdated|NotSupervised|Bypassed|RuntimeUnreachable"}) > 0
        or (max without (name)
        (label_replace(max by (namespace, name) (fieldplane_active_alarms{reason="NotSafe"}), "unit", "$1", "name", "(.*)")) > 0
        unless on (namespace, unit) fieldplane_unit_safe_state_unconfirmed{reason="RuntimeUnreachable"})
      labels:
        severity: critical
      annotations:
        summary: 'Unit {{ $labels.namespace }}/{{ $labels.unit }} is NOT SAFE'
        description: >-
          Make the equipment safe locally. Run `kubectl fieldplane status {{ $labels.unit }} -n {{ $labels.namespace }}` to see the tags
          and the alarms, and follow their instructions.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneSafeStateUnknown
      expr: max by (namespace, unit) (fieldplane_unit_safe_state_unconfirmed{reason="RuntimeUnreachable"}) > 0
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: 'No runtime observes whether the equipment of Unit {{ $labels.namespace }}/{{ $labels.unit }} is safe'
        description: >-
          Check the equipment locally. Run `kubectl describe unit {{ $labels.unit }} -n {{ $labels.namespace }}`, and check the node of
          its runtime.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneHoldIncomplete
      expr: max by (namespace, unit, state) (fieldplane_unit_state{state=~"Holding|Stopping|Aborting"}) > 0
      # Equipment may need 10 minutes to stop.
      for: 12m
      labels:
        severity: critical
      annotations:
        summary: 'Unit {{ $labels.namespace }}/{{ $labels.unit }} has been {{ $labels.state }} for 12 minutes'
        description: >-
          Its equipment may not be safe. Run `kubectl fieldplane status {{ $labels.unit }} -n {{ $labels.namespace }}`, and make it safe
          locally.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneUnitHeld
      expr: max by (namespace, unit) (fieldplane_unit_state{state="Held"}) > 0
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: 'Unit {{ $labels.namespace }}/{{ $labels.unit }} is Held'
        description: >-
          Run `kubectl fieldplane status {{ $labels.unit }} -n {{ $labels.namespace }}` to see the cause. Repair it, then restart the Unit.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    # While no server reports, the last known alarms stay. Otherwise a phone would show a crash or a restart as the end of all alarms.
    - record: alarm:fieldplane_high_alarm_info:last
      expr: >-
        max by (namespace, alarm, kind, name, unit, reason, summary, instruction) (fieldplane_high_alarm_info)
        or (alarm:fieldplane_high_alarm_info:last unless on () fieldplane_controllers_running == 1)
    - alert: FieldplaneAlarmHigh
      # These strings are not alert labels, because each new instruction would resolve it. The annotations look them up.
      expr: max without (summary, instruction) (alarm:fieldplane_high_alarm_info:last)
      labels:
        severity: critical
      annotations:
        summary: >-
          {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }}:
          {{ printf "alarm:fieldplane_high_alarm_info:last{namespace=%q,alarm=%q}" $labels.namespace $labels.alarm
          | query | first | label "summary" }}
        description: >-
          {{ with printf "alarm:fieldplane_high_alarm_info:last{namespace=%q,alarm=%q}" $labels.namespace $labels.alarm
          | query | first | label "instruction" }}{{ . }}{{ else }}Look at the alarm in the console.{{ end }}
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneTagsNotSupervised
      # Tags that no runtime reads raise no High alarms, so a phone would stay silent. The alarm of a failed probe or node suppresses
      # RuntimeNotReady, and takes its priority.
      expr: >-
        sum by (namespace) (fieldplane_active_alarms{reason=~"RuntimeNotReady|ProbeLost|NotMeasured|NodeNotReady",priority="Medium"}) > 0
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: 'A runtime, probe or node of {{ $labels.namespace }} has failed'
        description: >-
          Its tags cannot raise alarms, so watch the equipment. Run `kubectl fieldplane alarm list -n {{ $labels.namespace }}`, and follow
          the instructions.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneHoldSlow
      expr: histogram_quantile(0.99, sum by (le) (rate(fieldplane_unit_hold_latency_seconds_bucket[10m]))) > 2
      labels:
        severity: warning
      annotations:
        summary: 'Holds take {{ $value | humanizeDuration }}'
        description: >-
          The server needs this time from the failure of a device until Holding is stored. Check its CPU, the disk of its store, and the
          load of the kube-apiserver.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneRuntimeWithoutDesiredState
      expr: max by (namespace, unit, pod) (fieldplane_runtime_since_desired_state_seconds) > 60
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: 'The runtime of Unit {{ $labels.namespace }}/{{ $labels.unit }} gets no desired state'
        description: >-
          Users cannot command its Unit or write values. The runtime holds the Unit by itself if it loses a device. Check the server, and
          whether it reaches TCP 9443 of the pod {{ $labels.pod }}.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneTagsBad
      expr: >-
        sum by (namespace, unit, pod) (fieldplane_runtime_tags{quality="Bad"}) > 0
        and sum by (namespace, unit, pod) (fieldplane_runtime_modules{state!="Connected"}) == 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'Unit {{ $labels.namespace }}/{{ $labels.unit }} has Bad tags, although all devices respond'
        description: >-
          Run `kubectl fieldplane tags {{ $labels.unit }} -n {{ $labels.namespace }}` to see why. Often the address or the data type
          of a tag is wrong.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplanePublishingFailed
      expr: fieldplane_runtime_mqtt_connected == 0 and fieldplane_runtime_mqtt_enabled == 1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Unit {{ $labels.namespace }}/{{ $labels.unit }} cannot publish to its MQTT broker
        description: The condition Publishing has the reason. The runtime queues values until spec.publish.queueSize is full.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneValuesDropped
      expr: increase(fieldplane_runtime_mqtt_dropped_values_total[10m]) > 0
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: Unit {{ $labels.namespace }}/{{ $labels.unit }} drops values that its MQTT broker has not accepted
        description: Its queue is full. Restore the broker connection, publish fewer changes, or raise spec.publish.queueSize.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
  - name: fieldplane-devices
    rules:
    - alert: FieldplaneDeviceFailed
      expr: max by (namespace, module) (fieldplane_module_not_online{state=~"Fault|Offline"}) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: 'Device {{ $labels.namespace }}/{{ $labels.module }} has failed'
        description: >-
          Run `kubectl get iomodule {{ $labels.module }} -n {{ $labels.namespace }} -o wide`. Repair the device, or take it out of service.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneDeviceNotMeasured
      expr: max by (namespace, module) (fieldplane_module_not_online{state="Unknown"}) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: 'Device {{ $labels.namespace }}/{{ $labels.module }} is not measured'
        description: >-
          The server does not know whether it works, and holds the Units that need it. Run `kubectl get iomodule {{ $labels.module }}
          -n {{ $labels.namespace }} -o wide`, and check the probe that it names.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneConfigRejected
      expr: min by (namespace, unit, pod) (fieldplane_probe_config_valid or fieldplane_runtime_config_valid) == 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: >-
          Pod {{ $labels.namespace }}/{{ $labels.pod }}{{ with index $labels "unit" }} of Unit {{ . }}{{ end }}
          rejects its configuration
        description: >-
          It works with the previous one, so changes have no effect. The pod log has the error. Often its image is older than the
          server.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplanePodNotScraped
      expr: up{job=~"io-probe|unit-runtime"} == 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: >-
          Prometheus gets no metrics from pod
          {{ $labels.namespace }}/{{ $labels.pod }}{{ with index $labels "unit" }} of Unit {{ . }}{{ end }}
        description: >-
          Its alerts or its tag values are missing. Prometheus shows the error of the target {{ $labels.instance }}. On port 9443,
          check that its copy of metrics.crt has not expired.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
  - name: fieldplane-machines
    rules:
    - alert: FieldplaneMachineAwaitsApproval
      expr: sum by (namespace) (fieldplane_machines_awaiting_approval) > 0
      for: 1h
      labels:
        severity: info
      annotations:
        summary: '{{ $value }} machines in {{ $labels.namespace }} wait for approval'
        description: >-
          Run `kubectl fieldplane machine list --pending -n {{ $labels.namespace }}`, and approve or reject them.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneMachineNotRegistered
      expr: sum by (namespace, cluster) (fieldplane_discovery_unregistered_machines) > 0
      for: 15m
      labels:
        severity: info
      annotations:
        summary: '{{ $value }} machines of {{ $labels.namespace }}/{{ $labels.cluster }} respond but cannot be registered'
        description: >-
          Their identity is incomplete, or another machine has it. Run `kubectl describe taloscluster {{ $labels.cluster }} -n
          {{ $labels.namespace }}`.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneMachineFailed
      expr: sum by (namespace) (fieldplane_machines{phase="Failed"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} machines in {{ $labels.namespace }} have failed'
        description: >-
          Run `kubectl get talosmachines -n {{ $labels.namespace }}` to see the reasons.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneMachineNotReady
      expr: max by (namespace, cluster, machine, uuid) (fieldplane_machine_not_ready) > 0
      # A server may need several minutes for a reboot.
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'Machine {{ $labels.machine }} of {{ $labels.namespace }}/{{ $labels.cluster }} is unreachable or not ready'
        description: >-
          Run `kubectl describe talosmachine {{ $labels.uuid }} -n {{ $labels.namespace }}`: the condition Ready has the reason.
          The other machines of the cluster get no changes meanwhile.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneMachineOutOfSync
      expr: count by (namespace, cluster) (fieldplane_machine_out_of_sync) > 0
      for: 2h
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} machines of {{ $labels.namespace }}/{{ $labels.cluster }} do not run the declared configuration'
        description: >-
          They were changed by other means, or a change has not reached them. Run `kubectl get talosmachines -n
          {{ $labels.namespace }}` to see the reasons.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
  - name: fieldplane-server
    rules:
    - alert: FieldplaneControllersNotRunning
      expr: sum(fieldplane_controllers_running or vector(0)) == 0
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: No server runs the controllers of fieldplane
        description: >-
          The server does not detect device failures. Runtimes hold their Units by themselves. Run
          `kubectl get pods -n fieldplane-system`, and read the server log. If it works, Prometheus does not reach it.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneAPIUnavailable
      expr: max by (name) (aggregator_unavailable_apiservice{name=~".*[.]fieldplane[.]dev"}) == 1
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: 'The kube-apiserver does not reach {{ $labels.name }}'
        description: >-
          Users can neither see nor command the plant. Run `kubectl describe apiservice {{ $labels.name }}`.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneControllerBehind
      expr: max by (name) (min_over_time(workqueue_depth{job="fieldplane-apiserver"}[10m])) > 100
      labels:
        severity: warning
      annotations:
        summary: 'At least {{ $value }} objects have waited for the controller {{ $labels.name }} for 10 minutes'
        description: >-
          Check the server's CPU usage and the disk of its store. If its log repeats an error, remove the cause.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneReconcileFailed
      expr: max by (controller, kind) (max_over_time(fieldplane_reconcile_failures[5m])) > 0
      labels:
        severity: critical
      annotations:
        summary: 'The controller {{ $labels.controller }} cannot reconcile an object of kind {{ $labels.kind }}'
        description: >-
          Running Units may get no desired state. The server log names the object. Do what its condition ReconcileFailed says.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneStoreAlmostFull
      expr: max(apiserver_storage_size_bytes{job="fieldplane-apiserver"}) / max(fieldplane_store_quota_bytes) > 0.8
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'The store is {{ $value | humanizePercentage }} full'
        description: >-
          At 100 % the server accepts only deletes, and no HOLD. Restart it to defragment the store. If that does not help,
          delete objects, or raise --embedded-etcd-quota-bytes.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneStoreDiskAlmostFull
      # etcd reserves its log in files of 64 MB, so a small disk needs more than 15 %.
      expr: >-
        min(fieldplane_store_disk_available_bytes < 0.15 * fieldplane_store_disk_size_bytes
        or fieldplane_store_disk_available_bytes < 256 * 1024 * 1024)
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: 'The store volume has only {{ $value | humanize1024 }}B free'
        description: >-
          If it is full, the server cannot store HOLD, STOP or ABORT. Enlarge the volume, or delete other files on it.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneStoreBackupOld
      expr: time() - min(fieldplane_store_backup_due_timestamp_seconds) > 3600
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'The store backup is {{ $value | humanizeDuration }} late'
        description: >-
          The ConfigMap fieldplane-store-backup in the server's namespace has the problem, and the server's log has the details.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneJournalFailing
      expr: sum by (pod) (increase(fieldplane_journal_write_failures_total[2m])) > 0
      for: 3m
      labels:
        severity: critical
      annotations:
        summary: 'The server {{ $labels.pod }} cannot store records in the journal'
        description: >-
          Records wait in memory, and are dropped when that is full. Units are not affected. The server's log has the error.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneJournalAlmostFull
      expr: max(fieldplane_journal_size_bytes / fieldplane_journal_limit_bytes > 0.8)
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'The journal is {{ $value | humanizePercentage }} full'
        description: >-
          A full journal deletes records before their age limit. Free its disk, raise --journal-max-bytes, or lower --journal-max-age.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneJournalBackupOld
      expr: time() - min(fieldplane_journal_backup_due_timestamp_seconds) > 3600
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'The journal backup is {{ $value | humanizeDuration }} late'
        description: >-
          The key journal.problem of the ConfigMap fieldplane-store-backup in the server's namespace has the problem.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneClusterBackupOld
      expr: time() - min by (namespace, cluster) (fieldplane_cluster_backup_due_timestamp_seconds) > 3600
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: 'The backup of {{ $labels.namespace }}/{{ $labels.cluster }} is {{ $value | humanizeDuration }} late'
        description: >-
          Run `kubectl describe taloscluster {{ $labels.cluster }} -n {{ $labels.namespace }}`: the condition BackedUp has the problem.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
    - alert: FieldplaneCertificateExpires
      expr: min by (namespace, pod, certificate) (fieldplane_certificate_expiration_timestamp_seconds) - time() < 14 * 86400
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: >-
          The certificate of pod {{ $labels.namespace }}/{{ $labels.pod }} {{ if gt $value 0.0 }}expires in
          {{ $value | humanizeDuration }}{{ else }}has expired or does not exist{{ end }}
        description: >-
          The server should have renewed it long before. Its log has the error.
        runbook_url: https://github.com/fieldplane/fieldplane/blob/main/docs/howto/monitor.md#alerts
