package conditions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
)

func TestFeedbackNeedsUnbrokenProofSinceHold(t *testing.T) {
	for name, c := range map[string]struct {
		flows []float64
		want  Feedback
	}{
		"only readings before the hold": {nil, Feedback{}},
		"within the delay":              {[]float64{0}, Feedback{}},
		"stopped":                       {[]float64{0, 0, 0, 0}, Feedback{Met: true}},
		"running again":                 {[]float64{0, 0, 0, 0, 5}, Feedback{False: true}},
		"failed sensor":                 {[]float64{0, 0, 0, 0, badValue}, Feedback{BadQuality: true}},
		"interrupted proof":             {[]float64{0, 0, 0, badValue, 0}, Feedback{}},
	} {
		withRig(t, name, `"safeWhen":[{"tag":"m/flow","below":1,"for":"2s"}]`, func(t *testing.T, r *rig) {
			r.wait(3 * time.Second)
			r.setState(isa88.Holding)
			r.feed("flow", c.flows...)
			require.Len(t, r.Feedback(), 1)
			got := r.Feedback()[0]
			assert.Equal(t, c.want, Feedback{Met: got.Met, False: got.False, BadQuality: got.BadQuality})
			assert.Equal(t, got.Met, got.Message == "", got.Message)
		})
	}
}
