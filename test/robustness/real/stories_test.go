//go:build robustness

package real

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Req: E-08, E-13
func TestRealProcessesForgetNoOwedStop(t *testing.T) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, story := range slices.DeleteFunc(scenario.Stories(), func(s scenario.Story) bool { return !s.Sample || s.Restores() }) {
		var none scenario.Takeover
		s := story.Scenario(none)
		f := newForm(t, s.Plant)
		running.Go(func() {
			if h, err := robustness.Run(t.Context(), f, s); assert.NoError(t, err, story) {
				outcomes := robustness.Outcomes(story, none, h)
				assert.Empty(t, robustness.CheckStory(story, none, outcomes, outcomes), h.Timeline(h.To))
			}
		})
	}
}
