package statefile

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// pageBytes is the size of a write that the end of the process cannot interrupt.
const pageBytes = 4096

// savedProgress lets the progress survive a restart of the process while the server is unavailable. The file changes too often to be
// synced. The progress consists of the running delays, the tripped interlocks and the counted amount of the batch.
type savedProgress struct {
	At time.Time `json:"at"`
	runtimeapi.Progress
}

// ProgressFile stores the progress of the conditions. Only one goroutine may use it.
type ProgressFile struct {
	path     string
	clock    clock.Clock
	last     runtimeapi.Progress
	mayExist bool
}

// Progress returns the progress file beside the state file.
func (f *File) Progress() *ProgressFile {
	return &ProgressFile{path: f.path + ".progress", clock: f.clock, mayExist: true}
}

// Load returns the saved progress with its age. It returns false if the file is missing, invalid or from the future.
func (f *ProgressFile) Load() (runtimeapi.PreviousProgress, bool) {
	var saved savedProgress
	data, err := os.ReadFile(f.path)
	if err != nil || json.Unmarshal(data, &saved) != nil {
		return runtimeapi.PreviousProgress{}, false
	}
	age := f.clock.Since(saved.At)
	return runtimeapi.PreviousProgress{Age: age, Progress: saved.Progress}, age >= 0
}

// Save updates the file, or removes it if there is no progress. It ignores errors.
func (f *ProgressFile) Save(progress runtimeapi.Progress) {
	switch empty := len(progress.Delays)+len(progress.Tripped) == 0 && progress.Count.Phase == ""; {
	case empty && f.mayExist:
		_ = os.Remove(f.path)
		f.mayExist = false
	case empty:
	case len(progress.Delays) > 0, !reflect.DeepEqual(progress, f.last):
		// While a delay runs, save even unchanged progress, because the next process continues the delay from the time in the file.
		data, _ := json.Marshal(savedProgress{At: f.clock.Now(), Progress: progress})
		if !onlyTimePassed(f.last, progress) || !overwritePage(f.path, data) {
			_ = atomicfile.WriteBytes(f.path, fillPage(data), atomicfile.Options{})
		}
		f.mayExist = true
	}
	f.last = progress
}

// onlyTimePassed reports whether the progress is the same, except for delays and the time of a run that have advanced.
func onlyTimePassed(before, after runtimeapi.Progress) bool {
	sameDelays := slices.EqualFunc(before.Delays, after.Delays, func(earlier, later runtimeapi.Delay) bool {
		sameCondition := earlier.Name == later.Name && earlier.Condition == later.Condition
		return sameCondition && earlier.Elapsed <= later.Elapsed
	})
	before.Delays = after.Delays
	if before.Count.Timed {
		before.Count.Amount = max(before.Count.Amount, after.Count.Amount)
	}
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

// fillPage appends spaces, which JSON ignores, up to the size of a page.
func fillPage(data []byte) []byte {
	return append(data, bytes.Repeat([]byte(" "), max(0, pageBytes-len(data)))...)
}
