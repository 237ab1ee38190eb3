package units

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

const (
	// minSparkline is the width of a sparkline in a narrow terminal.
	minSparkline = 10
	// levels are the characters of a sparkline, from the lowest value of a tag to its highest. noLevel is a time without a usable value.
	levels     = "▁▂▃▄▅▆▇█"
	levelCount = 8
	noLevel    = '·'
)

// trendPrinter shows the values of tags in the time before end.
type trendPrinter struct {
	since time.Duration
	end   time.Time
}

func newTrendPrinter(tags []v1alpha1.TagValue, since time.Duration, now time.Time) trendPrinter {
	p := trendPrinter{since, now}
	// Move the end to the newest interval if that is later, because the clock of this computer may be behind.
	for i := range tags {
		if trend := tags[i].Trend; len(trend) > 0 && trend[len(trend)-1].StartedAt.After(p.end) {
			p.end = trend[len(trend)-1].StartedAt.Time
		}
	}
	return p
}

// table returns the table of trends. The sparklines take the rest of the width; 0 is no limit.
func (p trendPrinter) table(tags []v1alpha1.TagValue, width int) *terminal.Table {
	const (
		minColumn   = 2
		maxColumn   = 3
		trendColumn = 5
		columnGap   = 3
	)
	table := &terminal.Table{Header: []terminal.Column{
		{Name: "TAG"},
		{Name: "NOW", AlignRight: true, MinWidth: 16},
		{Name: "MIN", AlignRight: true},
		{Name: "MAX", AlignRight: true},
		{Name: "ENG UNIT"},
		{Name: "TREND"},
	}}
	for i := range tags {
		tag := &tags[i]
		low, high := rangeOf(tag.Trend)
		row := []terminal.Span{{Text: tag.Tag}, currentValue(tag), {}, {}, {Text: tag.EngineeringUnit}, {}}
		if len(tag.Trend) > 0 {
			row[minColumn].Text = numberText(tag, low)
			row[maxColumn].Text = numberText(tag, high)
		}
		table.Add(row...)
	}
	// Use one character for each recorded interval, or fewer if the other columns leave less space.
	cells := int(p.since / runtimeapi.TrendInterval)
	if width > 0 {
		used := 0
		for _, w := range table.Widths()[:trendColumn] {
			used += w + columnGap
		}
		cells = min(cells, max(width-used, minSparkline))
	}
	for i := range tags {
		table.Rows[i][trendColumn].Text = p.sparkline(tags[i].Trend, max(cells, 1))
	}
	return table
}

// currentValue returns the cell for the column NOW. For Bad quality, it shows only the quality, because the value is out of date.
func currentValue(tag *v1alpha1.TagValue) terminal.Span {
	switch tag.Quality {
	case v1alpha1.QualityGood:
		return terminal.Span{Text: terminal.ShortValue(tag.Value, tag.Text)}
	case v1alpha1.QualityUncertain:
		return terminal.Span{Text: terminal.ShortValue(tag.Value, tag.Text) + " Uncertain", Severity: terminal.Warning}
	default:
		return terminal.Quality(string(tag.Quality))
	}
}

// numberText returns a number of a trend like the value of its tag.
func numberText(tag *v1alpha1.TagValue, number float64) string {
	if tag.Value != nil && isBoolean(*tag.Value) {
		return strconv.FormatBool(number != 0)
	}
	return digits.Shorten(reading.FormatReal(number, 64))
}

func isBoolean(value string) bool { return value == "true" || value == "false" }

// rangeOf returns the lowest and the highest value of a trend.
func rangeOf(trend []v1alpha1.TagInterval) (low, high float64) {
	for i, interval := range trend {
		if i == 0 {
			low = interval.Min
			high = interval.Max
		}
		low = min(low, interval.Min)
		high = max(high, interval.Max)
	}
	return low, high
}

// sparkline draws a trend as a line of characters, called cells. Each cell covers an equal part of p.since: with 10 minutes and 20
// cells, that is 30 seconds. Its height shows the last value in that time, between the lowest and the highest value of the trend.
func (p trendPrinter) sparkline(trend []v1alpha1.TagInterval, cells int) string {
	if len(trend) == 0 {
		return ""
	}
	line := []rune(strings.Repeat(string(noLevel), cells))
	low, high := rangeOf(trend)
	for _, interval := range trend {
		age := p.end.Sub(interval.StartedAt.Time)
		// Skip an interval that has ended before the shown time begins.
		if age >= p.since+runtimeapi.TrendInterval {
			continue
		}
		// The newest interval goes into the rightmost cell.
		rightmost := cells - 1
		cellsAgo := int(age * time.Duration(cells) / p.since)
		cell := min(max(rightmost-cellsAgo, 0), rightmost)
		level := 0
		if high > low {
			// Clamp the level. The numbers come from the Unit's runtime, which is not trusted, so Last may be outside low and high.
			share := (interval.Last - low) / (high - low)
			level = min(max(int(share*levelCount), 0), levelCount-1)
		}
		line[cell] = []rune(levels)[level]
	}
	return string(line)
}

// explainNewTrends returns a line about tags whose recording has just begun, or "".
func (p trendPrinter) explainNewTrends(tags []v1alpha1.TagValue) string {
	count := 0
	for i := range tags {
		if trend := tags[i].Trend; len(trend) > 0 && p.end.Sub(trend[0].StartedAt.Time) < 2*runtimeapi.TrendInterval {
			count++
		}
	}
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("The runtime has just begun to record %d of %d tags. Run the command again to see more.\n", count, len(tags))
}
