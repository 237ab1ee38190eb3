package devices

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fieldplane/fieldplane/pkg/cli/devices/channellist"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// A refusal with more than maxProblems has only maxExamples, so that it fits on one screen.
const maxProblems, maxExamples = 50, 6

// manyLines matches a list of line numbers that would fill the screen.
var manyLines = regexp.MustCompile(`[0-9,-]{200,}`)

// printColumnMapping prints the meaning of each column, and the notes.
func (c importCommand) printColumnMapping(list channellist.List) {
	table := &terminal.Table{Header: []terminal.Column{
		{Name: "COLUMN"}, {Name: "HEADER"}, {Name: "MEANING", MinWidth: 16}, {Name: "EXAMPLES", MinWidth: 16},
	}}
	for _, column := range list.Columns {
		table.Add(terminal.Cells(column.Position, column.Header, column.Meaning, column.Examples)...)
	}
	if len(list.Columns) > 0 {
		table.Print(c.ErrOut)
	}
	for _, note := range list.Notes {
		fmt.Fprintln(c.ErrOut, frontend.Clean(note))
	}
}

// commandLine returns the running command for a shell. It has no inherited flags, which may contain a token.
func commandLine(cmd *cobra.Command, file string) string {
	words := []string{cmd.CommandPath(), terminal.QuoteForShell(file)}
	cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Changed {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			words = append(words, "--"+flag.Name, terminal.QuoteForShell(value))
		}
	})
	return strings.Join(words, " ")
}

// tooManyProblems returns the questions that --accept cannot answer, or nil if they fit on a screen. The others are never shortened,
// because users must see all that they accept.
func tooManyProblems(questions []channellist.Question) []channellist.Question {
	problems := slices.DeleteFunc(slices.Clone(questions), func(q channellist.Question) bool { return q.Flag == "accept" })
	if len(problems) <= maxProblems {
		return nil
	}
	return problems
}

// questionsText returns the questions, and the command with a placeholder for each answer.
func questionsText(command string, questions []channellist.Question) string {
	var text []string
	var unclear []int
	next := []string{"  " + command}
	listed := map[string]bool{}
	for _, question := range questions {
		unclear = append(unclear, question.Lines...)
	}
	problems := tooManyProblems(questions)
	if problems != nil {
		text = append(text, fmt.Sprintf("These are the first of %d problems. Correct or remove such lines in the file:", len(problems)))
		questions = problems[:maxExamples]
	}
	for _, question := range questions {
		text = append(text, "* "+frontend.Clean(question.String()))
		if answer := "--" + question.Flag + " " + terminal.QuoteForShell(question.Answer); !listed[answer] {
			listed[answer] = true
			next = append(next, answer)
		}
	}
	if len(unclear) > 0 {
		text = append(text, "You can also leave out a column with --ignore-column, or these lines with --skip-lines "+
			channellist.FormatLines(unclear))
	}
	text = append(text, "Replace each <...> with the answer from the data sheet, and run:", strings.Join(next, " \\\n    "))
	if problems != nil {
		return manyLines.ReplaceAllString(strings.Join(text, "\n"), "<LINES>")
	}
	return strings.Join(text, "\n")
}
