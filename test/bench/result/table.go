package result

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

const (
	textFormat     = "%-64s %13s  %-38s %-15s %s\n"
	markdownFormat = "| %s | %s | %s | %s | %s |\n"
	// The page has its results between these lines.
	pageBegin = "<!-- hack/bench.sh --page writes from here -->\n"
	pageEnd   = "<!-- to here -->\n"
)

// Each question has one table.
const (
	hardware   = "What hardware do I need?"
	reaction   = "How fast does it react?"
	comparison = "How does it compare?"
	failures   = "What was not measured?"
)

func (r Row) question() string {
	switch {
	case r.Problem != "":
		return failures
	case r.IsPeer:
		return comparison
	case r.Unit == "s" || r.Unit == "ms":
		return reaction
	default:
		return hardware
	}
}

// Text returns the tables for a terminal.
func Text(rows []Row) string { return tables(rows, textFormat, "", "MISSED") }

// tables returns a table for each question that has rows. rule follows each header, and missed marks a missed goal.
func tables(rows []Row, format, rule, missed string) string {
	bodies := map[string]string{}
	for _, row := range rows {
		bodies[row.question()] += fmt.Sprintf(format, row.cells(missed)...)
	}
	var text strings.Builder
	for _, question := range []string{hardware, reaction, comparison, failures} {
		if body := bodies[question]; body != "" {
			header := fmt.Sprintf(format, question, "fieldplane", "ratio", "our goal", "met")
			text.WriteString("\n" + header + rule + body)
		}
	}
	return text.String()
}

func (r Row) cells(missed string) []any {
	if r.Problem != "" {
		return []any{r.What, r.Problem, "", "", missed}
	}
	ratio := ""
	goal := r.figure(r.Goal.Limit)
	if r.Reference != "" {
		ratio = fmt.Sprintf("%.2f × %s (%s)", r.Ours/r.Theirs, r.Reference, r.figure(r.Theirs))
		goal = number(r.Goal.Limit) + " ×"
	}
	sign := "≤ "
	if r.Goal.AtLeast {
		sign = "≥ "
	}
	met := missed
	if r.Met() {
		met = "yes"
	}
	return []any{r.What, r.figure(r.Ours), ratio, sign + goal, met}
}

func (r Row) figure(value float64) string {
	if r.Unit == "" || strings.HasPrefix(r.Unit, "/") {
		return number(value) + r.Unit
	}
	return number(value) + " " + r.Unit
}

// number returns three significant digits, or all digits of a larger number in groups of three.
func number(value float64) string {
	if math.Abs(value) < 999.5 {
		rounded, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'g', 3, 64), 64)
		return strconv.FormatFloat(rounded, 'f', -1, 64)
	}
	digits := strconv.FormatFloat(math.Abs(value), 'f', 0, 64)
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	if value < 0 {
		return "-" + digits
	}
	return digits
}

// Summary counts the missed goals.
func Summary(rows []Row) string {
	missed := 0
	for _, row := range rows {
		if !row.Met() {
			missed++
		}
	}
	return fmt.Sprintf("Missed goals: %d of %d.", missed, len(rows))
}

// Page replaces the results in a Markdown text. dir is where the text finds the plots.
func (r Results) Page(previous, dir string) (string, error) {
	before, rest, _ := strings.Cut(previous, pageBegin)
	_, after, found := strings.Cut(rest, pageEnd)
	if !found {
		return "", fmt.Errorf("the page has no place for the results: add the lines %q and %q", pageBegin, pageEnd)
	}
	var text strings.Builder
	text.WriteString(before + pageBegin)
	text.WriteString(tables(r.Rows, markdownFormat, "|---|--:|---|--:|---|\n", "**missed**"))
	fmt.Fprintf(&text, "\n%s Measured on %s.\n\n", Summary(r.Rows), r.Machine)
	for _, plot := range r.Plots() {
		fmt.Fprintf(&text, "![%s by %s](%s/%s.svg)\n", plot.Y, plot.X, dir, plot.File)
	}
	text.WriteString("\n" + pageEnd + after)
	return text.String(), nil
}
