package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// DeviceProfile describes a device model: its channels and protocol settings. Any number of IOModules can reference it in spec.profileRef.
type DeviceProfile struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Channels and protocol settings. Immutable: create a profile with a new name for a new version, and change spec.profileRef of one
	// IOModule at a time.
	// +required
	Spec DeviceProfileSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// DeviceProfileList is a list of DeviceProfiles.
type DeviceProfileList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The profiles.
	Items []DeviceProfile `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// DeviceProfileSpec describes a device model.
type DeviceProfileSpec struct {
	// Protocol of the devices: any except simulation.
	// +required
	// +k8s:required
	Protocol Protocol `json:"protocol" protobuf:"bytes,1,opt,name=protocol,casttype=Protocol"`
	// Devices that the profile matches, by the identity that they report. In each field, * matches any string. A DeviceScan proposes the
	// profile for them. At most 32. If empty, a profile with only SunSpec addresses matches devices with its models.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Devices []DeviceIdentity `json:"devices,omitempty" protobuf:"bytes,2,rep,name=devices"`
	// Modbus settings. Only for protocol modbus.
	// +optional
	// +k8s:optional
	Modbus *ModbusSettings `json:"modbus,omitempty" protobuf:"bytes,3,opt,name=modbus"`
	// EtherNet/IP settings. Only for protocol ethernetip.
	// +optional
	// +k8s:optional
	Ethernetip *EtherNetIPProfile `json:"ethernetip,omitempty" protobuf:"bytes,4,opt,name=ethernetip"`
	// Channels of the device, at most 4096.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=4096
	Channels []Channel `json:"channels,omitempty" protobuf:"bytes,5,rep,name=channels"`
}

// EtherNetIPProfile has the settings that all EtherNet/IP devices of a model share.
// They have the same meaning as in spec.ethernetip of an IOModule.
type EtherNetIPProfile struct {
	// Read only the device's identity.
	// +optional
	// +k8s:optional
	IdentityOnly *bool `json:"identityOnly,omitempty" protobuf:"varint,1,opt,name=identityOnly"`
	// Number of CIP connections that the device accepts (1 to 256).
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=256
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,2,opt,name=maxConnections"`
}
