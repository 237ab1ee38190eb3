package runtime

import (
	"os"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// causes describes why the runtime holds the Unit.
func (s *site) causes() string {
	var texts []string
	if latch := s.ReportedState().Latch; latch != nil {
		for _, c := range latch.Causes {
			texts = append(texts, string(c.Cause)+" "+c.Object+": "+c.Message)
		}
	}
	return strings.Join(texts, "; ")
}

// hasWritten adds a value that the server knows.
func hasWritten(name, value string) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		d.Written = append(d.Written, runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Value: value})
	}
}

// takeOver replaces the pod by one that is a standby runtime for a second, and then the active runtime.
func (s *site) takeOver(state isa88.State, phase runtimeapi.Phase, changes ...func(*runtimeapi.DesiredState)) {
	previous := s.pod
	file := string(s.Config().File)
	progress := runtimeapi.PreviousProgress{Age: time.Second, Progress: s.ReportedState().Progress}
	s.stop()
	require.NoError(s.t, os.Remove(s.state))
	require.NoError(s.t, os.RemoveAll(s.state+".progress"))
	s.pod += "+"
	s.boot()
	s.apply(file)
	s.next(state, append(changes, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = previous })...)
	after(time.Second)
	s.next(state, append(changes, func(d *runtimeapi.DesiredState) {
		d.Phase = phase
		d.Previous = &progress
	})...)
	s.next(state, changes...)
}
