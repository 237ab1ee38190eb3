package terminal

import (
	"fmt"
	"io"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Exit codes of the plugin.
const (
	ExitDone = 0
	// ExitFailed means that the request was refused or failed, and nothing changed.
	ExitFailed = 1
	// ExitUnfinished means that the request was sent, but its result is unknown or incomplete.
	ExitUnfinished = 2
)

// ExitCode returns the exit code for an error; nil means ExitDone.
func ExitCode(err error) int {
	switch {
	case err == nil:
		return ExitDone
	case frontend.IsUnfinished(err):
		return ExitUnfinished
	default:
		return ExitFailed
	}
}

// ExitCodesHelp explains the exit codes in a help text.
const ExitCodesHelp = `Exit codes: 0 means success. 1 means refused or failed, and nothing changed. 2 means sent, but the result is
unknown or incomplete, or the safe state is not confirmed.`

// Report prints an error, if there is one, and returns the exit code.
func Report(errOut io.Writer, err error) int {
	if err != nil {
		fmt.Fprintln(errOut, "error:", err)
	}
	return ExitCode(err)
}
