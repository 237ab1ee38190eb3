package events

import (
	"context"
	"encoding/json"
	"os"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// tick is how often Run shows that the process is not frozen.
	tick = maxPause / 4
	// The file is written every savePeriod while new events arrive. Otherwise its time is renewed every idleSavePeriod.
	savePeriod     = time.Second
	idleSavePeriod = time.Minute
)

// savedEvents is the content of the file. The modification time of the file is a newer value for CompleteUntil, because setting that time
// wears the disk less than replacing the file.
type savedEvents struct {
	runtimeapi.EventList
	// Alarms is the runtime's list of alarms. It is empty if no events wait, because the server then has the list too.
	Alarms []runtimeapi.Alarm `json:"alarms,omitempty"`
}

// RestoredAlarms returns the alarms that were saved with the events before a restart.
func (l *Log) RestoredAlarms() []runtimeapi.Alarm { return l.restoredAlarms }

// Run does the periodic work until ctx ends. It records a gap if the process was frozen, and appends merged events when their time is
// over. It also saves the unconfirmed events and the current alarms in a file, so that they survive a restart.
func (l *Log) Run(ctx context.Context, alarms func() []runtimeapi.Alarm) {
	var saving sync.WaitGroup
	defer saving.Wait()
	// Saving has its own goroutine, so that a disk that hangs does not look like a frozen program.
	saving.Go(func() { l.keepFile(ctx, alarms) })
	for notify.Tick(ctx, l.clock, tick, nil /* changed */) {
		l.mu.Lock()
		l.flush(l.noteAlive())
		l.mu.Unlock()
	}
}

// load reads the events that the process has saved before its restart. Without a usable file, the journal only shows a longer gap.
func (l *Log) load() {
	var saved savedEvents
	data, err := os.ReadFile(l.path)
	if err != nil || json.Unmarshal(data, &saved) != nil {
		return
	}
	// Ignore a file from the future. The clock went back, and the saved times would hide the gap of the restart.
	if saved.Time.After(l.clock.Now()) {
		return
	}
	for _, e := range saved.Events {
		l.append(e)
	}
	l.observedAt = l.renewedTime(saved.CompleteUntil)
	l.restoredAlarms = saved.Alarms
}

// renewedTime returns the time until which the file is complete, or zero. inContent is its field CompleteUntil.
func (l *Log) renewedTime(inContent time.Time) time.Time {
	info, err := os.Stat(l.path)
	if err != nil || inContent.IsZero() {
		return inContent
	}
	if info.ModTime().After(l.clock.Now()) {
		// The clock went back, so nothing shows when the gap began.
		return time.Time{}
	}
	return times.Later(inContent, info.ModTime())
}

// keepFile saves the events that wait. The file is not synced, because a hold must not wait for that.
func (l *Log) keepFile(ctx context.Context, alarms func() []runtimeapi.Alarm) {
	var saved runtimeapi.EventList
	// fileIsEmpty is true after a successful save without events.
	fileIsEmpty := false
	for notify.Tick(ctx, l.clock, savePeriod, nil /* changed */) {
		l.mu.Lock()
		hasNewEvents := l.last() != saved.Next.Number
		// The saved time shows after a crash since when the Unit was not observed.
		savedTimeIsOld := l.observing && l.clock.Since(saved.Time) >= idleSavePeriod
		due := hasNewEvents || savedTimeIsOld
		if due {
			saved = l.list(len(l.waiting))
		}
		l.mu.Unlock()
		if !due {
			continue
		}
		onlyTimeChanged := fileIsEmpty && !hasNewEvents
		if onlyTimeChanged && len(saved.Events) == 0 {
			fileIsEmpty = os.Chtimes(l.path, time.Time{}, saved.CompleteUntil) == nil
			continue
		}
		content := savedEvents{EventList: saved}
		if len(saved.Events) > 0 {
			content.Alarms = alarms()
		}
		err := l.replaceFile(content)
		fileIsEmpty = err == nil && len(saved.Events) == 0
		// Free the memory. The next round needs only saved.Next and saved.Time.
		saved.Events = nil
	}
}

// replaceFile replaces the content and the modification time of the file in one step.
func (l *Log) replaceFile(content savedEvents) error {
	data, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return atomicfile.Write(l.path, atomicfile.Options{}, func(file *os.File) error {
		if _, err := file.Write(data); err != nil {
			return err
		}
		return os.Chtimes(file.Name(), time.Time{}, content.CompleteUntil)
	})
}
