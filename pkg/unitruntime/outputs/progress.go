package outputs

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
)

// progressPeriod is how often the progress of the conditions is saved.
const progressPeriod = time.Second

// loadProgress continues the progress of the previous process in this pod, if there is any.
func (o *Outputs) loadProgress() {
	if previous, ok := o.options.State.Progress().Load(); ok {
		o.options.Conditions.Continue(previous)
	}
}

// saveProgress keeps the file up to date until ctx ends. Errors only lose the progress.
func (o *Outputs) saveProgress(ctx context.Context) {
	file := o.options.State.Progress()
	for notify.Tick(ctx, o.options.Clock, progressPeriod, nil) {
		progress := o.options.Conditions.Progress()
		if !progress.Count.Timed {
			// Save the count of the last verdict, because the exact amount would change the file every second. The meter has the rest.
			progress.Count = o.mode().verdict.Count
		}
		file.Save(progress)
	}
}
