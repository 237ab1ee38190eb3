package unitguard

import (
	"context"
	"time"

	"k8s.io/apiserver/pkg/admission"
)

// maxDecisionAge is how long other plugins may delay an edit before the guard checks it again.
const maxDecisionAge = 100 * time.Millisecond

// RecheckAfter wraps the plugins that follow the guard, and runs the guard again if they were slow. A webhook can take 30 s. Meanwhile, a
// Unit may start or lose its unlock, so the guard's first decision may be outdated.
func (g *Plugin) RecheckAfter(plugins admission.Interface) admission.Interface {
	chain := admission.NewChainHandler(plugins)
	return recheck{MutationInterface: chain, plugins: chain, guard: g}
}

type recheck struct {
	admission.MutationInterface
	plugins, guard admission.ValidationInterface
}

// Validate implements admission.ValidationInterface.
func (r recheck) Validate(ctx context.Context, a admission.Attributes, o admission.ObjectInterfaces) error {
	began := time.Now()
	if err := r.plugins.Validate(ctx, a, o); err != nil || time.Since(began) < maxDecisionAge {
		return err
	}
	return r.guard.Validate(ctx, a, o)
}
