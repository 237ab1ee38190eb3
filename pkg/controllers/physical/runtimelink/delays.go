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

// maxDelayBytes limits runtimeapi.DesiredState.Delays. A compromised runtime must not make the desired state for the next one too large.
const maxDelayBytes = 32 << 10

// delays has the last delays that the active runtime of each Unit has reported. They outlive its pod and its program.
type delays struct {
	clock clock.PassiveClock

	mu     sync.Mutex
	byUnit map[types.NamespacedName]reportedDelays
}

type reportedDelays struct {
	at     time.Time
	delays []runtimeapi.Delay
}

// record stores the delays of a reported state, if it is that of the active runtime.
func (d *delays) record(unit types.NamespacedName, reported *runtimeapi.ReportedState) {
	if !reported.IsActiveRuntime || reported.SteppedDown {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(reported.Progress.Delays) == 0 {
		delete(d.byUnit, unit)
		return
	}
	d.byUnit[unit] = reportedDelays{d.clock.Now(), reported.Progress.Delays}
}

// encode returns the delays of a Unit in the format of runtimeapi.DesiredState.
func (d *delays) encode(unit types.NamespacedName) *runtimeapi.PreviousProgress {
	d.mu.Lock()
	last, known := d.byUnit[unit]
	d.mu.Unlock()
	if !known {
		return nil
	}
	previous := &runtimeapi.PreviousProgress{Age: d.clock.Since(last.at), Progress: runtimeapi.Progress{Delays: last.delays}}
	text, err := json.Marshal(previous)
	if err != nil || len(text) > maxDelayBytes {
		return nil
	}
	return previous
}

// forgetOld removes the delays of Units that have had no runtime for goneFor.
func (d *delays) forgetOld() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.byUnit, func(_ types.NamespacedName, last reportedDelays) bool { return d.clock.Since(last.at) > goneFor })
}
