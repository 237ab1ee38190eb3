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

type reportedProgress struct {
	runtimeapi.Progress
	at time.Time
	// alarms is the last list of alarms, and alarmsPod the pod that has reported it.
	alarms    []runtimeapi.Alarm
	alarmsPod types.UID
	// alarmsChangeUntil is the time until which that pod may still report another list.
	alarmsChangeUntil time.Time
}

// record stores the progress of a Unit's active runtime.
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

// recordAlarms stores the alarms of a Unit's active runtime. final is true if it has stepped down.
func (p *progresses) recordAlarms(pod podFacts, alarms []runtimeapi.Alarm, final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last, known := p.byUnit[pod.unitUID]; known {
		last.alarms = alarms
		last.alarmsPod = pod.uid
		last.alarmsChangeUntil = p.clock.Now()
		if !final {
			last.alarmsChangeUntil = last.alarmsChangeUntil.Add(silence)
		}
		p.byUnit[pod.unitUID] = last
	}
}

// previousAlarms returns the last alarms of a Unit for the new runtime in a pod. final is false while the previous runtime may still
// report others. If it ran in the same pod, it has certainly ended.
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
