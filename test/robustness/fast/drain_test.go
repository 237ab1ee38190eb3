package fast

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Req: L-03
//
//test:extended
func TestDrainsHoldNoUnit(t *testing.T) {
	for seed := range testkit.Cases[uint64](2, 6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := scenario.Drains(seed)
			h, failures := run(t, s)
			for _, failure := range failures {
				t.Error(failure)
			}
			runtimes := sets.New[string]()
			var ran, probeMoved bool
			for _, version := range h.Versions {
				switch object := version.Object.(type) {
				case *v1alpha1.Unit:
					assert.Nil(t, object.Status.Hold, object.Name)
					if object.Name == s.Plant.Units[0].Name && object.Status.State == v1alpha1.UnitRunning {
						ran = true
						runtimes.Insert(object.Status.RuntimePodName)
					}
				case *v1alpha1.IOModule:
					inNamespace := object.Namespace == s.Plant.Units[0].Namespace
					probeMoved = probeMoved || (ran && inNamespace && object.Status.State == v1alpha1.ModuleUnknown)
				}
			}
			assert.Greater(t, runtimes.Len(), 1, "the runtimes of the running Unit")
			assert.True(t, probeMoved, "the probe moves\n%s", s.Plant)
		})
	}
}
