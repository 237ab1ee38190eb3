package conditions

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Outlook returns the conditions that would refuse the next command, by the last readings. Operators get their advice from it.
// It is empty during an automatic run.
func (m *Monitor) Outlook() runtimeapi.Outlook {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isa88.Holdable(m.run.State) && m.run.Manual == nil {
		return runtimeapi.Outlook{}
	}
	outlook := runtimeapi.Outlook{BadQualityTags: m.tagsWithoutValue(readingFailed), AlreadyComplete: m.startProblem() != ""}
	for _, i := range m.interlocks {
		switch {
		case i.unusable():
			// BadQualityTags already has its tags.
		case i.isTrue():
			outlook.TrueInterlocks = append(outlook.TrueInterlocks, i.name)
		case !i.isFalse():
			outlook.UnreadInterlocks = append(outlook.UnreadInterlocks, i.name)
		}
	}
	for _, w := range m.safeWhen {
		if w.isFalse() && !w.unusable() {
			outlook.UnsafeTags = append(outlook.UnsafeTags, w.condition.Tag)
		}
	}
	return outlook
}

// readingFailed reports whether the last reading of a tag has failed. A value that is only old does not refuse a command.
func readingFailed(status driver.StatusCode) bool {
	return status.Bad() && status != driver.StatusBadWaitingForInitialData
}

// tagsWithoutValue returns the tags of conditions and steps whose status is rejected, or whose last reading was unusable or is doubted.
func (m *Monitor) tagsWithoutValue(rejected func(driver.StatusCode) bool) []string {
	bad := sets.New[string]()
	for _, r := range m.set.Config.References {
		if r.Condition == nil {
			continue
		}
		if rejected(m.store.Current(r.Tag).Status) || m.lacksPlausibleValue(r.Tag) {
			bad.Insert(r.Tag.Path())
		}
	}
	watches := slices.Clone(m.safeWhen)
	for _, i := range m.holdConditions() {
		watches = append(watches, &i.watch)
	}
	for _, w := range watches {
		for _, in := range w.inputs {
			if in.unusable || w.doubts(in) {
				bad.Insert(in.key.Path())
			}
		}
	}
	return slices.Sorted(maps.Keys(bad))
}
