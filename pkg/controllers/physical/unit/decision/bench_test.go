package decision

import (
	"fmt"
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// BenchmarkDecide measures a decision on a Unit that requires 50 devices.
func BenchmarkDecide(b *testing.B) {
	var modules []Module
	for i := range 50 {
		modules = append(modules, moduleIn(fmt.Sprintf("m%02d", i), v1alpha1.ModuleOnline))
	}
	f := factsOf(unitIn(isa88.Running), modules...)
	f = storedFacts(f, Decide(f))
	b.ReportAllocs()
	for b.Loop() {
		Decide(f)
	}
}
