// Package apid opens a single connection to the API of a Talos node. The client of Talos's machinery package connects lazily, reconnects
// automatically, and returns errors only as text. This package connects immediately, never reconnects, and returns typed errors. It also
// makes strings from nodes safe to display.
package apid

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"reflect"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// DialTCP connects to an IP address with an optional port, 50000 by default. It neither resolves names nor uses a proxy.
func DialTCP(ctx context.Context, address string) (net.Conn, error) {
	target, err := addrPort(address)
	if err != nil {
		return nil, err
	}
	// Refuse these addresses, because from the server they lead to other devices, for example to a cloud's metadata service.
	if target.Addr().IsLinkLocalUnicast() || target.Addr().IsMulticast() {
		return nil, fmt.Errorf("%s is a link-local or multicast address, not that of a machine", target.Addr())
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", target.String())
}

// addrPort adds Talos's port. Only addresses are accepted: a name could lead anywhere.
func addrPort(address string) (netip.AddrPort, error) {
	if target, err := netip.ParseAddrPort(address); err == nil {
		return target, nil
	}
	addr, err := netip.ParseAddr(address)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%s must be an IP address with an optional port", strconv.Quote(Clean(address)))
	}
	return netip.AddrPortFrom(addr, constants.ApidPort), nil
}

// Handshake starts TLS 1.3 with HTTP/2 on a connection. It fails if verify refuses the peer's certificate. certificate returns
// the client certificate when the peer requests one. If Handshake fails, the caller must close the connection.
func Handshake(
	ctx context.Context, tcp net.Conn, verify func(tls.ConnectionState) error, certificate func() *tls.Certificate,
) (*tls.Conn, error) {
	if verify == nil {
		return nil, errUnverified
	}
	conn := tls.Client(tcp, &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{"h2"},
		// Safe, because verify decides in every handshake instead of the standard verification, which refuses nodes behind NAT and
		// in maintenance mode: their certificates do not have the address that we dial.
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection checks the certificate.
		VerifyConnection:   verify,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return certificate(), nil
		},
	})

	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	if conn.ConnectionState().NegotiatedProtocol != "h2" {
		return nil, errNoHTTP2
	}
	return conn, nil
}

var (
	errNoHTTP2    = errors.New("the TLS server does not speak HTTP/2")
	errUnverified = errors.New("nothing verifies the certificate of the TLS server")
)

// Failure is the kind of a failed handshake.
type Failure int

// The failures.
const (
	// OtherProtocol: the peer uses another protocol.
	OtherProtocol Failure = iota
	// Unresponsive: the peer does not respond, or the connection broke.
	Unresponsive
	// CertificateWanted: the peer ended TLS because the client certificate is missing or not accepted.
	CertificateWanted
)

// FailureOf returns the kind of a handshake error.
func FailureOf(err error) Failure {
	_, isAlert := alertCode(err)
	otherProtocol := errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, errNoHTTP2)
	contextEnded := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	connectionBroke := errors.As(err, new(net.Error)) || IsEOF(err)
	switch {
	case WantsCertificate(err):
		return CertificateWanted
	case isAlert || otherProtocol:
		return OtherProtocol
	case contextEnded || connectionBroke:
		return Unresponsive
	default:
		return OtherProtocol
	}
}

// IsEOF reports whether the peer has closed the connection.
func IsEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// WantsCertificate reports whether the peer ended TLS because the client certificate is missing.
func WantsCertificate(err error) bool {
	const (
		badCertificate      = 42
		certificateRequired = 116
	) // RFC 8446, section 6
	code, _ := alertCode(err)
	return code == certificateRequired || code == badCertificate
}

// RefusesCertificate reports whether the peer ended TLS because it does not accept the client certificate.
func RefusesCertificate(err error) bool {
	const (
		unsupported  = 43
		revoked      = 44
		unknown      = 46
		unknownCA    = 48
		accessDenied = 49
	) // RFC 8446, section 6
	if WantsCertificate(err) {
		return true
	}
	switch code, _ := alertCode(err); code {
	case unsupported, revoked, alertExpired, unknown, unknownCA, accessDenied:
		return true
	}
	return false
}

// alertExpired is also the alert for a certificate that is not valid yet (RFC 8446, section 6.2).
const alertExpired = 45

// RefusesValidity reports whether the peer ended TLS because the client certificate is not valid by its clock.
func RefusesValidity(err error) bool {
	code, _ := alertCode(err)
	return code == alertExpired
}

// alertCode returns the number of a TLS alert from the peer. crypto/tls wraps it in a net.OpError; its type is an unexported
// uint8.
func alertCode(err error) (uint8, bool) {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" {
		return 0, false
	}
	if value := reflect.ValueOf(op.Err); value.Kind() == reflect.Uint8 {
		return uint8(value.Uint()), true
	}
	return 0, false
}
