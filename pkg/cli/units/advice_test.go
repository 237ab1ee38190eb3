package units

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: E-13
func TestErrorsEndWithTheNextStep(t *testing.T) {
	held := plugintest.HeldByInterlock("overfill")
	refusal := apierrors.NewConflict(v1alpha1.Resource("units"), "mixer", errors.New("RESTART is refused: overfill; next: Close the hose."))
	refused := newSession(plugintest.Mixer(held, plugintest.NeedsDraining))
	refused.AnswerUnits(func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, refusal }, nil, nil)
	assert.Contains(t, refused.Run(t, "restart", "mixer").ErrOut, "restart mixer --manual")

	failed := atSecondStep("start").ThenUnit(t, held, plugintest.InState(v1alpha1.UnitHolding)).ThenUnit(t, held, plugintest.NeedsDraining)
	assert.Contains(t, failed.Run(t, "start", "mixer").ErrOut, "restart mixer --manual")
}

func TestBlindInterlockIsNotCalledTripped(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithLogic, plugintest.Overfilled)
	unit.Status.Interlocks[0].BlindTag = "tank/level"
	shown := fmt.Sprint(Row(unit, nil, plugintest.Now()), Details(unit, plugintest.Now()))
	assert.Contains(t, shown, "overfill blind")
	assert.NotContains(t, shown, "tripped")
}
