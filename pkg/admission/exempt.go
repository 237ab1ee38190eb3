package admission

import (
	"context"

	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle"
	"k8s.io/apiserver/pkg/admission/plugin/resourcequota"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// ExemptSafety returns a decorator that exempts safety-relevant requests from a Kubernetes admission plugin, so that the configuration of
// the host cluster cannot block them. Policies, webhooks, quotas and NamespaceLifecycle do not see the commands HOLD, STOP and ABORT, the
// end of a timed override, nor the server's writes to the status of Units and IOModules. ResourceQuota sees no writes of the server.
// NamespaceLifecycle still checks the Alarms that the server creates, so a terminating namespace gets no new Alarm. The fieldplane plugins
// see all requests.
func ExemptSafety(server request.ServerIdentity) admission.Decorator {
	return admission.DecoratorFunc(func(handler admission.Interface, name string) admission.Interface {
		return &exemptPlugin{Interface: handler, server: server, name: name}
	})
}

// exemptPlugin is an admission plugin that does not see exempt requests.
type exemptPlugin struct {
	admission.Interface
	server request.ServerIdentity
	name   string
}

var (
	_ admission.MutationInterface   = &exemptPlugin{}
	_ admission.ValidationInterface = &exemptPlugin{}
)

// Admit implements admission.MutationInterface.
func (p *exemptPlugin) Admit(ctx context.Context, a admission.Attributes, o admission.ObjectInterfaces) error {
	mutating, ok := p.Interface.(admission.MutationInterface)
	if !ok || p.exempts(a) {
		return nil
	}
	return mutating.Admit(ctx, a, o)
}

// Validate implements admission.ValidationInterface.
func (p *exemptPlugin) Validate(ctx context.Context, a admission.Attributes, o admission.ObjectInterfaces) error {
	validating, ok := p.Interface.(admission.ValidationInterface)
	if !ok || p.exempts(a) {
		return nil
	}
	return validating.Validate(ctx, a, o)
}

func (p *exemptPlugin) exempts(a admission.Attributes) bool {
	if p.name == resourcequota.PluginName && p.server.Is(a.GetUserInfo()) {
		return true
	}
	resource := a.GetResource().GroupResource()
	switch {
	case resource == physical.Resource("units") && a.GetSubresource() == "command", a.GetSubresource() == "override":
		return isProtective(a)
	case resource == physical.Resource("units"), resource == physical.Resource("iomodules"):
		updatesStatus := a.GetSubresource() == "status" && a.GetOperation() == admission.Update
		return updatesStatus && p.server.Is(a.GetUserInfo())
	case resource == physical.Resource("alarms"):
		needsNamespace := p.name == lifecycle.PluginName && a.GetOperation() == admission.Create
		return p.server.Is(a.GetUserInfo()) && !needsNamespace
	}
	return false
}

// isProtective reports whether the request is HOLD, STOP or ABORT, or ends a timed override. It checks the decoded body, because that
// decides what the server does. A caller could put anything into the other parts of a request.
func isProtective(a admission.Attributes) bool {
	switch body := a.GetObject().(type) {
	case *physical.UnitCommand:
		return body.Spec.Command.Stops()
	case *physical.OverrideRequest:
		return body.Spec.End
	}
	return false
}
