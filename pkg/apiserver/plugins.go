package apiserver

import (
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/initializer"
	admissionmetrics "k8s.io/apiserver/pkg/admission/metrics"
	"k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle"
	mutatingadmissionpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/mutating"
	validatingadmissionpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/validating"
	"k8s.io/apiserver/pkg/admission/plugin/resourcequota"
	mutatingwebhook "k8s.io/apiserver/pkg/admission/plugin/webhook/mutating"
	validatingwebhook "k8s.io/apiserver/pkg/admission/plugin/webhook/validating"
	"k8s.io/apiserver/pkg/quota/v1/generic"
	genericoptions "k8s.io/apiserver/pkg/server/options"

	fieldplaneadmission "github.com/fieldplane/fieldplane/pkg/admission"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/unitguard"
)

// withOwnPlugins puts fieldplane's plugins before those of Kubernetes. They are not among the options, so no flag can disable them:
// without MachineApproval, for example, all users who may write could approve.
func withOwnPlugins(d fieldplaneadmission.Dependencies, kubernetes admission.Interface) admission.Interface {
	var chain []admission.Interface
	for _, own := range fieldplaneadmission.Plugins(d) {
		chain = append(chain, admissionmetrics.WithControllerMetrics(own.Validator, own.Name))
		// UnitGuard decides by the current state of a Unit, which can change while a slow webhook runs. So the guard checks the request
		// again if the Kubernetes plugins took long.
		if guard, ok := own.Validator.(*unitguard.Plugin); ok {
			kubernetes = guard.RecheckAfter(kubernetes)
		}
	}
	return admission.NewChainHandler(append(chain, kubernetes)...)
}

// NewAdmissionOptions returns the options of the Kubernetes admission plugins.
func NewAdmissionOptions() *genericoptions.AdmissionOptions {
	options := genericoptions.NewAdmissionOptions()
	// The library would also register AuthorizationConditionsEnforcer. The server does not use conditional authorization.
	options.Plugins = admission.NewPlugins()
	lifecycle.Register(options.Plugins)
	mutatingadmissionpolicy.Register(options.Plugins)
	mutatingwebhook.Register(options.Plugins)
	validatingadmissionpolicy.Register(options.Plugins)
	validatingwebhook.Register(options.Plugins)
	resourcequota.Register(options.Plugins)
	options.RecommendedPluginOrder = []string{
		lifecycle.PluginName,
		mutatingadmissionpolicy.PluginName,
		mutatingwebhook.PluginName,
		validatingadmissionpolicy.PluginName,
		validatingwebhook.PluginName,
		// ResourceQuota is last, because it must not count requests that other plugins refuse.
		resourcequota.PluginName,
	}
	return options
}

// objectCountQuotas lets ResourceQuota limit the number of objects: count/RESOURCE.GROUP.
type objectCountQuotas struct{}

// Initialize implements admission.PluginInitializer.
func (objectCountQuotas) Initialize(plugin admission.Interface) {
	if wants, ok := plugin.(initializer.WantsQuotaConfiguration); ok {
		wants.SetQuotaConfiguration(generic.NewConfiguration(nil, nil))
	}
}
