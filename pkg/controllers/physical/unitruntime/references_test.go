package unitruntime

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	runtimeconfig "github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

func withInterlock(state v1alpha1.UnitState) *v1alpha1.Unit {
	unit := unitNamed("mixer")
	unit.Status.State = state
	unit.Spec.Interlocks = []v1alpha1.Interlock{
		{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "tank/of-drive", Above: new(90.0)}},
	}
	return unit
}

// Req: E-01
func TestConditionShowsMissingTags(t *testing.T) {
	p := newPlant(t)
	resolved := func() *metav1.Condition {
		p.settle("mixer")
		stored, err := p.ours.PhysicalV1alpha1().Units(ns).Get(t.Context(), "mixer", metav1.GetOptions{})
		require.NoError(t, err)
		condition := meta.FindStatusCondition(stored.Status.Conditions, v1alpha1.ConditionReferencesResolved)
		require.NotNil(t, condition)
		return condition
	}
	p.put(withInterlock(""), modbusModule("drive", "tcp://192.0.2.1", 0))
	assert.Equal(t, v1alpha1.ReasonReferenceNotFound, resolved().Reason)
	assert.Contains(t, resolved().Message, "spec.interlocks[0].tag")

	tank := controlModule("tank", "mixer", "drive")
	p.put(tank)
	assert.Equal(t, metav1.ConditionTrue, resolved().Status)

	p.put(next(tank, func(c *v1alpha1.ControlModule) { c.Spec.Tags[0].Name = "level" }))
	assert.Equal(t, v1alpha1.ReasonTagInvalid, resolved().Reason)
	assert.Contains(t, resolved().Message, "level")
}

// Req: E-01, S-16
func TestInterlockKeepsItsTagUntilIdle(t *testing.T) {
	for state, kept := range map[v1alpha1.UnitState]bool{v1alpha1.UnitRunning: true, v1alpha1.UnitHeld: true, v1alpha1.UnitIdle: false} {
		p := newPlant(t)
		loaded := func() *runtimeconfig.Config {
			p.settle("mixer")
			parsed, err := runtimeconfig.Parse([]byte(p.config("mixer")))
			require.NoError(t, err)
			require.NoError(t, parsed.NotUnderstood)
			return parsed
		}
		unit := withInterlock(state)
		module := modbusModule("drive", "tcp://192.0.2.1", 0)
		tank := controlModule("tank", "mixer", "drive")
		p.put(unit, module, tank)
		config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: []*v1alpha1.ControlModule{tank}})
		expected := config.HoldPlan(func(string) *v1alpha1.IOModuleSpec { return &module.Spec }).Digest
		require.Equal(t, expected, loaded().HoldPlan)

		p.remove(tank)
		assert.Equal(t, kept, loaded().HoldPlan == expected, state)
	}
}
