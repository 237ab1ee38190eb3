# Sends High alarms and the other critical alerts to a phone. docs/howto/send-alarms-to-a-phone.md has the steps.
route:
  receiver: discard
  routes:
  - receiver: fieldplane-phone
    matchers:
    - alertname =~ "Fieldplane.*"
    - severity = "critical"
    # These problems also raise a High alarm, which has the better instruction.
    - alertname !~ "FieldplaneUnitNotSafe|FieldplaneSafeStateUnknown|FieldplaneHoldIncomplete"
    # One message has all alarms of a Unit or a device.
    group_by: [alertname, namespace, kind, name]
    group_wait: 1s
    group_interval: 30s
    repeat_interval: 1h
receivers:
- name: discard
- name: fieldplane-phone
  webhook_configs:
  - url: http://sms-gateway.example/alerts
    send_resolved: true
