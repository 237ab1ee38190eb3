// Package nodeerror has the errors of sessions with Talos nodes, configured or in maintenance mode.
package nodeerror

import (
	"context"
	"errors"
	"fmt"
)

// Class is the class of an error. It determines how the caller reacts.
type Class string

// The classes of errors.
const (
	// Unreachable: the node does not respond, or not in time, or no longer.
	Unreachable Class = "Unreachable"
	// NotTalos: the peer is not a Talos node.
	NotTalos Class = "NotTalos"
	// InMaintenance: the peer seems to be a Talos node in maintenance mode. It cannot be verified, because such a node
	// has a self-signed certificate.
	InMaintenance Class = "InMaintenance"
	// NotInMaintenance: the node is already configured and requires a client certificate.
	NotInMaintenance Class = "NotInMaintenance"
	// Untrusted: the peer has no valid server certificate under the cluster's OS CA.
	Untrusted Class = "Untrusted"
	// ClockSkew: the node belongs to the cluster, but one side finds the other's certificate not valid now. One of the clocks is wrong.
	ClockSkew Class = "ClockSkew"
	// Denied: the node belongs to the cluster, but does not accept the client certificate, or not for this operation.
	Denied Class = "Denied"
	// IdentityAbsent: the node has no SMBIOS, or has not read it yet.
	IdentityAbsent Class = "IdentityAbsent"
	// NotBootstrapped: no etcd has ever run on this node.
	NotBootstrapped Class = "NotBootstrapped"
	// AlreadyBootstrapped: the node already has data of an etcd.
	AlreadyBootstrapped Class = "AlreadyBootstrapped"
	// Busy: the node cannot execute the request now. Try again later.
	Busy Class = "Busy"
	// Rejected: the node refuses this request. Do not repeat it.
	Rejected Class = "Rejected"
	// OutcomeUnknown: the connection broke during a change. The node may have executed it. Check the node before you
	// repeat the request.
	OutcomeUnknown Class = "OutcomeUnknown"
	// NodeError: the node returned an internal error. Try again later.
	NodeError Class = "NodeError"
	// InvalidAccess: the bundle or the role is not suitable for a client certificate. There was no connection.
	InvalidAccess Class = "InvalidAccess"
)

// Error is a failed operation on a node.
type Error struct {
	Class   Class
	Address string
	Op      string
	// Detail is for users. It contains no secrets.
	Detail string
	// Fingerprint is that of the certificate of maintenance mode, with InMaintenance only. The node has a new one after each start.
	Fingerprint string
	// Cause is set only if it cannot contain a part of a configuration.
	Cause error
}

func (e *Error) Error() string {
	text := fmt.Sprintf("%s %s: %s", e.Op, e.Address, e.Class)
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

func (e *Error) Unwrap() error { return e.Cause }

// ClassOf returns the class of an Error, or "" for other errors.
func ClassOf(err error) Class {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Class
	}
	return ""
}

// CauseOf returns the error of an ended context, so that the caller can distinguish its own cancellation from an unresponsive node.
func CauseOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
