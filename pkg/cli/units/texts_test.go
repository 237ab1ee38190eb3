package units

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: E-02
func TestLabelAddsTextsToCopy(t *testing.T) {
	texts := frontend.Texts{
		runtimeapi.ParseTagKey("pump-3/speed"): {"0": "Off"}, runtimeapi.ParseTagKey("plc/state"): {"1": "On", "17": "Complete"},
	}
	unit := plugintest.Mixer(plugintest.WithLogic)
	unit.Spec.Interlocks[0].TagCondition = v1alpha1.TagCondition{Tag: "plc/state", In: []string{"true", "2"}}
	before := unit.DeepCopy()

	labeled := texts.Label(unit)
	assert.Equal(t, "plc/state is true (On) or 2", labeled.Spec.Interlocks[0].Describe())
	assert.Equal(t, "plc/state is 17 (Complete)", labeled.Spec.CompleteWhen.Describe())
	assert.Equal(t, "write 0 (Off) to pump-3/speed", labeled.Spec.Sequences.Hold[0].Describe())
	assert.Equal(t, before, unit)
}
