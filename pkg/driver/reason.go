package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
)

// Reason is a machine-readable reason why a device did not do what it was asked, in CamelCase.
type Reason string

// Reasons of all protocols. Code must use them and Error.Responded, never the text of an error.
const (
	// ReasonRefused: nothing listens on the port of the host.
	ReasonRefused Reason = "Refused"
	// ReasonTimeout: no response within the request timeout.
	ReasonTimeout Reason = "Timeout"
	// ReasonConnectionLost: the peer reset or closed the connection.
	ReasonConnectionLost Reason = "ConnectionLost"
	// ReasonHostUnreachable: the network has no route to the host.
	ReasonHostUnreachable Reason = "HostUnreachable"
	// ReasonNameResolutionFailed: the endpoint's host name has no address.
	ReasonNameResolutionFailed Reason = "NameResolutionFailed"
	// ReasonUnitNotResponding: the gateway responds, but the unit behind it does not (Modbus exceptions 0x0A, 0x0B).
	ReasonUnitNotResponding Reason = "UnitNotResponding"
	// ReasonProtocolError: the response is not valid in this protocol or for this request.
	ReasonProtocolError Reason = "ProtocolError"
	// ReasonConfigurationError: the IOModule's specification cannot work.
	ReasonConfigurationError Reason = "ConfigurationError"
	// ReasonDeviceFailure: the device reports that it failed to execute the request.
	ReasonDeviceFailure Reason = "DeviceFailure"
	// ReasonDeviceBusy: the device reports that it is busy.
	ReasonDeviceBusy Reason = "DeviceBusy"
	// ReasonNotSupported: the device does not support the function.
	ReasonNotSupported Reason = "NotSupported"
	// ReasonTooManySessions: the device accepts no more sessions or connections.
	ReasonTooManySessions Reason = "TooManySessions"
	// ReasonPathRejected: the device rejects the route to the CPU (EtherNet/IP Forward Open). An S7 CPU without a free
	// connection does the same.
	ReasonPathRejected Reason = "PathRejected"
	// ReasonCertificateUntrusted: the IOModule's specification does not trust the device's certificate.
	ReasonCertificateUntrusted Reason = "CertificateUntrusted"
	// ReasonCertificateMissing: the device does not show the certificate that the connection needs, and the credentials do not have it.
	ReasonCertificateMissing Reason = "CertificateMissing"
	// ReasonCertificateUnusable: the device's certificate has no suitable key, or the device does not use that key. Trust does not help.
	ReasonCertificateUnusable Reason = "CertificateUnusable"
	// ReasonCertificateExpiring: the device's certificate expires within 30 days, or has expired and is pinned.
	ReasonCertificateExpiring Reason = "CertificateExpiring"
	// ReasonClientCertificateRejected: the device does not trust our certificate.
	ReasonClientCertificateRejected Reason = "ClientCertificateRejected"
	// ReasonCredentialsRejected: the device rejects the user of the IOModule's specification.
	ReasonCredentialsRejected Reason = "CredentialsRejected"
	// ReasonCredentialsNotBound: the credentials may not be sent to this device yet.
	ReasonCredentialsNotBound Reason = "CredentialsNotBound"
	// ReasonInsecureAuthentication: the password would be sent in clear text, which is not allowed.
	ReasonInsecureAuthentication Reason = "InsecureAuthentication"
	// ReasonSecurityModeRejected: the device does not offer the specified security.
	ReasonSecurityModeRejected Reason = "SecurityModeRejected"
	// ReasonServerNotRunning: the server on the device reports that it is not running.
	ReasonServerNotRunning Reason = "ServerNotRunning"
	// ReasonProgramStopped: the PLC responds, but reports that it does not execute its program.
	ReasonProgramStopped Reason = "ProgramStopped"
	// ReasonAccessDenied: the user may not do this on the device.
	ReasonAccessDenied Reason = "AccessDenied"
	// ReasonLineOverloaded: the device responds, but its line has no time to check all its devices at their period.
	ReasonLineOverloaded Reason = "LineOverloaded"
	// ReasonNotMeasured: this program had no chance to ask the device. The state of the device is Unknown.
	ReasonNotMeasured Reason = "NotMeasured"
	// ReasonProbeUnavailable: the probe of the device does not respond, or does not supervise the device.
	ReasonProbeUnavailable Reason = "ProbeUnavailable"
)

// MayBeConnectionLimit reports whether a device fails in this way if other clients have all its connections.
func (r Reason) MayBeConnectionLimit() bool {
	return slices.Contains([]Reason{ReasonRefused, ReasonConnectionLost, ReasonTooManySessions, ReasonPathRejected}, r)
}

// Error is the error of all Device calls.
type Error struct {
	Reason Reason
	// Responded is true if the device itself returned the error. It then concerns the request and not the link.
	Responded bool
	Err       error
}

// Error returns the reason and the cause.
func (e *Error) Error() string {
	if e.Err == nil {
		return string(e.Reason)
	}
	return fmt.Sprintf("%s: %v", e.Reason, e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// ReasonOf returns the reason of err, or ReasonProtocolError if it has none.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ReasonProtocolError
}

// CauseOf returns the text of err without its reason.
func CauseOf(err error) string {
	if e, ok := errors.AsType[*Error](err); ok && e.Err != nil {
		return e.Err.Error()
	}
	return err.Error()
}

// linkReasons maps errors of the network to reasons. Resolver errors come first, because they may also be timeouts.
var linkReasons = [...]struct {
	matches func(error) bool
	reason  Reason
}{
	{isResolverError, ReasonNameResolutionFailed},
	{isAny(syscall.ECONNREFUSED), ReasonRefused},
	{isAny(os.ErrDeadlineExceeded, context.DeadlineExceeded, syscall.ETIMEDOUT), ReasonTimeout},
	{isAny(syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.ENETDOWN), ReasonHostUnreachable},
	{isAny(syscall.ECONNRESET, syscall.EPIPE, syscall.ECONNABORTED, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed), ReasonConnectionLost},
	{isTimeout, ReasonTimeout},
}

// LinkReason returns the reason for an error of dialing, writing or reading. Errors that do not come from the network are a
// ReasonProtocolError.
func LinkReason(err error) Reason {
	for _, c := range linkReasons {
		if c.matches(err) {
			return c.reason
		}
	}
	return ReasonProtocolError
}

// LinkError returns an error of the connection, or of the protocol on it. The format describes the peer, such as "unit 3 at 192.0.2.1:502".
// The text becomes part of a status, so it must not change while the cause stays the same. It omits our port, and whether the peer sent FIN
// or RST.
func LinkError(err error, format string, args ...any) *Error {
	reason := LinkReason(err)
	cause := err
	if op, ok := errors.AsType[*net.OpError](err); ok {
		cause = op.Err
	}
	if reason == ReasonConnectionLost {
		cause = &hungUpError{err}
	}
	return &Error{Reason: reason, Err: fmt.Errorf(format+": %w", append(args, cause)...)}
}

// notAcceptedError marks an error from before the peer has accepted the TCP connection.
type notAcceptedError struct{ error }

func (e notAcceptedError) Unwrap() error { return e.error }

// ConnectError returns the error of a dial.
func ConnectError(err error, address string) *Error {
	failure := LinkError(err, "connecting to %s", address)
	failure.Err = notAcceptedError{failure.Err}
	return failure
}

// IsConnectTimeout reports whether the peer has not accepted the TCP connection in time. The reason does not show that: an absent host and
// a device that ignores its requests both have ReasonTimeout, because they need the same handling.
func IsConnectTimeout(err error) bool {
	_, notAccepted := errors.AsType[notAcceptedError](err)
	return notAccepted && ReasonOf(err) == ReasonTimeout
}

// hungUpError means that the peer closed the connection.
type hungUpError struct{ cause error }

func (e *hungUpError) Error() string { return "the device closed the connection" }

func (e *hungUpError) Unwrap() error { return e.cause }

func isAny(targets ...error) func(error) bool {
	return func(err error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
}

func isResolverError(err error) bool {
	_, ok := errors.AsType[*net.DNSError](err)
	return ok
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// RefusalOf returns err if the device itself has reported it. It returns nil for an error of the link, and without an error.
func RefusalOf(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok && e.Responded {
		return e
	}
	return nil
}

// IsRefusal reports whether the device itself has refused a request for one of the reasons.
func IsRefusal(err error, reasons ...Reason) bool {
	refusal := RefusalOf(err)
	return refusal != nil && slices.Contains(reasons, refusal.Reason)
}

// IsNoResponse reports whether the device did not respond. A missing unit blocks its gateway like an unresponsive device blocks its line.
func IsNoResponse(err error) bool { return isLinkFailure(err, ReasonTimeout, ReasonUnitNotResponding) }

// IsUnusable reports whether a request got no usable response: the device was unresponsive, closed the connection, or sent a malformed
// reply.
func IsUnusable(err error) bool {
	return IsNoResponse(err) || isLinkFailure(err, ReasonConnectionLost, ReasonProtocolError)
}

// isLinkFailure reports whether a request has failed for one of the reasons, without a response of the device.
func isLinkFailure(err error, reasons ...Reason) bool {
	failure, ok := errors.AsType[*Error](err)
	if !ok || failure.Responded {
		return false
	}
	return slices.Contains(reasons, failure.Reason)
}
