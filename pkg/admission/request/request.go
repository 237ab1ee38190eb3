// Package request answers the questions of admission plugins about a request: whether it is an action, whether the server has sent it, and
// whether its user has a permission.
package request

import (
	"slices"

	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
)

// ServerIdentity contains the user names of the server itself: its service account and the loopback user.
type ServerIdentity struct{ names []string }

// NewServerIdentity returns an identity with the user names. It ignores empty names, so that a request without a user name
// is never considered to come from the server.
func NewServerIdentity(names ...string) ServerIdentity {
	return ServerIdentity{names: slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" })}
}

// Is reports whether the user is the server itself.
func (s ServerIdentity) Is(u user.Info) bool {
	return u != nil && slices.Contains(s.names, u.GetName())
}

// IsAction reports whether a request is a POST to a subresource, such as units/command. Its body is not an object of the stored kind.
func IsAction(a admission.Attributes) bool {
	return a.GetOperation() == admission.Create && a.GetSubresource() != ""
}
