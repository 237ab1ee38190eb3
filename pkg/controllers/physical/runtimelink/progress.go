package runtimelink

import (
	"encoding/json"
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

const (
	// maxProgressBytes limits runtimeapi.DesiredState.Previous. A compromised runtime must not make the next desired state too large.
	maxProgressBytes = 32 << 10
	// maxProgressAge is how long the progress of a Unit without an active runtime is kept.
	maxProgressAge = 10 * time.Minute
)

// progresses has the last progress that the active runtime of each Unit has reported. It outlives the pod and the program.
type progresses struct {
	clock clock.PassiveClock

	mu     sync.Mutex
	byUnit map[types.UID]reportedProgress
}

type reportedProgress struct {
	runtimeapi.Progress
	at time.Time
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
	p.byUnit[unit] = reportedProgress{progress, p.clock.Now()}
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
