package units

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"strings"
	"syscall"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// unitCommand is one run of a command to a Unit, such as hold or start. It sends the command, waits for the new state (follow.go), and
// after a stop also for the safe state of the equipment (safestate.go). For several Units, each one gets a copy (several.go).
type unitCommand struct {
	connection.Environment
	frontend.Target
	unitVerb
	selection
	runOptions

	// These fields have the argument and the flags.
	unit     string
	reason   string
	id       string
	batchID  string
	override bool
	yes      bool
	noWait   bool
	timeout  time.Duration
	output   terminal.Output
	// timeoutGiven is true if the user has set --timeout. Otherwise waitLimit extends the default by the time that the equipment may take.
	timeoutGiven bool

	// confirmedHold identifies the hold whose causes the user has seen before confirming a RESTART of several Units. The Unit does not
	// restart if its hold has changed since then. It is empty for all other commands.
	confirmedHold string
	// messages gets the texts for people. It is Out, or ErrOut if -o reserves Out for objects.
	messages io.Writer
	progress *terminal.Progress
	// readEvery is the time between two reads of the Unit.
	readEvery time.Duration

	// The remaining fields begin empty, and are set while the command waits for its result.

	// completes is true if the Unit has met its end condition, spec.completeWhen, right after this command started it. The command then
	// waits for the state Complete instead of Running.
	completes bool
	// warnedOf is the reason for which the equipment was last reported as unsafe. It prevents the same warning at every poll.
	warnedOf string
	// safeState is a label such as "safe" or "NOT SAFE". It is set when the server has checked the equipment after this command.
	safeState string
}

// start is the entry point for all commands, not only for START. It checks the flags, connects, and sends the command to one Unit or to
// several.
//
// If HOLD, STOP or ABORT fails, the equipment may still run. So withStopLocally adds the advice to stop it on site to their errors.
func (c *unitCommand) start(ctx context.Context) error {
	c.reason = strings.TrimSpace(c.reason)
	if c.timeout <= 0 {
		return frontend.NewError(fmt.Sprintf("--timeout %s is not a valid time", c.timeout), "Use a time such as 30s, or --no-wait.")
	}
	c.messages = c.Out
	if c.output.Format != "" {
		c.messages = c.ErrOut
	}
	c.progress = c.NewProgress()
	// Choose the id once, so that the server recognizes a repeated attempt and executes the command only once.
	if c.id == "" {
		c.id = c.NewID()
	}
	var err error
	if c.Target, err = c.Connect(); err != nil {
		return c.withStopLocally(err)
	}
	// c.starts is true for START and RESTART, and of these only RESTART accepts several Units. Ask before Ctrl-C is caught below,
	// because Ctrl-C must end the plugin at once during a question.
	if c.several() && c.starts {
		return c.restartSeveral(ctx)
	}
	if err := c.readParameters(ctx); err != nil {
		return err
	}
	if err := c.confirmBypasses(ctx); err != nil {
		return err
	}
	ctx, cancel := c.Interruptible(ctx)
	defer cancel()
	if c.several() {
		// A closed pipe, as after "| head", must not end the plugin before it has sent all commands.
		signal.Ignore(syscall.SIGPIPE)
		return c.runSeveral(ctx)
	}
	err = c.run(ctx)
	// An Idle Unit has no active run, so a HOLD that is refused for this reason needs no advice to stop the equipment.
	if c.refusedAsIdle(ctx, err) {
		return err
	}
	return c.withStopLocally(err)
}

// run sends the command to one Unit, waits for its result, and prints the result.
func (c *unitCommand) run(ctx context.Context) error {
	var err error
	switch {
	case c.command == v1alpha1.CommandClear:
		err = c.confirmClear(ctx)
	case c.override:
		err = c.warnOfOverride(ctx)
	}
	if err != nil {
		return err
	}
	response, err := c.send(ctx)
	if err != nil {
		return c.withCommandLines(ctx, err)
	}
	if err := c.follow(ctx, response); err != nil {
		return err
	}
	fmt.Fprintf(c.messages, "%s: %s%s\n", c.unit, c.result(response), c.shownParameters)
	// IsAccepted means that the server has only stored the command. Describe the manual run only after it has really begun.
	if c.beginsManualRun() && !frontend.IsAccepted(response) {
		c.printManualRun(ctx)
	}
	return c.printOutput(response, c.unit)
}

// readFirst reads the Unit before the command is sent. If the user may not read Units, it returns nil without an error, because sending a
// command does not need that permission.
func (c *unitCommand) readFirst(ctx context.Context) (*v1alpha1.Unit, error) {
	unit, err := frontend.GetUnit(ctx, c.Target, c.unit)
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, frontend.ReadRequest("read the Unit, so "+string(c.command)+" was not sent", c.Namespace, c.unit).Explain(err)
	}
	return frontend.IfRead(unit, err), nil
}

// result returns a text such as "Held, safe" for a command that has succeeded.
func (c *unitCommand) result(response *v1alpha1.UnitCommand) string {
	state := frontend.OrUnknown(string(response.Status.State))
	startsOneUnit := c.starts && !c.several()
	// CLEAR repeats a stop that has failed. With --no-wait, it is unknown whether the equipment has stopped this time.
	uncheckedClear := c.command == v1alpha1.CommandClear && c.noWait
	switch {
	case frontend.IsAccepted(response):
		return string(c.command) + " accepted, not executed yet"
	case c.safeState != "":
		return state + ", " + c.safeState
	case c.command.Stops() || uncheckedClear:
		// The command has not waited for the equipment, so the text must not suggest that the equipment is safe.
		return state + ", safe state not checked"
	case c.command == v1alpha1.CommandClear:
		return state + ", the failed stop is cleared"
	case startsOneUnit && response.Status.RunID != "":
		return state + ", run " + frontend.Clean(response.Status.RunID)
	default:
		return state
	}
}

// printOutput prints the result, or the names of Units, if -o asks for it.
func (c *unitCommand) printOutput(result any, names ...string) error {
	switch {
	case c.output.Structured():
		if err := c.output.Print(c.Out, result); err != nil {
			return frontend.NewUnfinished(frontend.FirstLine(err), string(c.command)+" was sent. The lines above have its result.")
		}
	case c.output.Format == "name":
		for _, name := range names {
			fmt.Fprintln(c.Out, unitResource(name))
		}
	}
	return nil
}

// send sends the command, and reports each new problem until the server responds.
func (c *unitCommand) send(ctx context.Context) (*v1alpha1.UnitCommand, error) {
	defer c.progress.End()
	showProgress := func() { c.progress.Show("sending " + string(c.command)) }
	showProgress()
	command := frontend.Command{
		Timers: c.Timers, Target: c.Target, Unit: c.unit, Timeout: c.timeout, ConfirmedHold: c.confirmedHold,
		Spec: v1alpha1.UnitCommandSpec{
			ID: c.id, Command: c.command, Reason: c.reason, Override: c.override,
			BatchID: c.batchID, Parameters: c.parameters, Manual: c.manual,
		},
	}
	if c.beginsManualRun() {
		command.Spec.ManualFor = &metav1.Duration{Duration: c.manualFor}
	}
	reported := map[string]bool{}
	return command.Send(ctx, func(err error) {
		if err != nil && !reported[err.Error()] {
			reported[err.Error()] = true
			c.progress.End()
			c.Warn("no response yet (%s). Retrying with the same id, so the command is executed only once.", err)
			if c.command.Stops() {
				c.Warn(StopLocally)
			}
		}
		showProgress()
	})
}
