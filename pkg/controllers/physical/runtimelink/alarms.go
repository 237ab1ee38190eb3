package runtimelink

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/field/wire"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// alarmPause is the time between two requests for the alarms of one runtime. They change once a second.
const alarmPause = 500 * time.Millisecond

// alarmList is the newest list of all alarms of a runtime. A reported state has only the most urgent ones, so a flood is fetched.
type alarmList struct{ runtimeapi.AlarmList }

// listOf returns the alarms in a reported state.
func listOf(reported *runtimeapi.ReportedState) runtimeapi.AlarmList {
	return runtimeapi.AlarmList{
		BootID: reported.Runtime.BootID, Revision: reported.AlarmsRevision, Alarms: reported.Alarms, Count: reported.AlarmCount,
	}
}

// keep replaces the list, unless it is newer. The runtime may be compromised.
func (l *alarmList) keep(next runtimeapi.AlarmList) {
	if next.BootID != l.BootID || next.Revision >= l.Revision {
		next.Count = max(next.Count, len(next.Alarms))
		next.Alarms = next.Alarms[:min(len(next.Alarms), runtimeapi.MaxListedAlarms)]
		l.AlarmList = next
	}
}

// fetched reports whether the list has more alarms than a reported state.
func (l *alarmList) fetched() bool { return len(l.Alarms) > runtimeapi.MaxAlarms }

// receive handles a reported state. During a flood, the last fetched list stays until the next one arrives.
func (l *alarmList) receive(reported *runtimeapi.ReportedState) {
	switch {
	case !reported.AlarmsKnown:
		*l = alarmList{}
	case !flooded(reported) || !l.fetched() || l.BootID != reported.Runtime.BootID:
		l.keep(listOf(reported))
	}
}

// outdated reports whether the list must be fetched.
func (l *alarmList) outdated(reported *runtimeapi.ReportedState) bool {
	return reported.AlarmsKnown && flooded(reported) && (!l.fetched() || l.Revision < reported.AlarmsRevision)
}

func flooded(reported *runtimeapi.ReportedState) bool {
	return reported.AlarmCount > len(reported.Alarms)
}

func needsStoredAlarms(reported *runtimeapi.ReportedState) bool {
	return reported.IsActiveRuntime && !reported.AlarmsKnown && !reported.SteppedDown
}

// DismissAlarms sets the occurrences of a Unit's tags that need no further write. Each call replaces the previous one, and the slice must
// not change afterwards. See runtimeapi.StoredAlarms.Dismissed.
func (c *Controller) DismissAlarms(unit types.NamespacedName, occurrences []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.sessions[unit] {
		s.dismissed.Store(&occurrences)
	}
}

// syncAlarms sends the stored alarms to a new active runtime, and fetches floods. It has its own goroutine, so it delays no hold.
func (s *session) syncAlarms(ctx context.Context) {
	log := klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name), "address", s.pod.address)
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.alarmWakeups:
		}
		// After an error, the next heartbeat is the next attempt.
		if err := s.exchangeAlarms(ctx); err != nil && ctx.Err() == nil {
			log.V(1).Info("Could not exchange the alarms with the runtime", "err", err.Error())
		}
		if !wire.Sleep(ctx, s.clock, alarmPause) {
			return
		}
	}
}

func (s *session) exchangeAlarms(ctx context.Context) error {
	s.mu.Lock()
	resumes := needsStoredAlarms(&s.reported)
	fetches := s.alarms.outdated(&s.reported)
	s.mu.Unlock()
	if resumes {
		if stored, ok := s.storedAlarms(s.unit); ok {
			return s.runtime.ResumeAlarms(ctx, stored)
		}
	}
	if !fetches {
		return nil
	}
	list, err := s.runtime.Alarms(ctx)
	s.storeAlarms(list)
	s.changed(s.unit)
	return err
}

// storeAlarms stores a fetched list. Without one, it falls back to the most urgent alarms: an old list would hide new ones.
func (s *session) storeAlarms(list *runtimeapi.AlarmList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.reported.AlarmsKnown:
	case list != nil && list.BootID == s.reported.Runtime.BootID:
		s.alarms.keep(*list)
	default:
		s.alarms.keep(listOf(&s.reported))
	}
}
