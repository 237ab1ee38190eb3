package maintenance

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/crypto/x509"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Dial opens a session with the node at an IP address with an optional port, 50000 by default. It returns after the TLS
// handshake. It neither resolves names nor uses a proxy.
func Dial(ctx context.Context, address string) (Client, error) {
	tcp, err := apid.DialTCP(ctx, address)
	if err != nil {
		return nil, &nodeerror.Error{
			Class: nodeerror.Unreachable, Address: address, Op: "dial", Detail: err.Error(), Cause: nodeerror.CauseOf(ctx, err),
		}
	}
	return open(ctx, address, tcp)
}

// open returns a session over a new connection. The session owns the connection and closes it, even if open fails.
func open(ctx context.Context, address string, tcp net.Conn) (Client, error) {
	pin := &leafPin{}
	conn, err := handshake(ctx, address, tcp, pin)
	if err != nil {
		tcp.Close()
		return nil, err
	}
	channel, err := apid.Open(address, conn)
	if err != nil {
		return nil, &nodeerror.Error{Class: nodeerror.Unreachable, Address: address, Op: "dial", Detail: err.Error(), Cause: err}
	}
	return &session{
		address: address,
		pin:     pin,
		channel: channel,
		machine: machineapi.NewMachineServiceClient(channel),
		cosi:    channel.COSI(),
	}, nil
}

// session is the Client of one connection.
type session struct {
	address string
	pin     *leafPin
	channel *apid.Channel
	machine machineapi.MachineServiceClient
	cosi    state.State
}

func (s *session) Fingerprint() string { return s.pin.fingerprint().String() }

func (s *session) Close() error { return s.channel.Close() }

func handshake(ctx context.Context, address string, tcp net.Conn, pin *leafPin) (*tls.Conn, error) {
	// A node in maintenance mode has a self-signed certificate, which cannot be verified. The pin ensures that the key does not
	// change during the session.
	conn, err := apid.Handshake(ctx, tcp, pin.check, func() *tls.Certificate {
		// Only a configured node requests a certificate. Without one, it ends the connection.
		pin.certificateRequested.Store(true)
		return &tls.Certificate{}
	})
	if err != nil {
		return nil, &nodeerror.Error{
			Class: handshakeClass(err), Address: address, Op: "dial", Detail: err.Error(), Cause: nodeerror.CauseOf(ctx, err),
		}
	}
	return conn, nil
}

// handshakeClass returns the class of a failed handshake.
func handshakeClass(err error) nodeerror.Class {
	switch apid.FailureOf(err) {
	case apid.CertificateWanted:
		return nodeerror.NotInMaintenance
	case apid.Unresponsive:
		return nodeerror.Unreachable
	default:
		return nodeerror.NotTalos
	}
}

// leafPin accepts the first public key of a peer and refuses all others.
type leafPin struct {
	certificateRequested atomic.Bool

	mu    sync.Mutex
	first x509.Fingerprint
}

var (
	errNoLeaf     = errors.New("the TLS server sent no certificate")
	errKeyChanged = errors.New("the peer's key has changed during the session")
)

func (p *leafPin) check(cs tls.ConnectionState) error {
	if len(cs.PeerCertificates) == 0 {
		return errNoLeaf
	}
	have := x509.SPKIFingerprint(cs.PeerCertificates[0])
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.first == nil {
		p.first = have
	}
	if !p.first.Equal(have) {
		return errKeyChanged
	}
	return nil
}

func (p *leafPin) fingerprint() x509.Fingerprint {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.first
}

// SameFingerprint reports whether two fingerprints are equal. One of them may be copied from a console. An empty fingerprint is
// never equal.
func SameFingerprint(a, b string) bool {
	fa, errA := x509.ParseFingerprint(a)
	fb, errB := x509.ParseFingerprint(b)
	if errA != nil || errB != nil {
		return false
	}
	return len(fa) > 0 && fa.Equal(fb)
}
