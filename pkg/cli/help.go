package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const helpWidth = terminal.DefaultWidth

var (
	// softBreak matches a line break inside a paragraph or an item of a list.
	softBreak = regexp.MustCompile(`(\S)\n([^\s*])`)
	// continuation matches a line break inside a shell command.
	continuation = regexp.MustCompile(`\\\n *`)
)

// runHelp prints the help of the command that the arguments name.
func runHelp(help *cobra.Command, args []string) error {
	cmd, rest, err := help.Root().Find(args)
	if err := cmp.Or(err, checkCommand(cmd, rest)); err != nil {
		return err
	}
	cmd.InitDefaultVersionFlag()
	return cmd.Help()
}

// printHelp prints the help of a command. It breaks all lines again, so the texts in the source may have any width.
func printHelp(cmd *cobra.Command, _ []string) {
	// Bypass the automatic line wrapping of the output. It would move the end of an example's comment to a line without "#".
	out := terminal.Verbatim(cmd.OutOrStdout())
	printDescription(out, cmp.Or(cmd.Long, cmd.Short+"."))
	usage := strings.TrimSuffix(cmd.UseLine(), " [flags]")
	if cmd.HasSubCommands() {
		usage += " COMMAND"
	}
	fmt.Fprint(out, "\nUsage:\n")
	printLines(out, terminal.FoldCommand("  ", usage, "", helpWidth))
	if cmd.HasSubCommands() {
		printCommands(out, cmd)
	}
	if cmd.HasExample() {
		printExamples(out, cmd.Example)
	}
	printFlags(out, cmd)
	fmt.Fprintln(out)
	if cmd.HasSubCommands() {
		fmt.Fprintf(out, "Use \"%s --help\" for more information.\n", usage)
	}
	fmt.Fprintln(out, `Use "kubectl options" for a list of global flags, such as --namespace.`)
}

func printDescription(out io.Writer, text string) {
	for line := range strings.SplitSeq(softBreak.ReplaceAllString(text, "$1 $2"), "\n") {
		words := strings.TrimLeft(line, " *")
		printHanging(out, strings.TrimSuffix(line, words), words)
	}
}

func printCommands(out io.Writer, cmd *cobra.Command) {
	groups := cmd.Groups()
	if len(groups) == 0 {
		groups = []*cobra.Group{{Title: "Available Commands:"}}
	}
	for _, group := range groups {
		fmt.Fprintf(out, "\n%s\n", group.Title)
		for _, child := range cmd.Commands() {
			if child.GroupID == group.ID && child.IsAvailableCommand() {
				printHanging(out, fmt.Sprintf("  %-*s  ", child.NamePadding(), child.Name()), child.Short)
			}
		}
	}
}

func printExamples(out io.Writer, examples string) {
	fmt.Fprint(out, "\nExamples:\n")
	for line := range strings.SplitSeq(continuation.ReplaceAllString(examples, ""), "\n") {
		if comment, found := strings.CutPrefix(line, "  # "); found {
			printLines(out, terminal.FoldWords("  # ", comment, "  # ", helpWidth))
		} else {
			command := strings.TrimLeft(line, " ")
			printLines(out, terminal.FoldCommand(strings.TrimSuffix(line, command), command, ` \`, helpWidth))
		}
	}
}

// printFlags leaves out the persistent flags. They are those of kubectl, which hides them too.
func printFlags(out io.Writer, cmd *cobra.Command) {
	const indent = "      "
	heading := "\nFlags:\n"
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		common := flag.Name == "help" || cmd.Root().PersistentFlags().Lookup(flag.Name) == flag
		if flag.Hidden || common {
			return
		}
		// Put the flag into a FlagSet of its own, because pflag formats the type and the default only for a whole set.
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		set.AddFlag(flag)
		name, usage, _ := strings.Cut(strings.TrimSpace(set.FlagUsages()), "  ")
		fmt.Fprintf(out, "%s  %s\n", heading, strings.TrimSuffix(name, "[=true|false]"))
		printHanging(out, indent, strings.TrimSpace(usage))
		heading = ""
	})
}

func printLines(out io.Writer, lines []string) { fmt.Fprintln(out, strings.Join(lines, "\n")) }

// printHanging prints a text whose lines all begin behind prefix.
func printHanging(out io.Writer, prefix, text string) {
	printLines(out, terminal.FoldWords(prefix, text, strings.Repeat(" ", len(prefix)), helpWidth))
}
