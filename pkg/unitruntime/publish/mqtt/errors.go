package mqtt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/eclipse/paho.golang/packets"
	packets311 "github.com/eclipse/paho.mqtt.golang/packets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Error is why a connection has failed. Its message has no secret and no text from the broker, and is the same for each attempt.
type Error struct {
	// Reason is a reason of the condition Publishing.
	Reason  string
	Message string
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(reason, format string, args ...any) error {
	return &Error{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

var (
	errNoResponse = &Error{v1alpha1.ReasonBrokerUnreachable, "the broker does not respond"}
	errGarbage    = &Error{v1alpha1.ReasonBrokerRefused, "the broker sends packets that are not valid in MQTT"}
	errVersion    = &Error{v1alpha1.ReasonBrokerRefused, "the broker refuses the MQTT version"}
	errClosed     = &Error{v1alpha1.ReasonBrokerUnreachable, "the connection was closed. See the broker's log"}

	errClosed311 = &Error{v1alpha1.ReasonBrokerUnreachable,
		"the connection was closed. See the broker's log for a forbidden topic, a packet size limit, or another client with this ID"}
	errTopic = &Error{v1alpha1.ReasonBrokerNotAuthorized,
		"the broker forbids a topic. Allow it in the broker, or set spec.publish.topic and clientID to what it allows"}

	errNoRetain     = &Error{v1alpha1.ReasonBrokerRefused, "the broker refuses retained messages"}
	errLargeMessage = &Error{v1alpha1.ReasonBrokerRefused,
		"the broker sends a message that is too large. Remove retained messages from the topics that the Unit subscribes to"}
)

// suggestVersion adds spec.publish.protocolVersion to the errors that a wrong version can cause. A broker that lacks the version
// refuses it, closes the connection, or waits for more bytes.
func suggestVersion(err error, tried v1alpha1.MQTTVersion) error {
	other := v1alpha1.MQTTVersion311
	if tried == other {
		other = v1alpha1.MQTTVersion5
	}
	switch failure, _ := errors.AsType[*Error](err); failure {
	case errVersion:
		return Errorf(failure.Reason, "the broker does not speak MQTT %s. Set spec.publish.protocolVersion to %s", tried, other)
	case errClosed, errNoResponse, errGarbage:
		return Errorf(failure.Reason,
			"the broker does not respond in MQTT %s. Check its port and its log, or set spec.publish.protocolVersion to %s", tried, other)
	default:
		return err
	}
}

// linkError describes an error of the network or of TLS.
func linkError(err error) error {
	if known, ok := errors.AsType[*Error](err); ok {
		return known
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return Errorf(v1alpha1.ReasonBrokerTLSFailed, "the broker ends TLS with %q. It may need a client certificate", op.Err)
	}
	switch {
	case is[x509.HostnameError](err):
		return Errorf(v1alpha1.ReasonBrokerTLSFailed,
			"the broker's certificate has no subjectAltName for this host, and a CN does not count. Add one, or use a host that has one")
	case is[x509.UnknownAuthorityError](err):
		return Errorf(v1alpha1.ReasonBrokerTLSFailed, "the CA of the broker's certificate is unknown. Set ca in the credentials")
	case is[*tls.CertificateVerificationError](err):
		return Errorf(v1alpha1.ReasonBrokerTLSFailed, "the broker's certificate has expired or is invalid. Check it and the node's clock")
	case is[tls.RecordHeaderError](err):
		return Errorf(v1alpha1.ReasonBrokerTLSFailed, "the broker does not use TLS at this port")
	case is[*net.DNSError](err):
		return Errorf(v1alpha1.ReasonBrokerUnreachable, "the broker's host name cannot be resolved")
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return errNoResponse
	case errors.Is(err, syscall.ECONNREFUSED):
		return Errorf(v1alpha1.ReasonBrokerUnreachable, "nothing listens on the broker's port")
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return Errorf(v1alpha1.ReasonBrokerUnreachable, "there is no route to the broker")
	default:
		return errClosed
	}
}

// MayBeRateLimit reports whether the broker has refused something, or has closed the connection. ThingsBoard does that without a reason.
func MayBeRateLimit(err error) bool {
	failure, ok := errors.AsType[*Error](err)
	return ok && (failure.Reason == v1alpha1.ReasonBrokerRefused || failure == errClosed || failure == errClosed311)
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// refusal describes a reason code of the broker. explanation is the library's text for the code.
func refusal(what string, code byte, explanation string) error {
	reason := v1alpha1.ReasonBrokerRefused
	switch code {
	case packets.ConnackBadUsernameOrPassword, packets.ConnackNotAuthorized:
		reason = v1alpha1.ReasonBrokerNotAuthorized
	case packets.ConnackUnsupportedProtocolVersion, packets311.ErrRefusedBadProtocolVersion:
		return errVersion
	case packets.ConnackRetainNotSupported:
		return errNoRetain
	case packets.DisconnectSessionTakenOver:
		return Errorf(v1alpha1.ReasonSessionTakenOver, "another client has connected with the same client ID. See spec.publish.clientID")
	}
	name, _, _ := strings.Cut(explanation, " - ")
	return Errorf(reason, "the broker %s: %s", what, strings.TrimSpace(fmt.Sprintf("0x%02X %s", code, name)))
}

// refusal311 describes the return code of a CONNACK in MQTT 3.1.1.
func refusal311(code byte) error {
	reason := v1alpha1.ReasonBrokerRefused
	switch code {
	case packets311.ErrRefusedBadProtocolVersion:
		return errVersion
	case packets311.ErrRefusedBadUsernameOrPassword, packets311.ErrRefusedNotAuthorised:
		reason = v1alpha1.ReasonBrokerNotAuthorized
	}
	if name := packets311.ConnErrors[code]; name != nil {
		return Errorf(reason, "the broker refuses the connection: 0x%02X %v", code, name)
	}
	return Errorf(reason, "the broker refuses the connection: 0x%02X", code)
}
