// Package journal reads the journal, and shows its records as text.
package journal

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const long = `Show journal records, oldest first: commands, states, holds, alarms, writes, edits and more, each with user, reason and
result. The default is the last 8 hours. Tables use local time; other formats use UTC. -o json prints one record per line, and -o jsonpath
applies its template to each record. In a pipe, the table also has one line per record.

RECORDS MAY BE MISSING marks a gap in the journal. Gaps in the time range are shown regardless of filters.

With --run, show a run report, regardless of the run's age: its holds, alarms, result, key values, parameters, gaps and rules, and then its
records in chronological order. The table includes successful steps only with -o wide or --type Step.
With --batch, show the report of each run of a batch.

With -w, follow the journal until Ctrl-C. After a connection loss, the command resumes where it left off.

With --cursor-file, print only the records that the last invocation with this file did not print. The first invocation starts at --since,
or else with the oldest record. The command fails if the server has deleted records that it has not printed.`

const example = `  # Show the last shift
  kubectl fieldplane journal

  # Show the night shift for one Unit
  kubectl fieldplane journal mixing --since '2026-03-01 22:00' --before '2026-03-02 06:00'

  # Show edits and writes from the last week
  kubectl fieldplane journal --type Edit,Write --since 7d

  # Show a batch report
  kubectl fieldplane journal --batch B-1042

  # Copy all new records to a file
  kubectl fieldplane journal -A -w -o json --cursor-file journal.cursor >> journal.log`

// defaultTimeRange is how far back the command looks without --since: one work shift.
const defaultTimeRange = 8 * time.Hour

// command is one invocation of journal. It lists records, follows them, or prints a report. A report is about a production run of a Unit,
// or about all runs of a batch.
type command struct {
	connection.Environment
	frontend.Target

	unit, since, before, user          string
	runID, batchID                     string
	types                              []string
	after, cursorFile                  string
	output                             terminal.Output
	allNamespaces, watching, noHeaders bool
	spreadsheet                        bool

	// selectors are the field selectors that the server applies.
	selectors fields.Set
	// cursor has the number of the last record that was handled. Before the first read, cursor.set is true only if --after or an existing
	// cursor file continues an earlier invocation.
	cursor *cursor
	print  printer
	// printed counts the printed records.
	printed int
}

func recordTypes() []string {
	var names []string
	for _, recordType := range []v1alpha1.RecordType{
		v1alpha1.RecordCommand, v1alpha1.RecordState, v1alpha1.RecordHold, v1alpha1.RecordRun, v1alpha1.RecordWrite, v1alpha1.RecordEdit,
		v1alpha1.RecordInterlock, v1alpha1.RecordStep, v1alpha1.RecordStop,
		v1alpha1.RecordOverride, v1alpha1.RecordDevice, v1alpha1.RecordAlarm, v1alpha1.RecordApproval, v1alpha1.RecordCredential,
		v1alpha1.RecordMachine, v1alpha1.RecordBackup, v1alpha1.RecordExport, v1alpha1.RecordGap,
	} {
		names = append(names, string(recordType))
	}
	return names
}

// NewCommand returns the command journal.
func NewCommand(env connection.Environment) *cobra.Command {
	c := &command{Environment: env}
	cmd := &cobra.Command{
		Use:               "journal [UNIT]",
		Short:             "Show or follow the history of events and user actions",
		Long:              long,
		Example:           example,
		ValidArgsFunction: units.CompleteOneUnit(env, func(*v1alpha1.Unit) bool { return true }),
		Args:              units.OptionalUnit(&c.unit),
		RunE:              func(cmd *cobra.Command, _ []string) error { return c.start(cmd.Context()) },
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&c.since, "since", "", "Start time, as a relative duration or a local time, for example 24h or '2026-03-01 22:00'")
	flags.StringVar(&c.before, "before", "", "End time, as a relative duration or a local time")
	flags.StringVar(&c.runID, "run", "", "Show the report for this run ID")
	flags.StringVar(&c.batchID, "batch", "", "Show the run reports for this batch ID")
	flags.StringSliceVar(&c.types, "type", nil, "Filter by record type, for example Hold,Alarm")
	flags.StringVar(&c.user, "user", "", "Filter by user")
	flags.BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "Show all namespaces")
	flags.BoolVarP(&c.watching, "watch", "w", false, "Follow the journal until Ctrl-C")
	flags.StringVar(&c.after, "after", "", "Start after this record number instead of at --since")
	flags.StringVar(&c.cursorFile, "cursor-file", "", "Resume after the record number in this file, and keep the file up to date")
	c.output.AddFlag(cmd, "wide", "csv")
	flags.BoolVar(&c.spreadsheet, "spreadsheet", false,
		"Print CSV for a spreadsheet: a byte order mark before the header, and an apostrophe before texts such as 007")
	flags.BoolVar(&c.noHeaders, "no-headers", false, "Do not print headers")
	connection.CompleteFlag(cmd, "since", "1h", "8h", "24h")
	connection.CompleteFlag(cmd, "type", recordTypes()...)
	for _, flag := range []string{"before", "run", "batch", "user", "after"} {
		connection.CompleteFlag(cmd, flag)
	}
	return cmd
}

func (c *command) start(ctx context.Context) error {
	err := c.readFlags()
	if err != nil {
		return err
	}
	if c.Target, err = c.ConnectIn(c.allNamespaces); err != nil {
		return err
	}
	ctx, cancel := c.Interruptible(ctx)
	defer cancel()
	c.print = c.printer()
	switch {
	case c.runID != "":
		return c.reportRun(ctx, c.runID)
	case c.batchID != "":
		return c.reportBatch(ctx)
	case c.watching:
		return c.follow(ctx)
	}
	// Explain an empty result, unless the command continues an earlier one: it is normal that nothing has happened since then.
	resumed := c.cursor.set
	if err := c.list(ctx); err != nil {
		return err
	}
	if c.printed == 0 && !resumed {
		fmt.Fprintln(c.ErrOut, "No record matches. To see older records, use --since. To see other namespaces, use -n or -A.")
	}
	return nil
}

// list prints the selected records once. A table is in the order of its time column. Exports and cursors keep the order of the journal,
// which stores some records late.
func (c *command) list(ctx context.Context) error {
	if !c.output.IsTable() || c.usesCursor() {
		return explain(c.catchUp(ctx))
	}
	// If a later page fails, still print the records that were read.
	records, err := c.readSorted(ctx, c.selectors)
	return cmp.Or(c.printWanted(records), err)
}

// readFlags checks the flags, and sets the cursor and the selectors.
func (c *command) readFlags() (err error) {
	if c.spreadsheet {
		c.output.Format = cmp.Or(c.output.Format, "csv")
	}
	if err := c.checkFlagConflicts(); err != nil {
		return err
	}
	if err := c.normalizeTypes(); err != nil {
		return err
	}
	if c.cursor, err = openCursor(c.after, c.cursorFile); err != nil {
		return err
	}
	c.selectors = fields.Set{v1alpha1.RecordUnitField: c.unit, v1alpha1.RecordActorField: c.user}
	// The server can filter by only one type. With several types, read all records and let printWanted filter them.
	if len(c.types) == 1 {
		c.selectors[v1alpha1.RecordTypeField] = c.types[0]
	}
	return c.selectTimes()
}

func (c *command) checkFlagConflicts() error {
	if c.spreadsheet && c.output.Format != "csv" {
		return frontend.NewError("--spreadsheet prints CSV, and cannot be used with -o "+c.output.Format, "Remove one of them.")
	}
	openEnded := c.watching || c.cursorFile != ""
	if c.before != "" && openEnded {
		return frontend.NewError("--before cannot be used with -w or --cursor-file", "Remove one of them.")
	}
	reportWithCursor := c.usesCursor() && c.wantsReport()
	twoReports := c.runID != "" && c.batchID != ""
	if reportWithCursor || twoReports {
		return frontend.NewError("--run and --batch cannot be used together, or with -w, --after or --cursor-file", "Remove one of them.")
	}
	return nil
}

// normalizeTypes gives the values of --type the spelling of the API, such as Hold for hold. It refuses unknown types.
func (c *command) normalizeTypes() error {
	known := recordTypes()
	for i, name := range c.types {
		found := slices.IndexFunc(known, func(recordType string) bool { return strings.EqualFold(recordType, name) })
		if found < 0 {
			return frontend.NewError(fmt.Sprintf("--type %q is not a record type", name), "The types are: "+strings.Join(known, ", "))
		}
		c.types[i] = known[found]
	}
	return nil
}

// selectTimes adds the time range to the selectors. Without --since, its length is defaultTimeRange.
func (c *command) selectTimes() (err error) {
	now := c.Clock.Now()
	end := now
	if c.before != "" {
		if end, err = ParseTime("before", c.before, now); err != nil {
			return err
		}
		c.selectors[v1alpha1.RecordBeforeField] = SelectorTime(end)
	}
	begin := end.Add(-defaultTimeRange)
	if c.since != "" {
		if begin, err = ParseTime("since", c.since, now); err != nil {
			return err
		}
	}
	if c.before != "" && !begin.Before(end) {
		return frontend.NewError(fmt.Sprintf("--since %s is not earlier than --before %s", c.since, c.before), "Swap the two times.")
	}
	if c.needsStartTime() {
		c.selectors[v1alpha1.RecordSinceField] = SelectorTime(begin)
	}
	return nil
}

// needsStartTime reports whether to leave out the records before the start of the time range.
func (c *command) needsStartTime() bool {
	switch {
	case c.cursor.set:
		return false // Continue at the cursor. With a start time, the command would skip records after a long pause.
	case c.since != "":
		return true
	case c.wantsReport():
		return false // A report needs the whole run.
	default:
		return c.cursorFile == "" // A new cursor file begins with the oldest record.
	}
}

func (c *command) usesCursor() bool { return c.watching || c.cursorFile != "" || c.after != "" }

// wantsReport is true if the user asks for the report of a run or a batch.
func (c *command) wantsReport() bool { return c.runID != "" || c.batchID != "" }

// printWanted prints the records of the types in --type. It always prints records of the type Gap, because they warn that records of any
// type may be missing.
func (c *command) printWanted(records []v1alpha1.JournalRecord) error {
	records = slices.DeleteFunc(records, func(record v1alpha1.JournalRecord) bool {
		otherType := len(c.types) > 0 && !slices.Contains(c.types, string(record.Type))
		return otherType && record.Type != v1alpha1.RecordGap
	})
	if err := c.print(records); err != nil {
		return frontend.NewError("cannot write the records: "+err.Error(), "Check the program or the file that gets the output.")
	}
	c.printed += len(records)
	return nil
}
