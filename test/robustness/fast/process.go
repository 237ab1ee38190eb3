package fast

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// process owns the sockets of one program, so that the program can be killed or can hang.
type process struct {
	// ctx ends when the program no longer works.
	ctx     context.Context
	stop    context.CancelFunc
	network *testnet.Network
	frozen  atomic.Bool

	mu       sync.Mutex
	listener net.Listener
	sockets  []*socket
	cutOff   bool
}

func newProcess(ctx context.Context, network *testnet.Network) *process {
	p := &process{network: network}
	p.ctx, p.stop = context.WithCancel(ctx)
	context.AfterFunc(ctx, p.kill)
	return p
}

// hang ends the program and leaves its sockets open. Its peers see no difference from a program that hangs.
func (p *process) hang() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sockets {
		s.abandon()
	}
	p.stop()
}

// kill ends the program and resets its connections.
func (p *process) kill() {
	p.hang()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sockets {
		testnet.Reset(s.Conn)
	}
	if p.listener != nil {
		_ = p.listener.Close()
	}
}

// setCutOff begins or ends a time in which the clients of the program get no response. The program still reaches others.
func (p *process) setCutOff(cutOff bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutOff = cutOff
	for _, s := range p.sockets {
		if cutOff && s.accepted {
			s.abandon()
		}
	}
}

func (p *process) dial(ctx context.Context, network, address string) (net.Conn, error) {
	p.awaitThaw()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	conn, err := p.network.Dial(ctx, network, strings.Replace(address, "localhost", "127.0.0.1", 1))
	if err != nil {
		return nil, err
	}
	s := &socket{Conn: conn, process: p}
	p.sockets = append(p.sockets, s)
	return s, nil
}

// connected reports whether the program has dialed an endpoint, and has not closed that connection.
func (p *process) connected(endpoint string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.sockets, func(s *socket) bool {
		return !s.closed.Load() && strings.HasSuffix(endpoint, "://"+s.RemoteAddr().String())
	})
}

// listen opens the program's only listener.
func (p *process) listen(address string) net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listener = must(p.network.Listen("tcp", address))
	return listener{Listener: p.listener, process: p}
}

type listener struct {
	net.Listener
	process *process
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	p := l.process
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &socket{Conn: conn, process: p, accepted: true}
	if p.cutOff || p.ctx.Err() != nil {
		s.abandon()
	}
	p.sockets = append(p.sockets, s)
	return s, nil
}

// socket is a connection of a process.
type socket struct {
	net.Conn
	process  *process
	accepted bool
	closed   atomic.Bool

	mu        sync.Mutex
	abandoned bool
}

// abandon makes all reads and writes fail, and leaves the connection open for the peer.
func (s *socket) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned = true
	_ = s.Conn.SetDeadline(time.Now())
}

func (s *socket) Read(data []byte) (int, error) {
	defer s.process.delayInput()
	return s.Conn.Read(data)
}

// Write fails in a frozen process, which only a timeout can have woken. It cannot wait, because its caller may hold a mutex.
func (s *socket) Write(data []byte) (int, error) {
	if s.process.frozen.Load() {
		return 0, os.ErrDeadlineExceeded
	}
	return s.Conn.Write(data)
}

func (s *socket) Close() error {
	return s.unlessAbandoned(func() error {
		s.closed.Store(true)
		return s.Conn.Close()
	})
}

func (s *socket) SetDeadline(t time.Time) error {
	return s.unlessAbandoned(func() error { return s.Conn.SetDeadline(t) })
}

func (s *socket) SetReadDeadline(t time.Time) error {
	return s.unlessAbandoned(func() error { return s.Conn.SetReadDeadline(t) })
}

func (s *socket) SetWriteDeadline(t time.Time) error {
	return s.unlessAbandoned(func() error { return s.Conn.SetWriteDeadline(t) })
}

func (s *socket) unlessAbandoned(change func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abandoned {
		return net.ErrClosed
	}
	return change()
}
