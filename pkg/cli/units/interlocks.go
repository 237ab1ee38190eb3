package units

import (
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// describeInterlock returns a text such as "tripped 5m ago: tank/level is 93 %, above 90", without the bypass.
func describeInterlock(i client.Interlock, now time.Time) string {
	if i.Trip != nil {
		text := i.State
		if i.Trip.TrippedAt != nil {
			text += " " + terminal.Age(now, *i.Trip.TrippedAt) + " ago"
		}
		text += ": " + i.Trip.Message
		if i.Urgent() && len(i.Allows) > 0 {
			text += "; a manual run can switch on " + strings.Join(i.Allows, ", ")
		}
		return text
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
