package ethernetip

import (
	"encoding/binary"
	"fmt"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Encapsulation statuses (CIP volume 2, 2-3.6).
const (
	statusNoMemory       = 0x02
	statusInvalidSession = 0x64
)

// encapsulationError is a status of the encapsulation layer.
type encapsulationError uint32

// Error returns the meaning of the status.
func (e encapsulationError) Error() string {
	switch e {
	case statusNoMemory:
		return "the device has no memory for another session"
	case statusInvalidSession:
		return "the device has dropped the session"
	default:
		return fmt.Sprintf("the device refuses with encapsulation status 0x%02x", uint32(e))
	}
}

// reason returns the reason for the IOModule's status.
func (e encapsulationError) reason() driver.Reason {
	switch e {
	case statusNoMemory:
		return driver.ReasonTooManySessions
	case statusInvalidSession:
		return driver.ReasonConnectionLost
	default:
		return driver.ReasonProtocolError
	}
}

// cipStatus is a CIP general status with the first word of its extended status, or 0.
type cipStatus struct {
	general  gologix.CIPStatus
	extended uint16
}

// meaning is the meaning of a status for the IOModule.
type meaning struct {
	reason driver.Reason
	// responded is true if the device itself responded, so that the status concerns the request and not the link.
	responded bool
	text      string
}

const (
	noSuchTag = "there is no such tag or member. Check its name. In Logix, check External Access, and write a program's tag as " +
		"Program:NAME.TAG"
	noAccess = "access is not permitted. In Logix, External Access of the tag or member must be Read Only for reads, and Read/Write " +
		"for writes"
)

// requestStatuses maps the status of a reply. All others are device failures.
var requestStatuses = map[cipStatus]meaning{
	{0x01, 0}:      {driver.ReasonConnectionLost, false, "the connection behind the device failed"},
	{0x01, 0x0107}: {driver.ReasonConnectionLost, false, "the device has dropped the connection"},
	{0x01, 0x0203}: {driver.ReasonUnitNotResponding, false, "the CPU behind the device does not respond"},
	{0x01, 0x0204}: {driver.ReasonUnitNotResponding, false, "the CPU behind the device does not respond"},
	{0x02, 0}:      {driver.ReasonDeviceBusy, true, "the device has no resources for the request now"},
	{0x03, 0}:      {driver.ReasonConfigurationError, true, "a value is not allowed"},
	{0x04, 0}:      {driver.ReasonConfigurationError, true, noSuchTag},
	{0x05, 0}:      {driver.ReasonConfigurationError, true, noSuchTag},
	{0x07, 0}:      {driver.ReasonConnectionLost, false, "the connection is lost"},
	{0x08, 0}:      {driver.ReasonNotSupported, true, "the device has no such service"},
	{0x09, 0}:      {driver.ReasonConfigurationError, true, "the value is not allowed"},
	{0x0A, 0}:      {driver.ReasonNotSupported, true, "the device has no such attribute"},
	{0x0C, 0}:      {driver.ReasonDeviceBusy, true, "the device is in a state in which it cannot do this"},
	{0x0E, 0}:      {driver.ReasonConfigurationError, true, "it cannot be written"},
	{0x0F, 0}:      {driver.ReasonConfigurationError, true, noAccess},
	{0x10, 0}:      {driver.ReasonDeviceBusy, true, "the device is in a state in which it cannot do this"},
	{0x11, 0}:      {driver.ReasonConfigurationError, true, "the value is too large for a reply"},
	{0x13, 0}:      {driver.ReasonConfigurationError, true, "the request has too little data"},
	{0x14, 0}:      {driver.ReasonNotSupported, true, "the device has no such attribute"},
	{0x15, 0}:      {driver.ReasonConfigurationError, true, "the request has too much data"},
	{0x16, 0}:      {driver.ReasonConfigurationError, true, "there is no such object"},
	{0x20, 0}:      {driver.ReasonConfigurationError, true, "a parameter of the request is not allowed"},
	{0x26, 0}:      {driver.ReasonConfigurationError, true, "the address is not accepted"},
	{0xFF, 0x2104}: {driver.ReasonConfigurationError, true, "the address is beyond the end of the tag"},
	{0xFF, 0x2105}: {driver.ReasonConfigurationError, true, "the address is beyond the end of the tag"},
	{0xFF, 0x2107}: {driver.ReasonConfigurationError, true, "the tag has another type"},
}

// openStatuses maps the status of a Forward Open. A refused Forward Open means that there is no connectivity, although the device responds.
// All others are rejected paths.
var openStatuses = map[cipStatus]meaning{
	{0x01, 0x0100}: {reason: driver.ReasonDeviceBusy, text: "it still has our previous connection"},
	{0x01, 0x0106}: {reason: driver.ReasonTooManySessions, text: "another client owns the connection"},
	{0x01, 0x0113}: {reason: driver.ReasonTooManySessions, text: "it allows no more connections"},
	{0x01, 0x0203}: {reason: driver.ReasonUnitNotResponding, text: "the CPU behind it does not respond"},
	{0x01, 0x0204}: {reason: driver.ReasonUnitNotResponding, text: "the CPU behind it does not respond"},
	{0x01, 0x0301}: {reason: driver.ReasonTooManySessions, text: "it has no memory for another connection"},
	{0x01, 0x0302}: {reason: driver.ReasonTooManySessions, text: "it has no bandwidth for another connection"},
	{0x01, 0x0311}: {reason: driver.ReasonPathRejected, text: "it has no such port"},
	{0x01, 0x0312}: {reason: driver.ReasonPathRejected, text: "there is nothing in this slot or at this address"},
	{0x01, 0x0315}: {reason: driver.ReasonPathRejected, text: "it does not understand the path"},
	{0x01, 0x0318}: {reason: driver.ReasonPathRejected, text: "the path leads back to itself"},
	{0x02, 0}:      {reason: driver.ReasonTooManySessions, text: "it has no resources for another connection"},
	{0x04, 0}:      {reason: driver.ReasonPathRejected, text: "it does not understand the path"},
	{0x05, 0}:      {reason: driver.ReasonPathRejected, text: "the path leads nowhere"},
	{0x08, 0}: {
		reason: driver.ReasonPathRejected, text: "it does not support connections, so only its identity can be read (identityOnly)",
	},
	{0x0C, 0}: {reason: driver.ReasonDeviceBusy, text: "it is in a state in which it cannot do this"},
	{0x10, 0}: {reason: driver.ReasonDeviceBusy, text: "it is in a state in which it cannot do this"},
}

// String returns the status in the notation of the standard.
func (s cipStatus) String() string {
	if s.extended == 0 {
		return fmt.Sprintf("CIP status 0x%02x", byte(s.general))
	}
	return fmt.Sprintf("CIP status 0x%02x, 0x%04x", byte(s.general), s.extended)
}

// tooLarge reports whether a value does not fit into its reply.
func (s cipStatus) tooLarge() bool {
	return s.general == gologix.CIPStatus_PartialTransfer || s.general == gologix.CIPStatus_ReplyDataTooLarge
}

// requestError returns the error of a refused request.
func (s cipStatus) requestError() *driver.Error {
	m, ok := requestStatuses[s]
	if !ok {
		m, ok = requestStatuses[cipStatus{general: s.general}]
	}
	if !ok {
		m = meaning{driver.ReasonDeviceFailure, true, "the device failed to do it"}
	}
	return &driver.Error{Reason: m.reason, Responded: m.responded, Err: fmt.Errorf("%s (%v)", m.text, s)}
}

// openError returns the error of a refused Forward Open.
func (s cipStatus) openError(address, path string) *driver.Error {
	m, ok := openStatuses[s]
	if !ok {
		m, ok = openStatuses[cipStatus{general: s.general}]
	}
	if !ok {
		m = meaning{reason: driver.ReasonPathRejected, text: "unknown status"}
	}
	where := "without a path"
	if path != "" {
		where = fmt.Sprintf("with the path %q", path)
	}
	return &driver.Error{Reason: m.reason, Err: fmt.Errorf("%s refuses a connection %s: %s (%v)", address, where, m.text, s)}
}

// reply is a CIP reply.
type reply struct {
	status cipStatus
	data   []byte
}

// parseReply parses the reply to a CIP request.
func parseReply(service gologix.CIPService, data []byte) (reply, error) {
	// The header has the service, a reserved byte, the general status, and the number of 16-bit words of the extended status.
	if len(data) < 4 || len(data) < 4+2*int(data[3]) {
		return reply{}, fmt.Errorf("%w: it ends within the status", errMalformedReply)
	}
	if gologix.CIPService(data[0]) != service.AsResponse() {
		return reply{}, fmt.Errorf("%w: service 0x%02x to a request of 0x%02x", errMalformedReply, data[0], byte(service))
	}
	r := reply{status: cipStatus{general: gologix.CIPStatus(data[2])}, data: data[4+2*int(data[3]):]}
	if data[3] > 0 {
		r.status.extended = binary.LittleEndian.Uint16(data[4:])
	}
	return r, nil
}
