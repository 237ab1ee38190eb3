package alarms

import (
	"slices"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// While the server is unreachable, alarms begin and end without its knowledge. If the process restarts in that time, their events survive
// in a file. The list of alarms is saved with them, because the new program must end the occurrences that those events have begun.

// ToSave returns the alarms that the process needs after a restart, as Options.Restored.
func (l *List) ToSave() []runtimeapi.Alarm {
	// Wait for a running update, whose events may already be in the file.
	l.updateMu.Lock()
	defer l.updateMu.Unlock()
	if s := l.current.Load(); s.resumed {
		return s.alarms
	}
	// This process has not continued the restored alarms yet, so the next one must.
	return l.options.Restored
}

// missedByServer returns the restored alarms that are newer than what the server has sent: its Alarm objects, and the list in previous.
func (l *List) missedByServer(previous []runtimeapi.Alarm) []runtimeapi.Alarm {
	known := map[runtimeapi.AlarmID]runtimeapi.Alarm{}
	for _, s := range l.stored {
		known[s.ID()] = s.Alarm
	}
	for _, a := range previous {
		known[a.ID()] = a
	}
	return slices.DeleteFunc(slices.Clone(l.options.Restored), func(a runtimeapi.Alarm) bool { return !isNewer(a, known[a.ID()]) })
}

// isNewer reports whether a is a later occurrence than b, or shows the end of b.
func isNewer(a, b runtimeapi.Alarm) bool {
	if a.Occurrence == b.Occurrence {
		return b.Active() && !a.Active()
	}
	return a.Since.After(b.Since)
}
