package runtimelink

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Alarms flow in both directions. The runtime reports the alarms of its tags. The server sends back the stored Alarms, so that a new
// runtime continues them. In a flood, a runtime has more alarms than fit into its reported state, and the server fetches the whole list.
//
//	a new runtime            AlarmsKnown is false: its list means nothing until sendAlarms has sent it the existing alarms
//	normal operation         each reported state has the whole list
//	a flood                  a reported state has only the most urgent alarms, and fetchAlarms gets them all
//	the runtime steps down   it has handed the Unit over: AlarmsKnown is false again, and its last list goes to the successor
//
// The server dismisses an occurrence when it has nothing more to store about it. Only then does the runtime drop an ended occurrence from
// its list.

// alarmPause is the shortest time between two exchanges of alarms with one runtime. A runtime updates its list only about once a second.
const alarmPause = 500 * time.Millisecond

// StoredAlarms returns the function for Options.StoredAlarms. That function finds the Alarms of a Unit and of its devices, and the Alarms
// that list one of these as a consequence, such as the Alarm of a failed node. modulesOf returns the names of the devices that a Unit uses.
func StoredAlarms(
	alarms caches.Alarms, modulesOf func(unit types.NamespacedName) []string,
) func(types.NamespacedName) ([]runtimeapi.StoredAlarm, bool) {
	keyOf := func(namespace, kind, name string) string { return namespace + "/" + kind + "/" + name }
	alarmsOf := alarms.MultiIndex("source", func(alarm *v1alpha1.Alarm) []string {
		keys := []string{keyOf(alarm.Namespace, alarm.Spec.Kind, alarm.Spec.Name)}
		for _, consequence := range alarm.Status.Consequences {
			keys = append(keys, keyOf(alarm.Namespace, consequence.Source.Kind, consequence.Source.Name))
		}
		return keys
	})
	return func(unit types.NamespacedName) ([]runtimeapi.StoredAlarm, bool) {
		synced := alarms.HasSynced()
		found := alarmsOf(keyOf(unit.Namespace, isa18.KindUnit, unit.Name))
		for _, module := range modulesOf(unit) {
			found = append(found, alarmsOf(keyOf(unit.Namespace, isa18.KindIOModule, module))...)
		}
		stored := xslices.Map(found, storedAlarm)
		slices.SortFunc(stored, func(a, b runtimeapi.StoredAlarm) int { return strings.Compare(a.AlarmName, b.AlarmName) })
		return slices.CompactFunc(stored, func(a, b runtimeapi.StoredAlarm) bool { return a.AlarmName == b.AlarmName }), synced
	}
}

func storedAlarm(a *v1alpha1.Alarm) runtimeapi.StoredAlarm {
	s := &a.Status
	return runtimeapi.StoredAlarm{AlarmName: a.Name, State: s.State, Alarm: runtimeapi.Alarm{
		TagKey: runtimeapi.ParseTagKey(a.Spec.Tag), Reason: a.Spec.Reason, Limit: a.Spec.Limit, Occurrence: s.OccurrenceID,
		Priority: string(s.Priority), Summary: s.Summary, Instruction: s.Instruction, Details: s.Details,
		Since: ptr.Deref(s.RaisedAt, metav1.Time{}).UTC(), Until: ptr.Deref(s.ReturnedAt, metav1.Time{}).UTC(),
	}}
}

// DismissAlarms sets the ids of a Unit's occurrences about which the server has nothing more to store. Each call replaces the previous one,
// and the slice must not change afterwards. See runtimeapi.StoredAlarms.Dismissed.
func (c *Controller) DismissAlarms(unit types.NamespacedName, occurrences []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.sessions[unit] {
		s.dismissed.Store(&occurrences)
	}
}

// syncAlarms sends the stored alarms to the active runtime, and fetches the whole list during a flood. It has its own goroutine, so that it
// never delays a desired state, which may be a hold.
func (s *session) syncAlarms(ctx context.Context) {
	log := klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name), "address", s.pod.address)
	var last time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.alarmWakeups:
		}
		// Wait for the rest of the pause since the last exchange. Usually it has passed, and no timer is needed.
		if !wakeup.Wait(ctx, s.clock, alarmPause-s.clock.Since(last), nil) {
			return
		}
		// An error needs no retry here, because a later reported state wakes this loop again.
		if err := errors.Join(s.fetchAlarms(ctx), s.sendAlarms(ctx)); err != nil && ctx.Err() == nil {
			log.V(1).Info("Could not exchange the alarms with the runtime", "err", err.Error())
		}
		last = s.clock.Now()
	}
}

// sentAlarms are the stored alarms that a runtime has last accepted, and the revision of its own list at that time.
type sentAlarms struct {
	runtimeapi.StoredAlarms
	revision int64
}

// sendAlarms sends the stored alarms to the active runtime. It sends nothing if neither the stored alarms nor the runtime's own list have
// changed since the last time.
func (s *session) sendAlarms(ctx context.Context) error {
	reported := s.state().Reported
	stored, synced := s.storedAlarms(s.unit)
	// A runtime with another format could misread the alarms, and publish them as returned to normal.
	if !synced || reported.Format != runtimeapi.Format {
		return nil
	}
	// Read the dismissed occurrences after the stored Alarms. An Alarm is dismissed before it is deleted, so in this order it cannot be
	// missing from both lists.
	next := sentAlarms{runtimeapi.StoredAlarms{Alarms: stored, Dismissed: ptr.Deref(s.dismissed.Load(), nil)}, reported.AlarmsRevision}
	// AlarmsKnown is false until a new runtime has received its first list. That list must include the alarms of the previous runtime, so
	// send nothing while the previous runtime may still change them.
	if !reported.AlarmsKnown {
		previous, final := s.progresses.previousAlarms(s.pod)
		if !final {
			return nil
		}
		next.Previous = previous
	}
	if !actsAsActive(&reported) {
		return nil
	}
	if reported.AlarmsKnown && reflect.DeepEqual(next, s.sentAlarms) {
		return nil
	}
	err := s.runtime.PutAlarms(ctx, next.StoredAlarms)
	if err == nil {
		s.sentAlarms = next
	}
	return err
}

// fetchAlarms fetches the runtime's whole list during a flood, unless the session already has its newest revision.
func (s *session) fetchAlarms(ctx context.Context) error {
	s.mu.Lock()
	outdated := s.alarms.outdated(&s.reported)
	s.mu.Unlock()
	if !outdated {
		return nil
	}
	list, err := s.runtime.Alarms(ctx)
	s.storeAlarms(list)
	s.changed(s.unit)
	return err
}

// receiveAlarms handles a reported state, and keeps its alarms for the next runtime. The caller holds mu.
func (s *session) receiveAlarms(reported runtimeapi.ReportedState) {
	// A runtime that has stepped down reports AlarmsKnown as false, but its first such report has its final list. Treat that list as known,
	// so that the successor gets it. The BootID shows that this report is the first: s.alarms still has the BootID now, and is cleared
	// below.
	isFinalList := reported.SteppedDown && s.alarms.BootID == reported.Runtime.BootID
	if isFinalList {
		reported.AlarmsKnown = true
	}
	s.alarms.receive(&reported)
	if reported.AlarmsKnown {
		s.progresses.recordAlarms(s.pod, s.alarms.Alarms, isFinalList)
	}
	if isFinalList {
		s.alarms = alarmList{}
	}
}

// storeAlarms stores a fetched list. list is nil if the request has failed. The session then falls back to the shortened list in the
// reported state, because keeping an old complete list would hide new urgent alarms.
func (s *session) storeAlarms(list *runtimeapi.AlarmList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.reported.AlarmsKnown:
		// The runtime has restarted or stepped down during the request.
	case list != nil && list.BootID == s.reported.Runtime.BootID:
		s.alarms.keep(*list)
	default:
		s.alarms.keep(listOf(&s.reported))
	}
}
