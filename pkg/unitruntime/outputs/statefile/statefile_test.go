package statefile

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	testingclock "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: P-16b
func TestStateFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.json")
	f := New(path, testingclock.NewFakeClock(time.Time{}))
	state, err := f.Load()
	require.NoError(t, err, "before the first save")
	assert.Nil(t, state.Desired, "before the first save")
	want := State{
		Desired:       &runtimeapi.DesiredState{UID: "u", Revision: 1 << 60, State: isa88.Running},
		LocalDecision: &runtimeapi.LocalDecision{ID: "l", Causes: []runtimeapi.HoldCause{{Cause: "Device", Object: "a"}}},
		FailedStop:    &v1alpha1.FailedStop{ID: "f", Tag: "m/flow"},
	}
	require.NoError(t, f.Save(want))
	got, err := f.Load()
	require.NoError(t, err)
	assert.Equal(t, want, got)
	for name, text := range map[string]string{
		"truncated file":                     `{"desired":{"uid":"u","revision":1,"state":"Runn`,
		"an unknown state":                   `{"desired":{"uid":"u","revision":1,"state":"Flying"}}`,
		"a decision without a desired state": `{"localDecision":{"id":"l"}}`,
		"JSON number":                        `7`,
		"empty file":                         ``,
	} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		state, err := f.Load()
		assert.Error(t, err, name)
		require.Nil(t, state.Desired, name)
		assert.Nil(t, state.LocalDecision, name)
	}
}

func TestSameTaskIgnoresOnlyFieldsWithoutEffect(t *testing.T) {
	running := func() State {
		return State{Desired: &runtimeapi.DesiredState{State: isa88.Running, Run: &v1alpha1.UnitRun{ID: "run"}}}
	}
	for name, tc := range map[string]struct {
		change func(*State)
		same   bool
	}{
		"revision":         {func(s *State) { s.Desired.Revision++ }, true},
		"count":            {func(s *State) { s.Desired.Run.Count = &v1alpha1.RunCount{} }, true},
		"check":            {func(s *State) { s.Desired.Check = &runtimeapi.Check{} }, true},
		"state":            {func(s *State) { s.Desired.State = isa88.Holding }, false},
		"run":              {func(s *State) { s.Desired.Run.ID = "next" }, false},
		"local decision":   {func(s *State) { s.LocalDecision = &runtimeapi.LocalDecision{} }, false},
		"failed stop":      {func(s *State) { s.FailedStop = &v1alpha1.FailedStop{} }, false},
		"no desired state": {func(s *State) { s.Desired = nil }, false},
	} {
		changed := running()
		tc.change(&changed)
		assert.Equal(t, tc.same, changed.SameTask(running()), name)
	}
}

func TestUnusablePathsAreErrors(t *testing.T) {
	directory := t.TempDir()
	_, err := New(directory, clock.RealClock{}).Load()
	assert.Error(t, err)
	missing := New(filepath.Join(directory, "missing", "state.json"), testingclock.NewFakeClock(time.Time{}))
	assert.ErrorIs(t, missing.Save(State{}), os.ErrNotExist)
}
