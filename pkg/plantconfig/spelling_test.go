package plantconfig

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/randfill"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
)

// plantWithDuration returns a Unit and its parts, with a value in every field, and all that their runtime gets.
func plantWithDuration(t *testing.T, text string) (objects []metav1.Object, forRuntime string) {
	t.Helper()
	duration, err := scalar.ParseDuration(text)
	require.NoError(t, err)
	f := filler(1).Funcs(
		func(d *scalar.Duration, _ randfill.Continue) { *d = duration },
		func(name *string, _ randfill.Continue) { *name = "mixer" },
		func(p *v1alpha1.Protocol, _ randfill.Continue) { *p = v1alpha1.ProtocolModbus },
	)
	meta := metav1.ObjectMeta{Name: "mixer"}
	unit := &v1alpha1.Unit{ObjectMeta: meta}
	member := &v1alpha1.ControlModule{ObjectMeta: meta}
	module := &v1alpha1.IOModule{ObjectMeta: meta}
	profile := &v1alpha1.DeviceProfile{ObjectMeta: meta}
	for _, spec := range []any{&unit.Spec, &member.Spec, &module.Spec, &profile.Spec} {
		f.Fill(spec)
	}

	config := Of(Objects{Unit: unit, ControlModules: []*v1alpha1.ControlModule{member}})
	plan := config.HoldPlan(func(string) *v1alpha1.IOModuleSpec { return SpecWithProfile(&module.Spec, &profile.Spec) })
	profiles, err := configfile.ProfilesOf([]*v1alpha1.IOModule{module}, func(_, _ string) *v1alpha1.DeviceProfile { return profile })
	require.NoError(t, err)
	file, err := json.Marshal([]any{config.Tags, config.Sources, config.Logic, configfile.ModuleOf(module), profiles, plan.Digest})
	require.NoError(t, err)
	assert.NotContains(t, string(file), `"`+text+`"`)
	assert.Equal(t, text, unit.Spec.Sequences.Start[0].Wait.Text(), "the cached object must not change")
	return []metav1.Object{unit, member, module, profile}, string(file)
}

// Req: A-13
func TestSpellingOfDurationsAffectsNoUnit(t *testing.T) {
	before, previousConfig := plantWithDuration(t, "60s")
	respelled, sameConfig := plantWithDuration(t, "1m")
	changed, otherConfig := plantWithDuration(t, "61s")
	assert.Equal(t, previousConfig, sameConfig)
	assert.NotEqual(t, previousConfig, otherConfig)
	x := indexWith(before...)
	for i, object := range before {
		assert.Empty(t, onMixer(x, object, respelled[i]).Active, "%T", object)
		assert.NotEmpty(t, onMixer(x, object, changed[i]).Active, "%T", object)
	}
}
