// Package admission has the order of fieldplane's admission plugins: the rules that need a permission or another object. Each plugin is
// a package in the directory plugin. They share the packages request and lookup.
package admission

import (
	"context"

	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/deleteguard"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/discoveryranges"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/machineapproval"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/machineconfig"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/machineendpoint"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/machinewarnings"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/namespacebudget"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/permissionrules"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/referencerules"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/unitguard"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/warnings"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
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
	Server request.ServerIdentity
	// Namespaces are those of the host cluster.
	Namespaces lookup.Namespaces
	// ClusterSecrets reads the Secrets of TalosClusters.
	ClusterSecrets *bundle.Store
	// Planner plans the upgrades that writes start.
	Planner machinewarnings.UpgradePlanner
	// Budget is a plugin itself. The caller creates it, because informers and the alarm controller use it too.
	Budget *namespacebudget.Plugin
	// PendingRestore returns the ID of a store restore that is not processed yet, or "".
	PendingRestore func(context.Context) (string, error)
	// LoopbackMachines allows machines at loopback addresses, for simulated machines.
	LoopbackMachines bool
}

// Plugin is one of fieldplane's admission plugins. It validates an object after all mutations. MachineApproval also keeps the field
// ownership records in users' writes.
type Plugin struct {
	// Name appears in errors and metrics.
	Name      string
	Validator admission.ValidationInterface
}

// Plugins returns fieldplane's plugins in their order.
func Plugins(d Dependencies) []Plugin {
	return []Plugin{
		{referencerules.PluginName, referencerules.New(d.Client, d.Index)},
		{discoveryranges.PluginName, discoveryranges.New(d.LoopbackMachines)},
		{permissionrules.PluginName, permissionrules.New(d.Authorizer, d.Server, d.Namespaces)},
		{machineapproval.PluginName, machineapproval.New(d.Authorizer, d.Server, d.Client)},
		{machineendpoint.PluginName, machineendpoint.New(d.Authorizer, d.Server, d.Client, d.Informers)},
		{machineconfig.PluginName, machineconfig.New(d.Client, d.ClusterSecrets)},
		{deleteguard.PluginName, deleteguard.New(d.Client, d.Namespaces)},
		{unitguard.PluginName, unitguard.New(unitguard.Dependencies{
			Client: d.Client, Informers: d.Informers, Index: d.Index, Authorizer: d.Authorizer, Server: d.Server,
			Namespaces: d.Namespaces, PendingRestore: d.PendingRestore,
		})},
		{namespacebudget.PluginName, d.Budget},
		{warnings.PluginName, warnings.New(d.Authorizer, d.Server, d.Informers, d.Index)},
		{machinewarnings.PluginName, machinewarnings.New(d.Authorizer, d.Server, d.Client, d.Planner)},
	}
}
