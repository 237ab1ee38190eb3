package opcua

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// meaning is the meaning of a status. responded is true if it concerns the request, and false if it ends or prevents the session.
type meaning struct {
	reason    driver.Reason
	responded bool
}

// meanings maps status codes to reasons. All other bad codes are device failures.
var meanings = map[ua.StatusCode]meaning{
	ua.StatusBadTooManySessions:       {driver.ReasonTooManySessions, false},
	ua.StatusBadTCPNotEnoughResources: {driver.ReasonTooManySessions, false},

	ua.StatusBadSecurityChecksFailed:               {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateInvalid:                 {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateTimeInvalid:             {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateIssuerTimeInvalid:       {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateHostNameInvalid:         {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateURIInvalid:              {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateUseNotAllowed:           {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateIssuerUseNotAllowed:     {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateUntrusted:               {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateRevocationUnknown:       {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateIssuerRevocationUnknown: {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateRevoked:                 {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateIssuerRevoked:           {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadCertificateChainIncomplete:         {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadNoValidCertificates:                {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadApplicationSignatureInvalid:        {driver.ReasonClientCertificateRejected, false},
	ua.StatusBadNonceInvalid:                       {driver.ReasonProtocolError, false},
	ua.StatusBadIdentityTokenInvalid:               {driver.ReasonCredentialsRejected, false},
	ua.StatusBadIdentityTokenRejected:              {driver.ReasonCredentialsRejected, false},
	ua.StatusBadUserSignatureInvalid:               {driver.ReasonCredentialsRejected, false},
	ua.StatusBadSecurityPolicyRejected:             {driver.ReasonSecurityModeRejected, false},
	ua.StatusBadSecurityModeRejected:               {driver.ReasonSecurityModeRejected, false},
	ua.StatusBadSecurityModeInsufficient:           {driver.ReasonAccessDenied, true},
	ua.StatusBadServerHalted:                       {driver.ReasonServerNotRunning, false},
	ua.StatusBadShutdown:                           {driver.ReasonServerNotRunning, false},
	ua.StatusBadTCPEndpointURLInvalid:              {driver.ReasonConfigurationError, false},
	ua.StatusBadServerURIInvalid:                   {driver.ReasonConfigurationError, false},
	ua.StatusBadTCPServerTooBusy:                   {driver.ReasonDeviceBusy, false},
	ua.StatusBadTCPInternalError:                   {driver.ReasonProtocolError, false},
	ua.StatusBadTCPMessageTooLarge:                 {driver.ReasonProtocolError, false},
	ua.StatusBadTCPMessageTypeInvalid:              {driver.ReasonProtocolError, false},
	ua.StatusBadDecodingError:                      {driver.ReasonProtocolError, false},
	ua.StatusBadProtocolVersionUnsupported:         {driver.ReasonProtocolError, false},
	ua.StatusBadSequenceNumberInvalid:              {driver.ReasonProtocolError, false},
	ua.StatusBadTimeout:                            {driver.ReasonTimeout, false},
	ua.StatusBadRequestTimeout:                     {driver.ReasonTimeout, false},
	ua.StatusBadSessionIDInvalid:                   {driver.ReasonConnectionLost, false},
	ua.StatusBadSessionClosed:                      {driver.ReasonConnectionLost, false},
	ua.StatusBadSessionNotActivated:                {driver.ReasonConnectionLost, false},
	ua.StatusBadSecureChannelClosed:                {driver.ReasonConnectionLost, false},
	ua.StatusBadSecureChannelIDInvalid:             {driver.ReasonConnectionLost, false},
	ua.StatusBadSecureChannelTokenUnknown:          {driver.ReasonConnectionLost, false},
	ua.StatusBadTCPSecureChannelUnknown:            {driver.ReasonConnectionLost, false},
	ua.StatusBadConnectionClosed:                   {driver.ReasonConnectionLost, false},
	ua.StatusBadServerNotConnected:                 {driver.ReasonConnectionLost, false},

	ua.StatusBadUserAccessDenied:     {driver.ReasonAccessDenied, true},
	ua.StatusBadNotReadable:          {driver.ReasonAccessDenied, true},
	ua.StatusBadNotWritable:          {driver.ReasonAccessDenied, true},
	ua.StatusBadNodeIDUnknown:        {driver.ReasonConfigurationError, true},
	ua.StatusBadNodeIDInvalid:        {driver.ReasonConfigurationError, true},
	ua.StatusBadAttributeIDInvalid:   {driver.ReasonConfigurationError, true},
	ua.StatusBadIndexRangeInvalid:    {driver.ReasonConfigurationError, true},
	ua.StatusBadIndexRangeNoData:     {driver.ReasonConfigurationError, true},
	ua.StatusBadTypeMismatch:         {driver.ReasonConfigurationError, true},
	ua.StatusBadOutOfRange:           {driver.ReasonConfigurationError, true},
	ua.StatusBadConfigurationError:   {driver.ReasonConfigurationError, true},
	ua.StatusBadServiceUnsupported:   {driver.ReasonNotSupported, true},
	ua.StatusBadNotSupported:         {driver.ReasonNotSupported, true},
	ua.StatusBadNotImplemented:       {driver.ReasonNotSupported, true},
	ua.StatusBadWriteNotSupported:    {driver.ReasonNotSupported, true},
	ua.StatusBadTooManyOperations:    {driver.ReasonDeviceBusy, true},
	ua.StatusBadResourceUnavailable:  {driver.ReasonDeviceBusy, true},
	ua.StatusBadOutOfMemory:          {driver.ReasonDeviceBusy, true},
	ua.StatusBadNoContinuationPoints: {driver.ReasonDeviceBusy, true},
}

// isBad reports whether the severity of a status is Bad.
func isBad(status ua.StatusCode) bool { return driver.StatusCode(status).Bad() }

// meaningOf returns the meaning of a bad status.
func meaningOf(status ua.StatusCode) meaning {
	// The lower half has only details.
	if m, ok := meanings[status&statusCodeMask]; ok {
		return m
	}
	return meaning{driver.ReasonDeviceFailure, true}
}

// statusText returns a status in the notation of the standard, such as "BadNodeIdUnknown (0x80340000)".
func statusText(status ua.StatusCode) string {
	if known, ok := ua.StatusCodes[status&statusCodeMask]; ok && known.Name != "" {
		return fmt.Sprintf("%s (0x%08X)", strings.TrimPrefix(known.Name, "Status"), uint32(status))
	}
	return fmt.Sprintf("status 0x%08X", uint32(status))
}

// noHost and noStep are for a linkError whose message needs no server, or no step of connecting.
const noHost, noStep = "", ""

// linkError converts an error of the connection, the protocol or the server. It omits details that vary while the cause is the same, such
// as our port, because the text becomes part of a status.
func linkError(err error, hostPort, step string) *driver.Error {
	if known, ok := errors.AsType[*driver.Error](err); ok {
		return known
	}
	where := hostPort
	if step != "" {
		where += ", " + step
	}
	if status, ok := errors.AsType[ua.StatusCode](err); ok {
		m := meaningOf(status)
		return &driver.Error{
			Reason: m.reason, Responded: m.responded, Err: fmt.Errorf("%s: the server reports %s", where, statusText(status)),
		}
	}
	if reason := driver.LinkReason(err); reason == driver.ReasonTimeout {
		return &driver.Error{Reason: reason, Err: fmt.Errorf("%s does not respond in time", hostPort)}
	}
	return driver.LinkError(err, "%s", where)
}

// dialError returns the error of a server that has not accepted the TCP connection. All timeouts have the same text.
func dialError(err error, hostPort string) *driver.Error {
	failure := linkError(err, hostPort, noStep)
	if failure.Reason == driver.ReasonTimeout {
		return driver.ConnectError(os.ErrDeadlineExceeded, hostPort)
	}
	return failure
}

// atStep returns the error of one step of connecting. It clears Responded, because the caller's own request has not reached the server yet.
func atStep(err error, hostPort, step string) *driver.Error {
	e := *linkError(err, hostPort, step)
	e.Responded = false
	return &e
}

// statusCodeMask removes the flags from a status code (OPC 10000-4, 7.39).
const statusCodeMask ua.StatusCode = 0xFFFF0000
