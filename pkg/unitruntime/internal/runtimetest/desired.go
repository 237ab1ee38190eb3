package runtimetest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// SwitchedOn explains why an Output of a fixture does not begin with its safe value.
func (s *Site) SwitchedOn(name, value string) {
	write := runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Value: value}
	s.inherited = append(s.inherited, runtimeapi.WrittenValue{TagWrite: write})
}

// PutState sends a desired state that must be accepted.
func (s *Site) PutState(revision int64, state isa88.State, episode string) runtimeapi.ReportedState {
	s.T.Helper()
	return s.PutDesired(runtimeapi.DesiredState{Revision: revision, State: state, Episode: episode})
}

func (s *Site) PutDesired(d runtimeapi.DesiredState) runtimeapi.ReportedState {
	s.T.Helper()
	d.UID = "unit-1"
	if isa88.Holdable(d.State) {
		d.Written = slices.Concat(s.inherited, d.Written)
	} else if isa88.Holds(d.State) {
		s.inherited = nil
	}
	d.LeaseStart = cmp.Or(d.LeaseStart, s.Info().Uptime)
	reported, failure := s.PutDesiredState(context.Background(), d)
	require.Nil(s.T, failure, "desired state %+v", d)
	return reported
}

// KeepAlive repeats the current desired state until stop is called.
func (s *Site) KeepAlive() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			if d := s.ReportedState().Desired; d != nil {
				renewed := *d
				renewed.LeaseStart = s.Info().Uptime
				_, _ = s.PutDesiredState(ctx, renewed)
			}
			select {
			case <-time.After(runtimeapi.KeepAlive):
			case <-ctx.Done():
			}
		}
	}()
	return func() { cancel(); <-ended }
}

// Cleared returns the change of a desired state after CLEAR. The failed stop may be nil.
func Cleared(failed *v1alpha1.FailedStop) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		RepeatedCommand(d)
		d.Clear = true
		if failed != nil {
			d.FailedStop = failed.DeepCopy()
			d.FailedStop.ClearedAt = new(metav1.Now())
		}
	}
}

// Permissive sends a desired state with a check, and waits for the result.
func (s *Site) Permissive(state isa88.State, changes ...func(*runtimeapi.DesiredState)) runtimeapi.Permissive {
	s.T.Helper()
	s.Next(state, changes...)
	After(time.Millisecond)
	for began := time.Now(); s.ReportedState().Permissive == nil; After(10 * time.Millisecond) {
		require.Less(s.T, time.Since(began), 6*time.Second, "no permissive")
	}
	return *s.ReportedState().Permissive
}

// TakeOver replaces the pod by one that is a standby runtime for a second, and then the active runtime.
func (s *Site) TakeOver(state isa88.State, phase runtimeapi.Phase, changes ...func(*runtimeapi.DesiredState)) {
	previous := s.Pod
	file := string(s.Config().File)
	progress := runtimeapi.PreviousProgress{Age: time.Second, Progress: s.ReportedState().Progress}
	s.Shutdown()
	require.NoError(s.T, os.Remove(s.StatePath))
	require.NoError(s.T, os.RemoveAll(s.StatePath+".progress"))
	s.Pod += "+"
	s.Boot()
	s.Configure(file)
	s.Next(state, append(changes, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = previous })...)
	After(time.Second)
	s.Next(state, append(changes, func(d *runtimeapi.DesiredState) {
		d.Phase = phase
		d.Previous = cmp.Or(d.Previous, &progress)
	})...)
	s.Next(state, changes...)
}

// ChecksManual asks for the permissive of a manual command.
func ChecksManual(command v1alpha1.UnitCommandName) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		Checks(command)(d)
		d.Check.Manual = true
	}
}

// ManualRun returns a change for a manual run that begins now, and lasts five minutes.
func ManualRun(tolerated ...string) func(*runtimeapi.DesiredState) {
	now := metav1.Now().Rfc3339Copy()
	manual := &v1alpha1.ManualRun{CommandID: now.String(), Until: metav1.NewTime(now.Add(5 * time.Minute)), Tolerated: tolerated}
	return func(d *runtimeapi.DesiredState) {
		d.Run = cmp.Or(d.Run, &v1alpha1.UnitRun{ID: "run", StartedAt: now})
		d.Run.Manual = manual
	}
}

// Checks asks for the permissive of a command.
func Checks(command v1alpha1.UnitCommandName) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		d.Check = &runtimeapi.Check{ID: fmt.Sprint("command-", d.Revision), Command: command}
	}
}

func RepeatedCommand(d *runtimeapi.DesiredState) { d.Command = fmt.Sprint("command-", d.Revision) }

// Next sends another desired state, as a server that has stored the local decision.
func (s *Site) Next(state isa88.State, changes ...func(*runtimeapi.DesiredState)) runtimeapi.ReportedState {
	s.T.Helper()
	s.Revision++
	desired := runtimeapi.DesiredState{Revision: s.Revision, State: state, ActiveRuntime: s.Pod}
	if decision := s.ReportedState().LocalDecision; decision != nil {
		desired.AcknowledgedDecision = decision.ID
	}
	for _, change := range changes {
		change(&desired)
	}
	return s.PutDesired(desired)
}
