package units

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// unitCommand is one run of a command to a Unit, such as hold or start. It sends the command, waits for the new state (follow.go), and
// after a stop also for the safe state of the equipment (safestate.go). For several Units, each one gets a copy (several.go).
type unitCommand struct {
	connection.Environment
	frontend.Target
	unitVerb
	selection
	runOptions

	unit     string
	reason   string
	id       string
	batchID  string
	override bool
	yes      bool
	noWait   bool
	timeout  time.Duration
	output   terminal.Output

	// confirmedHold identifies the hold that the user saw before restarting several Units (frontend.HoldVersion). A Unit does not
	// restart if its hold has changed since then.
	confirmedHold string
	// messages gets the texts for people. It is Out, or ErrOut if -o reserves Out for objects.
	messages io.Writer
	progress *terminal.Progress
	// readEvery is the time between two reads of the Unit.
	readEvery time.Duration
	// timeoutGiven is true if the user has set --timeout. Otherwise the default is extended by the time that the Unit's sequence and
	// its equipment may take: see waitLimit.
	timeoutGiven bool
	// completes is true if the run that this command has started has already met its end condition, spec.completeWhen. The command
	// then waits for the state Complete.
	completes bool
	// warnedOf is the reason of SafeState in the last warning.
	warnedOf string
	// safeState is the label of SafeState. It is empty until the condition has a result for this command.
	safeState string
}

func newUnitCommands(env connection.Environment) []*cobra.Command {
	var commands []*cobra.Command
	for _, verb := range unitVerbs() {
		command := &unitCommand{Environment: env, unitVerb: verb, readEvery: frontend.FollowEvery}
		cmd := &cobra.Command{
			Use:               verb.name() + " UNIT",
			Short:             verb.short,
			Long:              verb.long + unitCommandLong + "\n\n" + terminal.ExitCodesHelp,
			Example:           verb.example,
			ValidArgsFunction: command.complete,
			RunE: func(cmd *cobra.Command, args []string) error {
				if err := command.readArguments(cmd, args); err != nil {
					return err
				}
				if err := command.runOptions.parse(cmd); err != nil {
					return err
				}
				command.timeoutGiven = cmd.Flags().Changed("timeout")
				return command.start(cmd.Context())
			},
		}
		if verb.command.Stops() {
			cmd.Use = verb.name() + " (UNIT... | -l SELECTOR | --all)"
			command.selection.addFlags(cmd)
		}
		if verb.command == v1alpha1.CommandRestart {
			cmd.Use = "restart (UNIT... | --held-by-devices)"
			command.addRestartFlags(cmd)
		}
		command.addFlags(cmd)
		commands = append(commands, cmd)
	}
	return commands
}

// complete offers the Units that allow the command.
func (c *unitCommand) complete(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 && !c.takesSeveral() {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return CompleteUnits(c.Environment, cmd, toComplete, func(unit *v1alpha1.Unit) bool {
		if c.manual {
			return unit.Status.Advice.Available(c.command, true) != nil
		}
		allowed := plantconfig.AllowedCommands(unit.Status.State, unit)
		return !slices.Contains(args, unit.Name) && slices.Contains(allowed, isa88.Command(c.command))
	})
}

func (c *unitCommand) addFlags(cmd *cobra.Command) {
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVar(&c.reason, "reason", "", "Reason, recorded in the journal")
	if c.command == v1alpha1.CommandStart {
		cmd.Flags().StringVar(&c.batchID, "batch", "", "Id of the batch that the run belongs to. Several runs may have the same one")
		connection.CompleteFlag(cmd, "batch")
	}
	if c.starts {
		c.addRunFlags(cmd)
		cmd.Flags().BoolVar(&c.override, "override", false, "Ignore blockers such as an IOModule that is not Online. Needs --reason")
	}
	if c.command == v1alpha1.CommandReset {
		cmd.Flags().BoolVar(&c.manual, "manual", false, "Go to Idle without the reset sequence")
		cmd.Flags().BoolVar(&c.override, "override", false, "Reset although the equipment does not show its safe state. Needs --reason")
	}
	if c.command == v1alpha1.CommandClear {
		cmd.Flags().BoolVar(&c.override, "override", false, "Let the watchdogs run although the equipment may still move. Needs --reason")
		cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "Do not ask for confirmation")
	}
	cmd.Flags().StringVar(&c.id, "id", "", "Id of the command. The server executes an id only once. The default is a new id")
	cmd.Flags().BoolVar(&c.noWait, "no-wait", false, "Do not wait until the Unit reaches the new state")
	cmd.Flags().DurationVar(&c.timeout, "timeout", frontend.CommandTimeout,
		"Longest time to wait for an answer, and then for the new state. The default grows by the sequence and safeWithin")
	c.output.AddFlag(cmd, "name")
	connection.CompleteFlag(cmd, "reason")
	connection.CompleteFlag(cmd, "id")
}

// start checks the flags and runs the command.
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
	// RESTART is the only starting command that takes several Units.
	if c.several() && c.starts {
		return c.restartSeveral(ctx)
	}
	ctx, cancel := c.Interruptible(ctx)
	defer cancel()
	if c.several() {
		// A closed pipe, as after "| head", must not end the plugin before it has sent all commands.
		signal.Ignore(syscall.SIGPIPE)
		return c.runSeveral(ctx)
	}
	err = c.run(ctx)
	// If a stopping command fails, advise the user to stop the equipment locally. Leave that advice out if HOLD was refused only
	// because the Unit is Idle.
	if c.refusedAsIdle(ctx, err) {
		return err
	}
	return c.withStopLocally(err)
}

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
	fmt.Fprintf(c.messages, "%s: %s\n", c.unit, c.result(response))
	if c.beginsManualRun() && !frontend.IsAccepted(response) {
		c.printManualRun(ctx)
	}
	return c.printOutput(response, c.unit)
}

// readFirst reads the Unit before the command is sent. It returns nil if the user may not read Units, which no command requires.
func (c *unitCommand) readFirst(ctx context.Context) (*v1alpha1.Unit, error) {
	unit, err := frontend.GetUnit(ctx, c.Target, c.unit)
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, frontend.ReadRequest("read the Unit, so "+string(c.command)+" was not sent", c.Namespace, c.unit).Explain(err)
	}
	return ifRead(unit, err), nil
}

// result returns a text such as "Held, safe" for a command that has succeeded.
func (c *unitCommand) result(response *v1alpha1.UnitCommand) string {
	state := frontend.OrUnknown(string(response.Status.State))
	startsOneUnit := c.starts && !c.several()
	uncheckedClear := c.command == v1alpha1.CommandClear && c.noWait
	switch {
	case frontend.IsAccepted(response):
		return string(c.command) + " accepted, not executed yet"
	case c.safeState != "":
		return state + ", " + c.safeState
	case c.command.Stops() || uncheckedClear:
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

// send sends the command, and reports each new problem until the server answers.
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
	lastProblem := ""
	return command.Send(ctx, func(err error) {
		if err != nil && err.Error() != lastProblem {
			lastProblem = err.Error()
			c.progress.End()
			c.Warn("no answer yet (%s). Trying again with the same id, so the command is executed only once.", lastProblem)
			if c.command.Stops() {
				c.Warn(StopLocally)
			}
		}
		showProgress()
	})
}
