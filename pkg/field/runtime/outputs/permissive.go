package outputs

import (
	"context"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// recheckPeriod is how often the permissive is checked again while its command waits for something else.
const recheckPeriod = 500 * time.Millisecond

// permissive is the result of a check with one config.
type permissive struct {
	runtimeapi.Permissive
	config *config.Config
}

// resultFor returns the result if it answers the desired state of a control mode, or nil. p may be nil.
func (p *permissive) resultFor(m controlMode) *runtimeapi.Permissive {
	if p == nil || m.desired == nil || p.Check != m.desired.Check || p.config != m.config {
		return nil
	}
	return &p.Permissive
}

// answerChecks checks the permissive while the desired state asks for that, until ctx ends.
func (o *Outputs) answerChecks(ctx context.Context) {
	modeChanged, cancel := o.controlModes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		wait := idleWait
		if m := o.controlMode(); m.fresh && m.desired.Check != "" && m.isActiveRuntime(o.options.PodUID) {
			result := runtimeapi.Permissive{Check: m.desired.Check, Blockers: o.checkPermissive(ctx, m)}
			o.permissive.Store(&permissive{result, m.config})
			o.options.Changes.Notify()
			wait = recheckPeriod
		} else {
			o.permissive.Store(nil)
		}
		notify.Wait(ctx, o.options.Clock, wait, modeChanged)
	}
}

// checkPermissive reads the tags of all conditions, and returns why the Unit must not start.
func (o *Outputs) checkPermissive(ctx context.Context, m controlMode) []runtimeapi.PermissiveBlocker {
	began := o.options.Clock.Now()
	bypassed := func(interlock string) bool { return m.desired.Bypassed(interlock, began) }
	var reads sync.WaitGroup
	plan := o.plan.Load()
	keys := o.options.Conditions.PermissiveTags(bypassed)
	for _, r := range m.config.References {
		// The timeout of a step must not pass while the subscription of its tag begins. This read waits for that.
		waits := r.Sequence != "" && r.Condition != nil
		if _, d, err := plan.source(r.Tag.Path()); waits && err == nil && d.Subscribes() {
			keys = append(keys, r.Tag)
		}
	}
	for d, tags := range plan.byDevice(keys) {
		reads.Go(func() {
			// One lost packet must not refuse a start.
			if !readNow(ctx, d, tags, false) && !isLost(d) {
				readNow(ctx, d, tags, false)
			}
		})
	}
	reads.Wait()
	return o.options.Conditions.Blockers(began, bypassed)
}
