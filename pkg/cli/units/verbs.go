package units

import (
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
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
		{command: v1alpha1.CommandHold, short: "Hold Units immediately",
			long: `Hold a Unit. It executes its hold sequence, or else its stop sequence, and its Outputs are set to their safe values.
The command is sent immediately, without confirmation. It ends a manual run, and a start, restart, complete or reset sequence.
An idle Unit refuses HOLD. To reach its equipment too, use stop.` + safeLong,
			example: `  # Hold a Unit
  kubectl fieldplane hold mixing

  # Hold a Unit and record a reason
  kubectl fieldplane hold mixing --reason 'leak at pump 3'

  # Hold all Units in the namespace
  kubectl fieldplane hold --all`},
		{command: v1alpha1.CommandRestart, starts: true, short: "Restart held Units",
			long: `Restart a held Unit.` + startLong + `

The run keeps its parameters, except those that --set changes. Outputs keep their safe values until a step or a user writes them.
After restart --manual, hold and restart continue the automatic run. A run that began with start --manual stays manual.

With several names or --held-by-devices, the command instead lists the Units, prompts once, and restarts them one at a time. It skips
a Unit that was held in a manual run, or that gets another cause or command before its turn. A failure does not stop the others,
but Ctrl-C does. The exit code is 2 if only some Units restart. You also need permission to get the Units, and for
--held-by-devices to list them. --manual, --override and --set apply only to a single Unit.`,
			example: `  # Restart a Unit after the repair
  kubectl fieldplane restart mixing --reason 'pump 3 is tight again'

  # After a network outage, restart all Units held only by devices
  kubectl fieldplane restart --held-by-devices

  # Continue with a smaller batch
  kubectl fieldplane restart mixing --set size=30

  # Move the equipment manually for at most 5 minutes
  kubectl fieldplane restart mixing --manual --for 5m

  # Restart it even if a required IOModule is not Online
  kubectl fieldplane restart mixing --override --reason 'level-2 is out of order; level-1 measures the same'`},
		{command: v1alpha1.CommandStart, starts: true, short: "Start an idle Unit",
			long: `Start an idle Unit.` + startLong + `

START begins a run, which lasts until the Unit is Complete, Stopped or Aborted. Its journal records include the run ID. Parameters without
--set use their defaults. --manual also starts a stopped, aborted or complete Unit.`,
			example: `  # Start a Unit
  kubectl fieldplane start mixing

  # Assign the run to a batch
  kubectl fieldplane start mixing --batch B-1042

  # Set the batch size
  kubectl fieldplane start mixing --set size=40

  # Move the equipment manually
  kubectl fieldplane start mixing --manual`},
		{command: v1alpha1.CommandStop, short: "Stop Units",
			long: `Stop a Unit, even an idle or complete one. It executes its stop sequence, and its Outputs are set to their safe values.
An idle Unit sends only its stop commands and safe values. The command is sent immediately, without confirmation. Reset a stopped Unit
before you start it again.` + safeLong,
			example: `  # Stop a Unit
  kubectl fieldplane stop mixing`},
		{command: v1alpha1.CommandAbort, short: "Abort Units",
			long: `Abort a Unit. This works like stop, but from any state, and takes priority over all other commands. The command is sent
immediately, without confirmation. Reset an aborted Unit before you start it again.` + safeLong,
			example: `  # Abort a Unit
  kubectl fieldplane abort mixing --reason 'overpressure'`},
		{command: v1alpha1.CommandReset, short: "Reset a complete, stopped or aborted Unit",
			long: `Reset a complete, stopped or aborted Unit, so that it can start again. Requires the create and start verbs on
units/command.

The server refuses RESET until the safe state is confirmed. --override resets the Unit anyway. It requires a reason and the override verb
on units/command.

A reset sequence moves equipment. If the Unit has one, the server refuses RESET for the same reasons as START. --manual goes to Idle
without the sequence, for example if a step waits for a faulty sensor. Perform its steps in a manual run first. It requires the manual
verb on units/command.`,
			example: `  # Reset a Unit
  kubectl fieldplane reset mixing

  # Reset it without the reset sequence
  kubectl fieldplane reset mixing --manual

  # Reset it even if the safe state is not confirmed
  kubectl fieldplane reset mixing --override --reason 'the drive is switched off and locked'`},
		{command: v1alpha1.CommandClear, short: "Clear the failed stop of a Unit",
			long: `Clear the failed stop of a Unit. A stop has failed if the equipment has contradicted safeWhen or a safe value for
safeWithin. The Unit then stops its watchdogs, and refuses RESET and RESTART. The failure is latched until CLEAR. CLEAR also resumes
paused watchdogs, for a device that rejects safe values until its watchdog runs.

CLEAR sends the stop again, and lets the watchdogs run for safeWithin, so equipment may move. Repair the cause first. The command prompts
before it sends CLEAR. Requires the create and start verbs on units/command. You need --override while the equipment contradicts safeWhen,
or if it has not been safe since the last CLEAR.

The Unit keeps its state. The exit code is 0 when the equipment is safe, and 2 if it does not stop. After a failed stop, it must stand
still for safeWithin.`,
			example: `  # Clear a failed stop after the repair
  kubectl fieldplane clear mixing --reason 'contactor of pump 3 replaced'`},
	}
}

// startLong is the common help of commands that lead to Running.
const startLong = ` The server refuses the command while the Unit has a blocker, such as an IOModule that is not Online, or while the tags
of its conditions do not permit a start. The error shows the cause. If completeWhen ends the run immediately, the command waits for
Complete and the safe state. Requires the create and start verbs on units/command.

In a terminal, the command prompts for confirmation if the condition of a bypassed interlock is still true.

--override lists the blockers, and ignores those that the server allows. It requires a reason and the override verb on units/command.
The journal records what was ignored. It never ignores an interlock: see bypass.

--manual begins a manual run: no sequence runs, and you move the equipment with write. It requires the manual verb on units/command.
The Unit is held when the --for duration expires. Interlocks stay in effect. An interlock with allows may be tripped when the run starts.
Until it has cleared, you can switch on only the tags that it allows.`

// safeLong is the common help of commands that lead to the safe state.
const safeLong = `

The exit code is 0 only if the safe state is confirmed after this command: each Output has its safe value, and safeWhen
is true. Without safeWhen, it proves only the safe values. If you repeat the command, the safe values and stop commands are sent again.
After a failed stop, the exit code is 2 until a user runs clear.

With several names, -l or --all, all Units get the command at the same time. Each failure is printed immediately. The exit code is
2 if the command succeeds only for some. With -o, the results are printed as a List. Only -l and --all need permission to list Units.`

const unitCommandLong = `

The command waits until the Unit reaches the new state. On a terminal, it shows step progress. If a response is lost, it retries with the
same ID, and the server executes the command only once.`
