package wire

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"
)

// ErrorReason is a reason in one word.
type ErrorReason string

// Reasons of an Error, with their HTTP status.
const (
	// ErrorNotFound: the probe has no such IOModule (404).
	ErrorNotFound ErrorReason = "NotFound"
	// ErrorNotDiscovered: the IOModule's channels are not known yet (409).
	ErrorNotDiscovered ErrorReason = "NotDiscovered"
	// ErrorExpired: the channels were discovered again since the page that returned this continue token (410).
	ErrorExpired ErrorReason = "Expired"
	// ErrorInvalid: the request is invalid (400) or too long (413).
	ErrorInvalid ErrorReason = "Invalid"
	// ErrorBusy: too many requests at once (503).
	ErrorBusy ErrorReason = "Busy"
	// ErrorUnauthorized: the client's certificate has expired since it connected (401).
	ErrorUnauthorized ErrorReason = "Unauthorized"
)

// Error is the body of a response that is not 200: the peer has refused the request. Reason is optional.
type Error struct {
	Code    int         `json:"code"`
	Reason  ErrorReason `json:"reason,omitempty"`
	Message string      `json:"message"`
}

// Error returns the reason and the message.
func (e *Error) Error() string {
	if e.Reason == "" {
		return e.Message
	}
	return string(e.Reason) + ": " + e.Message
}

// Invalid returns the Error for an invalid request.
func Invalid(message string) *Error {
	return &Error{Code: http.StatusBadRequest, Reason: ErrorInvalid, Message: message}
}

// Busy returns the Error for too many requests at once.
func Busy(message string) *Error {
	return &Error{Code: http.StatusServiceUnavailable, Reason: ErrorBusy, Message: message}
}

// ConnectError means that no connection was made and nothing was sent.
type ConnectError struct{ Err error }

// Error returns the cause.
func (e *ConnectError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *ConnectError) Unwrap() error { return e.Err }

// StatusError is a response that is neither 200 nor a valid error of the protocol.
type StatusError struct {
	// Peer names the sender, such as "the probe".
	Peer string
	Code int
	Body string
}

// Error returns the status and the body.
func (e *StatusError) Error() string {
	return fmt.Sprintf("%s returned %d: %s", e.Peer, e.Code, e.Body)
}

// StaleError means that a peer sends nothing any longer. What it last reported may be outdated.
type StaleError struct {
	// Peer names the sender, such as "the probe".
	Peer    string
	Silence time.Duration
}

// Error returns the peer and the duration.
func (e *StaleError) Error() string {
	return fmt.Sprintf("%s has sent nothing for %s", e.Peer, e.Silence)
}

// IsCertificateError reports whether a handshake failed because of the certificate of either side.
func IsCertificateError(err error) bool {
	var (
		ours   *tls.CertificateVerificationError
		theirs tls.AlertError
		remote *net.OpError
	)
	refusedByUs := errors.As(err, &ours)
	remoteError := errors.As(err, &remote) && remote.Op == "remote error"
	refusedByPeer := remoteError || errors.As(err, &theirs)
	return refusedByUs || refusedByPeer
}
