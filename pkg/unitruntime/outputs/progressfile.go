package outputs

import (
	"context"
	"encoding/json"
	"os"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
)

// progressPeriod is how often the progress of the conditions is saved.
const progressPeriod = time.Second

// savedProgress lets the progress survive a restart of the program while the server is away. The file changes too often to be synced.
// The progress consists of the running delays, the tripped interlocks and the counted amount of the batch.
type savedProgress struct {
	At time.Time `json:"at"`
	runtimeapi.Progress
}

func (f *StateFile) progressPath() string { return f.path + ".progress" }

// loadProgress continues the progress of the previous program in this pod, if there is any.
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
			// While a delay runs, save even unchanged progress, because the next program continues the delay from the time in the file.
			data, _ := json.Marshal(savedProgress{At: o.options.Clock.Now(), Progress: progress})
			if os.WriteFile(path+".next", data, 0o600) == nil {
				_ = os.Rename(path+".next", path)
			}
			fileMayExist = true
		}
		last = progress
	}
}
