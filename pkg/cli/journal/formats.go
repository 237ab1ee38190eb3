package journal

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"io"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// printer writes the next records. It keeps none of them.
type printer func([]v1alpha1.JournalRecord) error

// printer returns the printer of the output format.
func (c *command) printer() printer {
	// The output of a cursor continues a file that has the headers.
	noHeaders := c.noHeaders || (c.cursor.set && c.cursor.file != "")
	switch c.output {
	case "csv":
		return csvPrinter(c.Out, noHeaders)
	case "json":
		return objectPrinter(c.Out, jsonLine)
	case "yaml":
		return objectPrinter(c.Out, yamlDocument)
	default:
		return c.tablePrinter(noHeaders)
	}
}

func (c *command) tablePrinter(noHeaders bool) printer {
	zone := c.Clock.Now().Location()
	wide := c.output == "wide"
	header := terminal.Columns("TIME")
	if c.everywhere {
		header = append(header, terminal.Column{Name: "NAMESPACE"})
	}
	header = append(header, terminal.Column{Name: "UNIT"}, terminal.Column{Name: "USER", MinWidth: 16, CutMiddle: true})
	timeFormat := TimeFormat
	if wide {
		header = append(header, terminal.Columns("NUMBER", "TYPE", "RUN")...)
		timeFormat += ".000 -0700"
	}
	var widths []int
	return func(records []v1alpha1.JournalRecord) error {
		if len(records) == 0 {
			return nil
		}
		table := terminal.TextTable{
			Table: terminal.Table{Header: header, MinWidths: widths, MaxWidth: c.Display().TextWidthLimit(c.output)}, TextHeader: "WHAT",
		}
		for i := range records {
			record := &records[i]
			cells := []string{record.OccurredAt.In(zone).Format(timeFormat)}
			if c.everywhere {
				cells = append(cells, record.Namespace)
			}
			cells = append(cells, record.Unit, record.Actor)
			if wide {
				cells = append(cells, record.Name, string(record.Type), record.RunID)
			}
			table.Add(terminal.Span{Text: Sentence(record, zone), Tone: Tone(record)}, terminal.Cells(cells...)...)
		}
		lines := table.Lines(noHeaders || widths != nil)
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
		{"changes", Changes(record)},
		{"priority", string(record.Priority)},
		{"until", utc(record.Until)},
		{"correlationID", record.CorrelationID},
	}
}

func utc(at *metav1.MicroTime) string {
	if at.IsZero() {
		return ""
	}
	return at.In(time.UTC).Format(metav1.RFC3339Micro)
}

func csvPrinter(out io.Writer, noHeaders bool) printer {
	return func(records []v1alpha1.JournalRecord) error {
		var rows [][]string
		add := func(record *v1alpha1.JournalRecord, cell func(csvColumn) string) {
			var row []string
			for _, column := range csvColumns(record) {
				row = append(row, terminal.EscapeCell(cell(column)))
			}
			rows = append(rows, row)
		}
		if !noHeaders {
			add(&v1alpha1.JournalRecord{}, func(column csvColumn) string { return column.name })
			noHeaders = true
		}
		for i := range records {
			add(&records[i], func(column csvColumn) string { return column.value })
		}
		return csv.NewWriter(out).WriteAll(rows)
	}
}

// objectPrinter prints each record by itself. A list would need all of them in memory.
func objectPrinter(out io.Writer, encode func(*v1alpha1.JournalRecord, *bytes.Buffer) error) printer {
	return func(records []v1alpha1.JournalRecord) error {
		var text bytes.Buffer
		for i := range records {
			records[i].SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind("JournalRecord"))
			if err := encode(&records[i], &text); err != nil {
				return err
			}
		}
		_, err := text.WriteTo(out)
		return err
	}
}

// jsonLine writes a record as one line, as collectors of logs expect.
func jsonLine(record *v1alpha1.JournalRecord, text *bytes.Buffer) error {
	var indented bytes.Buffer
	if err := (terminal.JSONPrinter{}).PrintObj(record, &indented); err != nil {
		return err
	}
	if err := json.Compact(text, indented.Bytes()); err != nil {
		return err
	}
	return text.WriteByte('\n')
}

// yamlDocument begins each record with a separator, so that the output of several runs can be appended.
func yamlDocument(record *v1alpha1.JournalRecord, text *bytes.Buffer) error {
	text.WriteString("---\n")
	return (&printers.YAMLPrinter{}).PrintObj(record, text)
}
