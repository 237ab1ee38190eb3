package records

import (
	"slices"
	"strings"
)

// hidden replaces a value that may contain a secret.
const hidden = "(hidden)"

// shown returns text if a record may show it, and otherwise "(hidden)". member names the field as STRUCT.FIELD, such as "Tag.address".
// Fields that this file does not list are hidden.
func shown(member, text string) string {
	owner, field, _ := strings.Cut(member, ".")
	switch {
	case text == "", slices.Contains(strings.Fields(harmlessFields[owner]), field):
		return text
	case isAddress(member) && !strings.ContainsAny(text, "@?#"):
		return text
	}
	return hidden
}

// isAddress reports whether a field is a URL or a host. shown hides it if it has credentials (@), a query (?) or a fragment (#), because
// these may be secret.
func isAddress(member string) bool {
	switch member {
	case "ModbusConnection.endpoint", "OPCUAConnection.endpoint", "EtherNetIPConnection.endpoint", "S7Connection.endpoint",
		"UnitPublish.broker", "TalosClusterSpec.controlPlaneEndpoint", "TalosMachineSpec.endpoint":
		return true
	}
	return false
}

// harmlessFields lists the text fields of each struct that contain no secret. The name and the key of a Secret are harmless.
var harmlessFields = map[string]string{
	"UnitReference":          "name",
	"IOModuleReference":      "name",
	"ControllerReference":    "name",
	"DeviceProfileReference": "name",
	"MachineReference":       "name",
	"ClusterReference":       "name",
	"SecretReference":        "name",
	"UnitSpec":               "nodeSelector keyValues description holdPriority area",
	"UnitMetrics":            "tags",
	"Deadband":               "tags",
	"UnitPublish":            "format tags credentialsKey primaryHost queueSize protocolVersion topic clientID",
	"Interlock":              "name armed allows manual instruction",
	"CompleteWhen":           "counter afterHold",
	"UnitParameter":          "name engineeringUnit description",
	"MachineRejection":       "reason",
	"TagCondition":           "tag in aboveParameter belowParameter aboveTag belowTag",
	"TagComparison":          "tag in aboveParameter belowParameter aboveTag belowTag",
	"WriteStep":              "tag value valueParameter",
	"ControlModuleSpec":      "description",
	"Tag": "name address dataType access engineeringUnit safeValue role channel wordOrder " +
		"noValue scaleFrom texts onDifference description stoppedBy",
	"Channel": "name address dataType access engineeringUnit safeValue role channel wordOrder " +
		"noValue scaleFrom texts onDifference description",
	"TagSource":          "channels prefix",
	"TagAlarm":           "limit priority summary instruction when in",
	"AlarmLimitSettings": "limit priority summary instruction when in",
	"IOModuleSpec":       "protocol description",
	"DeviceProfileSpec":  "protocol description",
	"DeviceHeartbeat":    "channel address dataType",
	"ProbePlacement":     "nodeSelector",
	"ModbusConnection":   "framing",
	"ModbusSettings":     "wordOrder addressing bitWrite",
	"ModbusWriteBlock":   "address",
	"ModbusConstant":     "address",
	"OPCUAConnection": "securityPolicy securityMode identity userName credentialsKey " +
		"trustedThumbprint trustedCertificateKey subscriptions",
	"EtherNetIPConnection":     "path",
	"S7Connection":             "localTSAP remoteTSAP",
	"DeviceIdentity":           "vendor product serial revision",
	"ControllerSpec":           "nodeName heartbeat",
	"DeviceScanSpec":           "addresses cidrs nodeSelector",
	"TalosDiscovery":           "addresses cidrs nodeSelector",
	"ScanProtocol":             "protocol unitIDs",
	"TalosClusterSpec":         "versionContract kubernetesVersion installImage",
	"ConfigPatch":              "role",
	"SecretKeyReference":       "name key",
	"LabelSelector":            "matchLabels key operator values",
	"LabelSelectorRequirement": "matchLabels key operator values",
	"ClusterUpgrade":           "talosVersion",
	"MaintenanceWindow":        "days start timeZone",
	"ClusterBackup":            "schedule",
	"TalosMachineSpec":         "role nodeLabels acceptedDrift",
	"MachineIdentity":          "uuid serial macAddresses",
	"NodeTaint":                "key value effect",
	"MachineInstall":           "disk",
	"DiskSelector":             "capacity model serial wwid busPath type",
	"DiskRole":                 "role minSize maxSize",
	"MachineNetwork":           "hostname nameservers timeServers",
	"MachineLinkConfig":        "permanentMAC addresses gateway",
	"MachineTrust":             "mode fingerprint",
	"Consent":                  "namespaces",
}
