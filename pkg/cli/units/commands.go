// Package units has the commands about Units and their tags.
package units

import (
	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
)

// Commands returns the commands about Units and their tags.
func Commands(env connection.Environment) []*cobra.Command {
	return append(newUnitCommands(env), newTagsCommand(env), newWriteCommand(env), newBypassCommand(env), newUnlockCommand(env))
}
