// Package devicetest has what the simulated devices of all protocols share.
package devicetest

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// Port is the TCP port of a simulated device. All methods are safe for concurrent use.
type Port struct {
	serve func(context.Context, net.Conn)

	mu      sync.Mutex
	address string
	listen  func(network, address string) (net.Listener, error)
	// release frees the reserved port. It is nil if there is none.
	release  func()
	listener net.Listener
	// stop ends the context of all connections.
	stop       context.CancelFunc
	conns      map[net.Conn]struct{}
	serving    sync.WaitGroup
	accepted   int
	maxClients int
	refuses    func(client net.Addr) bool
}

// NewPort returns a port for host:port that is not started. With port 0, the first Start chooses a port and keeps it. serve handles a
// connection, which is closed when serve returns. The context ends when the device stops.
func NewPort(address string, serve func(context.Context, net.Conn)) *Port {
	return &Port{address: address, listen: net.Listen, serve: serve, conns: map[net.Conn]struct{}{}}
}

// Start listens, also again after Stop.
func (p *Port) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.address == "127.0.0.1:0" {
		// Other tests must not get the port while the device is stopped.
		address, release, err := testnet.Reserve()
		if err != nil {
			return err
		}
		p.address = address
		p.release = release
	}
	return p.start()
}

// StartIn moves a new device into a network in memory, and starts it.
func (p *Port) StartIn(network *testnet.Network) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listen = network.Listen
	return p.start()
}

func (p *Port) start() error {
	if p.listener != nil {
		return nil
	}
	listener, err := p.listen("tcp", p.address)
	// A child process that is just starting may briefly hold the old port.
	for range 100 {
		if !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
		time.Sleep(10 * time.Millisecond)
		listener, err = p.listen("tcp", p.address)
	}
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	p.listener = listener
	p.address = listener.Addr().String()
	p.stop = stop
	p.serving.Go(func() { p.accept(ctx, listener) })
	return nil
}

func (p *Port) accept(ctx context.Context, listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		p.accepted++
		full := p.maxClients > 0 && len(p.conns) >= p.maxClients
		if full || ctx.Err() != nil || (p.refuses != nil && p.refuses(conn.RemoteAddr())) {
			p.mu.Unlock()
			_ = conn.Close()
			continue
		}
		p.conns[conn] = struct{}{}
		p.serving.Go(func() {
			defer p.forget(conn)
			p.serve(ctx, conn)
		})
		p.mu.Unlock()
	}
}

func (p *Port) forget(conn net.Conn) {
	_ = conn.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, conn)
}

// Stop refuses new connections and resets the open ones, like a device whose program has crashed.
func (p *Port) Stop() {
	p.mu.Lock()
	if p.listener != nil {
		_ = p.listener.Close()
		p.stop()
		p.listener = nil
	}
	p.mu.Unlock()
	p.Reset()
	p.serving.Wait()
}

// Close stops the device and frees its port.
func (p *Port) Close() error {
	p.Stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.release != nil {
		p.release()
	}
	return nil
}

// Reset resets all open connections.
func (p *Port) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.conns {
		testnet.Reset(conn)
	}
}

// Disconnect closes all open connections normally.
func (p *Port) Disconnect() { p.disconnect(func(net.Addr) bool { return true }) }

func (p *Port) disconnect(which func(client net.Addr) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.conns {
		if which(conn.RemoteAddr()) {
			_ = conn.Close()
		}
	}
}

// MaxClients limits the number of connections; 0 means no limit. Further connections are closed at once.
func (p *Port) MaxClients(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxClients = n
}

// Refuse closes open and new connections of clients for which refuses returns true. nil accepts all clients.
func (p *Port) Refuse(refuses func(client net.Addr) bool) {
	p.mu.Lock()
	p.refuses = refuses
	p.mu.Unlock()
	if refuses != nil {
		p.disconnect(refuses)
	}
}

// Addr returns the host:port of the device.
func (p *Port) Addr() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.address
}

// Accepted returns the total number of accepted connections, including those that were closed at once.
func (p *Port) Accepted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// Open returns the number of open connections.
func (p *Port) Open() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}
