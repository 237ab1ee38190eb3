//go:build extended && robustness

package main

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
)

const (
	// readingTime is how long an operator looks at the advice before the next step.
	readingTime = 2 * time.Second
	maxCommands = 6
)

// followAdvice does only what the status advises, until the Unit runs automatically. It returns the steps. None of them may fail.
func followAdvice(t *testing.T, units typed.UnitInterface, name string) (done []string) {
	commands := 0
	began := metav1.Now()
	for ; ; time.Sleep(readingTime) {
		unit, err := units.Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		status := &unit.Status
		if status.State == v1alpha1.UnitRunning && status.Advice == nil {
			return done
		}
		require.Less(t, time.Since(began.Time), 2*unitsLimit, "%s after %v: %s", status.State, done, status.Advice.Describe())
		if hold := status.Hold; hold != nil && began.Before(hold.StartedAt) {
			require.Equal(t, v1alpha1.HoldCauseOperator, hold.Cause(), "held again after %v: %v", done, hold.Causes)
		}
		switch step := status.Advice.Next(); step.Action {
		case v1alpha1.AdviceCommand:
			commands++
			done = append(done, map[bool]string{true: "manual "}[step.Manual]+string(step.Command))
			require.LessOrEqual(t, commands, maxCommands, done)
			command := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: step.Command, Manual: step.Manual}}
			_, err = units.Command(t.Context(), name, command, metav1.CreateOptions{})
		case v1alpha1.AdviceOperate, v1alpha1.AdviceWrite:
			write := v1alpha1.TagWrite{Tag: cmp.Or(cmp.Or(step.Tags...), step.Object), Value: cmp.Or(step.Value, "true")}
			if text := "write " + write.Tag; !slices.Contains(done, text) {
				done = append(done, text)
				request := &v1alpha1.UnitTags{ObjectMeta: metav1.ObjectMeta{Name: name}, Writes: []v1alpha1.TagWrite{write}}
				_, err = units.WriteTags(t.Context(), name, request, metav1.UpdateOptions{})
			}
		default:
			// The plant is repaired, so any other advice must end by itself.
		}
		require.NoError(t, err, done)
	}
}

// checkTrialsAreComplete fails if plant has an action, or a fault of a device, that no trial uses.
func checkTrialsAreComplete(t *testing.T, demo localPaths) {
	// plant lists what it knows when it refuses an argument.
	choices := func(command string) []string {
		_, list, found := strings.Cut(shell(t, demo, "plant "+command+" unknown || true"), ", only ")
		require.True(t, found, command)
		return strings.Split(strings.TrimSpace(list), ", ")
	}
	var tried []string
	for _, l := range lines() {
		for _, one := range l.trials {
			tried = append(tried, one.name(), one.repair)
		}
	}
	for _, action := range choices("do tank") {
		assert.Contains(t, tried, "do "+action)
	}
	// Devices of one protocol have the same faults.
	for _, device := range []string{"gateway", "press", "packer", "filler"} {
		for _, fault := range choices("fault " + device) {
			assert.Contains(t, tried, "fault "+device+" "+fault)
		}
	}
}
