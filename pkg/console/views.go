package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Page names a view.
type Page string

// The views of the console.
const (
	PagePlant    Page = "plant"
	PageUnit     Page = "unit"
	PageAlarms   Page = "alarms"
	PageJournal  Page = "journal"
	PageMachines Page = "machines"
	PageDevices  Page = "devices"
)

// view returns what the page shows now.
func (s *session) view(current *snapshot, a *alarms, now time.Time) view {
	switch s.place.View {
	case PageUnit:
		return s.unitView(current, a, now)
	case PageAlarms:
		return viewOf(AlarmsHead{Suppressed: suppressed(current, now)}, a.list, func(alarm *Alarm) string { return alarm.Name })
	case PageJournal:
		filter := ptr.Deref(s.place.Filter, Filter{})
		head, entries := journalOf(s.journal.listed.records(), s.journal.reportRecords(), filter, now.Location())
		return viewOf(head, entries, func(entry Entry) string { return entry.Number })
	case PageMachines:
		head := MachinesHead{Clusters: clusterRows(current), Sweeps: sweepsOf(current)}
		return viewOf(head, machineRows(current), func(row MachineRow) string { return row.Name })
	case PageDevices:
		return viewOf(scanRows(current), deviceRows(current, now), func(row DeviceRow) string { return row.Name })
	default:
		head := plantHeadOf(current, a, now)
		head.ValuesProblem = s.valuesProblem()
		return viewOf(head, s.plantRows(current, a, now), func(row UnitRow) string { return row.Name })
	}
}

// unitView returns the page of one Unit. Its rows are the tags, and its head has everything else.
func (s *session) unitView(current *snapshot, a *alarms, now time.Time) view {
	head := unitHeadOf(current, a, s.place.Item, now)
	stream := s.streams[s.place.Site+"/"+s.place.Item]
	// Continue with an empty Unit if it does not exist. head.Missing reports that to the page.
	unit := cmp.Or(current.units[s.place.Item], &physical.Unit{})
	head.History = historyOf(unit, s.journal.listed.records(), s.journal.states.records(), s.journal.writes.records(), now)
	declared := current.declarations(s.place.Item)
	// A Unit with more than maxTagRows tags shows only an excerpt. For other Units, excerpt is nil, which selects all tags.
	excerpt := current.excerpt(unit, maxTagRows)
	tags, live, problem := stream.tags(excerpt...)
	head.TagsCurrent = live
	head.TagsProblem = problem
	if excerpt != nil && head.TagsProblem == "" {
		head.TagsProblem = fmt.Sprintf("This page shows and searches only %d of %d tags. To see all: kubectl fieldplane -n %s tags %s",
			len(tags), len(declared), s.place.Site, unit.Name)
	}
	for _, tag := range keyValuesOf(unit, tags, declared) {
		head.KeyValues = append(head.KeyValues, tag.Name)
	}
	rows := current.annotate(a, unit, tags, tagRows(tags, declared), now)
	head.LostDevices = lostDevicesOf(rows)
	return viewOf(head, rows, func(tag TagValue) string { return tag.Name })
}

// plantRows returns all Units, sorted by name: operators learn where each one is.
func (s *session) plantRows(current *snapshot, a *alarms, now time.Time) []UnitRow {
	rows := make([]UnitRow, 0, len(current.units))
	for _, name := range slices.Sorted(maps.Keys(current.units)) {
		row := rowOf(current, a, current.units[name], now)
		row.addSafeState(current.units[name])
		row.addValues(current, a, s.streams[s.place.Site+"/"+name], now)
		rows = append(rows, row)
	}
	return rows
}
