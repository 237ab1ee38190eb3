package backup

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"

	"github.com/minio/minio-go/v7"
)

// clientRequestID marks the responses that the S3 client makes up when it refuses to send a request.
const clientRequestID = "minio"

// errorCode matches the codes of S3, such as AccessDenied. Only such a code goes into a summary, because any other text of the server may
// quote the request, and so reveal the settings.
var errorCode = regexp.MustCompile(`^([A-Z][a-z]{1,20}){1,8}$`)

func bucketError(err error) error {
	if err == nil {
		return nil
	}
	return &TargetError{Summary: bucketSummary(err), Cause: err}
}

// bucketSummary describes an error of the S3 client. It names the server only if the server or the way to it has failed.
func bucketSummary(err error) string {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok && response.RequestID != clientRequestID {
		summary := "the S3 server responds with an error"
		if response.StatusCode != 0 {
			summary = fmt.Sprintf("the S3 server responds with status %d", response.StatusCode)
		}
		if errorCode.MatchString(response.Code) {
			summary += ", " + response.Code
		}
		return summary
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("the certificate of the S3 server has no subjectAltName for the host in %q: add one, or correct the host",
			KeyTarget)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Sprintf("the certificate of the S3 server is not trusted or has expired: check it, and the key %q", KeyCA)
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fmt.Sprintf("the S3 server responds without TLS: check the scheme and the port in the key %q", KeyTarget)
	}
	if _, ok := errors.AsType[net.Error](err); ok {
		return "the S3 server does not respond"
	}
	return fmt.Sprintf("the S3 client cannot send its request or read the response: check the key %q", KeyTarget)
}
