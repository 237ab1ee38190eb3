package stopstate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
)

func TestOutputsCanOnlyWorsenTheResult(t *testing.T) {
	now := time.Unix(1e9, 0)
	recent := &Contradiction{ReadAt: now}
	expired := &Contradiction{ReadAt: now.Add(-time.Minute)}
	for name, tc := range map[string]struct {
		safeWhen Motion
		output   safevalue.State
		reading  *Contradiction
		want     Motion
		safe     bool
	}{
		"all safe":              {MotionEnded, safevalue.Confirmed, nil, MotionEnded, true},
		"write-only":            {MotionEnded, safevalue.Sent, nil, MotionEnded, true},
		"unreachable":           {MotionEnded, safevalue.Unreachable, nil, MotionEnded, false},
		"not read yet":          {MotionEnded, safevalue.Pending, nil, MotionPending, false},
		"another value":         {MotionEnded, safevalue.Differs, recent, MotionSeen, false},
		"an expired difference": {MotionEnded, safevalue.Differs, expired, MotionUnknown, false},
		"safeWhen is false":     {MotionSeen, safevalue.Confirmed, nil, MotionSeen, false},
		"safeWhen is unknown":   {MotionUnknown, safevalue.Confirmed, nil, MotionUnknown, false},
	} {
		var outputs OutputEvaluation
		outputs.AddState(tc.output, true /* responded */)
		outputs.AddEvidence(Evidence{Contradiction: tc.reading}, tc.reading != nil, true /* trusted */, now.Add(-time.Second))
		in := Inputs{Motion: tc.safeWhen}
		in.AddOutputs(outputs)
		assert.Equal(t, tc.want, in.Motion, name)
		assert.Equal(t, tc.safe, in.Safe(), name)
	}
}
