package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// allCommands returns each command by its words, such as "machine list". The root has none.
func allCommands() map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	var add func(path string, cmd *cobra.Command)
	add = func(path string, cmd *cobra.Command) {
		all[path] = cmd
		for _, child := range cmd.Commands() {
			add(strings.TrimSpace(path+" "+child.Name()), child)
		}
	}
	add("", newCommand(connection.Environment{}))
	return all
}

func TestCommandsFollowOneGrammar(t *testing.T) {
	all := allCommands()
	assert.LessOrEqual(t, len(all[""].Commands()), 23)
	for path, cmd := range all {
		assert.LessOrEqual(t, len(strings.Fields(path)), 2, "%s: a command is VERB or NOUN VERB", path)
		assert.Empty(t, cmd.Aliases, "%s: a command has one name", path)
		assert.NotRegexp(t, `^\S+ [a-z]`, cmd.Use, "%s: no kind follows the verb", path)
		if cmd.HasSubCommands() {
			assert.Regexp(t, `^\S+[^s]$`, cmd.Use, "%s: a noun is singular and takes no arguments", path)
		}
	}
}

func TestCommandsHaveNoNearTwins(t *testing.T) {
	all := allCommands()
	for path, cmd := range all {
		if !cmd.HasParent() {
			continue
		}
		// Cobra suggests names that differ in so many letters, or begin with the word.
		cmd.Parent().SuggestionsMinimumDistance = 1
		assert.Equal(t, []string{cmd.Name()}, cmd.Parent().SuggestionsFor(cmd.Name()), path)
		if top := all[cmd.Name()]; top != nil && top != cmd {
			assert.NotEqual(t, "Unit", top.GroupID, "%s: without its noun, it would act on a Unit", path)
		}
	}
}

func TestCommandsThatShowSomethingTakeAllFormats(t *testing.T) {
	// These commands change something and only report the result, or they write a file for another program.
	exempt := []string{
		"validate", "console", "uninstall", "write", "bypass", "unlock", "alarm acknowledge", "alarm shelve", "alarm unshelve",
		"device accept", "device trust", "device out-of-service", "station enrol", "station revoke", "backup fetch",
		"machine reject", "machine withdraw", "machine revert", "machine reboot", "machine consent",
		"machine erase", "machine replace", "cluster pause", "cluster resume",
	}
	for path, cmd := range allCommands() {
		flag := cmd.Flags().ShorthandLookup("o")
		if cmd.HasSubCommands() || (flag == nil && slices.Contains(exempt, path)) {
			continue
		}
		if assert.NotNil(t, flag, "%s has no -o", path) {
			for _, format := range []string{"json", "yaml", "jsonpath={.kind}"} {
				assert.NoError(t, flag.Value.Set(format), path)
			}
			assert.Error(t, flag.Value.Set("bogus"), path)
		}
	}
}

func TestHelpIsCompleteAndFits80Columns(t *testing.T) {
	unwrapped := func(text string) string {
		return strings.Join(strings.Fields(strings.NewReplacer("\\\n", "", "  # ", "").Replace(text)), " ")
	}
	for path, cmd := range allCommands() {
		help := newSession().RunUnrecorded(strings.Fields(path + " --help")...).WantOK(t).Out
		for line := range strings.SplitSeq(help, "\n") {
			assert.LessOrEqual(t, terminal.TextWidth(line), 80, "%s: %s", path, line)
		}
		parts := []string{cmd.Long, cmd.Example, "Usage: " + cmd.CommandPath(), `Use "kubectl options"`}
		for _, child := range cmd.Commands() {
			parts = append(parts, child.Name()+" "+child.Short)
		}
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if _, usage := pflag.UnquoteUsage(flag); flag.Name != "help" && !flag.Hidden {
				parts = append(parts, "--"+flag.Name, usage)
			}
		})
		for _, part := range parts {
			assert.Contains(t, unwrapped(help), unwrapped(part), path)
		}
		assert.NotContains(t, help, "--kubeconfig", path)
		assert.Equal(t, help, newSession().RunUnrecorded(strings.Fields("help "+path)...).WantOK(t).Out)
	}
}
