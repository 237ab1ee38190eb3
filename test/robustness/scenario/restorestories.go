package scenario

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The facts that a story with a restore can expect.
const (
	// Aborted and NotAborted: the Unit is Aborted, or is not.
	Aborted Expectation = 1 << (iota + 24)
	NotAborted
	// AbortSequence: the abort sequence is done.
	AbortSequence
	// Unwritten: no device has got a write, apart from its watchdog.
	Unwritten
	// LeftRunning and NotLeftRunning: the alarm Restored is active, or is not.
	LeftRunning
	NotLeftRunning
)

var (
	backUp  = act("back up", history.Disturbance{Kind: history.BackedUp, Program: history.Server})
	restore = act("restore", history.Disturbance{Kind: history.Restored, Program: history.Server})
	// restoreWithoutRuntime needs a second gap until a new runtime has started.
	restoreWithoutRuntime = act("restore, during which the runtime loses its node", restore.events[0], runtimeEvent(history.NodeLost))
	// idleBackup makes a backup in which the Unit is Idle.
	idleBackup = act("STOP, RESET and back up", stop.events[0], 6*time.Second, reset.events[0], 2*time.Second, backUp.events[0])
)

// Restores reports whether the story restores the store, which affects all Units of the server.
func (s Story) Restores() bool {
	return slices.ContainsFunc(s.Acts, func(a Act) bool { return a.Has(func(event any) bool { return event == restore.events[0] }) })
}

// restoredStores: a restore abandons no run.
func restoredStores() []Story {
	few := []StoryPlant{withOutput, withButtons}
	withSteps := []StoryPlant{withButtons, withButtonsWatchdog, withMachine}
	aborted := Aborted | Stands | NoAlarm | NotLeftRunning
	untouched := NotAborted | Unwritten
	sample := Story{Plant: withMachine, Sample: true, Acts: []Act{idleBackup, start.then(Runs), restore.then(aborted | AbortSequence)}}
	return slices.Concat(
		[]Story{sample},
		// The runtime has a run, an owed stop or a latch that the backup lacks.
		tell(withSteps, idleBackup, start, restore.then(aborted), start.then(Runs), restartServer.then(Runs)),
		tell([]StoryPlant{withOutput, withWriteOnly, withOutputMixer}, idleBackup, start, restore.then(aborted), start.then(Runs)),
		tell(few, backUp, stop, start, restore.then(aborted)),
		tell(few, abort, backUp, start, restore.then(aborted)),
		tell([]StoryPlant{withMachine}, idleBackup, stop, backUp, start, restore.then(aborted|AbortSequence)),
		tell(few, idleBackup, start, unplug, stop, restore.then(Aborted|NotSafe), plugIn.then(aborted)),
		tell(few, idleBackup, start, unplug, takeOut.and(stop), reset, restore.then(Aborted), plugIn.then(Stands)),
		tell([]StoryPlant{withButtonsWatchdog}, idleBackup, start, discardStop.and(stop), obeyStop,
			restore.then(Aborted|Stands|AdvisesClear), clearStop.then(aborted), start.then(Runs)),
		// It has nothing that the backup lacks.
		tell(few, backUp, restore.then(NotAborted|Stands), start.then(Runs)),
		tell(few, backUp, unplug, takeOut, restore.then(NotAborted|NotSafe), plugIn.then(Stands|NothingPending), start.then(Runs)),
		tell([]StoryPlant{withButtonsWatchdog}, backUp, discardStop.and(hold), obeyStop,
			restore.then(NotAborted|Stands|AdvisesClear), clearStop.then(Stands|NoAlarm), start.then(Runs)),
		tell(few, idleBackup, start, stop, restore.then(untouched|NotLeftRunning), startAtPanel.then(untouched|NotLeftRunning)),
		// Equipment of an Idle Unit runs at the first readings.
		tell(few, idleBackup, start, restoreWithoutRuntime, wait.then(untouched|Runs|LeftRunning),
			stop.then(Stands|NotLeftRunning), start.then(Runs)),
		tell(few, idleBackup, startAtPanel, restore.then(untouched|LeftRunning), restartServer.then(LeftRunning),
			memoryLoss.then(Stands|NotLeftRunning), startAtPanel.then(untouched|Runs|NotLeftRunning)),
		tell(few, idleBackup, startAtPanel, unplug, restore.then(NotLeftRunning),
			plugIn.then(untouched|LeftRunning), unplug.then(LeftRunning)),
		// A device that is never read does not prolong the alarm.
		tell([]StoryPlant{withOutputMixer}, idleBackup, startAtPanel.and(unplugMixer), restore.then(LeftRunning),
			memoryLoss.then(Stands|NotLeftRunning)),
	)
}
