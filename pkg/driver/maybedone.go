package driver

import "errors"

// notSent are failures that only occur before anything is sent.
var notSent = map[Reason]bool{
	ReasonRefused:                   true,
	ReasonHostUnreachable:           true,
	ReasonNameResolutionFailed:      true,
	ReasonConfigurationError:        true,
	ReasonNotSupported:              true,
	ReasonTooManySessions:           true,
	ReasonPathRejected:              true,
	ReasonCertificateUntrusted:      true,
	ReasonCertificateMissing:        true,
	ReasonCertificateUnusable:       true,
	ReasonClientCertificateRejected: true,
	ReasonCredentialsRejected:       true,
	ReasonCredentialsNotBound:       true,
	ReasonInsecureAuthentication:    true,
	ReasonSecurityModeRejected:      true,
	ReasonNotMeasured:               true,
	ReasonProbeUnavailable:          true,
}

// MaybeDone reports whether a failed Write may still have been executed, because the request may have been sent and no response came.
func MaybeDone(err error) bool {
	if err == nil {
		return false
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return true
	}
	return !e.Responded && !notSent[e.Reason]
}
