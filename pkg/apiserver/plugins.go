package apiserver

import (
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle"
	mutatingadmissionpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/mutating"
	validatingadmissionpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/validating"
	"k8s.io/apiserver/pkg/admission/plugin/resourcequota"
	mutatingwebhook "k8s.io/apiserver/pkg/admission/plugin/webhook/mutating"
	validatingwebhook "k8s.io/apiserver/pkg/admission/plugin/webhook/validating"

	"github.com/fieldplane/fieldplane/pkg/admission/accesspermission"
	"github.com/fieldplane/fieldplane/pkg/admission/consentpermission"
	"github.com/fieldplane/fieldplane/pkg/admission/deleteguard"
	"github.com/fieldplane/fieldplane/pkg/admission/discoveryranges"
	"github.com/fieldplane/fieldplane/pkg/admission/iomodulerules"
	"github.com/fieldplane/fieldplane/pkg/admission/machineapproval"
	"github.com/fieldplane/fieldplane/pkg/admission/machineconfig"
	"github.com/fieldplane/fieldplane/pkg/admission/machineendpoint"
	"github.com/fieldplane/fieldplane/pkg/admission/memoryguard"
	"github.com/fieldplane/fieldplane/pkg/admission/publishpermission"
	"github.com/fieldplane/fieldplane/pkg/admission/scanpermission"
	"github.com/fieldplane/fieldplane/pkg/admission/statuswriters"
	"github.com/fieldplane/fieldplane/pkg/admission/unitguard"
)

// AdmissionOrder returns the order in which all admission plugins run. The server
// runs all mutating plugins before all validating ones, so that policies, webhooks
// and fieldplane's plugins validate the final object.
func AdmissionOrder() []string {
	order := append([]string{lifecycle.PluginName}, OwnAdmissionPlugins()...)
	return append(order,
		mutatingadmissionpolicy.PluginName,
		mutatingwebhook.PluginName,
		validatingadmissionpolicy.PluginName,
		validatingwebhook.PluginName,
		// ResourceQuota is last, because it must not count requests that other plugins refuse.
		resourcequota.PluginName,
	)
}

// OwnAdmissionPlugins returns the names of fieldplane's plugins. They cannot be
// disabled: without MachineApproval, for example, all users who may write could approve.
func OwnAdmissionPlugins() []string {
	return []string{
		iomodulerules.PluginName,
		discoveryranges.PluginName,
		scanpermission.PluginName,
		publishpermission.PluginName,
		accesspermission.PluginName,
		consentpermission.PluginName,
		machineapproval.PluginName,
		machineendpoint.PluginName,
		machineconfig.PluginName,
		deleteguard.PluginName,
		statuswriters.PluginName,
		unitguard.PluginName,
		memoryguard.PluginName,
	}
}

// RegisterAdmissionPlugins registers fieldplane's plugins and ResourceQuota. Kubernetes registers the others.
func RegisterAdmissionPlugins(plugins *admission.Plugins) {
	resourcequota.Register(plugins)
	iomodulerules.Register(plugins)
	discoveryranges.Register(plugins)
	scanpermission.Register(plugins)
	publishpermission.Register(plugins)
	accesspermission.Register(plugins)
	consentpermission.Register(plugins)
	machineapproval.Register(plugins)
	machineendpoint.Register(plugins)
	machineconfig.Register(plugins)
	deleteguard.Register(plugins)
	statuswriters.Register(plugins)
	unitguard.Register(plugins)
	memoryguard.Register(plugins)
}
