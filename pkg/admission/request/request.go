// Package request answers the questions of admission plugins about a request: which objects it has, whether it is an action, whether the
// server has sent it, and whether its user has a permission.
package request

import (
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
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

// As converts an object of a request to the type of its resource. Any other type is a bug in the server, so the error is a 500.
func As[T any](object runtime.Object) (T, error) {
	typed, ok := object.(T)
	if !ok {
		return typed, apierrors.NewInternalError(fmt.Errorf("admission expected a %T, have %T", typed, object))
	}
	return typed, nil
}

// Objects returns the stored and the sent object of a create or an update. For a create, the stored object is empty.
func Objects[T any](a admission.Attributes) (stored, sent *T, err error) {
	if sent, err = As[*T](a.GetObject()); err != nil || a.GetOperation() != admission.Update {
		return new(T), sent, err
	}
	stored, err = As[*T](a.GetOldObject())
	return stored, sent, err
}
