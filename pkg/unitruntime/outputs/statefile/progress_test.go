package statefile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	testingclock "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func TestOnlyAdvancedDelaysAreSavedInPlace(t *testing.T) {
	soak := func(elapsed time.Duration) []runtimeapi.Delay {
		return []runtimeapi.Delay{{Name: "soak", Elapsed: elapsed}}
	}
	before := runtimeapi.Progress{Delays: soak(time.Minute)}
	assert.True(t, onlyTimePassed(before, before))
	assert.True(t, onlyTimePassed(before, runtimeapi.Progress{Delays: soak(time.Hour)}))
	for name, after := range map[string]runtimeapi.Progress{
		"delay begins again": {Delays: soak(0)},
		"no delay":           {},
		"trip":               {Delays: soak(time.Hour), Tripped: []string{"door"}},
		"count":              {Delays: soak(time.Hour), Count: runtimeapi.Count{RunID: "run"}},
	} {
		assert.False(t, onlyTimePassed(before, after), name)
	}
}

func TestOverwriteLeavesNoOldContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "progress")
	large := []byte(strings.Repeat("1", pageBytes+1))
	assert.False(t, overwritePage(path, []byte("1")), "no file")
	require.NoError(t, os.WriteFile(path, fillPage(large), 0o600))
	assert.False(t, overwritePage(path, []byte("1")), "large file")
	require.NoError(t, os.WriteFile(path, fillPage([]byte("1000")), 0o600))
	assert.False(t, overwritePage(path, large), "large content")
	assert.True(t, overwritePage(path, []byte("2")))
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.JSONEq(t, "2", string(content))
}

func TestNextProcessLoadsProgressWithItsAge(t *testing.T) {
	fakeClock := testingclock.NewFakeClock(time.Unix(1e9, 0))
	state := New(filepath.Join(t.TempDir(), "state.json"), fakeClock)
	file := state.Progress()
	tripped := runtimeapi.Progress{Tripped: []string{"door"}}
	soaking := runtimeapi.Progress{Delays: []runtimeapi.Delay{{Name: "soak", Elapsed: time.Minute}}}
	for _, step := range []struct {
		name     string
		progress runtimeapi.Progress
		age      time.Duration
	}{
		{"a trip", tripped, time.Second},
		{"an unchanged trip is not saved again", tripped, 2 * time.Second},
		{"a delay", soaking, time.Second},
		{"an unchanged delay is saved again", soaking, time.Second},
	} {
		file.Save(step.progress)
		fakeClock.Step(time.Second)
		loaded, ok := state.Progress().Load()
		require.True(t, ok, step.name)
		assert.Equal(t, runtimeapi.PreviousProgress{Age: step.age, Progress: step.progress}, loaded, step.name)
	}
	fakeClock.Step(-time.Hour)
	_, ok := file.Load()
	assert.False(t, ok, "a file from the future")
	state.Progress().Save(runtimeapi.Progress{})
	assert.NoFileExists(t, file.path)
}
