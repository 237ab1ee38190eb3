package plantconfig

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Each motor has a start and a stop button, in any ControlModule and device. Sequences forget some of them.
//
// Req: E-08
func TestAcceptedMotorsStopAndResume(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	mostly := func() bool { return random.IntN(8) > 0 }
	accepted := 0
	for range testkit.Cases(3000, 100_000) {
		config := Config{Logic: Logic{Sequences: &v1alpha1.Sequences{}}}
		s := config.Logic.Sequences
		press := func(steps *[]v1alpha1.Step, tag string) bool {
			pressed := mostly()
			if pressed {
				*steps = append(*steps, v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: tag, Value: "true"}})
			}
			return pressed
		}
		// The waits keep each sequence declared.
		wait := []v1alpha1.Step{{Wait: &scalar.Duration{Duration: time.Second}}}
		s.Restart, s.Abort = slices.Clone(wait), slices.Clone(wait)
		works, allNamed := true, true
		for motor := range 1 + random.IntN(3) {
			module, device := fmt.Sprint("module", random.IntN(2)), fmt.Sprint("plc", random.IntN(2))
			button := func(name string, role v1alpha1.TagRole, stoppedBy ...string) string {
				tag := tagOf(module, &v1alpha1.Tag{
					Name: fmt.Sprint(name, motor), IOModuleRef: v1alpha1.IOModuleReference{Name: device}, Access: v1alpha1.AccessWrite,
					Role: role, Pulse: &scalar.Duration{Duration: time.Second}, StoppedBy: stoppedBy,
				})
				config.Tags = append(config.Tags, tag)
				return tag.Path()
			}
			stop := button("stop", v1alpha1.TagRoleCommand)
			var stoppedBy []string
			if mostly() {
				stoppedBy = []string{stop}
			}
			start := button("start", v1alpha1.TagRoleCommand, stoppedBy...)
			reset := button("reset", v1alpha1.TagRoleTrigger)
			press(&s.Start, reset)
			press(&s.Stop, reset)
			started, resumed := press(&s.Start, start), press(&s.Restart, start)
			stopped, aborted := press(&s.Stop, stop), press(&s.Abort, stop)
			works = works && stopped && aborted && (resumed || !started)
			allNamed = allNamed && len(stoppedBy) > 0
		}
		references := config.Logic.References()
		errs, _ := config.commandPlan(references).checkStops()
		errs = append(errs, config.CheckCommands(references)...)
		if len(errs) == 0 {
			accepted++
			require.True(t, works, "%v", config)
		} else {
			require.False(t, works && allNamed, "%v", errs)
		}
	}
	assert.Greater(t, accepted, 500)
}
