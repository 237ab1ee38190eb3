package machines

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// waitFlags are the flags of a command that can wait for its result.
type waitFlags struct {
	wait    bool
	timeout time.Duration
}

// addWaitFlags adds --wait and --timeout. until completes the sentence "Wait until".
func (w *waitFlags) addWaitFlags(cmd *cobra.Command, until string, timeout time.Duration) {
	cmd.Flags().BoolVar(&w.wait, "wait", false, "Wait until "+until)
	cmd.Flags().DurationVar(&w.timeout, "timeout", timeout, "Timeout for --wait")
}

func (w *waitFlags) check() error {
	return checkTimeout(w.timeout, "Use a time such as 20m, and only with --wait.")
}

func checkTimeout(timeout time.Duration, advice string) error {
	if timeout <= 0 {
		return frontend.NewError(fmt.Sprintf("--timeout %s is not a valid time", timeout), advice)
	}
	return nil
}
