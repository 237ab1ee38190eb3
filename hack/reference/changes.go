package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

func writeChanges(out *bytes.Buffer) error {
	entries := slices.Clone(kinds.Entries())
	slices.SortFunc(entries, func(a, b kinds.Entry) int { return strings.Compare(a.Kind, b.Kind) })
	for _, entry := range entries {
		fmt.Fprintf(out, "\n## %s\n\n%s\n\n", entry.Kind, originOf(entry))
		out.WriteString("| fields | if | class | reason | mark | decided by |\n|---|---|---|---|---|---|\n")
		for _, row := range entry.Except {
			writeChangeRows(out, row)
		}
		writeChangeRows(out, kinds.Row{Rules: entry.Rules, Mark: entry.Mark, DecidedBy: entry.DecidedBy})
	}
	return nil
}

// originOf returns the first version of a kind, and the fields that it replaces.
func originOf(entry kinds.Entry) string {
	if entry.Kind == kinds.Main {
		return "The fields of the main document that no kind replaces."
	}
	var text strings.Builder
	text.WriteString(fmt.Sprintf("Since Talos 1.%d.", entry.Since))
	for _, alias := range entry.Replaces {
		if alias.New == "" {
			text.WriteString(fmt.Sprintf("\nIt replaces `%s`.", alias.Old))
		} else {
			text.WriteString(fmt.Sprintf("\n`%s` replaces `%s`.", alias.New, alias.Old))
		}
	}
	return text.String()
}

func writeChangeRows(out *bytes.Buffer, row kinds.Row) {
	fields := "all"
	if row.Fields != nil {
		fields = "`" + strings.Join(row.Fields, "`, `") + "`"
	}
	if row.Names != nil {
		fields += " of " + strings.Join(row.Names, ", ")
	}
	if row.Containing != nil {
		fields += " with `" + strings.Join(row.Containing, "` or `") + "`"
	}
	if row.Since != 0 {
		fields += fmt.Sprintf(" (since 1.%d)", row.Since)
	}
	for _, rule := range row.Rules {
		reason := strings.TrimSuffix(rule.Reason+". "+rule.Fix, ". ")
		fmt.Fprintf(out, "| %s | %s | %s | %s | %s | %s |\n", fields, rule.When, rule.Class, reason, row.Mark, row.DecidedBy)
	}
	if row.Rules == nil && (row.Mark != "" || row.Since != 0 || row.DecidedBy != "") {
		fmt.Fprintf(out, "| %s | | | | %s | %s |\n", fields, row.Mark, row.DecidedBy)
	}
}
