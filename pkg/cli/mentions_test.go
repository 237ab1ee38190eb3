package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
)

var (
	// mention matches a command in a text, or in the call of a function that makes a hint.
	mention = regexp.MustCompile(`(?:kubectl fieldplane |(?:pluginCommand|solveThen)\([\w.]+, "|\+ ?[sd]\.command\(")(.*)`)
	// opaque matches a quoted argument, a template, or an expression between two strings of Go.
	opaque = regexp.MustCompile(`'[^']*'|\{\{.*?\}\}|" ?\+ ?[\w.()]+ ?\+ ?"`)
	// afterCommand matches the rest of a line from the end of a string, a sentence or a shell command.
	afterCommand = regexp.MustCompile("([\"`\\\\;)]|[.,:]( |$)| [|>&#]).*")
)

// checkMention returns an error if the text after the name of the plugin has an unknown command or flag.
func checkMention(cmd *cobra.Command, text string) error {
	words := strings.Fields(afterCommand.ReplaceAllString(opaque.ReplaceAllString(text, "VALUE"), ""))
	var args []string
	for i := 0; i < len(words); i++ {
		word := strings.Trim(words[i], "[(]")
		switch name, _, hasValue := strings.Cut(word, "="); {
		case len(name) > 1 && name[0] == '-':
			flag := findFlag(cmd, name)
			if flag == nil {
				return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), name)
			}
			if flag.NoOptDefVal == "" && !hasValue {
				i++
			}
		case !cmd.HasSubCommands():
			args = append(args, word)
		case word == "" || word[0] < 'a' || word[0] > 'z':
			// A placeholder can be any command.
			return nil
		default:
			child, _, _ := cmd.Find([]string{word})
			if child == cmd {
				return fmt.Errorf("%s has no command %s", cmd.CommandPath(), word)
			}
			cmd = child
		}
	}
	return checkCommand(cmd, args)
}

func findFlag(cmd *cobra.Command, name string) (found *pflag.Flag) {
	for _, set := range []*pflag.FlagSet{cmd.Flags(), cmd.Root().PersistentFlags()} {
		set.VisitAll(func(flag *pflag.Flag) {
			if name == "--"+flag.Name || name == "-"+flag.Shorthand {
				found = flag
			}
		})
	}
	return found
}

func TestEveryMentionedCommandAndFlagExists(t *testing.T) {
	root := newCommand(connection.Environment{})
	root.InitDefaultVersionFlag()
	(&connection.Flags{}).Add(root.PersistentFlags())
	for _, wrong := range []string{"doctor", `-n " + name + " machine reset`, "hold a --reason 'a. b' --bogus", "reset machine a"} {
		require.Error(t, checkMention(root, wrong), wrong)
	}

	repository := os.DirFS("../..")
	mentions := 0
	require.NoError(t, fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
		require.NoError(t, err)
		if entry.IsDir() && slices.Contains([]string{".git", "_local", "node_modules"}, entry.Name()) {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		content, err := fs.ReadFile(repository, path)
		for line := range strings.Lines(strings.ReplaceAll(string(content), "\\\n", " ")) {
			// Transcripts also have commands that must fail.
			if filepath.Ext(path) == ".golden" && strings.HasPrefix(line, "$ ") {
				continue
			}
			// The expression is too slow for all lines.
			if !strings.Contains(line, "kubectl") && !strings.Contains(line, "ommand(") && !strings.Contains(line, "solveThen(") {
				continue
			}
			for match := mention.FindStringSubmatch(line); match != nil; match = mention.FindStringSubmatch(match[1]) {
				mentions++
				assert.NoError(t, checkMention(root, match[1]), "%s: %.200s", path, match[0])
			}
		}
		return err
	}))
	assert.Greater(t, mentions, 300)
}
