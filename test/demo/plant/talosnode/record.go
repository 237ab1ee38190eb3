package talosnode

import (
	"slices"
	"sync"
	"time"
)

// Received describes a configuration that a client sent to the node, accepted or not. It does not include the content.
type Received struct {
	At time.Time `json:"at"`
	// Bytes is the size of the configuration.
	Bytes int `json:"bytes"`
	// Role is the machine type in the configuration, or "" if it could not be read.
	Role string `json:"role,omitempty"`
	// Mode is the requested mode. Answer is the mode that the node selected.
	Mode   string `json:"mode"`
	Answer string `json:"answer,omitempty"`
	DryRun bool   `json:"dryRun,omitempty"`
	// Authenticated is true if the client had a certificate of the cluster.
	Authenticated bool `json:"authenticated,omitempty"`
	Accepted      bool `json:"accepted"`
	// Code is the gRPC status code of the response. It is "dropped" if the node did not process the configuration and
	// did not respond.
	Code string `json:"code"`
}

// HandedOut describes a client's reading of the node's identity.
type HandedOut struct {
	At     time.Time `json:"at"`
	Peer   string    `json:"peer"`
	UUID   string    `json:"uuid"`
	Serial string    `json:"serial"`
}

// Pulled is an image that a client pulled to the node. System is true for containerd's system namespace.
type Pulled struct {
	Name   string
	System bool
}

type record struct {
	mu         sync.Mutex
	received   []Received
	identities []HandedOut
	pulls      []Pulled
	calls      map[string]int
}

// Calls returns how often clients called a method of the machine API, such as "Bootstrap" or
// "LifecycleService/Upgrade". It includes refused calls.
func (n *Node) Calls(method string) int {
	n.record.mu.Lock()
	defer n.record.mu.Unlock()

	return n.record.calls[method]
}

func (r *record) addCall(method string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.calls == nil {
		r.calls = make(map[string]int)
	}

	r.calls[method]++
}

// Configurations returns all configurations that the node has received, in order.
func (n *Node) Configurations() []Received {
	n.record.mu.Lock()
	defer n.record.mu.Unlock()

	return slices.Clone(n.record.received)
}

// Identities returns the last 4096 readings of the node's identity, in order.
func (n *Node) Identities() []HandedOut {
	n.record.mu.Lock()
	defer n.record.mu.Unlock()

	return slices.Clone(n.record.identities)
}

// Pulls returns the successful pulls, in order.
func (n *Node) Pulls() []Pulled {
	n.record.mu.Lock()
	defer n.record.mu.Unlock()

	return slices.Clone(n.record.pulls)
}

func (r *record) addPull(entry Pulled) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.pulls = append(r.pulls, entry)
}

func (r *record) addReceived(entry Received) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.received = append(r.received, entry)
}

func (r *record) addIdentity(entry HandedOut) {
	const maxEntries = 4096

	r.mu.Lock()
	defer r.mu.Unlock()

	if len(r.identities) == maxEntries {
		r.identities = slices.Delete(r.identities, 0, 1)
	}

	r.identities = append(r.identities, entry)
}
