package connection

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// NewRootCommand returns the root of the plugin without subcommands and texts.
func NewRootCommand(env Environment) *cobra.Command {
	cmd := &cobra.Command{
		Use:           "kubectl-fieldplane",
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl fieldplane"},
		SilenceUsage:  true,
		SilenceErrors: true,
		// kubectl has its own completion for plugins and never asks for a script.
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	cmd.SetIn(env.In)
	cmd.SetOut(env.Out)
	cmd.SetErr(env.ErrOut)
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return frontend.NewError(err.Error(), "See "+cmd.CommandPath()+" --help")
	})
	return cmd
}

// NoArgs refuses all arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return frontend.NewError(fmt.Sprintf("%s takes no argument, but got %q", cmd.Name(), args[0]), "See "+cmd.CommandPath()+" --help")
	}
	return nil
}

// CompleteFlag makes the shell offer these values for a flag, and no files.
func CompleteFlag(cmd *cobra.Command, flag string, values ...string) {
	// This fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}
