//go:build robustness

package real

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// A restore affects all Units, so these stories run one after the other.
//
// Req: A-02
func TestRealRestoreAbandonsNoRun(t *testing.T) {
	for _, story := range scenario.Stories() {
		if !story.Sample || !story.Restores() {
			continue
		}
		var none scenario.Takeover
		s := story.Scenario(none)
		f := restorableForm{form: newForm(t, s.Plant), snapshot: filepath.Join(t.TempDir(), "snapshot.db")}
		h, err := robustness.Run(t.Context(), f, s)
		require.NoError(t, err, story)
		outcomes := robustness.Outcomes(story, none, h)
		assert.Empty(t, robustness.CheckStory(story, none, outcomes, outcomes), h.Timeline(h.To))
	}
}

// restorableForm is a form that can also back up and restore the store.
type restorableForm struct {
	*form
	snapshot string
}

func (f restorableForm) Disturb(ctx context.Context, d history.Disturbance) (end func(), err error) {
	switch d.Kind {
	case history.BackedUp:
		return func() {}, f.runSnapshot(ctx, "save")
	case history.Restored:
		end = f.loseServer(history.Terminated)
		return end, f.runSnapshot(ctx, "restore", "--set-aside")
	default:
		return f.form.Disturb(ctx, d)
	}
}

func (f restorableForm) runSnapshot(ctx context.Context, args ...string) error {
	command := exec.CommandContext(ctx, filepath.Join(env.BinDir, "fieldplane-apiserver"), "snapshot")
	command.Args = append(append(command.Args, args...), f.snapshot, "--data-dir="+env.Installation.DataDir())
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}
