package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"

// DeviceScan scans once for field devices at the declared addresses and ports, and lists those that respond. It only reads identities, one
// register of each Modbus unit, and its list of SunSpec models. To create one, you need the scan verb on devicescans.
type DeviceScan struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Addresses and protocols to scan. Immutable: create another DeviceScan to scan again.
	// +required
	Spec DeviceScanSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// Progress and the devices found.
	// +optional
	Status DeviceScanStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// DeviceScanList is a list of DeviceScans.
type DeviceScanList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The scans.
	Items []DeviceScan `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// DeviceScanSpec defines the addresses and protocols to scan.
type DeviceScanSpec struct {
	// IPv4 addresses, at most 64.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	Addresses []string `json:"addresses,omitempty" protobuf:"bytes,1,rep,name=addresses"`
	// IPv4 CIDRs with a prefix of /24 or longer, at most 4.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=4
	Cidrs []string `json:"cidrs,omitempty" protobuf:"bytes,2,rep,name=cidrs"`
	// Protocols to try, with their ports, at most 8.
	// +required
	// +listType=atomic
	// +k8s:required
	// +k8s:maxItems=8
	Protocols []ScanProtocol `json:"protocols" protobuf:"bytes,3,rep,name=protocols"`
	// Nodes that can reach the devices. By default, the scan may run on any node.
	// +optional
	// +k8s:optional
	NodeSelector map[string]string `json:"nodeSelector,omitempty" protobuf:"bytes,4,rep,name=nodeSelector"`
	// Number of addresses to scan concurrently (1 to 64). Default 8. Each device has only one connection at a time.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=64
	Parallelism *int32 `json:"parallelism,omitempty" protobuf:"varint,5,opt,name=parallelism"`
}

// ScanProtocol is a protocol on a port.
type ScanProtocol struct {
	// Protocol to try: any except simulation.
	// +required
	// +k8s:required
	Protocol Protocol `json:"protocol" protobuf:"bytes,1,opt,name=protocol,casttype=Protocol"`
	// TCP port (1 to 65535). Default: the protocol's standard port, such as 502 for Modbus.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=65535
	Port *int32 `json:"port,omitempty" protobuf:"varint,2,opt,name=port"`
	// Modbus unit IDs to try at each address, for gateways: "1-32" or "1,2,17". Default "1". A unit ID without a device takes 1s to 10s.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	UnitIDs string `json:"unitIDs,omitempty" protobuf:"bytes,3,opt,name=unitIDs"`
}

// DeviceScanPhase is the phase of a DeviceScan.
// +enum
// +k8s:enum
type DeviceScanPhase string

const (
	// ScanPending: the scan pod is not running yet.
	ScanPending DeviceScanPhase = "Pending"
	// ScanRunning: the scan is in progress.
	ScanRunning DeviceScanPhase = "Running"
	// ScanComplete: all addresses were scanned.
	ScanComplete DeviceScanPhase = "Complete"
	// ScanFailed: the scan ended early.
	ScanFailed DeviceScanPhase = "Failed"
)

// DeviceScanStatus shows the progress of a scan and the devices found.
type DeviceScanStatus struct {
	// Pending, Running, Complete or Failed.
	// +optional
	// +k8s:optional
	Phase DeviceScanPhase `json:"phase,omitempty" protobuf:"bytes,1,opt,name=phase,casttype=DeviceScanPhase"`
	// Human-readable explanation of the phase.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,2,opt,name=message"`
	// When the scan began.
	// +optional
	// +k8s:optional
	StartedAt *metav1.Time `json:"startedAt,omitempty" protobuf:"bytes,3,opt,name=startedAt"`
	// When the scan ended.
	// +optional
	// +k8s:optional
	CompletedAt *metav1.Time `json:"completedAt,omitempty" protobuf:"bytes,4,opt,name=completedAt"`
	// Number of addresses that were scanned.
	// +optional
	// +k8s:optional
	Tried int32 `json:"tried,omitempty" protobuf:"varint,5,opt,name=tried"`
	// Devices that responded, sorted by address. At most 1024.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=1024
	Devices []FoundDevice `json:"devices,omitempty" protobuf:"bytes,6,rep,name=devices"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,7,rep,name=conditions"`
}

// FoundDevice is a device that responded to a scan.
type FoundDevice struct {
	// Protocol that the device speaks.
	// +required
	// +k8s:required
	Protocol Protocol `json:"protocol" protobuf:"bytes,1,opt,name=protocol,casttype=Protocol"`
	// Endpoint for an IOModule, for example tcp://10.0.0.7:502.
	// +required
	// +k8s:required
	Endpoint string `json:"endpoint" protobuf:"bytes,2,opt,name=endpoint"`
	// Modbus unit ID.
	// +optional
	// +k8s:optional
	UnitID *int32 `json:"unitID,omitempty" protobuf:"varint,3,opt,name=unitID"`
	// Slot of an S7 CPU in rack 0.
	// +optional
	// +k8s:optional
	Slot *int32 `json:"slot,omitempty" protobuf:"varint,9,opt,name=slot"`
	// Identity that the device reports. Absent if it reports none.
	// +optional
	// +k8s:optional
	Identity *DeviceIdentity `json:"identity,omitempty" protobuf:"bytes,4,opt,name=identity"`
	// DeviceProfile in the namespace that matches the identity or the SunSpec models.
	// +optional
	// +k8s:optional
	Profile string `json:"profile,omitempty" protobuf:"bytes,5,opt,name=profile"`
	// IOModule in the namespace that already represents the device.
	// +optional
	// +k8s:optional
	IOModule string `json:"ioModule,omitempty" protobuf:"bytes,6,opt,name=ioModule"`
	// Security settings that an OPC UA server offers, as POLICY/MODE, for example "Basic256Sha256/SignAndEncrypt".
	// +optional
	// +listType=atomic
	// +k8s:optional
	Security []string `json:"security,omitempty" protobuf:"bytes,7,rep,name=security"`
	// IDs of the SunSpec models of a Modbus device, in the order of its registers. At most 64.
	// +optional
	// +listType=atomic
	// +k8s:optional
	SunSpecModels []int32 `json:"sunSpecModels,omitempty" protobuf:"varint,8,rep,name=sunSpecModels"`
}
