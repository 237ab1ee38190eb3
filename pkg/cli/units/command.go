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

// unitVerb describes a command to a Unit.
type unitVerb struct {
	command              v1alpha1.UnitCommandName
	short, long, example string
	// starts is true for commands that lead to Running.
	starts bool
}

func (v unitVerb) name() string { return strings.ToLower(string(v.command)) }

func (v unitVerb) takesSeveral() bool {
	return v.command.Stops() || v.command == v1alpha1.CommandRestart
}

func unitVerbs() []unitVerb {
	return []unitVerb{
		{command: v1alpha1.CommandHold, short: "Hold Units now",
			long: `Hold a Unit. It executes its hold sequence, or else its stop sequence, and its Outputs get their hold values.
The command is sent at once, without confirmation. It ends a manual run, and a start, restart, complete or reset sequence.
An idle Unit refuses HOLD. To reach its equipment too, use stop.` + safeLong,
			example: `  # Hold a Unit
  kubectl fieldplane hold mixing

  # Give the reason
  kubectl fieldplane hold mixing --reason 'leak at pump 3'

  # Hold all Units of the namespace
  kubectl fieldplane hold --all`},
		{command: v1alpha1.CommandRestart, starts: true, short: "Restart held Units",
			long: `Restart a held Unit.` + startLong + `

The run keeps its parameters, except those that --set changes. Outputs keep their hold values until a step or a user writes them.
After restart --manual, hold and restart continue the automatic run. A run that began with start --manual stays manual.

With several names or --held-by-devices, the command instead lists the Units, asks once, and restarts them one after the other. It skips
a Unit that was held in a manual run, or that gets another cause or command before its turn. A failure does not stop the others,
but Ctrl-C does. The exit code is 2 if only some Units restart. You also need the permission to get the Units, and for
--held-by-devices to list them. --manual, --override and --set are only for one Unit.`,
			example: `  # Restart a Unit after the repair
  kubectl fieldplane restart mixing --reason 'pump 3 is tight again'

  # After a network outage, restart all Units held only by devices
  kubectl fieldplane restart --held-by-devices

  # Continue with a smaller batch
  kubectl fieldplane restart mixing --set size=30

  # Move the equipment by hand for at most 5 minutes
  kubectl fieldplane restart mixing --manual --for 5m

  # Restart it although a required IOModule is not Online
  kubectl fieldplane restart mixing --override --reason 'level-2 is out of order; level-1 measures the same'`},
		{command: v1alpha1.CommandStart, starts: true, short: "Start an idle Unit",
			long: `Start an idle Unit.` + startLong + `

START begins a run, which lasts until the Unit is Complete, Stopped or Aborted. Its records in the journal have its id.
Parameters without --set have their defaults. --manual also starts a stopped, aborted or complete Unit.`,
			example: `  # Start a Unit
  kubectl fieldplane start mixing

  # Name the batch that the run belongs to
  kubectl fieldplane start mixing --batch B-1042

  # Choose the size of the batch
  kubectl fieldplane start mixing --set size=40

  # Move the equipment by hand
  kubectl fieldplane start mixing --manual`},
		{command: v1alpha1.CommandStop, short: "Stop Units",
			long: `Stop a Unit, also an idle or complete one. It executes its stop sequence, and its Outputs get their hold values.
An idle Unit sends only its stop commands and hold values. The command is sent at once, without confirmation. Reset a stopped Unit
before you start it again.` + safeLong,
			example: `  # Stop a Unit
  kubectl fieldplane stop mixing`},
		{command: v1alpha1.CommandAbort, short: "Abort Units",
			long: `Abort a Unit. This works like stop, but from every state and before every other command. The command is sent at
once, without confirmation. Reset an aborted Unit before you start it again.` + safeLong,
			example: `  # Abort a Unit
  kubectl fieldplane abort mixing --reason 'overpressure'`},
		{command: v1alpha1.CommandReset, short: "Reset a complete, stopped or aborted Unit",
			long: `Reset a complete, stopped or aborted Unit, so that it can start again. You need the
verbs create and start on units/command.

The server refuses RESET until the equipment shows its safe state. --override resets the Unit anyway. It needs a reason and the verb
override on units/command.

A reset sequence moves equipment. If the Unit has one, the server refuses RESET for the same problems as START.
--manual leads to Idle without the sequence, for example if a step waits for a broken sensor. Do its work in a manual run first. It needs
the verb manual on units/command.`,
			example: `  # Reset a Unit
  kubectl fieldplane reset mixing

  # Reset it without the reset sequence
  kubectl fieldplane reset mixing --manual

  # Reset it although the equipment does not show its safe state
  kubectl fieldplane reset mixing --override --reason 'the drive is switched off and locked'`},
		{command: v1alpha1.CommandClear, short: "Clear the failed stop of a Unit",
			long: `Clear the failed stop of a Unit. A stop has failed if the equipment has contradicted safeWhen or a hold value for
safeWithin. The Unit then stops its watchdogs, and refuses RESET and RESTART. Only CLEAR ends that. CLEAR also ends a pause of the
watchdogs, for a device that takes no hold value until its watchdog runs.

CLEAR sends the stop again, and lets the watchdogs run for safeWithin, so equipment may move. Repair the cause first. The command asks
before it sends CLEAR. You need the verbs create and start on units/command. You need --override while the equipment contradicts
safeWhen, or if it has not been safe since the last CLEAR.

The Unit keeps its state. The exit code is 0 when the equipment is safe, and 2 if it does not stop. After a failed stop, it must stand
still for safeWithin.`,
			example: `  # Clear a failed stop after the repair
  kubectl fieldplane clear mixing --reason 'contactor of pump 3 replaced'`},
	}
}

// startLong is the common help of commands that lead to Running.
const startLong = ` The command asks nothing. The server refuses it while the Unit has a blocker, such as an
IOModule that is not Online, or while the tags of its conditions do not permit a start. It names the cause. If completeWhen ends
the run at once, the command waits for Complete and the safe state. You need the verbs create and start on units/command.

--override lists the blockers, and ignores those that the server allows. It needs a reason and the verb override on units/command.
The journal records what was ignored. It never ignores an interlock: see bypass.

--manual begins a manual run: no sequence runs, and you move the equipment with write. It needs the verb manual on units/command.
The Unit is held when the time of --for is over. Interlocks stay in effect. An interlock with allows may be tripped at the beginning.
Until it has cleared, you can switch on only the tags that it allows.`

// safeLong is the common help of commands that lead to the safe state.
const safeLong = `

The exit code is 0 only if the equipment shows its safe state after this command: each Output has its hold value, and safeWhen
is true. Without safeWhen, it proves only the hold values. If you repeat the command, the hold values and stop commands are sent again.
After a failed stop, the exit code is 2 until a user runs clear.

With several names, -l or --all, all Units get the command at the same time. Each failure is printed at once. The exit code is
2 if the command succeeds only for some. With -o, the results are printed as a List. Only -l and --all need
the permission to list Units.`

const unitCommandLong = `

The command waits until the Unit reaches the new state, and a terminal shows the steps meanwhile. If an answer is lost, it sends the
same id again, and the server executes the command only once.`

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

	// confirmedHold is the frontend.HoldVersion of one of several Units that restart.
	confirmedHold string
	// messages gets the texts for people. It is Out, or ErrOut if -o reserves Out for objects.
	messages io.Writer
	progress *terminal.Progress
	// readEvery is the time between two reads of the Unit.
	readEvery time.Duration
	// timeoutGiven is true if the user has set timeout. Otherwise the waits of the sequence and safeWithin are added.
	timeoutGiven bool
	// completes is true when completeWhen has ended the run that the command has started.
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
	// All attempts have the same id.
	if c.id == "" {
		c.id = c.NewID()
	}
	var err error
	if c.Target, err = c.Connect(); err != nil {
		return c.withStopLocally(err)
	}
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
	return c.withStopLocally(c.run(ctx))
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
