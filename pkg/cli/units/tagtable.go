package units

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

func valueColumns() []terminal.Column {
	return []terminal.Column{{Name: "TAG"}, {Name: "VALUE", AlignRight: true, MinWidth: 16}}
}

// tagGrid returns the table of tags. Without a live stream, it marks quality and status as old.
func (c *tagsCommand) tagGrid(tags []v1alpha1.TagValue, now time.Time, live bool) *terminal.Table {
	table := &terminal.Table{Wide: c.output.Wide(), Header: valueColumns()}
	table.Header = append(table.Header, terminal.Columns("ENG UNIT", "QUALITY", "REASON", "AGE")...)
	if len(c.roles) > 0 {
		table.Header = append(table.Header, terminal.Column{Name: "ROLE"})
	}
	table.Header = append(table.Header, terminal.WideColumns("ACCESS", "IOMODULE", "ADDRESS", "MESSAGE", "DESCRIPTION")...)
	for i := range tags {
		tag := &tags[i]
		quality := terminal.Quality(string(tag.Quality))
		status := terminal.Span{Text: reasonOf(tag)}
		if !live {
			quality = terminal.Span{Text: "was " + quality.Text, Severity: terminal.Dim}
			status = terminal.Span{Text: "was " + status.Text, Severity: terminal.Dim}
		}
		row := []terminal.Span{
			{Text: tag.Tag},
			{Text: table.Value(tag.Value, tag.Text)},
			{Text: tag.EngineeringUnit},
			quality,
			status,
			{Text: tagAge(tag, now)},
		}
		if len(c.roles) > 0 {
			row = append(row, terminal.Span{Text: string(c.roles[tag.Tag])})
		}
		row = append(row, terminal.Cells(string(tag.Access), tag.IOModule, tag.Address, tag.Message, c.description(tag.Tag))...)
		table.Add(row...)
	}
	return table
}

// reasonOf returns the status of a tag, with a note if its value is implausible.
func reasonOf(tag *v1alpha1.TagValue) string {
	if tag.Implausible {
		return tag.Status + ", implausible"
	}
	return tag.Status
}

// tagAge returns the age of a value. If the device's clock is ahead, it returns a text such as "in 5s".
func tagAge(tag *v1alpha1.TagValue, now time.Time) string {
	if tag.SourceTimestamp == nil || tag.SourceTimestamp.IsZero() {
		return ""
	}
	switch since := now.Sub(tag.SourceTimestamp.Time); {
	case since < -time.Second:
		return "in " + terminal.Age(tag.SourceTimestamp.Time, metav1.NewTime(now))
	case since < 0:
		return "0s"
	default:
		return terminal.Age(now, metav1.NewTime(tag.SourceTimestamp.Time))
	}
}
