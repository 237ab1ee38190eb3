// Package testnet has networks for tests that must not depend on the speed of the machine or on other processes.
package testnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

// Network is TCP in memory. It works with testing/synctest, whose time does not pass while a goroutine waits for a real socket.
// The zero value is ready for use. Tests may share a Network, but not its listeners and connections.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	lastPort  uint16
	open      atomic.Int64
}

// Listen is like net.Listen for IP:PORT.
func (n *Network) Listen(network, address string) (net.Listener, error) {
	local, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for local.Port() == 0 {
		n.lastPort++
		local = netip.AddrPortFrom(local.Addr(), n.lastPort)
	}
	if n.listeners[local.String()] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	if n.listeners == nil {
		n.listeners = map[string]*listener{}
	}
	l := &listener{network: n, address: net.TCPAddrFromAddrPort(local), changed: sync.NewCond(&n.mu)}
	n.listeners[local.String()] = l
	return l, nil
}

// Dial is like net.Dialer.DialContext.
func (n *Network) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[address]
	if l == nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	changed := sync.NewCond(&sync.Mutex{})
	client := &conn{network: n, address: &net.TCPAddr{IP: l.address.IP}, changed: changed}
	client.peer = &conn{network: n, address: l.address, changed: changed, peer: client}
	n.open.Add(2)
	l.backlog = append(l.backlog, client.peer)
	l.changed.Broadcast()
	return client, nil
}

// Open returns the number of ends of connections that are not closed.
func (n *Network) Open() int { return int(n.open.Load()) }

type listener struct {
	network *Network
	address *net.TCPAddr
	changed *sync.Cond
	backlog []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for !l.closed {
		if len(l.backlog) > 0 {
			next := l.backlog[0]
			l.backlog = l.backlog[1:]
			return next, nil
		}
		l.changed.Wait()
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	delete(l.network.listeners, l.address.String())
	for _, waiting := range l.backlog {
		Reset(waiting)
	}
	l.changed.Broadcast()
	return nil
}
