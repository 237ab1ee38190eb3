package outputs

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
)

// progressPeriod is how often the progress of the conditions is saved.
const progressPeriod = time.Second

// pageBytes is the size of a write that the end of the process cannot interrupt.
const pageBytes = 4096

// savedProgress lets the progress survive a restart of the process while the server is unavailable. The file changes too often to be
// synced.
// The progress consists of the running delays, the tripped interlocks and the counted amount of the batch.
type savedProgress struct {
	At time.Time `json:"at"`
	runtimeapi.Progress
}

func (f *StateFile) progressPath() string { return f.path + ".progress" }

// loadProgress continues the progress of the previous process in this pod, if there is any.
func (o *Outputs) loadProgress() {
	var saved savedProgress
	data, err := os.ReadFile(o.options.State.progressPath())
	if err != nil || json.Unmarshal(data, &saved) != nil {
		return
	}
	if age := o.options.Clock.Since(saved.At); age >= 0 {
		o.options.Conditions.Continue(runtimeapi.PreviousProgress{Age: age, Progress: saved.Progress})
	}
}

// saveProgress keeps the file up to date until ctx ends. Errors only lose the progress.
func (o *Outputs) saveProgress(ctx context.Context) {
	path := o.options.State.progressPath()
	var last runtimeapi.Progress
	fileMayExist := true
	for notify.Tick(ctx, o.options.Clock, progressPeriod, nil) {
		progress := o.options.Conditions.Progress()
		// Save the count of the last verdict, because the exact amount would change the file every second.
		progress.Count = o.mode().verdict.Count
		switch empty := len(progress.Delays)+len(progress.Tripped) == 0 && progress.Count.Phase == ""; {
		case empty && fileMayExist:
			_ = os.Remove(path)
			fileMayExist = false
		case empty:
		case len(progress.Delays) > 0, !reflect.DeepEqual(progress, last):
			// While a delay runs, save even unchanged progress, because the next process continues the delay from the time in the file.
			data, _ := json.Marshal(savedProgress{At: o.options.Clock.Now(), Progress: progress})
			if !onlyTimePassed(last, progress) || !overwritePage(path, data) {
				replaceFile(path, data)
			}
			fileMayExist = true
		}
		last = progress
	}
}

// onlyTimePassed reports whether the progress is the same, except for delays that have advanced.
func onlyTimePassed(before, after runtimeapi.Progress) bool {
	sameDelays := slices.EqualFunc(before.Delays, after.Delays, func(earlier, later runtimeapi.Delay) bool {
		sameCondition := earlier.Name == later.Name && earlier.Condition == later.Condition
		return sameCondition && earlier.Elapsed <= later.Elapsed
	})
	before.Delays = after.Delays
	return sameDelays && reflect.DeepEqual(before, after)
}

// overwritePage changes a file of one page in place, and reports whether it could. The kernel writes such a page to the disk about twice a
// minute, however often it changes. Each replaced file goes to the disk at once.
func overwritePage(path string, data []byte) bool {
	if len(data) > pageBytes {
		return false
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	if info, err := file.Stat(); err != nil || info.Size() != pageBytes {
		return false
	}
	_, err = file.Write(fillPage(data))
	return err == nil
}

// replaceFile replaces a file in one step.
func replaceFile(path string, data []byte) {
	if os.WriteFile(path+".next", fillPage(data), 0o600) == nil {
		_ = os.Rename(path+".next", path)
	}
}

// fillPage appends spaces, which JSON ignores, up to the size of a page.
func fillPage(data []byte) []byte {
	return append(data, bytes.Repeat([]byte(" "), max(0, pageBytes-len(data)))...)
}
