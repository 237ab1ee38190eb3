package runtimelink

import "github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"

// Normally, each reported state of a runtime lists all its alarms. In an alarm flood they do not fit, and the server fetches the whole list
// with a separate request. This file chooses between the lists from these two sources.

// alarmList is the newest list of all alarms of a runtime.
type alarmList struct{ runtimeapi.AlarmList }

// listOf returns the alarms in a reported state.
func listOf(reported *runtimeapi.ReportedState) runtimeapi.AlarmList {
	return runtimeapi.AlarmList{
		BootID: reported.Runtime.BootID, Revision: reported.AlarmsRevision, Alarms: reported.Alarms, Count: reported.AlarmCount,
	}
}

// keep replaces the list, unless next is older. It limits the length, because the runtime may be compromised.
func (l *alarmList) keep(next runtimeapi.AlarmList) {
	// Revisions can be compared only within one run of the process, which BootID identifies.
	if next.BootID != l.BootID || next.Revision >= l.Revision {
		next.Count = max(next.Count, len(next.Alarms))
		next.Alarms = next.Alarms[:min(len(next.Alarms), runtimeapi.MaxListedAlarms)]
		l.AlarmList = next
	}
}

// fetched reports whether the list comes from a separate request. Its length shows that, because a reported state has at most
// runtimeapi.MaxAlarms alarms.
func (l *alarmList) fetched() bool { return len(l.Alarms) > runtimeapi.MaxAlarms }

// receive takes the list from a reported state. During a flood, it keeps the last fetched list instead, because the shortened list in the
// reported state would drop most alarms until the next fetch.
func (l *alarmList) receive(reported *runtimeapi.ReportedState) {
	if !reported.AlarmsKnown {
		*l = alarmList{}
		return
	}
	hasFetchedList := l.fetched() && l.BootID == reported.Runtime.BootID
	if flooded(reported) && hasFetchedList {
		return
	}
	l.keep(listOf(reported))
}

// outdated reports whether the list must be fetched.
func (l *alarmList) outdated(reported *runtimeapi.ReportedState) bool {
	if !reported.AlarmsKnown || !flooded(reported) {
		return false
	}
	return !l.fetched() || l.Revision < reported.AlarmsRevision
}

// flooded reports whether the runtime has more alarms than its reported state lists.
func flooded(reported *runtimeapi.ReportedState) bool {
	return reported.AlarmCount > len(reported.Alarms)
}
