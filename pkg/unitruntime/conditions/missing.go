package conditions

import (
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// followMissingValues returns the tags of conditions and steps that have no good value, and notes since when. It applies in each state of
// the Unit, and trips nothing.
func (m *Monitor) followMissingValues(now time.Time) (missing runtimeapi.MissingValues) {
	tags := m.tagsWithoutValue(lacksGoodValue)
	maps.DeleteFunc(m.missingSince, func(tag string, _ time.Time) bool { return !slices.Contains(tags, tag) })
	for _, tag := range tags {
		if m.missingSince[tag].IsZero() {
			m.missingSince[tag] = now
		}
		if now.Sub(m.missingSince[tag]) < m.toleratedGap(tag) {
			missing.Awaited = append(missing.Awaited, tag)
		} else {
			missing.Overdue = append(missing.Overdue, tag)
		}
	}
	return missing
}

// lacksGoodValue reports whether a status is not Good. It ignores the old values of a slow line, with which a Unit can run.
func lacksGoodValue(status driver.StatusCode) bool {
	return !status.Good() && status != driver.StatusUncertainLastUsableValue
}

// toleratedGap returns how long a tag may lack its value: the fault time of its device, and the time for the next reading after that.
func (m *Monitor) toleratedGap(tag string) time.Duration {
	t, d := m.source(runtimeapi.ParseTagKey(tag))
	if d == nil {
		return 0
	}
	return d.Tolerance().FaultTime + t.Period + d.CallTime(0)
}
