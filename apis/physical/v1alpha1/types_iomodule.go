package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// +genclient
// +genclient:method=Override,verb=create,subresource=override,input=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.OverrideRequest,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.OverrideRequest
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"

// IOModule is a field device that speaks Modbus TCP, OPC UA, EtherNet/IP or S7, or a
// simulation of one. A probe pod checks the connection to the device, and
// status.state shows the result.
type IOModule struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// How to connect to the device and how to monitor it.
	// +required
	Spec IOModuleSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// Observed state of the device. Only the server's controllers write it.
	// +optional
	Status IOModuleStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// IOModuleList is a list of IOModules.
type IOModuleList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The IOModules.
	Items []IOModule `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// Protocol is the protocol of a field device.
// +enum
// +k8s:enum
type Protocol string

const (
	// ProtocolSimulation has no device. The heartbeat of a simulation Controller replaces it.
	ProtocolSimulation Protocol = "simulation"
	// ProtocolModbus is Modbus TCP.
	ProtocolModbus Protocol = "modbus"
	// ProtocolEtherNetIP is EtherNet/IP (CIP over TCP).
	ProtocolEtherNetIP Protocol = "ethernetip"
	// ProtocolOPCUA is OPC UA over opc.tcp.
	ProtocolOPCUA Protocol = "opcua"
	// ProtocolS7 is the S7 communication of Siemens PLCs (PUT/GET over ISO-on-TCP).
	ProtocolS7 Protocol = "s7"
)

// IOModuleSpec defines how to connect to the device and how to monitor it.
type IOModuleSpec struct {
	// Protocol of the device: simulation, modbus, ethernetip, opcua or s7. The field of
	// the same name contains the connection settings.
	// +required
	// +k8s:required
	Protocol Protocol `json:"protocol" protobuf:"bytes,1,opt,name=protocol,casttype=Protocol"`
	// Controller in the same namespace that the IOModule belongs to. Required for
	// protocol simulation, optional for network protocols. Without it, the shared
	// probe of the namespace monitors the IOModule.
	// +optional
	// +k8s:optional
	ControllerRef *ControllerReference `json:"controllerRef,omitempty" protobuf:"bytes,2,opt,name=controllerRef"`
	// Nodes on which the IOModule's shared probe may run. Only for network protocols
	// without controllerRef. By default, the probe may run on any node.
	// +optional
	// +k8s:optional
	ProbePlacement *ProbePlacement `json:"probePlacement,omitempty" protobuf:"bytes,3,opt,name=probePlacement"`
	// Modbus TCP connection settings. Required for protocol modbus.
	// +optional
	// +k8s:optional
	Modbus *ModbusConnection `json:"modbus,omitempty" protobuf:"bytes,4,opt,name=modbus"`
	// OPC UA connection settings. Required for protocol opcua.
	// +optional
	// +k8s:optional
	OPCUA *OPCUAConnection `json:"opcua,omitempty" protobuf:"bytes,5,opt,name=opcua"`
	// EtherNet/IP connection settings. Required for protocol ethernetip.
	// +optional
	// +k8s:optional
	Ethernetip *EtherNetIPConnection `json:"ethernetip,omitempty" protobuf:"bytes,6,opt,name=ethernetip"`
	// S7 connection settings. Required for protocol s7.
	// +optional
	// +k8s:optional
	S7 *S7Connection `json:"s7,omitempty" protobuf:"bytes,15,opt,name=s7"`
	// Simulation settings. Only for protocol simulation.
	// +optional
	// +k8s:optional
	Simulation *SimulationSettings `json:"simulation,omitempty" protobuf:"bytes,7,opt,name=simulation"`
	// Declared channels, for devices that cannot report their channels: the register
	// map of a Modbus device, or the channels of a simulation. At most 4096.
	// Patches and server-side apply treat the list as one value.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=4096
	Channels []Channel `json:"channels,omitempty" protobuf:"bytes,8,rep,name=channels"`
	// How often the probe checks the device, and how many successes make it Online.
	// +optional
	// +k8s:optional
	Probe *ProbeSettings `json:"probe,omitempty" protobuf:"bytes,9,opt,name=probe"`
	// DeviceProfile in the same namespace with the device model's channels and protocol
	// settings. Settings of the IOModule override it. A channel of the IOModule replaces
	// the profile's channel with the same name.
	// +optional
	// +k8s:optional
	ProfileRef *DeviceProfileReference `json:"profileRef,omitempty" protobuf:"bytes,11,opt,name=profileRef"`
	// Devices that may respond at the endpoint, in addition to status.baseline.identity: a replacement, or the partner of a redundant PLC.
	// An empty field matches any value, and the revision is ignored. Any other device holds its Units and gets no writes. At most 16.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	AllowedIdentities []DeviceIdentity `json:"allowedIdentities,omitempty" protobuf:"bytes,12,rep,name=allowedIdentities"`
	// What and where the device is, at most 256 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Description string `json:"description,omitempty" protobuf:"bytes,13,opt,name=description"`
	// Value that the device's program keeps changing. While the value does not change, the device is considered halted: its Units are held,
	// and its values cannot confirm a safe state.
	// +optional
	// +k8s:optional
	Heartbeat *DeviceHeartbeat `json:"heartbeat,omitempty" protobuf:"bytes,14,opt,name=heartbeat"`
	// How long the device may be unreachable. It has failed when its requests have failed continuously for this long, and one more attempt
	// has failed too. A shorter interruption does not hold a Unit, unless the device responds to checks but ignores reads: the pauses
	// between retries then count too. With OPC UA, use at least 5s if the process tolerates that. 250ms to 10m, default 5s.
	// +optional
	// +k8s:optional
	FaultTime *scalar.Duration `json:"faultTime,omitempty" protobuf:"bytes,16,opt,name=faultTime"`
}

// DeviceHeartbeat is a counter or a toggling bit in a device. Set either address or channel.
type DeviceHeartbeat struct {
	// Address of the value in the IOModule's protocol.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Address string `json:"address,omitempty" protobuf:"bytes,1,opt,name=address"`
	// Name of a channel of the IOModule, instead of an address.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Channel string `json:"channel,omitempty" protobuf:"bytes,2,opt,name=channel"`
	// Type of the raw value. Only changes matter, so one Modbus register or an S7 address needs none.
	// +optional
	// +k8s:optional
	DataType DataType `json:"dataType,omitempty" protobuf:"bytes,3,opt,name=dataType,casttype=DataType"`
	// How long the value may stay unchanged, 1s to 1m. Default 3s.
	// +optional
	// +k8s:optional
	Timeout *scalar.Duration `json:"timeout,omitempty" protobuf:"bytes,4,opt,name=timeout"`
}

// DeviceProfileReference names a DeviceProfile in the same namespace.
type DeviceProfileReference struct {
	// Name of the DeviceProfile.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// ControllerReference names a Controller in the same namespace.
type ControllerReference struct {
	// Name of the Controller.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// ProbePlacement selects the nodes on which an IOModule's shared probe may run.
type ProbePlacement struct {
	// Labels of the nodes that can reach the device. Each distinct selector in the
	// namespace has its own shared probe. Empty is the same as absent.
	// +optional
	// +k8s:optional
	NodeSelector map[string]string `json:"nodeSelector,omitempty" protobuf:"bytes,1,rep,name=nodeSelector"`
}

// WordOrder is the order in which two consecutive registers contain the bytes ABCD of a 32-bit value. A is the most
// significant byte. 64-bit values follow the same scheme.
// +enum
// +k8s:enum
type WordOrder string

const (
	// WordOrderABCD is big-endian, as in the Modbus specification.
	WordOrderABCD WordOrder = "ABCD"
	// WordOrderCDAB has the least significant register first.
	WordOrderCDAB WordOrder = "CDAB"
	// WordOrderBADC has the bytes of each register swapped.
	WordOrderBADC WordOrder = "BADC"
	// WordOrderDCBA is little-endian throughout.
	WordOrderDCBA WordOrder = "DCBA"
)

// ModbusAddressing is the notation of register addresses.
// +enum
// +k8s:enum
type ModbusAddressing string

const (
	// ModbusAddressingZeroBased uses the protocol's addresses: holding:0 is the first holding register.
	ModbusAddressingZeroBased ModbusAddressing = "ZeroBased"
	// ModbusAddressingReference uses the data sheet's reference numbers: 40001 is the first holding register.
	ModbusAddressingReference ModbusAddressing = "Reference"
)

// ModbusFraming is the frame format of Modbus requests on a TCP connection.
// +enum
// +k8s:enum
type ModbusFraming string

const (
	// ModbusFramingTCP is Modbus TCP with its MBAP header.
	ModbusFramingTCP ModbusFraming = "TCP"
	// ModbusFramingRTU is Modbus RTU with its checksum, inside a TCP connection.
	ModbusFramingRTU ModbusFraming = "RTU"
)

// ModbusConnection defines how to connect to a Modbus TCP device.
type ModbusConnection struct {
	// Endpoint as tcp://HOST[:PORT]. Default port 502.
	// +required
	// +k8s:required
	// +k8s:maxLength=512
	Endpoint string `json:"endpoint" protobuf:"bytes,1,opt,name=endpoint"`
	// Unit ID (0 to 255) behind the endpoint. Default 1. Several IOModules can have the same endpoint; they then share one TCP connection.
	// +optional
	// +k8s:optional
	// +k8s:minimum=0
	// +k8s:maximum=255
	UnitID *int32 `json:"unitID,omitempty" protobuf:"varint,2,opt,name=unitID"`
	// Frame format of requests: TCP (default), or RTU for serial gateways that forward
	// Modbus RTU frames.
	// +optional
	// +k8s:optional
	Framing ModbusFraming `json:"framing,omitempty" protobuf:"bytes,3,opt,name=framing,casttype=ModbusFraming"`
	// Delay between connecting and the first request, for devices that are not ready earlier. At most 10s. Default 0s.
	// +optional
	// +k8s:optional
	ConnectDelay *scalar.Duration `json:"connectDelay,omitempty" protobuf:"bytes,4,opt,name=connectDelay"`
	// Device model settings. Each overrides the same setting of the IOModule's profile.
	ModbusSettings `json:",inline" protobuf:"bytes,5,opt,name=modbusSettings"`
}

// ModbusSettings are the settings that all Modbus devices of a model share. An IOModule's
// setting replaces that of its DeviceProfile.
type ModbusSettings struct {
	// Word and byte order: ABCD, CDAB, BADC or DCBA. A multi-register number requires it, here or in its channel or tag, unless it has a
	// sunspec address. CDAB and DCBA reverse the registers of a wider number, but not of a string. BADC and DCBA swap the two bytes of
	// every register: also of 16-bit values, of strings, and before bits and bytes are selected. A channel's or tag's wordOrder overrides
	// it. A wrong order gives wrong values without an error. Compare a value with a known reading.
	// +optional
	// +k8s:optional
	WordOrder WordOrder `json:"wordOrder,omitempty" protobuf:"bytes,1,opt,name=wordOrder,casttype=WordOrder"`
	// Notation of channel addresses: ZeroBased (default; "holding:100") or Reference
	// ("40101" too). If a profile has Reference, its IOModules have it too.
	// +optional
	// +k8s:optional
	Addressing ModbusAddressing `json:"addressing,omitempty" protobuf:"bytes,2,opt,name=addressing,casttype=ModbusAddressing"`
	// Close the connection after each poll. Use it with a long poll period, for
	// devices that serve only one client at a time.
	// +optional
	// +k8s:optional
	CloseAfterPoll *bool `json:"closeAfterPoll,omitempty" protobuf:"varint,3,opt,name=closeAfterPoll"`
	// Number of TCP connections that the device accepts (1 to 64). If there are more
	// clients, only the probe connects to the device, and the other clients use the probe.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=64
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,4,opt,name=maxConnections"`
	// Delay between a response and the next request, for devices that drop requests without it. At most 1s. Default 0s.
	// +optional
	// +k8s:optional
	RequestDelay *scalar.Duration `json:"requestDelay,omitempty" protobuf:"bytes,5,opt,name=requestDelay"`
	// Maximum number of registers in one read request (1 to 125). Default 125.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=125
	MaxReadRegisters *int32 `json:"maxReadRegisters,omitempty" protobuf:"varint,6,opt,name=maxReadRegisters"`
	// Maximum number of coils or discrete inputs in one read request (1 to 2000). Default 2000.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=2000
	MaxReadBits *int32 `json:"maxReadBits,omitempty" protobuf:"varint,7,opt,name=maxReadBits"`
	// Maximum number of unused registers or bits between two values of one read request (0 to 125). Default 0: only declared addresses are
	// read. A larger gap saves requests, but some devices then return wrong values. The plugin's `device doctor` command detects this.
	// +optional
	// +k8s:optional
	// +k8s:minimum=0
	// +k8s:maximum=125
	MaxReadGap *int32 `json:"maxReadGap,omitempty" protobuf:"varint,8,opt,name=maxReadGap"`
	// Function code that writes one coil: 5 (default) or 15.
	// +optional
	// +k8s:optional
	CoilWriteFunction *int32 `json:"coilWriteFunction,omitempty" protobuf:"varint,9,opt,name=coilWriteFunction"`
	// Function code that writes one register: 6 or 16. Default: 6, and 16 if the device responds with "illegal function". Wider values and
	// writeBlocks always use 16.
	// +optional
	// +k8s:optional
	RegisterWriteFunction *int32 `json:"registerWriteFunction,omitempty" protobuf:"varint,10,opt,name=registerWriteFunction"`
	// How a bit, bit field or byte of a register is written: Mask (default; function 22)
	// or ReadModifyWrite. With ReadModifyWrite, the whole register belongs to one Unit,
	// and a change by the device between the read and the write is lost.
	// +optional
	// +k8s:optional
	BitWrite ModbusBitWrite `json:"bitWrite,omitempty" protobuf:"bytes,11,opt,name=bitWrite,casttype=ModbusBitWrite"`
	// Registers or coils that the device accepts only together, at most 64 blocks. An
	// IOModule's list replaces that of its profile.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	WriteBlocks []ModbusWriteBlock `json:"writeBlocks,omitempty" protobuf:"bytes,12,rep,name=writeBlocks"`
	// Start each read of coils or discrete inputs at address 0, for devices that return
	// wrong bits from other addresses. Only the first maxReadBits can then be read.
	// +optional
	// +k8s:optional
	ReadBitsFromZero *bool `json:"readBitsFromZero,omitempty" protobuf:"varint,13,opt,name=readBitsFromZero"`
}

// ModbusBitWrite is the method that writes a part of a register.
// +enum
// +k8s:enum
type ModbusBitWrite string

const (
	// ModbusBitWriteMask uses function 22. The device keeps the other bits.
	ModbusBitWriteMask ModbusBitWrite = "Mask"
	// ModbusBitWriteReadModifyWrite reads the register, changes the bits, and writes the whole register.
	ModbusBitWriteReadModifyWrite ModbusBitWrite = "ReadModifyWrite"
)

// ModbusWriteBlock is a range of holding registers or coils that is always written with one
// request: function 16 or 15. The whole block belongs to one Unit. The rest of the block comes
// from constants, or from a read just before. A change by the device after that read is lost.
type ModbusWriteBlock struct {
	// First register or coil, such as "holding:100".
	// +required
	// +k8s:required
	// +k8s:maxLength=32
	Address string `json:"address" protobuf:"bytes,1,opt,name=address"`
	// Number of registers or coils (1 to 123).
	// +required
	// +k8s:required
	// +k8s:minimum=1
	// +k8s:maximum=123
	Count int32 `json:"count" protobuf:"varint,2,opt,name=count"`
	// Registers or coils of the block that get the same value in each write, such as a
	// command code. They are not read, and no tag can write them.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=122
	Constants []ModbusConstant `json:"constants,omitempty" protobuf:"bytes,3,rep,name=constants"`
}

// ModbusConstant is the fixed value of one register or coil in a block.
type ModbusConstant struct {
	// Register or coil, such as "holding:102".
	// +required
	// +k8s:required
	// +k8s:maxLength=32
	Address string `json:"address" protobuf:"bytes,1,opt,name=address"`
	// Value: 0 to 65535 for a register, 0 or 1 for a coil. wordOrder does not apply.
	// +required
	// +k8s:required
	// +k8s:minimum=0
	// +k8s:maximum=65535
	Value *int32 `json:"value" protobuf:"varint,2,opt,name=value"`
}

// OPCUASecurityPolicy names an OPC UA security policy.
// +enum
// +k8s:enum
type OPCUASecurityPolicy string

const (
	// OPCUASecurityPolicyNone neither signs nor encrypts.
	OPCUASecurityPolicyNone OPCUASecurityPolicy = "None"
	// OPCUASecurityPolicyBasic256Sha256 is Basic256Sha256.
	OPCUASecurityPolicyBasic256Sha256 OPCUASecurityPolicy = "Basic256Sha256"
	// OPCUASecurityPolicyAes128Sha256RsaOaep is Aes128_Sha256_RsaOaep.
	OPCUASecurityPolicyAes128Sha256RsaOaep OPCUASecurityPolicy = "Aes128_Sha256_RsaOaep"
	// OPCUASecurityPolicyAes256Sha256RsaPss is Aes256_Sha256_RsaPss.
	OPCUASecurityPolicyAes256Sha256RsaPss OPCUASecurityPolicy = "Aes256_Sha256_RsaPss"
)

// OPCUASecurityMode names an OPC UA message security mode.
// +enum
// +k8s:enum
type OPCUASecurityMode string

const (
	// OPCUASecurityModeNone neither signs nor encrypts messages.
	OPCUASecurityModeNone OPCUASecurityMode = "None"
	// OPCUASecurityModeSign signs messages.
	OPCUASecurityModeSign OPCUASecurityMode = "Sign"
	// OPCUASecurityModeSignAndEncrypt signs and encrypts messages.
	OPCUASecurityModeSignAndEncrypt OPCUASecurityMode = "SignAndEncrypt"
)

// OPCUAIdentity is the kind of user identity token that opens a session.
// +enum
// +k8s:enum
type OPCUAIdentity string

const (
	// OPCUAIdentityAnonymous opens an anonymous session.
	OPCUAIdentityAnonymous OPCUAIdentity = "Anonymous"
	// OPCUAIdentityUserName opens a session with a user name and password.
	OPCUAIdentityUserName OPCUAIdentity = "UserName"
	// OPCUAIdentityCertificate opens a session with a user certificate.
	OPCUAIdentityCertificate OPCUAIdentity = "Certificate"
)

// OPCUASubscriptions defines whether values may come from a subscription.
// +enum
// +k8s:enum
type OPCUASubscriptions string

const (
	// OPCUASubscriptionsEnabled uses a subscription as long as it reports every change.
	OPCUASubscriptionsEnabled OPCUASubscriptions = "Enabled"
	// OPCUASubscriptionsDisabled reads every value in each period.
	OPCUASubscriptionsDisabled OPCUASubscriptions = "Disabled"
)

// OPCUAConnection defines how to connect to an OPC UA server and which server to trust.
type OPCUAConnection struct {
	// Endpoint as opc.tcp://HOST[:PORT][/PATH]. Default port 4840. Clients always use
	// this address, even if the server advertises another host name.
	// +required
	// +k8s:required
	// +k8s:maxLength=512
	Endpoint string `json:"endpoint" protobuf:"bytes,1,opt,name=endpoint"`
	// Security policy: None, Basic256Sha256 (default), Aes128_Sha256_RsaOaep or Aes256_Sha256_RsaPss. The server must offer this policy.
	// Except with None, it must trust the client certificate: the one that fieldplane manages for the namespace, or opcua-application.pem
	// of the Secret fieldplane-device-credentials if that exists.
	// +optional
	// +k8s:optional
	SecurityPolicy OPCUASecurityPolicy `json:"securityPolicy,omitempty" protobuf:"bytes,2,opt,name=securityPolicy,casttype=OPCUASecurityPolicy"`
	// Message security mode: None, Sign or SignAndEncrypt. Default SignAndEncrypt, or
	// None with security policy None.
	// +optional
	// +k8s:optional
	SecurityMode OPCUASecurityMode `json:"securityMode,omitempty" protobuf:"bytes,3,opt,name=securityMode,casttype=OPCUASecurityMode"`
	// User identity of the session: Anonymous (default), UserName or Certificate.
	// +optional
	// +k8s:optional
	Identity OPCUAIdentity `json:"identity,omitempty" protobuf:"bytes,4,opt,name=identity,casttype=OPCUAIdentity"`
	// User name for identity UserName.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	UserName string `json:"userName,omitempty" protobuf:"bytes,5,opt,name=userName"`
	// Key in the Secret fieldplane-device-credentials of this namespace. Its value is
	// the password (UserName) or the PEM certificate and key (Certificate). The key
	// with the suffix ".endpoints" lists the servers that may receive them, one per
	// line: opc.tcp://HOST:PORT, or sha256: and the thumbprint of the server certificate.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	CredentialsKey string `json:"credentialsKey,omitempty" protobuf:"bytes,6,opt,name=credentialsKey"`
	// Allow a password with security policy None. The password is then sent in clear text.
	// +optional
	// +k8s:optional
	AllowInsecureAuth bool `json:"allowInsecureAuth" protobuf:"varint,7,opt,name=allowInsecureAuth"`
	// SHA-1 or SHA-256 thumbprint (hex) of the only server certificate to trust.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	TrustedThumbprint string `json:"trustedThumbprint,omitempty" protobuf:"bytes,8,opt,name=trustedThumbprint"`
	// Key in the Secret fieldplane-device-credentials of this namespace. Its value is
	// the PEM certificates (server or CA) to trust.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	TrustedCertificateKey string `json:"trustedCertificateKey,omitempty" protobuf:"bytes,9,opt,name=trustedCertificateKey"`
	// Number of sessions that the server accepts (1 to 1000). If there are more
	// clients, only the probe opens a session, and the other clients use the probe.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=1000
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,10,opt,name=maxConnections"`
	// Whether values may come from a subscription: Enabled (default) or Disabled. Tags with an
	// alarm, a condition or a safe value are always read in each period.
	// Do not disable subscriptions for a server that refreshes values only for subscribers.
	// +optional
	// +k8s:optional
	Subscriptions OPCUASubscriptions `json:"subscriptions,omitempty" protobuf:"bytes,11,opt,name=subscriptions,casttype=OPCUASubscriptions"`
}

// EtherNetIPConnection defines how to connect to an EtherNet/IP device.
type EtherNetIPConnection struct {
	// Endpoint as tcp://HOST[:PORT]. Default port 44818.
	// +required
	// +k8s:required
	// +k8s:maxLength=512
	Endpoint string `json:"endpoint" protobuf:"bytes,1,opt,name=endpoint"`
	// Route to the CPU as pairs of port and link: "1,0" is slot 0 of the backplane, and
	// "1,2,18,192.0.2.7,1,0" goes through the Ethernet module in slot 2. Leave it
	// empty for devices without a backplane (Micro800, drives, I/O).
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	Path string `json:"path,omitempty" protobuf:"bytes,2,opt,name=path"`
	// Read only the device's identity. For devices that refuse a Forward Open.
	// Default: the profile's, else false.
	// +optional
	// +k8s:optional
	IdentityOnly *bool `json:"identityOnly,omitempty" protobuf:"varint,3,opt,name=identityOnly"`
	// Number of CIP connections that the device accepts (1 to 256). If there are more
	// clients, only the probe connects to the device, and the other clients use the probe.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=256
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,4,opt,name=maxConnections"`
}

// S7Connection defines how to connect to a Siemens S7-300, S7-400, S7-1200, S7-1500 or LOGO!.
// Set either rack and slot, or both TSAPs.
type S7Connection struct {
	// Endpoint as tcp://HOST[:PORT]. Default port 102.
	// +required
	// +k8s:required
	// +k8s:maxLength=512
	Endpoint string `json:"endpoint" protobuf:"bytes,1,opt,name=endpoint"`
	// Rack of the CPU (0 to 7). Default 0.
	// +optional
	// +k8s:optional
	// +k8s:minimum=0
	// +k8s:maximum=7
	Rack *int32 `json:"rack,omitempty" protobuf:"varint,2,opt,name=rack"`
	// Slot of the CPU (0 to 31). Default 1, as in an S7-1200 or S7-1500. An S7-300 has slot 2.
	// +optional
	// +k8s:optional
	// +k8s:minimum=0
	// +k8s:maximum=31
	Slot *int32 `json:"slot,omitempty" protobuf:"varint,3,opt,name=slot"`
	// TSAP of fieldplane as two hexadecimal bytes, such as "01.00". For a LOGO!, or a configured connection.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=16
	LocalTSAP string `json:"localTSAP,omitempty" protobuf:"bytes,4,opt,name=localTSAP"`
	// TSAP of the PLC as two hexadecimal bytes, such as "02.00".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=16
	RemoteTSAP string `json:"remoteTSAP,omitempty" protobuf:"bytes,5,opt,name=remoteTSAP"`
	// Number of S7 connections that the PLC has available for fieldplane (1 to 256). If there are more clients, only the probe connects to
	// the device, and the other clients use the probe.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=256
	MaxConnections *int32 `json:"maxConnections,omitempty" protobuf:"varint,6,opt,name=maxConnections"`
	// Maximum number of unused bytes between two values that are read as one range (0 to 200). Default 0: only declared bytes are read. A
	// larger gap saves requests.
	// +optional
	// +k8s:optional
	// +k8s:minimum=0
	// +k8s:maximum=200
	MaxReadGap *int32 `json:"maxReadGap,omitempty" protobuf:"varint,7,opt,name=maxReadGap"`
}

// SimulationSettings configure a simulated IOModule.
type SimulationSettings struct {
	// Seed of the simulated values. The same seed gives the same values.
	// +optional
	// +k8s:optional
	Seed *int64 `json:"seed,omitempty" protobuf:"varint,1,opt,name=seed"`
}

// DataType is the type of a channel's or tag's value.
// +enum
// +k8s:enum
type DataType string

// The data types, named as in IEC 61131-3 where it has a name.
const (
	DataTypeBool    DataType = "bool"
	DataTypeInt8    DataType = "int8"
	DataTypeUint8   DataType = "uint8"
	DataTypeInt16   DataType = "int16"
	DataTypeUint16  DataType = "uint16"
	DataTypeInt32   DataType = "int32"
	DataTypeUint32  DataType = "uint32"
	DataTypeInt64   DataType = "int64"
	DataTypeUint64  DataType = "uint64"
	DataTypeFloat32 DataType = "float32"
	DataTypeFloat64 DataType = "float64"
	DataTypeString  DataType = "string"
	DataTypeBCD16   DataType = "bcd16"
	DataTypeBCD32   DataType = "bcd32"
)

// Access defines whether a value can be read, written or both.
// +enum
// +k8s:enum
type Access string

const (
	// AccessRead allows reading.
	AccessRead Access = "Read"
	// AccessWrite allows writing.
	AccessWrite Access = "Write"
	// AccessReadWrite allows both.
	AccessReadWrite Access = "ReadWrite"
)

// Channel is one declared value of a device.
type Channel struct {
	// Name of the channel, unique in the IOModule.
	// +required
	// +k8s:required
	// +k8s:maxLength=253
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Address in the protocol's own notation. Modbus: "coil:0", "discrete:0",
	// "input:0" or "holding:0" (with addressing Reference: "40001"), or
	// "sunspec:103:14". OPC UA: a NodeId. EtherNet/IP: a tag name. S7: "DB1.DBD4",
	// "DB1.DBX0.3", "%MW10" or "I0.1". Append "[3]" for the
	// fourth element of an array, ".5" for bit 5 of an integer, or ".low" or
	// ".high" for one byte of a Modbus register. ".4-6" is a bit field: bits 4 to 6 of
	// a Modbus register, as an unsigned number.
	// +required
	// +k8s:required
	// +k8s:maxLength=1024
	Address string `json:"address" protobuf:"bytes,2,opt,name=address"`
	// Number of elements of an array (1 to 2000, default 1). For a string over Modbus,
	// the number of registers (1 to 125); each register contains two characters.
	// For a string over S7, its declared length (1 to 254).
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=2000
	Count *int32 `json:"count,omitempty" protobuf:"varint,3,opt,name=count"`
	// Type of one element: bool, int8, uint8, int16, uint16, int32, uint32, int64, uint64, float32, float64 or string. Modbus and S7 also
	// have bcd16 and bcd32: 4 or 8 decimal digits, so that 0x1234 is 1234. Required if neither the device nor the address determines the
	// type: for Modbus, S7 and CIP attributes, except for bits and bit fields.
	// +optional
	// +k8s:optional
	DataType DataType `json:"dataType,omitempty" protobuf:"bytes,4,opt,name=dataType,casttype=DataType"`
	// Word and byte order, if it differs from the IOModule's.
	// +optional
	// +k8s:optional
	WordOrder WordOrder `json:"wordOrder,omitempty" protobuf:"bytes,5,opt,name=wordOrder,casttype=WordOrder"`
	// Read, Write or ReadWrite.
	// +optional
	// +k8s:optional
	Access Access `json:"access,omitempty" protobuf:"bytes,6,opt,name=access,casttype=Access"`
	// Converts the raw value to engineering units.
	// +optional
	// +k8s:optional
	Scaling *Scaling `json:"scaling,omitempty" protobuf:"bytes,7,opt,name=scaling"`
	// Engineering unit, for example "bar" or "°C".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	EngineeringUnit string `json:"engineeringUnit,omitempty" protobuf:"bytes,8,opt,name=engineeringUnit"`
	// Values that users may write, in engineering units. Safe values must be in the range too. For a read-only tag, it is the span of the
	// sensor, and a reading far outside it is implausible.
	// +optional
	// +k8s:optional
	Range *ValueRange `json:"range,omitempty" protobuf:"bytes,9,opt,name=range"`
	// Raw values that mean "no value", for example because no sensor is connected. The
	// tag then has quality Bad. Write a number ("65535", "NaN") or its bits ("0x8000").
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=8
	NoValue []string `json:"noValue,omitempty" protobuf:"bytes,10,rep,name=noValue"`
	// Valid measuring range of the sensor, in engineering units. Outside it, the value has quality Bad, for example after a wire break in a
	// 4 to 20 mA loop. Only for read-only numbers. With {}, no reading is Bad or implausible because of its value.
	// +optional
	// +k8s:optional
	ValidRange *ValueRange `json:"validRange,omitempty" protobuf:"bytes,14,opt,name=validRange"`
	// Channel of the same IOModule that contains a power of ten, as in SunSpec devices.
	// The value is raw × 10^scaleFrom × factor + offset. Such a channel is read-only.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	ScaleFrom string `json:"scaleFrom,omitempty" protobuf:"bytes,11,opt,name=scaleFrom"`
	// Display texts for numeric values, for example "0": "Off" and "1": "Running". Clients show the text next to the number.
	// +optional
	// +k8s:optional
	Texts map[string]string `json:"texts,omitempty" protobuf:"bytes,12,rep,name=texts"`
	// Channel description, at most 256 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Description string `json:"description,omitempty" protobuf:"bytes,13,opt,name=description"`
}

// Scaling converts a raw value to engineering units: raw × factor + offset.
type Scaling struct {
	// Factor, not zero. Default 1.
	// +optional
	// +k8s:optional
	Factor *float64 `json:"factor,omitempty" protobuf:"fixed64,1,opt,name=factor"`
	// Offset in engineering units. Default 0.
	// +optional
	// +k8s:optional
	Offset *float64 `json:"offset,omitempty" protobuf:"fixed64,2,opt,name=offset"`
}

// ProbeSettings define how often the probe checks the device, and how many results change the state.
type ProbeSettings struct {
	// Check interval, 250ms to 60s. Default 1s.
	// +optional
	// +k8s:optional
	Period *scalar.Duration `json:"period,omitempty" protobuf:"bytes,1,opt,name=period"`
	// Response timeout, 50ms to 30s. Default 1s.
	// +optional
	// +k8s:optional
	Timeout *scalar.Duration `json:"timeout,omitempty" protobuf:"bytes,2,opt,name=timeout"`
	// Number of consecutive successes (1 to 10) after which the IOModule is Online. Default 2.
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=10
	SuccessThreshold *int32 `json:"successThreshold,omitempty" protobuf:"varint,4,opt,name=successThreshold"`
}

// ModuleState is the state of the connection to a device.
// +enum
// +k8s:enum
type ModuleState string

const (
	// ModuleUnknown: the device is not being probed.
	ModuleUnknown ModuleState = "Unknown"
	// ModuleOnline: the device responds.
	ModuleOnline ModuleState = "Online"
	// ModuleFault: the device is probed and does not respond.
	ModuleFault ModuleState = "Fault"
	// ModuleOffline: fieldplane knows that the device is off.
	ModuleOffline ModuleState = "Offline"
)

// ModuleHealth is the NAMUR NE 107 status signal of a device.
// +enum
// +k8s:enum
type ModuleHealth string

const (
	// HealthNormal: the device works.
	HealthNormal ModuleHealth = "Normal"
	// HealthFailure: the output is not valid.
	HealthFailure ModuleHealth = "Failure"
	// HealthFunctionCheck: the output is temporarily not valid because of work on the device.
	HealthFunctionCheck ModuleHealth = "FunctionCheck"
	// HealthOutOfSpecification: the device works outside its specified range.
	HealthOutOfSpecification ModuleHealth = "OutOfSpecification"
	// HealthMaintenanceRequired: the device works and needs maintenance soon.
	HealthMaintenanceRequired ModuleHealth = "MaintenanceRequired"
)

// IOModuleStatus is the observed state of the device.
type IOModuleStatus struct {
	// Generation of the spec that this status describes.
	// +optional
	// +k8s:optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty" protobuf:"varint,1,opt,name=observedGeneration"`
	// Online (the device responds), Fault (the device is probed and does not respond), Offline (fieldplane knows that it is off) or Unknown
	// (not being probed).
	// +optional
	// +k8s:optional
	State ModuleState `json:"state,omitempty" protobuf:"bytes,2,opt,name=state,casttype=ModuleState"`
	// Machine-readable reason for the state, for example Connected, Refused, Timeout, UnitNotResponding, ProbeUnavailable.
	// +optional
	// +k8s:optional
	Reason string `json:"reason,omitempty" protobuf:"bytes,3,opt,name=reason"`
	// Human-readable explanation of the state.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,4,opt,name=message"`
	// NAMUR NE 107 status signal.
	// +optional
	// +k8s:optional
	Health ModuleHealth `json:"health,omitempty" protobuf:"bytes,5,opt,name=health,casttype=ModuleHealth"`
	// Identity that the device reports.
	// +optional
	// +k8s:optional
	Identity *DeviceIdentity `json:"identity,omitempty" protobuf:"bytes,6,opt,name=identity"`
	// Number of channels, declared or discovered.
	// +optional
	// +k8s:optional
	ChannelCount *int32 `json:"channelCount,omitempty" protobuf:"varint,7,opt,name=channelCount"`
	// Time of the last state change.
	// +optional
	// +k8s:optional
	LastTransitionTime *metav1.Time `json:"lastTransitionTime,omitempty" protobuf:"bytes,8,opt,name=lastTransitionTime"`
	// Pod that monitors this device.
	// +optional
	// +k8s:optional
	ProbePodName string `json:"probePodName,omitempty" protobuf:"bytes,9,opt,name=probePodName"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,10,rep,name=conditions"`
	// Certificate that the OPC UA server last presented. Compare its thumbprint with the
	// device before you trust it.
	// +optional
	// +k8s:optional
	ServerCertificate *ServerCertificate `json:"serverCertificate,omitempty" protobuf:"bytes,12,opt,name=serverCertificate"`
	// Baseline from the device's first report. It is reset when the IOModule points to a different device.
	// +optional
	// +k8s:optional
	Baseline *DeviceBaseline `json:"baseline,omitempty" protobuf:"bytes,13,opt,name=baseline"`
	// Set while the device is out of service. Users change it through iomodules/override. The server removes it when it has ended.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=1
	TimedOverrides []TimedOverride `json:"timedOverrides,omitempty" protobuf:"bytes,14,rep,name=timedOverrides"`
	// Whether the device has reported that its program runs or is stopped. If not, only spec.heartbeat detects a stopped program.
	// +optional
	// +k8s:optional
	ReportsMode bool `json:"reportsMode,omitempty" protobuf:"varint,15,opt,name=reportsMode"`
}

// DeviceBaseline is what a device reported first. Later reports are compared with it.
type DeviceBaseline struct {
	// Identity of the device, without the revision.
	// +optional
	// +k8s:optional
	Identity *DeviceIdentity `json:"identity,omitempty" protobuf:"bytes,1,opt,name=identity"`
	// Namespace URIs of an OPC UA server, by index. An address with ns=2 always means the third of them.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Namespaces []string `json:"namespaces,omitempty" protobuf:"bytes,2,rep,name=namespaces"`
}

// ServerCertificate identifies the certificate of an OPC UA server.
type ServerCertificate struct {
	// SHA-256 of the certificate in hexadecimal.
	// +required
	// +k8s:required
	Thumbprint string `json:"thumbprint" protobuf:"bytes,1,opt,name=thumbprint"`
	// Subject of the certificate, for example "CN=PLC-7,O=Example".
	// +optional
	// +k8s:optional
	Subject string `json:"subject,omitempty" protobuf:"bytes,2,opt,name=subject"`
	// When the certificate expires.
	// +optional
	// +k8s:optional
	ExpiresAt *metav1.Time `json:"expiresAt,omitempty" protobuf:"bytes,3,opt,name=expiresAt"`
}

// DeviceIdentity is the identity that a device reports.
type DeviceIdentity struct {
	// Vendor name.
	// +optional
	// +k8s:optional
	Vendor string `json:"vendor,omitempty" protobuf:"bytes,1,opt,name=vendor"`
	// Product name or code.
	// +optional
	// +k8s:optional
	Product string `json:"product,omitempty" protobuf:"bytes,2,opt,name=product"`
	// Serial number.
	// +optional
	// +k8s:optional
	Serial string `json:"serial,omitempty" protobuf:"bytes,3,opt,name=serial"`
	// Hardware or firmware revision.
	// +optional
	// +k8s:optional
	Revision string `json:"revision,omitempty" protobuf:"bytes,4,opt,name=revision"`
}
