package v1alpha1

import (
	"cmp"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// DefaultFaultTime is the default of an IOModule's spec.faultTime.
const DefaultFaultTime = 5 * time.Second

// SetDefaults_IOModuleSpec gives every IOModule a fault time and probe settings.
func SetDefaults_IOModuleSpec(spec *IOModuleSpec) {
	if spec.FaultTime == nil {
		spec.FaultTime = &scalar.Duration{Duration: DefaultFaultTime}
	}
	if spec.Probe == nil {
		spec.Probe = &ProbeSettings{}
	}
}

// SetDefaults_ProbeSettings sets period and timeout to 1 s, and the success threshold to 2.
func SetDefaults_ProbeSettings(probe *ProbeSettings) {
	if probe.Period == nil {
		probe.Period = &scalar.Duration{Duration: time.Second}
	}
	if probe.Timeout == nil {
		probe.Timeout = &scalar.Duration{Duration: time.Second}
	}
	if probe.SuccessThreshold == nil {
		probe.SuccessThreshold = ptr.To[int32](2)
	}
}

// SetDefaults_UnitPublish chooses MQTT 5, Sparkplug B and a queue of 32 MiB.
func SetDefaults_UnitPublish(publish *UnitPublish) {
	publish.ProtocolVersion = cmp.Or(publish.ProtocolVersion, MQTTVersion5)
	publish.Format = cmp.Or(publish.Format, PublishSparkplugB)
	publish.QueueSize = cmp.Or(publish.QueueSize, "32Mi")
}

// SetDefaults_ModbusConnection sets unit ID 1. The IOModule's profile may set the word order and the addressing.
func SetDefaults_ModbusConnection(modbus *ModbusConnection) {
	if modbus.UnitID == nil {
		modbus.UnitID = ptr.To[int32](1)
	}
}

// SetDefaults_OPCUAConnection chooses signed and encrypted messages with Basic256Sha256.
func SetDefaults_OPCUAConnection(opcua *OPCUAConnection) {
	opcua.SecurityPolicy = cmp.Or(opcua.SecurityPolicy, OPCUASecurityPolicyBasic256Sha256)
	if opcua.SecurityMode == "" {
		opcua.SecurityMode = OPCUASecurityModeSignAndEncrypt
		if opcua.SecurityPolicy == OPCUASecurityPolicyNone {
			opcua.SecurityMode = OPCUASecurityModeNone
		}
	}
	opcua.Identity = cmp.Or(opcua.Identity, OPCUAIdentityAnonymous)
}

// SetDefaults_ControllerSpec selects the server as the source of a simulation Controller's heartbeat.
func SetDefaults_ControllerSpec(spec *ControllerSpec) {
	if spec.Simulation && spec.Heartbeat == "" {
		spec.Heartbeat = HeartbeatManaged
	}
}

// SetDefaults_Tag makes a tag read-only and reads it every second.
func SetDefaults_Tag(tag *Tag) {
	tag.Access = cmp.Or(tag.Access, AccessRead)
	if tag.Period == nil {
		tag.Period = &scalar.Duration{Duration: time.Second}
	}
}

// SetDefaults_Interlock checks an interlock in every state.
func SetDefaults_Interlock(interlock *Interlock) {
	interlock.Armed = cmp.Or(interlock.Armed, ArmedAlways)
}

// SetDefaults_TagAlarm gives an alarm low priority, as most alarms of a plant should have.
func SetDefaults_TagAlarm(alarm *TagAlarm) {
	alarm.Priority = cmp.Or(alarm.Priority, AlarmLow)
	alarm.When = cmp.Or(alarm.When, AlarmAlways)
}

// SetDefaults_TagSource reads tags every second.
func SetDefaults_TagSource(source *TagSource) {
	if source.Period == nil {
		source.Period = &scalar.Duration{Duration: time.Second}
	}
}

// SetDefaults_DeviceScanSpec tries 8 addresses at the same time.
func SetDefaults_DeviceScanSpec(spec *DeviceScanSpec) {
	if spec.Parallelism == nil {
		spec.Parallelism = ptr.To[int32](8)
	}
}

// defaultPorts are the IANA ports of the protocols.
var defaultPorts = map[Protocol]int32{ProtocolModbus: 502, ProtocolOPCUA: 4840, ProtocolEtherNetIP: 44818, ProtocolS7: 102}

// SetDefaults_ScanProtocol sets the port of the protocol, and Modbus unit ID 1.
func SetDefaults_ScanProtocol(protocol *ScanProtocol) {
	if port, ok := defaultPorts[protocol.Protocol]; ok && protocol.Port == nil {
		protocol.Port = &port
	}
	if protocol.Protocol == ProtocolModbus && protocol.UnitIDs == "" {
		protocol.UnitIDs = "1"
	}
}

// SetDefaults_UnitSpec holds a Unit after 60 s of Unknown.
func SetDefaults_UnitSpec(spec *UnitSpec) {
	if spec.UnknownHoldAfter == nil {
		spec.UnknownHoldAfter = &scalar.Duration{Duration: time.Minute}
	}
}

// SetDefaults_DeviceHeartbeat sets the heartbeat timeout to 3 s.
func SetDefaults_DeviceHeartbeat(heartbeat *DeviceHeartbeat) {
	if heartbeat.Timeout == nil {
		heartbeat.Timeout = &scalar.Duration{Duration: 3 * time.Second}
	}
}

// DefaultSafeWithin is the default of a Unit's spec.safeWithin.
const DefaultSafeWithin = 10 * time.Second

// RoleOf returns the role of a tag from its fields role and safeValue. A tag with a safe value needs no declared role: it is an Output.
func RoleOf(declared TagRole, safeValue *string) TagRole {
	if declared == "" && safeValue != nil {
		return TagRoleOutput
	}
	return declared
}
