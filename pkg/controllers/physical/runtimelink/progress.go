package runtimelink

import (
	"encoding/json"
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// maxProgressBytes limits runtimeapi.DesiredState.Previous. A compromised runtime must not make the next desired state too large.
	maxProgressBytes = 32 << 10
	// maxProgressAge is how long the progress of a Unit without an active runtime is kept.
	maxProgressAge = 10 * time.Minute
)

// progresses hands the work of a Unit's active runtime over to the next one. It keeps the last reported alarms and progress, such as
// running timers, beyond the end of the pod.
type progresses struct {
	clock clock.PassiveClock

	mu     sync.Mutex
	byUnit map[types.UID]reportedProgress
}

// reportedProgress is what the last active runtime of a Unit leaves to its successor.
type reportedProgress struct {
	runtimeapi.Progress
	// at is when the progress arrived.
	at time.Time
	// alarms is the last list of alarms, and alarmsPod the pod that has reported it.
	alarms    []runtimeapi.Alarm
	alarmsPod types.UID
	// alarmsChangeUntil is the time from which alarms counts as the final list of that pod. Each report moves it a few seconds into the
	// future, so it is reached only when the pod stops responding. A runtime that steps down makes its list final at once.
	alarmsChangeUntil time.Time
}

// record stores the progress of a Unit's active runtime. If the progress cannot be passed on, record forgets the Unit's entry, so that the
// next runtime does not continue from outdated progress.
func (p *progresses) record(unit types.UID, progress runtimeapi.Progress) {
	text, err := json.Marshal(progress)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || len(text) > maxProgressBytes {
		delete(p.byUnit, unit)
		return
	}
	last := p.byUnit[unit]
	last.Progress = progress
	last.at = p.clock.Now()
	p.byUnit[unit] = last
}

// recordAlarms stores the alarms of a Unit's active runtime, if the Unit has an entry from record. final is true if the runtime has stepped
// down: it has handed the Unit over, and will report no further list.
func (p *progresses) recordAlarms(pod podFacts, alarms []runtimeapi.Alarm, final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last, known := p.byUnit[pod.unitUID]; known {
		last.alarms = alarms
		last.alarmsPod = pod.uid
		last.alarmsChangeUntil = p.clock.Now()
		if !final {
			last.alarmsChangeUntil = last.alarmsChangeUntil.Add(responseTimeout)
		}
		p.byUnit[pod.unitUID] = last
	}
}

// previousAlarms returns the alarms that the new runtime in a pod must continue. final is false while the previous runtime may still change
// them, and the caller must then wait. If the list comes from the same pod, the process has restarted there, so the list is final.
func (p *progresses) previousAlarms(pod podFacts) (alarms []runtimeapi.Alarm, final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.byUnit[pod.unitUID]
	return last.alarms, last.alarmsPod == pod.uid || !p.clock.Now().Before(last.alarmsChangeUntil)
}

// previous returns the progress of a Unit, or nil.
func (p *progresses) previous(unit types.UID) *runtimeapi.PreviousProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, known := p.byUnit[unit]
	if !known {
		return nil
	}
	return &runtimeapi.PreviousProgress{Progress: last.Progress, Age: p.clock.Since(last.at)}
}

func (p *progresses) forgetOld() {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byUnit, func(_ types.UID, last reportedProgress) bool { return p.clock.Since(last.at) > maxProgressAge })
}
