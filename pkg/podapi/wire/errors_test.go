package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: P-11
func TestIsCertificateError(t *testing.T) {
	for _, tc := range []struct {
		name string
		err  error
		want bool
	}{
		{
			"the probe has a certificate of another CA",
			&url.Error{
				Op:  "Get",
				URL: "https://192.0.2.100:9443",
				Err: errors.Join(&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}),
			}, true,
		},
		{"the probe rejects ours in the handshake", fmt.Errorf("handshake: %w", tls.AlertError(42)), true},
		{"the probe rejects ours after the handshake", fmt.Errorf("read: %w", &net.OpError{Op: "remote error", Err: tls.AlertError(42)}),
			true},
		{"connection refused", &net.OpError{Op: "dial", Err: errors.New("connection refused")}, false},
		{"the stream broke", io.ErrUnexpectedEOF, false},
		{"canceled", context.Canceled, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.want, IsCertificateError(tc.err))
		})
	}
}
