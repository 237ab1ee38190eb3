package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// DeviceProfile describes a device model: its channels and protocol settings. Any
// number of IOModules can use it by spec.profileRef.
type DeviceProfile struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Channels and protocol settings. Immutable: create a profile with a new name for a
	// new version, and change spec.profileRef of one module after the other.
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
	// +k8s:required
	Protocol Protocol `json:"protocol" protobuf:"bytes,1,opt,name=protocol,casttype=Protocol"`
	// Devices that the profile fits, by the identity that they report. In each text, *
	// matches any text. A DeviceScan proposes the profile for them. At most 32.
	// Without any, a profile with only SunSpec addresses fits devices with its models.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Devices []DeviceIdentity `json:"devices,omitempty" protobuf:"bytes,2,rep,name=devices"`
	// Settings of Modbus devices. Only for protocol modbus.
	// +optional
	// +k8s:optional
	Modbus *ModbusProfile `json:"modbus,omitempty" protobuf:"bytes,3,opt,name=modbus"`
	// Settings of EtherNet/IP devices. Only for protocol ethernetip.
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

// ModbusProfile has the settings that all Modbus devices of a model share. They have
// the same meaning as in spec.modbus of an IOModule.
type ModbusProfile struct {
	// Order of registers and bytes: ABCD (default), CDAB, BADC or DCBA.
	// CDAB and DCBA reverse the registers of a wider number, but not of a text. BADC and
	// DCBA swap the two bytes of every register: also of 16-bit values, of texts, and
	// before bits and bytes are selected. A channel's or tag's wordOrder overrides it.
	// +optional
	// +k8s:optional
	WordOrder WordOrder `json:"wordOrder,omitempty" protobuf:"bytes,1,opt,name=wordOrder,casttype=WordOrder"`
	// Notation of addresses in the profile's channels: ZeroBased (default;
	// "holding:100") or Reference ("40101" too).
	// +optional
	// +k8s:optional
	Addressing ModbusAddressing `json:"addressing,omitempty" protobuf:"bytes,2,opt,name=addressing,casttype=ModbusAddressing"`
	// Close the connection after each poll.
	// +optional
	// +k8s:optional
	CloseAfterPoll bool `json:"closeAfterPoll,omitempty" protobuf:"varint,3,opt,name=closeAfterPoll"`
	// Number of TCP connections that the device accepts (1 to 64).
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=64
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,4,opt,name=maxConnections"`
	// Pause between a response and the next request, for devices that lose requests
	// without it. At most 1s. Default 0s.
	// +optional
	// +k8s:optional
	RequestDelay *metav1.Duration `json:"requestDelay,omitempty" protobuf:"bytes,5,opt,name=requestDelay"`
	// Largest number of registers in one read request (1 to 125). Default 125.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=125
	MaxReadRegisters *int32 `json:"maxReadRegisters,omitempty" protobuf:"varint,6,opt,name=maxReadRegisters"`
	// Largest number of coils or discrete inputs in one read request (1 to 2000). Default 2000.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=2000
	MaxReadBits *int32 `json:"maxReadBits,omitempty" protobuf:"varint,7,opt,name=maxReadBits"`
	// Largest number of unused registers or bits between two values of one read request
	// (0 to 125). Default 16. With 0, no unused address is read.
	// +optional
	// +k8s:optional
	// +k8s:minimum=0
	// +k8s:maximum=125
	MaxReadGap *int32 `json:"maxReadGap,omitempty" protobuf:"varint,8,opt,name=maxReadGap"`
	// Function code that writes one coil: 5 (default) or 15.
	// +optional
	// +k8s:optional
	CoilWriteFunction *int32 `json:"coilWriteFunction,omitempty" protobuf:"varint,9,opt,name=coilWriteFunction"`
	// Function code that writes one register: 6 or 16. Default: 6, and 16 if the device
	// answers "illegal function". Wider values and writeBlocks always use 16.
	// +optional
	// +k8s:optional
	RegisterWriteFunction *int32 `json:"registerWriteFunction,omitempty" protobuf:"varint,10,opt,name=registerWriteFunction"`
	// How a bit, bit field or byte of a register is written: Mask (default; function 22)
	// or ReadModifyWrite. With ReadModifyWrite, the whole register belongs to one Unit,
	// and a change by the device between the read and the write is lost.
	// +optional
	// +k8s:optional
	BitWrite ModbusBitWrite `json:"bitWrite,omitempty" protobuf:"bytes,11,opt,name=bitWrite,casttype=ModbusBitWrite"`
	// Registers or coils that the device accepts only together, at most 64 blocks. A
	// module's list replaces that of its profile.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	WriteBlocks []ModbusWriteBlock `json:"writeBlocks,omitempty" protobuf:"bytes,12,rep,name=writeBlocks"`
	// Start each read of coils or discrete inputs at address 0, for devices that return
	// wrong bits from other addresses. Only the first maxReadBits can then be read.
	// +optional
	// +k8s:optional
	ReadBitsFromZero bool `json:"readBitsFromZero,omitempty" protobuf:"varint,13,opt,name=readBitsFromZero"`
}

// EtherNetIPProfile has the settings that all EtherNet/IP devices of a model share.
// They have the same meaning as in spec.ethernetip of an IOModule.
type EtherNetIPProfile struct {
	// Read only the device's identity.
	// +optional
	// +k8s:optional
	IdentityOnly bool `json:"identityOnly,omitempty" protobuf:"varint,1,opt,name=identityOnly"`
	// Number of CIP connections that the device accepts (1 to 256).
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=256
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,2,opt,name=maxConnections"`
}
