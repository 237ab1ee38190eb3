package events

import (
	"context"
	"encoding/json"
	"os"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
)

const (
	tick = maxPause / 4
	// The file is written every savePeriod while it lacks events, and otherwise every idleSavePeriod.
	savePeriod     = time.Second
	idleSavePeriod = 30 * time.Second
)

// Run notices pauses of the program, ends series, and keeps the file up to date, until ctx ends.
func (l *Log) Run(ctx context.Context) {
	var saving sync.WaitGroup
	defer saving.Wait()
	// A disk that hangs is no pause.
	saving.Go(func() { l.keepFile(ctx) })
	for notify.Tick(ctx, l.clock, tick, nil) {
		l.mu.Lock()
		l.release(l.catchUp())
		l.mu.Unlock()
	}
}

// load continues the file of the previous program. Without one, the gap before this program is only longer.
func (l *Log) load() {
	var saved runtimeapi.EventList
	data, err := os.ReadFile(l.path)
	// If the clock went back, the saved times would hide the gap.
	if err != nil || json.Unmarshal(data, &saved) != nil || saved.Time.After(l.clock.Now()) {
		return
	}
	for _, e := range saved.Events {
		l.append(e)
	}
	l.observedAt = saved.CompleteUntil
}

// keepFile saves the events that wait. The file is not synced, because a hold must not wait for that.
func (l *Log) keepFile(ctx context.Context) {
	var saved runtimeapi.EventList
	for notify.Tick(ctx, l.clock, savePeriod, nil) {
		l.mu.Lock()
		due := l.last() != saved.Next.Number || (l.observing && l.clock.Since(saved.Time) >= idleSavePeriod)
		if due {
			saved = l.list(len(l.waiting))
		}
		l.mu.Unlock()
		if !due {
			continue
		}
		if data, err := json.Marshal(saved); err == nil && os.WriteFile(l.path+".next", data, 0o600) == nil {
			_ = os.Rename(l.path+".next", l.path)
		}
		saved.Events = nil
	}
}
