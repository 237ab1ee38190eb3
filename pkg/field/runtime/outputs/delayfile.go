package outputs

import (
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// delayPeriod is how often the delays of conditions are saved.
const delayPeriod = time.Second

// savedDelays lets delays survive a restart of the program while the server is away. The file is not synced: it changes all the time.
type savedDelays struct {
	At     time.Time          `json:"at"`
	Delays []runtimeapi.Delay `json:"delays"`
}

func (f *StateFile) delayPath() string { return f.path + ".delays" }

// loadDelays continues the delays of the previous program in this pod, if there are any.
func (o *Outputs) loadDelays() {
	var saved savedDelays
	data, err := os.ReadFile(o.options.State.delayPath())
	if err != nil || json.Unmarshal(data, &saved) != nil {
		return
	}
	if age := o.options.Clock.Since(saved.At); age >= 0 {
		o.options.Conditions.Continue(runtimeapi.PreviousDelays{Age: age, Delays: saved.Delays})
	}
}

// saveDelays keeps the file up to date until ctx ends. Errors only lose the delays.
func (o *Outputs) saveDelays(ctx context.Context) {
	path := o.options.State.delayPath()
	exists := true
	for notify.Wait(ctx, o.options.Clock, delayPeriod, nil) {
		saved := savedDelays{At: o.options.Clock.Now(), Delays: o.options.Conditions.Delays()}
		if len(saved.Delays) == 0 {
			if exists {
				_ = os.Remove(path)
			}
			exists = false
			continue
		}
		exists = true
		data, _ := json.Marshal(saved)
		if os.WriteFile(path+".next", data, 0o600) == nil {
			_ = os.Rename(path+".next", path)
		}
	}
}
