package machine

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const (
	// certificateLife is the lifetime of a session's client certificate. It is longer than any session, but so short that a
	// leaked certificate is nearly useless.
	certificateLife = 15 * time.Minute
	// clockSkew is the allowed difference between the clocks of node and server. A node refuses certificates from the future,
	// and its clock may be wrong until it reaches its time server.
	clockSkew = 5 * time.Minute
	// dialTimeout limits dialing, even if the caller's context allows more.
	dialTimeout = 10 * time.Second
)

// Dial opens a session with the node at an IP address with an optional port, 50000 by default. It returns after the node has
// accepted the client certificate. It neither resolves names nor uses a proxy. It is a Factory.
//
// The peer must have a valid server certificate of the bundle's OS CA. Client certificates of the cluster, which users have in
// their talosconfig, are not accepted. Dial does not check the addresses in the certificate: a node behind NAT has another
// address, and the check would prove nothing, because trustd signs any address that a worker requests (siderolabs/talos,
// internal/app/trustd/internal/reg: "TODO: Verify that the request is coming from the IP address declared in the CSR").
// The caller must identify the node by its UUID on the same connection.
func Dial(ctx context.Context, address string, access Access) (Client, error) {
	creds, err := newCredentials(access)
	if err != nil {
		return nil, &nodeerror.Error{Class: nodeerror.InvalidAccess, Address: address, Op: string(OpDial), Detail: err.Error()}
	}
	return dialWith(ctx, address, creds)
}

func dialWith(ctx context.Context, address string, creds *credentials) (Client, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	tcp, err := apid.DialTCP(ctx, address)
	if err != nil {
		return nil, dialError(ctx, address, nodeerror.Unreachable, err)
	}
	return open(ctx, address, creds, tcp)
}

func dialError(ctx context.Context, address string, class nodeerror.Class, err error) error {
	inMaintenance, _ := errors.AsType[maintenanceError](err)
	return &nodeerror.Error{
		Class: class, Address: address, Op: string(OpDial), Detail: apid.Clean(err.Error()), Fingerprint: inMaintenance.fingerprint,
		Cause: nodeerror.CauseOf(ctx, err),
	}
}

// open returns a session over a new connection. The session owns the connection and closes it, even if open fails.
func open(ctx context.Context, address string, creds *credentials, tcp net.Conn) (Client, error) {
	var certificateRequested atomic.Bool
	conn, err := apid.Handshake(ctx, tcp, creds.verify, func() *tls.Certificate {
		certificateRequested.Store(true)
		return &creds.certificate
	})
	if err == nil && !certificateRequested.Load() {
		err = errNotRequested
	}
	if err != nil {
		tcp.Close()
		return nil, dialError(ctx, address, handshakeClass(err), err)
	}
	channel, err := apid.Open(address, conn)
	if err != nil {
		return nil, dialError(ctx, address, nodeerror.Unreachable, err)
	}
	if err := channel.Accepted(ctx); err != nil {
		channel.Close()
		if apid.RefusesValidity(err) {
			return nil, dialError(ctx, address, nodeerror.ClockSkew, errClocksDiffer)
		}
		return nil, dialError(ctx, address, acceptedClass(err), err)
	}
	return newSession(address, channel), nil
}

var (
	errNoLeaf = errors.New("the TLS server has no certificate")
	// errNotRequested: for about 100 ms after its configuration, a node has the cluster's certificate but requests none.
	errNotRequested = errors.New("the node is starting its API and does not request a client certificate yet")
	// errClocksDiffer means that the node finds the new client certificate expired or not yet valid. On a worker, this is how a wrong
	// clock shows: its own certificate has correct dates, because a control plane has signed it.
	errClocksDiffer = errors.New("the clocks of node and server differ by more than " + clockSkew.String() + clockAdvice)
)

const clockAdvice = ": check the node's time servers and this server's clock"

// maintenanceError means that the peer has a certificate of maintenance mode.
type maintenanceError struct{ fingerprint string }

func (maintenanceError) Error() string { return "the node has the certificate of maintenance mode" }

// clockError means that the peer's certificate is from the cluster but not valid now.
type clockError struct{ notBefore, notAfter, now time.Time }

func (e clockError) Error() string {
	const day = "2006-01-02"
	if e.now.Before(e.notBefore) {
		return "the node's certificate is valid from " + e.notBefore.UTC().Format(day) + clockAdvice
	}
	return "the node's certificate was valid until " + e.notAfter.UTC().Format(day) + clockAdvice
}

// untrustedError wraps any error of the certificate's verification.
type untrustedError struct{ cause error }

func (e untrustedError) Error() string { return e.cause.Error() }

func (e untrustedError) Unwrap() error { return e.cause }

// handshakeClass returns the class of a failed handshake.
func handshakeClass(err error) nodeerror.Class {
	switch {
	case errors.As(err, new(clockError)):
		return nodeerror.ClockSkew
	case errors.Is(err, errNotRequested):
		return nodeerror.Busy
	case errors.As(err, new(maintenanceError)):
		return nodeerror.InMaintenance
	case errors.As(err, new(untrustedError)):
		return nodeerror.Untrusted
	case errors.Is(err, errNoLeaf):
		return nodeerror.NotTalos
	default:
		return acceptedClass(err)
	}
}

// acceptedClass returns the class of an error after a successful handshake, before the node has accepted the client.
func acceptedClass(err error) nodeerror.Class {
	switch {
	case apid.RefusesCertificate(err):
		return nodeerror.Denied
	case apid.FailureOf(err) == apid.Unresponsive:
		return nodeerror.Unreachable
	default:
		return nodeerror.NotTalos
	}
}
