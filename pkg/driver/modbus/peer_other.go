//go:build !unix

package modbus

import "net"

// endedByPeer assumes that the connection has ended, so each write gets a new one. Only the plugin runs on these systems, and it uses this
// package to validate addresses.
func endedByPeer(net.Conn) bool { return true }
