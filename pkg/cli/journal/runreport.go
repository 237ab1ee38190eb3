package journal

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/fields"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const findRuns = "Check the Unit and the namespace. List the runs with: kubectl fieldplane journal -A --type Run --since 168h"

// reportBatch prints the report of each run of a batch.
func (c *command) reportBatch(ctx context.Context) error {
	selectors := frontend.BatchSelectors(c.batchID)
	selectors[v1alpha1.RecordUnitField] = c.unit
	runs, err := c.readSorted(ctx, selectors)
	if err != nil {
		return err
	}
	runs = slices.DeleteFunc(runs, func(record v1alpha1.JournalRecord) bool { return record.Type == v1alpha1.RecordGap })
	if len(runs) == 0 {
		return frontend.NewError(fmt.Sprintf("the journal has no run of batch %q", c.batchID), findRuns)
	}
	for _, began := range runs {
		if err := c.reportRun(ctx, began.RunID); err != nil {
			return err
		}
	}
	return nil
}

// reportRun prints the head of a run above a table, and its selected records in the order in which they occurred.
func (c *command) reportRun(ctx context.Context, id string) error {
	selectors := fields.Set{v1alpha1.RecordUnitField: c.unit, v1alpha1.RecordRunField: id}
	records, err := c.readSorted(ctx, selectors)
	if err != nil {
		return err
	}
	report := frontend.NewRunReport(records)
	if report == nil {
		return frontend.NewError(fmt.Sprintf("the journal has no run %q; for a batch, use --batch", id), findRuns)
	}
	if !c.noHeaders && c.output.IsTable() {
		if err := c.printHead(report); err != nil {
			return err
		}
		// Use a new printer, so that the table of each run has its own header.
		c.print = c.printer()
	}
	// The head above needed all records of the run. Read again with --user, --since and --before, which apply only to the table.
	limitsTime := c.since != "" || c.before != ""
	if c.user != "" || limitsTime {
		maps.Copy(selectors, c.selectors)
		if records, err = c.readSorted(ctx, selectors); err != nil {
			return err
		}
	}
	return c.printRecordsOfRun(slices.DeleteFunc(records, report.Excludes))
}

// printRecordsOfRun leaves the successful steps out of the default table. Other formats are complete, because they serve as exports.
func (c *command) printRecordsOfRun(records []v1alpha1.JournalRecord) error {
	defaultTable := c.output.IsTable() && !c.output.Wide()
	if !defaultTable || len(c.types) > 0 {
		return c.printWanted(records)
	}
	shown := slices.DeleteFunc(records, frontend.IsDoneStep)
	if err := c.printWanted(shown); err != nil {
		return err
	}
	if len(shown) < len(records) {
		fmt.Fprintln(c.ErrOut, "To see the steps that have succeeded, add -o wide or --type Step.")
	}
	return nil
}

func (c *command) readSorted(ctx context.Context, selectors fields.Set) ([]v1alpha1.JournalRecord, error) {
	var pages [][]v1alpha1.JournalRecord
	err := readPages(ctx, c.Target, selectors, "", func(page *v1alpha1.JournalRecordList) error {
		pages = append(pages, page.Items)
		return nil
	})
	records := slices.Concat(pages...)
	frontend.SortRecords(records)
	return records, explain(err)
}

func (c *command) printHead(report *frontend.RunReport) error {
	table := terminal.NewDetails()
	table.MaxWidth = c.TableWidth(c.output.Wide(), false)
	for _, fact := range report.Facts(c.Clock.Now().Location()) {
		name := fact.Name + ":"
		for _, line := range fact.Lines {
			table.Add(terminal.Cells(name, line)...)
			name = ""
		}
	}
	// A nil line is an empty line. One follows the head, and one separates it from the previous report.
	lines := append(table.Lines(terminal.NoHeaders), nil)
	if c.printed > 0 {
		lines = slices.Insert(lines, 0, nil)
	}
	return c.PrintLines(lines)
}
