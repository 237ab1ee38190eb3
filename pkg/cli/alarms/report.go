package alarms

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/journal"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const reportLong = `Show the ISA-18.2 alarm statistics from the journal, with their per-operator targets, and the ten most frequent alarms.

A flood begins with more than 10 alarms in 10 minutes, and ends with fewer than 5. An alarm chatters if it is raised 3 times in a minute.
It is stale if it has now been active for more than 24 hours. Shelved alarms count too, but suppressed ones do not.`

const reportExample = `  # Show the statistics for the last week
  kubectl fieldplane alarm report --since 168h`

const (
	// shownSources is the number of alarms that a list of the report names.
	shownSources = 10
	// maxRepeats limits how many beginnings one journal record can stand for. The count comes from a Unit's runtime, and the report
	// stores a time for each beginning, so a wrong count must not use up the memory.
	maxRepeats = 1000
)

// reportCommand is one run of alarm report.
type reportCommand struct {
	connection.Environment
	frontend.Target

	unit          string
	allNamespaces bool
	output        terminal.Output
}

// report is the result for -o.
type report struct {
	Since  time.Time `json:"since"`
	Before time.Time `json:"before"`
	statistics
	Stale []string `json:"stale"`
	// Gaps counts the gaps of the journal. With gaps, the statistics may be too low.
	Gaps int `json:"gaps"`
}

func newReportCommand(env connection.Environment) *cobra.Command {
	c := &reportCommand{Environment: env}
	var since string
	cmd := &cobra.Command{
		Use:               "report [UNIT]",
		Short:             "Show alarm rates, floods, and the most frequent alarms",
		Long:              reportLong,
		Example:           reportExample,
		ValidArgsFunction: units.CompleteOneUnit(env, func(*v1alpha1.Unit) bool { return true }),
		Args:              units.OptionalUnit(&c.unit),
		RunE: func(cmd *cobra.Command, _ []string) error {
			now := env.Clock.Now()
			begin, err := journal.ParseTime("since", since, now)
			if err != nil {
				return err
			}
			if now.Sub(begin) < interval {
				return frontend.NewError(fmt.Sprintf("--since %s is less than 10 minutes ago", since), "Use a time such as 24h.")
			}
			if c.Target, err = env.ConnectIn(c.allNamespaces); err != nil {
				return err
			}
			return c.run(cmd.Context(), begin, now)
		},
	}
	cmd.Flags().StringVar(&since, "since", "24h", "Start time, as a relative duration or a local time")
	cmd.Flags().BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "Include all namespaces")
	c.output.AddFlag(cmd)
	connection.CompleteFlag(cmd, "since", "8h", "24h", "168h")
	return cmd
}

func (c *reportCommand) run(ctx context.Context, since, now time.Time) error {
	began, gaps, err := c.readBeginnings(ctx, since)
	if err != nil {
		return err
	}
	current, err := list(ctx, c.Target, c.unit)
	if err != nil {
		return err
	}
	// The journal can still have the alarms of a deleted Unit.
	if len(began) == 0 && len(current) == 0 {
		if err := checkUnit(ctx, c.Target, c.unit); err != nil {
			return err
		}
	}
	stale := []string{}
	for _, alarm := range current {
		if alarm.Active() && now.Sub(raisedAt(&alarm)) > staleAfter {
			stale = append(stale, c.qualified(alarm.Namespace, alarm.Name))
		}
	}
	if gaps > 0 {
		c.Warn("the statistics may be too low. Gaps in the journal: %d.", gaps)
	}
	found := statisticsOf(began, since, now)
	if c.output.Structured() {
		return c.output.Print(c.Out, report{Since: since.UTC(), Before: now.UTC(), statistics: found, Stale: stale, Gaps: gaps})
	}
	fmt.Fprintf(c.Out, "Alarms from %s to %s\n\n",
		since.In(now.Location()).Format(frontend.RecordTimeFormat), now.Format(frontend.RecordTimeFormat))
	c.printTables(found, stale)
	return nil
}

// readBeginnings returns the times at which alarms have begun, by source, and the number of gaps in the journal. It leaves out alarms
// that were suppressed as the consequence of another alarm.
func (c *reportCommand) readBeginnings(ctx context.Context, since time.Time) (map[string][]time.Time, int, error) {
	var beginnings []*v1alpha1.JournalRecord
	// Collect all records before counting, because the record that suppresses an alarm can follow the record of its beginning.
	suppressed := map[string]bool{}
	gaps := 0
	selectors := fields.Set{
		v1alpha1.RecordTypeField:  string(v1alpha1.RecordAlarm),
		v1alpha1.RecordUnitField:  c.unit,
		v1alpha1.RecordSinceField: journal.SelectorTime(since),
	}
	err := journal.Each(ctx, c.Target, selectors, func(record *v1alpha1.JournalRecord) {
		switch {
		case record.Type == v1alpha1.RecordGap:
			gaps++
		case record.Action == v1alpha1.ActionSuppressed:
			suppressed[record.CorrelationID] = true
		case frontend.AlarmRaised(record):
			beginnings = append(beginnings, new(*record))
		}
	})
	if err != nil {
		return nil, 0, err
	}
	began := map[string][]time.Time{}
	counted := map[string]bool{}
	for _, record := range beginnings {
		source := c.qualified(record.Namespace, sourceOf(record))
		// An alarm that affects several Units has a record for each.
		occurrence := source + " " + record.CorrelationID
		if !suppressed[record.CorrelationID] && !counted[occurrence] {
			counted[occurrence] = record.CorrelationID != ""
			// One record can stand for several beginnings of the same alarm.
			for range min(max(record.Count, 1), maxRepeats) {
				began[source] = append(began[source], record.OccurredAt.Time)
			}
		}
	}
	return began, gaps, nil
}

// sourceOf returns the same name for all records of an alarm, whichever Unit they belong to.
func sourceOf(record *v1alpha1.JournalRecord) string {
	if record.Object == nil {
		return strings.TrimSpace(record.Unit + " " + record.Subject)
	}
	return strings.TrimPrefix(record.Object.Kind+" ", "Unit ") + record.Object.Name + " " + record.Subject
}

func (c *reportCommand) qualified(namespace, name string) string {
	if c.allNamespaces {
		return namespace + "/" + name
	}
	return name
}

// printTables prints the table of the statistics, and that of the most frequent alarms.
func (c *reportCommand) printTables(f statistics, stale []string) {
	var chattering []string
	for _, source := range f.Sources {
		if source.Chatters {
			chattering = append(chattering, source.Name)
		}
	}
	table := &terminal.Table{Header: append(terminal.Columns("FIGURE", "VALUE", "TARGET"), terminal.SentenceColumn("ALARMS"))}
	add := func(name string, value any, target string, alarms ...string) {
		table.Add(terminal.Cells(name, fmt.Sprint(value), target, shortlist.Join(alarms, shownSources))...)
	}
	add("Alarms", f.Total, "")
	add("Average in 10 minutes", fmt.Sprintf("%.2f", f.Average), "about 1, at most 2")
	add("Most in 10 minutes", f.Peak, "at most 10")
	add("Floods", f.Floods, "")
	add("Time in floods", fmt.Sprintf("%.1f %%", 100*f.FloodShare), "below 1 %")
	add("Chattering", len(chattering), "0", chattering...)
	add("Stale", len(stale), "below 5", stale...)
	c.PrintTable(table, terminal.WithHeaders)
	if f.Total == 0 {
		return
	}
	frequent := &terminal.Table{Header: append(terminal.Columns("COUNT", "SHARE"), terminal.SentenceColumn("MOST FREQUENT ALARMS"))}
	for _, source := range f.Sources[:min(len(f.Sources), shownSources)] {
		share := fmt.Sprintf("%.0f %%", 100*float64(source.Count)/float64(f.Total))
		frequent.Add(terminal.Cells(fmt.Sprint(source.Count), share, source.Name)...)
	}
	fmt.Fprintln(c.Out)
	c.PrintTable(frequent, terminal.WithHeaders)
}
