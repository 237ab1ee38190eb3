package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// comparedWords is the number of words that may belong to the name of a mistyped command.
	comparedWords = 3
	// typoDistance is the number of letters in which a typo may differ.
	typoDistance = 2

	// A command gets a score for each word of its path that the user has typed, exactly or with a typo. One exact word outweighs two
	// typos.
	scoreOfTypo = 1
	scoreOfName = 3
)

// refuseUnknownCommands makes a command and all commands below it fail with suggestions if the words are not a command.
func refuseUnknownCommands(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		refuseUnknownCommands(child)
	}
	if cmd.Args == nil {
		cmd.Args = cobra.ArbitraryArgs
	}
	cmd.Args = cobra.MatchAll(checkCommand, cmd.Args)
	// After a mistyped command, its flags are unknown too. Report the command first, because that error has the suggestion.
	explainFlag := cmd.FlagErrorFunc()
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cmp.Or(checkCommand(cmd, cmd.Flags().Args()), explainFlag(cmd, err))
	})
	if cmd.HasSubCommands() {
		cmd.SuggestionsMinimumDistance = typoDistance
		// Make the group runnable, because Cobra checks the arguments only of runnable commands.
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
	cmd.Flags().BoolP("help", "h", false, "Show this help")
	help := cmd.Flags().Lookup("help")
	help.Value = helpFlag{Value: help.Value, cmd: cmd}
}

// helpFlag refuses --help after an unknown command. Cobra would show the help of another command.
type helpFlag struct {
	pflag.Value

	cmd *cobra.Command
}

func (helpFlag) IsBoolFlag() bool { return true }

func (h helpFlag) Set(value string) error {
	return cmp.Or(checkCommand(h.cmd, h.cmd.Flags().Args()), h.Value.Set(value))
}

// checkCommand returns an error with suggestions if the first argument is really a mistyped command. Cobra has already consumed all
// words that are commands. So if cmd has subcommands, a remaining argument is an unknown one, like "lst" in "machine lst".
func checkCommand(cmd *cobra.Command, args []string) error {
	expectsCommand := cmd.HasSubCommands() || verbBeforeNoun(cmd, args)
	if len(args) == 0 || !expectsCommand {
		return nil
	}
	path := strings.Fields(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().CommandPath()))
	words := slices.Concat(path, args)
	problem := fmt.Sprintf("unknown command %q", strings.Join(words[:len(path)+1], " "))
	closest, score := closestCommands(cmd.Root(), words[:min(len(words), comparedWords)])
	if score == 0 {
		return frontend.NewError(problem, "List the commands with: kubectl fieldplane --help")
	}
	return frontend.NewError(problem, "Did you mean this?\n  "+strings.Join(closest, "\n  "))
}

// verbBeforeNoun reports whether the user has swapped verb and noun, as in "status cluster plant" for "cluster status plant". Cobra
// does not notice that if the verb is also a top-level command.
func verbBeforeNoun(cmd *cobra.Command, args []string) bool {
	if cmd.Parent() != cmd.Root() || len(args) < 2 {
		return false
	}
	noun, _, err := cmd.Root().Find(args[:1])
	if err != nil || noun == cmd.Root() {
		return false
	}
	return slices.ContainsFunc(noun.Commands(), func(verb *cobra.Command) bool { return hasName(verb, cmd.Name()) })
}

// closestCommands returns the runnable commands at or below cmd with the highest score, and that score. The order of the words does
// not matter: for "approve machin", the command "machine approve" gets scoreOfTypo plus scoreOfName.
func closestCommands(cmd *cobra.Command, words []string) (paths []string, best int) {
	if !cmd.HasSubCommands() {
		return []string{cmd.CommandPath()}, 0
	}
	for _, child := range cmd.Commands() {
		below, score := closestCommands(child, words)
		score += similarity(child, words)
		switch {
		case score > best:
			paths = below
			best = score
		case score == best:
			paths = append(paths, below...)
		}
	}
	return paths, best
}

// similarity returns the score of the word that is closest to the name of a command, or 0.
func similarity(cmd *cobra.Command, words []string) int {
	score := 0
	for _, word := range words {
		if hasName(cmd, word) {
			return scoreOfName
		}
		if slices.Contains(cmd.Parent().SuggestionsFor(word), cmd.Name()) {
			score = scoreOfTypo
		}
	}
	return score
}

// hasName reports whether a word is the name of a command, its plural, or another word that users try for it.
func hasName(cmd *cobra.Command, word string) bool {
	ownName := word == cmd.Name() || word == cmd.Name()+"s"
	return ownName || slices.Contains(cmd.SuggestFor, word)
}
