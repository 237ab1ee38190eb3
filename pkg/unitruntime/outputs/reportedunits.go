package outputs

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// The server refuses a parameter in l for a tag in m³. It cannot do so if only the device reports the unit of the tag, so the runtime
// refuses the automatic START.

func comparesUnits(check runtimeapi.Check) bool {
	return check.Command == v1alpha1.CommandStart && !check.Manual
}

// readUnits reads the units that unitBlockers needs, because a device may have connected only a moment ago.
func (m *mode) readUnits(ctx context.Context, check runtimeapi.Check) {
	if !comparesUnits(check) {
		return
	}
	byDevice := map[*values.Device][]*config.Tag{}
	for _, operand := range m.config.Operands {
		for _, key := range operand.Tags {
			if t, d, err := m.source(key); err == nil && t.InheritsUnit() && !slices.Contains(byDevice[d], t) {
				byDevice[d] = append(byDevice[d], t)
			}
		}
	}
	var reads sync.WaitGroup
	for d, tags := range byDevice {
		reads.Go(func() { d.ReadUnits(ctx, tags) })
	}
	reads.Wait()
}

// unitBlockers returns a blocker for each parameter and limit tag that differs from a reported unit. The caller holds the lock.
func (o *Outputs) unitBlockers(check runtimeapi.Check) (blockers []v1alpha1.UnitBlocker) {
	if !comparesUnits(check) {
		return nil
	}
	c := o.current.config
	reportsUnit := func(key runtimeapi.TagKey) bool { return c.Tag(key) != nil && c.Tag(key).InheritsUnit() }
	unitOf := func(key runtimeapi.TagKey) string { return physicalrules.Cut(o.options.Store.Current(key).Unit) }
	for _, operand := range c.Operands {
		if !slices.ContainsFunc(operand.Tags, reportsUnit) {
			continue
		}
		if err := operand.CheckUnit(unitOf, "set engineeringUnit on the tag"); err != nil {
			message := fmt.Sprintf("%s: %q: %s", err.Field, operand.Name, err.Detail)
			blockers = append(blockers, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonLogicUnsafe, Message: message})
		}
	}
	return blockers
}
