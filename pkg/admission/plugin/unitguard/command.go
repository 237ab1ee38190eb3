package unitguard

import (
	"context"
	"fmt"

	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// validateCommand requires the verbs for a start, a manual run and an override. It asks nothing for HOLD, STOP and ABORT.
func (g *Plugin) validateCommand(ctx context.Context, a admission.Attributes) error {
	command, err := request.As[*v1alpha1.UnitCommand](a.GetObject())
	if err != nil {
		return err
	}
	if command.Spec.Command.Stops() {
		return nil
	}
	// Use the name in the path, because the body may have none.
	require := func(verb, with string) error {
		return request.RequirePermission(ctx, g.authorizer, a, request.Permission{
			Verb: verb, Resource: unitsResource, Subresource: commandSubresource, Name: a.GetName(),
			To: fmt.Sprintf("%s Unit %q%s", command.Spec.Command, a.GetName(), with),
		})
	}
	err = require(request.StartVerb, "")
	if err == nil && command.Spec.Manual {
		err = require(request.ManualVerb, " with spec.manual")
	}
	if err == nil && command.Spec.Override {
		err = require(request.OverrideVerb, " with spec.override")
	}
	return err
}
