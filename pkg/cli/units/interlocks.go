package units

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// describeInterlock returns a text such as "tripped 5m ago: tank/level was 93 %, above 90", without the bypass. If another line has
// explained the trip, it returns only "tripped 5m ago".
func describeInterlock(i frontend.Interlock, explained bool, now time.Time) string {
	if i.Trip != nil {
		text := i.State
		switch at := i.Trip.TrippedAt; {
		case at == nil:
		case i.State == frontend.InterlockBadQuality:
			// Bad quality is a lasting state, so write "for 5m" instead of "5m ago".
			text += " for " + terminal.Age(now, *at)
		default:
			text += " " + terminal.Age(now, *at) + " ago"
		}
		if explained {
			return text
		}
		return text + ": " + i.Trip.Message
	}
	text := i.State + "; trips if " + i.Describe()
	switch {
	case i.Manual == v1alpha1.ManualIgnore:
		text += ", only in automatic runs"
	case i.Armed == v1alpha1.ArmedRunning:
		text += ", only while the Unit runs"
	}
	return text
}
