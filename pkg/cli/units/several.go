package units

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// readSpacing is the average time between two reads, over all selected Units. Faster polling would delay the commands on the server.
const readSpacing = 20 * time.Millisecond

// unitResult is the result of a command for one of several Units.
type unitResult struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// ExitCode is that of a command for only this Unit.
	ExitCode int    `json:"exitCode"`
	Message  string `json:"message"`
	// Status is nil if the server has not accepted the command, or has not responded.
	Status *v1alpha1.UnitCommandStatus `json:"status,omitempty"`

	// mayStillRun is true after any failure, except for a HOLD that was refused because the Unit is Idle. If the command was meant to stop
	// the equipment, report then tells the user to stop it on site.
	mayStillRun bool
}

// runSeveral sends the command to all selected Units at once, and prints each failure as soon as it is known.
func (c *unitCommand) runSeveral(ctx context.Context) error {
	selected, err := c.selectUnits(ctx)
	if err != nil {
		return c.withStopLocally(err)
	}
	// Poll each Unit less often if there are many: with 100 Units, at most every 2 seconds.
	c.readEvery = max(c.readEvery, time.Duration(len(selected))*readSpacing)
	shared := &sharedTerminal{progress: c.progress}
	results := make([]unitResult, len(selected))
	finished := make(chan struct{}, len(selected))
	for i, unit := range selected {
		go func() {
			results[i] = c.runSelected(ctx, unit, shared)
			finished <- struct{}{}
		}()
	}
	ticks, stop := c.Ticks(time.Second)
	defer stop()
	for waiting := len(selected); waiting > 0; {
		shared.show(fmt.Sprintf("%s: waiting for %d of %d Units", c.command, waiting, len(selected)))
		select {
		case <-finished:
			waiting--
		case <-ticks:
			// Redraw the progress line, which shows the elapsed time.
		}
	}
	return c.report(results)
}

// report prints the successes, and returns an error if a Unit has failed.
func (c *unitCommand) report(results []unitResult) error {
	c.progress.End()
	c.printSuccesses(results)
	var succeeded []string
	for _, result := range results {
		if result.ExitCode == terminal.ExitDone {
			succeeded = append(succeeded, result.Name)
		}
	}
	failure := c.summarize(results)
	if slices.ContainsFunc(results, func(result unitResult) bool { return result.mayStillRun }) {
		failure = c.withStopLocally(failure)
	}
	// The output of -o is printed even after a failure, but the failure is the more important error.
	return cmp.Or(failure, c.printOutput(terminal.List(results), succeeded...))
}

// runSelected runs a copy of the command for one Unit. It prints the warnings and a failure.
func (c *unitCommand) runSelected(ctx context.Context, unit selectedUnit, shared *sharedTerminal) unitResult {
	label := c.label(unit.namespace, unit.name)
	// Give the copy a silent terminal, because the progress lines of several Units would overwrite each other. Only its warnings get
	// through, each with the name of the Unit.
	single := *c
	single.Namespace = unit.namespace
	single.unit = unit.name
	single.Terminal = c.Silent()
	single.progress = single.NewProgress()
	single.ErrOut = unitWriter{shared, c.ErrOut, label}
	if unit.held != nil {
		// This is a RESTART. Send it only if the Unit still has the hold that was listed for the user.
		single.confirmedHold = frontend.HoldVersion(unit.held)
	}

	result := unitResult{Namespace: unit.namespace, Name: unit.name}
	var response *v1alpha1.UnitCommand
	// A Unit that was found invalid during the selection, for example because of a malformed name, gets no command.
	err := unit.invalid
	if err == nil {
		response, err = single.send(ctx)
	}
	if err == nil {
		err = single.follow(ctx, response)
		result.Status = &response.Status
	}
	result.ExitCode = terminal.ExitCode(err)
	if err == nil {
		result.Message = single.result(response)
		return result
	}
	result.Message = "ERROR: " + frontend.FirstLine(err)
	fmt.Fprintln(unitWriter{shared, c.messages, label}, result.Message)
	if failure, ok := errors.AsType[*frontend.Error](err); ok {
		fmt.Fprint(single.ErrOut, failure.Advice)
	}
	result.mayStillRun = !single.refusedAsIdle(ctx, err)
	return result
}

// printSuccesses prints one line for all Units with the same result.
func (c *unitCommand) printSuccesses(results []unitResult) {
	labels := map[string][]string{}
	for _, result := range results {
		if result.ExitCode == terminal.ExitDone {
			labels[result.Message] = append(labels[result.Message], c.label(result.Namespace, result.Name))
		}
	}
	for _, message := range slices.Sorted(maps.Keys(labels)) {
		fmt.Fprintf(c.messages, "%s: %s\n", terminal.Names(labels[message]), message)
	}
}

func (c *unitCommand) label(namespace, name string) string {
	if c.allNamespaces {
		return namespace + "/" + name
	}
	return name
}

// summarize returns an error unless the command has succeeded for all Units. Its exit code is ExitFailed only if no Unit has changed.
func (c *unitCommand) summarize(results []unitResult) error {
	var failed []string
	for _, result := range results {
		if result.ExitCode != terminal.ExitDone {
			failed = append(failed, c.label(result.Namespace, result.Name))
		}
	}
	if len(failed) == 0 {
		return nil
	}
	problem := fmt.Sprintf("%s has not succeeded for %d of %d Units: %s", c.command, len(failed), len(results), strings.Join(failed, ", "))
	advice := "See the errors above."
	if c.allNamespaces {
		advice += fmt.Sprintf("\nTo repeat it for one Unit: kubectl fieldplane %s UNIT -n NAMESPACE", c.name())
	}
	// ExitFailed promises that nothing has changed. That is not true if any Unit has succeeded or has an unknown result.
	mayHaveChanged := slices.ContainsFunc(results, func(result unitResult) bool { return result.ExitCode != terminal.ExitFailed })
	if mayHaveChanged {
		return frontend.NewUnfinished(problem, advice)
	}
	return frontend.NewError(problem, "Nothing changed. "+advice)
}

// sharedTerminal has the one progress line of all Units. Its lock keeps their goroutines from mixing their output with each other or with
// that line.
type sharedTerminal struct {
	mu       sync.Mutex
	progress *terminal.Progress
}

func (s *sharedTerminal) show(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progress.Show(text)
}

// unitWriter begins each line with the name of a Unit.
type unitWriter struct {
	*sharedTerminal
	out   io.Writer
	label string
}

func (w unitWriter) Write(text []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.progress.End()
	for line := range strings.Lines(string(text)) {
		if _, err := fmt.Fprintf(w.out, "%s: %s\n", w.label, strings.TrimSuffix(line, "\n")); err != nil {
			return 0, err
		}
	}
	return len(text), nil
}
