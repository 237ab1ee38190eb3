package result

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

const (
	textFormat     = "%-62s %13s  %-22s %6s  %-8s %s\n"
	markdownFormat = "| %s | %s | %s | %s | %s | %s |\n"
	// The page has its results between these lines.
	pageBegin = "<!-- hack/bench.sh --page writes from here -->\n"
	pageEnd   = "<!-- to here -->\n"
)

func header() []any { return []any{"what", "ours", "peer or limit", "ratio", "goal", "met"} }

// TextHeader returns the first line of the table for a terminal.
func TextHeader() string { return strings.ToUpper(fmt.Sprintf(textFormat, header()...)) }

// Text returns the row as a line for a terminal.
func (r Row) Text() string { return fmt.Sprintf(textFormat, r.cells("MISSED")...) }

func (r Row) cells(missed string) []any {
	if r.Problem != "" {
		return []any{r.What, r.Problem, "–", "–", "–", missed}
	}
	peer, reference, goal := r.Peer, r.Theirs, r.Goal.Limit
	if peer == "" {
		peer, reference, goal = "limit", r.Goal.Limit, 1
	}
	sign := "≤"
	if r.Goal.AtLeast {
		sign = "≥"
	}
	ratio := "–"
	wanted := fmt.Sprintf("%s 0", sign)
	if reference != 0 {
		ratio = fmt.Sprintf("%.2f", r.Ours/reference)
		wanted = fmt.Sprintf("%s %s ×", sign, number(goal))
	}
	met := missed
	if r.Met() {
		met = "yes"
	}
	return []any{r.What, r.figure(r.Ours), peer + " " + r.figure(reference), ratio, wanted, met}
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

// Page replaces the results in a Markdown text. folder is where the text finds the plots.
func (r Results) Page(previous, folder string) (string, error) {
	before, rest, _ := strings.Cut(previous, pageBegin)
	_, after, found := strings.Cut(rest, pageEnd)
	if !found {
		return "", fmt.Errorf("the page has no place for the results: add the lines %q and %q", pageBegin, pageEnd)
	}
	var text strings.Builder
	text.WriteString(before + pageBegin + "\n")
	fmt.Fprintf(&text, markdownFormat, header()...)
	text.WriteString("|---|--:|--:|--:|--:|---|\n")
	for _, row := range r.Rows {
		fmt.Fprintf(&text, markdownFormat, row.cells("**missed**")...)
	}
	fmt.Fprintf(&text, "\n%s Measured on %s.\n\n", Summary(r.Rows), r.Machine)
	for _, plot := range r.Plots() {
		fmt.Fprintf(&text, "![%s by %s](%s/%s.svg)\n", plot.Y, plot.X, folder, plot.File)
	}
	text.WriteString("\n" + pageEnd + after)
	return text.String(), nil
}
