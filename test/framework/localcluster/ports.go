package localcluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
)

// Reserved ports are below the range that Linux uses for connections and for listeners on port 0.
const (
	firstPort = 20000
	portCount = 10000
)

// ports are the loopback ports of the control plane. They are saved in the data
// directory, so that kubeconfigs stay valid after a restart.
type ports struct {
	APIServer         int `json:"apiServer"`
	ControllerManager int `json:"controllerManager"`
	Scheduler         int `json:"scheduler"`
}

// ReservePort returns a free TCP port of 127.0.0.1. No other cluster on this machine takes it until this one stops, so
// a program can start late or restart on it.
func (c *Cluster) ReservePort() (int, error) {
	for range portCount {
		if port := firstPort + rand.IntN(portCount); c.reserve(port) {
			return port, nil
		}
	}
	return 0, errors.New("no free loopback port")
}

// reserve reports whether a TCP port is free. If so, it binds the UDP port of the same number as a reservation.
func (c *Cluster) reserve(port int) bool {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	reservation, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	if connection, err := net.Dial("tcp", address); err == nil {
		connection.Close()
		reservation.Close()
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reservations = append(c.reservations, reservation)
	return true
}

func (c *Cluster) releasePorts() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, reservation := range c.reservations {
		reservation.Close()
	}
}

// choosePorts reuses the saved ports that are still free and replaces the others.
func (c *Cluster) choosePorts() error {
	path := c.path("ports.json")
	if content, err := os.ReadFile(path); err == nil {
		if err := json.Unmarshal(content, &c.ports); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	for _, port := range []*int{&c.ports.APIServer, &c.ports.ControllerManager, &c.ports.Scheduler} {
		if *port != 0 && c.reserve(*port) {
			continue
		}
		var err error
		if *port, err = c.ReservePort(); err != nil {
			return err
		}
	}
	content, err := json.Marshal(c.ports)
	if err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o600)
}
