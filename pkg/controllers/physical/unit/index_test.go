package unit

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// slowIndex makes the index wait after each change, until the test sends a value or closes the channel.
func slowIndex(l *leader) chan<- struct{} {
	proceed := make(chan struct{})
	l.index.Subscribe(func(*plantconfig.Change) { <-proceed })
	return proceed
}

// Req: P-16
func TestFaultDoesNotWaitForTheIndex(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		defer close(slowIndex(p.lead()))
		p.module("other", v1alpha1.ModuleOnline)
		p.want("reactor", isa88.Running)
		p.module("flow", v1alpha1.ModuleFault)
		p.want("reactor", isa88.Held)
	})
}

// Each Unit gets a new tag, and most of the new IOModules fail. No time passes, so no store poll finds what the events miss.
//
// Req: P-16
func TestNewTagAndFaultHoldInEveryOrder(t *testing.T) {
	const units = 4
	for seed := range uint64(20) {
		inPlant(t, func(t *testing.T, p *plant) {
			random := rand.New(rand.NewPCG(seed, 0))
			p.module("flow", v1alpha1.ModuleOnline)
			want := map[string]isa88.State{}
			var events []func()
			for i := range units {
				unit := fmt.Sprint("unit-", i)
				module := fmt.Sprint("module-", i)
				p.module(module, v1alpha1.ModuleOnline)
				p.unit(unit, isa88.Running, "flow")
				events = append(events, func() { p.tags(unit, unit, "flow", module) })
				want[unit] = isa88.Running
				if random.IntN(4) > 0 {
					events = append(events, func() { p.module(module, v1alpha1.ModuleFault) })
					want[unit] = isa88.Held
				}
			}
			proceed := slowIndex(p.lead())
			for _, i := range random.Perm(len(events)) {
				events[i]()
				synctest.Wait()
				if random.IntN(3) == 0 {
					select {
					case proceed <- struct{}{}:
					default:
					}
				}
			}
			close(proceed)
			for unit, state := range want {
				p.want(unit, state)
			}
		})
	}
}
