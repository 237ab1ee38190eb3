package units

import (
	"fmt"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/overrides"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const unlockLong = `Let one user edit or delete a Unit and its parts for a limited time, even while it is active or not safe. Edits apply
immediately, and can start or stop equipment. With --end and without a user, end all unlocks of the Unit.`

const unlockExample = `  # Edit a running Unit yourself
  kubectl fieldplane unlock mixing --for 15m --reason 'a higher limit for the new product'

  # Let Flux apply pending commits
  kubectl fieldplane unlock mixing --for 15m --reason 'change 1042' --serviceaccount flux-system:kustomize-controller

  # End all unlocks
  kubectl fieldplane unlock mixing --end`

// serviceAccountName matches NAMESPACE:NAME.
var serviceAccountName = regexp.MustCompile(`^[^:]+:[^:]+$`)

func newUnlockCommand(env connection.Environment) *cobra.Command {
	c := &overrides.Command{Environment: env, Type: v1alpha1.OverrideUnlock}
	var account string
	offers := func(unit *v1alpha1.Unit) bool { return !c.Ends() || len(frontend.UnlockedFor(unit, c.Clock.Now())) > 0 }
	cmd := c.Bind(&cobra.Command{
		Use:               "unlock UNIT",
		Short:             "Temporarily allow edits to a Unit in use",
		Long:              unlockLong,
		Example:           unlockExample,
		ValidArgsFunction: CompleteOneUnit(env, offers),
		Args: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case len(args) != 1:
				return frontend.NewError("unlock takes one Unit", "Usage: kubectl fieldplane "+cmd.Use)
			case !cmd.Flags().Changed("serviceaccount"):
			case c.Subject != "":
				return frontend.NewError("--editor cannot be used with --serviceaccount", "Remove one of them.")
			case !serviceAccountName.MatchString(account):
				return frontend.NewError(fmt.Sprintf("--serviceaccount %q is not NAMESPACE:NAME", account),
					"Example: flux-system:kustomize-controller. For other users, use --editor.")
			default:
				c.Subject = "system:serviceaccount:" + account
			}
			c.Name, err = ParseUnit(cmd.Use, args)
			return err
		},
	}, c.Send)
	cmd.Flags().StringVar(&c.Subject, "editor", "", "User who may edit. Defaults to the current user")
	cmd.Flags().StringVar(&account, "serviceaccount", "", "Service account that may edit, as NAMESPACE:NAME")
	connection.CompleteFlag(cmd, "editor")
	connection.CompleteFlag(cmd, "serviceaccount")
	return cmd
}
