package fast

import (
	"flag"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	allStories = flag.Bool("all-stories", false, "run the whole table of stories, instead of its samples")
	takeovers  = flag.String("takeovers", "move,crash,node", "the takeovers in each gap of a story")
)

// Req: E-08, E-13, S-17
//
//test:extended
func TestOwedStopsAreNeverForgotten(t *testing.T) {
	kinds := map[string]history.DisturbanceKind{"move": history.Deleted, "crash": history.Killed, "node": history.NodeLost}
	for _, story := range scenario.Stories() {
		if !story.Sample && !*allStories {
			continue
		}
		t.Run(story.String(), func(t *testing.T) {
			t.Parallel()
			alone := tellStory(t, story, scenario.Takeover{}, nil)
			for name := range strings.FieldsSeq(strings.ReplaceAll(*takeovers, ",", " ")) {
				require.Contains(t, kinds, name, "-takeovers")
				if kinds[name] == history.NodeLost && story.Restores() {
					continue // No runtime would survive until the restore. Other stories expect that.
				}
				for after := range len(story.Acts) + 1 {
					tellStory(t, story, scenario.Takeover{Kind: kinds[name], After: after}, alone)
				}
			}
		})
	}
}

// tellStory runs and checks a story. alone has its outcomes without a takeover, and is nil in that run.
func tellStory(t *testing.T, story scenario.Story, takeover scenario.Takeover, alone []robustness.Outcome) (got []robustness.Outcome) {
	synctest.Test(t, func(t *testing.T) {
		h, err := robustness.Run(t.Context(), Start(t), story.Scenario(takeover))
		require.NoError(t, err)
		saveRecord(t, h)
		if *verbose {
			t.Logf("%s\n%s", story.Tell(takeover, len(story.Acts)), h.Timeline(h.To))
		}
		got = robustness.Outcomes(story, takeover, h)
	})
	if alone == nil {
		alone = got
	}
	for _, failure := range robustness.CheckStory(story, takeover, got, alone) {
		t.Error(failure)
	}
	return got
}
