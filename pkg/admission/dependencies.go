package admission

import (
	"context"
	"slices"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

// Dependencies are what the plugins use. Each plugin takes those that it needs.
type Dependencies struct {
	// Client reads fieldplane objects live.
	Client versioned.Interface
	// Informers may be stale: a plugin must read live before it refuses a request.
	Informers informers.SharedInformerFactory
	// Index finds the relations between the objects in Informers, such as the users of a device. The controllers use it too.
	Index *sharedindex.Index
	// Authorizer asks the host cluster for each request, so that a revocation takes effect immediately.
	Authorizer authorizer.UnconditionalAuthorizer
	// Server distinguishes the server's writes from those of users.
	Server ServerIdentity
	// Namespaces are those of the host cluster.
	Namespaces Namespaces
	// ClusterSecrets reads the Secrets of TalosClusters.
	ClusterSecrets *bundle.Store
	// Planner plans the upgrades that writes start.
	Planner UpgradePlanner
	// Budget is a plugin itself. The caller creates it, because informers and the alarm controller use it too.
	Budget *NamespaceBudget
	// PendingRestore returns the ID of a store restore that is not processed yet, or "".
	PendingRestore func(context.Context) (string, error)
	// LoopbackMachines allows machines at loopback addresses, for simulated machines.
	LoopbackMachines bool
}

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
