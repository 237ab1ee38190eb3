package provider

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
)

// Pod addresses are taken from 127.64.0.0/10.
const (
	podNetworkBits = 22
	// reservationPort is a UDP port that is bound on the address of each running pod, so that no other cluster on this
	// machine uses the same address.
	reservationPort = 65535
)

// Addresses assigns each pod a loopback address that is unique on this machine. It is safe for concurrent use.
type Addresses struct {
	// network is the pod network of a network namespace. Its addresses cannot be bound from this process. The zero
	// value is loopback.
	network netip.Prefix

	mu   sync.Mutex
	next uint32
	held map[string]net.PacketConn
}

// firstOfNetwork is the lowest pod address in a network namespace. Lower addresses connect the namespace to this
// machine.
const firstOfNetwork = 9

// NewAddressesOf assigns addresses from an IPv4 /24 network, which belongs to one network namespace of one cluster.
func NewAddressesOf(network netip.Prefix) *Addresses {
	return &Addresses{network: network.Masked(), next: firstOfNetwork, held: map[string]net.PacketConn{}}
}

// NewAddresses assigns loopback addresses. Different seeds start at different addresses, so that parallel clusters
// seldom compete for one.
func NewAddresses(seed int) *Addresses {
	return &Addresses{next: uint32(seed) * 2654435761, held: map[string]net.PacketConn{}}
}

// Acquire reserves and returns a free address: the preferred one, if possible.
func (a *Addresses) Acquire(preferred string) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ip, err := netip.ParseAddr(preferred); err == nil && a.has(ip) && a.reserve(preferred) {
		return preferred, nil
	}
	if a.network.IsValid() {
		for last := firstOfNetwork + 1; last < 255; last++ {
			a.next = max(firstOfNetwork, (a.next+1)%255)
			bytes := a.network.Addr().As4()
			bytes[3] = byte(a.next)
			if ip := netip.AddrFrom4(bytes).String(); a.reserve(ip) {
				return ip, nil
			}
		}
		return "", fmt.Errorf("no free pod address in %s", a.network)
	}
	for range 1 << 16 {
		a.next++
		n := a.next % (1 << podNetworkBits)
		if last := n & 0xff; last == 0 || last == 0xff {
			continue
		}
		ip := netip.AddrFrom4([4]byte{127, byte(64 + n>>16), byte(n >> 8), byte(n)}).String()
		if a.reserve(ip) {
			return ip, nil
		}
	}
	return "", errors.New("no free pod address in 127.64.0.0/10")
}

func (a *Addresses) has(ip netip.Addr) bool {
	if a.network.IsValid() {
		return a.network.Contains(ip)
	}
	return ip.IsLoopback()
}

func (a *Addresses) reserve(ip string) bool {
	if _, held := a.held[ip]; held {
		return false
	}
	if a.network.IsValid() {
		a.held[ip] = nil
		return true
	}
	conn, err := net.ListenPacket("udp4", fmt.Sprintf("%s:%d", ip, reservationPort))
	if err != nil {
		return false
	}
	a.held[ip] = conn
	return true
}

// Release makes an address available again.
func (a *Addresses) Release(ip string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if conn := a.held[ip]; conn != nil {
		conn.Close()
	}
	delete(a.held, ip)
}
