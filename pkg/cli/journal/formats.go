package journal

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// printer writes the next records. It keeps none of them.
type printer func([]v1alpha1.JournalRecord) error

// printer returns the printer of the output format.
func (c *command) printer() printer {
	// Leave out the headers if a cursor file exists, because the output is then appended to that of an earlier run.
	continuesFile := c.cursor.set && c.cursor.file != ""
	noHeaders := c.noHeaders || continuesFile
	switch {
	case c.output.Format == "csv":
		return csvPrinter(terminal.Verbatim(c.Out), noHeaders, c.spreadsheet)
	case c.output.Structured():
		return c.printObjects
	default:
		return c.tablePrinter(noHeaders)
	}
}

func (c *command) tablePrinter(noHeaders bool) printer {
	zone := c.Clock.Now().Location()
	wide := c.output.Wide()
	header := terminal.Columns("TIME")
	if c.allNamespaces {
		header = append(header, terminal.Column{Name: "NAMESPACE"})
	}
	header = slices.Concat(header, terminal.Columns("UNIT", "USER"), terminal.WideColumns("NUMBER", "TYPE", "RUN"))
	header = append(header, terminal.SentenceColumn("WHAT"))
	timeFormat := frontend.RecordTimeFormat
	if wide {
		timeFormat += ".000 -0700"
	}
	// widths has the column widths of the previous call, so that later lines align with them. It is nil until the header is printed.
	var widths []int
	return func(records []v1alpha1.JournalRecord) error {
		if len(records) == 0 {
			return nil
		}
		table := terminal.Table{Header: header, Wide: wide, MinWidths: widths, MaxWidth: c.TableWidth(wide, true)}
		for i := range records {
			record := &records[i]
			cells := []string{record.OccurredAt.In(zone).Format(timeFormat)}
			if c.allNamespaces {
				cells = append(cells, record.Namespace)
			}
			cells = append(cells, record.Unit, record.Actor, record.Name, string(record.Type), record.RunID)
			text := frontend.DescribeRecord(record, zone)
			hasValues := frontend.ListsValues(record) && len(record.Changes) > 0
			if wide && hasValues {
				text += ": " + frontend.RecordChanges(record)
			}
			table.Add(append(terminal.Cells(cells...), terminal.Span{Text: text, Severity: Severity(record)})...)
		}
		continuesTable := widths != nil
		lines := table.Lines(noHeaders || continuesTable)
		widths = table.Widths()
		return c.PrintLines(lines)
	}
}

// csvColumn is a column of -o csv with the value of one record.
type csvColumn struct{ name, value string }

func csvColumns(record *v1alpha1.JournalRecord) []csvColumn {
	object := ptr.Deref(record.Object, v1alpha1.RecordObject{})
	return []csvColumn{
		{"number", record.Name},
		{"occurredAt", utc(&record.OccurredAt)},
		{"recordedAt", utc(&record.RecordedAt)},
		{"namespace", record.Namespace},
		{"unit", record.Unit},
		{"runID", record.RunID},
		{"type", string(record.Type)},
		{"action", record.Action},
		{"kind", object.Kind},
		{"name", object.Name},
		{"subject", record.Subject},
		{"actor", record.Actor},
		{"reason", record.Reason},
		{"override", strconv.FormatBool(record.Override)},
		{"outcome", record.Outcome},
		{"message", record.Message},
		{"changes", frontend.RecordChanges(record)},
		{"priority", string(record.Priority)},
		{"until", utc(record.Until)},
		{"correlationID", record.CorrelationID},
		{"count", strconv.Itoa(int(max(record.Count, 1)))},
	}
}

func utc(at *metav1.MicroTime) string {
	if at.IsZero() {
		return ""
	}
	return at.In(time.UTC).Format(metav1.RFC3339Micro)
}

func csvPrinter(out io.Writer, noHeaders, spreadsheet bool) printer {
	needsHeader := !noHeaders
	return func(records []v1alpha1.JournalRecord) error {
		var rows [][]string
		if needsHeader {
			rows = append(rows, csvHeader(spreadsheet))
			needsHeader = false
		}
		for i := range records {
			rows = append(rows, csvRow(&records[i], spreadsheet))
		}
		_, err := out.Write(terminal.CSV(rows))
		return err
	}
}

func csvHeader(spreadsheet bool) []string {
	row := xslices.Map(csvColumns(&v1alpha1.JournalRecord{}), func(column csvColumn) string { return column.name })
	if spreadsheet {
		row[0] = "\uFEFF" + row[0] // Without the byte order mark, Excel does not read UTF-8.
	}
	return row
}

func csvRow(record *v1alpha1.JournalRecord, spreadsheet bool) []string {
	var row []string
	for _, column := range csvColumns(record) {
		escape := terminal.EscapeCell
		if spreadsheet && convertedCell.MatchString(column.value) && !keptCell.MatchString(column.value) {
			escape = terminal.LiteralCell
		}
		row = append(row, escape(column.value))
	}
	return row
}

var (
	// convertedCell matches texts that a spreadsheet reads as a number, a date or a time, such as 007, 1.10, 12E3, 3-4 or MAR-27.
	convertedCell = regexp.MustCompile(`(?i)^` + cellFiller + `*\d(\d|e[-+]?\d|[ap]m|` + cellFiller + `)*$`)
	// keptCell matches whole numbers that a spreadsheet shows and saves unchanged.
	keptCell = regexp.MustCompile(`^(0|[1-9]\d{0,10})$`)
)

// cellFiller matches what can be around the digits of a number or a date.
const cellFiller = `([-+.,:/%() \p{Sc}]|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|` +
	`nov(ember)?|dec(ember)?)`

// printObjects prints each record by itself. A list would need all of them in memory.
func (c *command) printObjects(records []v1alpha1.JournalRecord) error {
	var text bytes.Buffer
	for i := range records {
		if err := c.output.PrintEntry(&text, &records[i]); err != nil {
			return err
		}
	}
	_, err := text.WriteTo(terminal.Verbatim(c.Out))
	return err
}

// Severity returns how urgent a record is.
func Severity(record *v1alpha1.JournalRecord) terminal.Severity {
	alarmRaised := frontend.AlarmRaised(record)
	// An outcome other than Done is a failure, except for runs and alarms. They use the field for other things, such as Suppressed.
	canFail := record.Type != v1alpha1.RecordRun && record.Type != v1alpha1.RecordAlarm
	notDone := record.Outcome != "" && record.Outcome != string(v1alpha1.CommandDone)
	failed := canFail && notDone
	overrideBegan := record.Type == v1alpha1.RecordOverride && record.Action == v1alpha1.ActionBegan
	switch {
	case record.Type == v1alpha1.RecordGap, record.Type == v1alpha1.RecordHold:
		return terminal.Alarm
	case alarmRaised && record.Priority == v1alpha1.AlarmHigh:
		return terminal.Alarm
	case alarmRaised || record.Action == v1alpha1.ActionTripped:
		return terminal.Warning
	case failed:
		return terminal.Warning
	case overrideBegan || record.Override:
		return terminal.Warning
	default:
		return terminal.Plain
	}
}
