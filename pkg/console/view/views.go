// Package view has the pages of the console, as pure functions of a snapshot, of tag values and of journal records.
// Its exported types are messages to the page, except those in views.go and annunciator.go.
package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

const (
	// MaxRecords is the highest number of records on a page.
	MaxRecords = 2000
	// TimelineLength is the time that the timeline of a Unit shows.
	TimelineLength = 8 * time.Hour
)

// Tags returns the last known values of the given tags of a Unit, or of all tags if none is given. live is true if they are current.
// problem is the reason if the server refuses to send them.
type Tags func(only ...physical.TagReference) (tags map[physical.TagReference]physical.TagValue, live bool, problem string)

// Records are the newest records of a filter, newest first. Nothing changes the items.
type Records struct {
	Items []physical.JournalRecord
	// Read is false until the journal has responded once. Older is true if it has more records.
	Read, Older bool
	// Problem is the reason if the items may be out of date.
	Problem string
}

// Row is a row of a view. Its key never changes.
type Row struct {
	Key   string
	Value any
}

// View is what the page shows of a site.
type View struct {
	Head any
	Rows []Row
}

func viewOf[T any](head any, rows []T, key func(T) string) View {
	v := View{Head: head, Rows: make([]Row, len(rows))}
	for i := range rows {
		v.Rows[i] = Row{key(rows[i]), rows[i]}
	}
	return v
}

// Plant returns all Units, sorted by name: operators learn where each one is. tags has the Units that are on the screen.
func Plant(s *snapshot.Site, tags map[string]Tags, valuesProblem string, now time.Time) View {
	a := sortedAlarms(s)
	head := plantHeadOf(s, a, now)
	head.ValuesProblem = valuesProblem
	return viewOf(head, plantRows(s, a, tags, now), func(row UnitRow) string { return row.Name })
}

func plantRows(s *snapshot.Site, a *alarms, tags map[string]Tags, now time.Time) []UnitRow {
	rows := make([]UnitRow, 0, len(s.Units))
	for _, name := range slices.Sorted(maps.Keys(s.Units)) {
		row := rowOf(s, a, s.Units[name], now)
		row.addSafeState(s.Units[name])
		row.addValues(s, a, tags[name], now)
		rows = append(rows, row)
	}
	return rows
}

// Unit returns the page of one Unit. Its rows are the tags, and its head has everything else.
func Unit(s *snapshot.Site, name string, readTags Tags, recent, states, writes Records, now time.Time) View {
	a := sortedAlarms(s)
	head := unitHeadOf(s, a, name, now)
	// Continue with an empty Unit if it does not exist. head.Missing reports that to the page.
	unit := cmp.Or(s.Units[name], &physical.Unit{})
	head.History = historyOf(unit, recent, states, writes, now)
	declared := s.Declarations(name)
	// A Unit with more than MaxTagRows tags shows only an excerpt. For other Units, excerpt is nil, which selects all tags.
	excerpt := s.Excerpt(unit, snapshot.MaxTagRows)
	tags, live, problem := readTags(excerpt...)
	head.TagsCurrent = live
	head.TagsProblem = problem
	if excerpt != nil && head.TagsProblem == "" {
		head.TagsProblem = fmt.Sprintf("This page shows and searches only %d of %d tags. To see all: kubectl fieldplane -n %s tags %s",
			len(tags), len(declared), s.Namespace, unit.Name)
	}
	for _, tag := range keyValuesOf(unit, tags, declared) {
		head.KeyValues = append(head.KeyValues, tag.Name)
	}
	rows := annotate(s, a, unit, tags, tagRows(tags, declared), now)
	if live {
		head.OnInIdle = describeOnInIdle(s, unit, tags, now)
	}
	head.LostDevices = lostDevicesOf(rows)
	return viewOf(head, rows, func(tag TagValue) string { return tag.Name })
}

// Alarms returns the page of alarms.
func Alarms(s *snapshot.Site, now time.Time) View {
	return viewOf(AlarmsHead{Suppressed: suppressed(s, now)}, sortedAlarms(s).list, func(alarm *Alarm) string { return alarm.Name })
}

// Journal returns the page of the journal. runs has the records for the report of each selected run.
func Journal(listed Records, runs []Records, filter Filter, zone *time.Location) View {
	head, entries := journalOf(listed, runs, filter, zone)
	return viewOf(head, entries, func(entry Entry) string { return entry.Number })
}

// Machines returns the page of machines.
func Machines(s *snapshot.Site) View {
	head := MachinesHead{Clusters: clusterRows(s), Sweeps: sweepsOf(s), Unknown: absence(s, snapshot.ResourceMachines, "machines", "")}
	return viewOf(head, machineRows(s), func(row MachineRow) string { return row.Name })
}

// Devices returns the page of devices.
func Devices(s *snapshot.Site, now time.Time) View {
	return viewOf(devicesHeadOf(s), deviceRows(s, now), func(row DeviceRow) string { return row.Name })
}

// milliseconds returns a time for the page, or 0.
func milliseconds(at *metav1.Time) int64 {
	if at == nil || at.IsZero() {
		return 0
	}
	return at.UnixMilli()
}
