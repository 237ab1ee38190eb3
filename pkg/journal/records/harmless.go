package records

import (
	"slices"
	"strings"
)

// hidden replaces a value that may contain a secret.
const hidden = "(hidden)"

// shown returns the text of a field, given as STRUCT.FIELD, as a record may show it. A field that is not listed here is hidden.
func shown(member, text string) string {
	owner, field, _ := strings.Cut(member, ".")
	switch {
	case text == "", slices.Contains(strings.Fields(harmlessFields(owner)), field):
		return text
	case isAddress(member) && !strings.ContainsAny(text, "@?#"):
		return text
	}
	return hidden
}

// isAddress reports whether a field is a URL or a host. Its user and its query may be secret.
func isAddress(member string) bool {
	switch member {
	case "ModbusConnection.endpoint", "OPCUAConnection.endpoint", "EtherNetIPConnection.endpoint", "S7Connection.endpoint",
		"UnitPublish.broker", "TalosClusterSpec.controlPlaneEndpoint", "TalosMachineSpec.endpoint":
		return true
	}
	return false
}

// harmlessFields returns the texts of a struct that contain no secret. The name and the key of a Secret are harmless.
func harmlessFields(owner string) string {
	switch owner {
	case "UnitReference", "IOModuleReference", "ControllerReference", "DeviceProfileReference", "MachineReference", "ClusterReference",
		"SecretReference":
		return "name"

	case "UnitSpec":
		return "nodeSelector keyValues description holdPriority area"
	case "UnitMetrics", "Deadband":
		return "tags"
	case "UnitPublish":
		return "format tags credentialsKey primaryHost queueSize protocolVersion topic clientID"
	case "Interlock":
		return "name armed allows manual instruction"
	case "CompleteWhen":
		return "counter"
	case "UnitParameter":
		return "name engineeringUnit description"
	case "MachineRejection":
		return "reason"
	case "TagCondition", "TagComparison":
		return "tag in aboveParameter belowParameter aboveTag belowTag"
	case "WriteStep":
		return "tag value valueParameter"

	case "ControlModuleSpec":
		return "description"
	case "Tag", "Channel":
		return "name address dataType access engineeringUnit holdValue role channel wordOrder noValue scaleFrom texts onDifference " +
			"description"
	case "TagSource":
		return "channels prefix"
	case "TagAlarm", "AlarmLimitSettings":
		return "limit priority summary instruction when in"

	case "IOModuleSpec", "DeviceProfileSpec":
		return "protocol description"
	case "DeviceHeartbeat":
		return "channel address dataType"
	case "ProbePlacement":
		return "nodeSelector"
	case "ModbusConnection":
		return "framing"
	case "ModbusSettings":
		return "wordOrder addressing bitWrite"
	case "ModbusWriteBlock", "ModbusConstant":
		return "address"
	case "OPCUAConnection":
		return "securityPolicy securityMode identity userName credentialsKey trustedThumbprint trustedCertificateKey subscriptions"
	case "EtherNetIPConnection":
		return "path"
	case "S7Connection":
		return "localTSAP remoteTSAP"
	case "DeviceIdentity":
		return "vendor product serial revision"
	case "ControllerSpec":
		return "nodeName heartbeat"
	case "DeviceScanSpec", "TalosDiscovery":
		return "addresses cidrs nodeSelector"
	case "ScanProtocol":
		return "protocol unitIDs"

	case "TalosClusterSpec":
		return "versionContract kubernetesVersion installImage"
	case "ConfigPatch":
		return "role"
	case "SecretKeyReference":
		return "name key"
	case "LabelSelector", "LabelSelectorRequirement":
		return "matchLabels key operator values"
	case "ClusterUpgrade":
		return "talosVersion"
	case "MaintenanceWindow":
		return "days start timeZone"
	case "ClusterBackup":
		return "schedule"

	case "TalosMachineSpec":
		return "role nodeLabels acceptedDrift"
	case "MachineIdentity":
		return "uuid serial macAddresses"
	case "NodeTaint":
		return "key value effect"
	case "MachineInstall":
		return "disk"
	case "DiskSelector":
		return "capacity model serial wwid busPath type"
	case "DiskRole":
		return "role minSize maxSize"
	case "MachineNetwork":
		return "hostname nameservers timeServers"
	case "MachineLinkConfig":
		return "permanentMAC addresses gateway"
	case "MachineTrust":
		return "mode fingerprint"
	case "Consent":
		return "namespaces"
	}
	return ""
}
