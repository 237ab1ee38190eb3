package console

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// explain returns an error for the page. The advice of the plugin's commands names other commands, so it is left out.
func explain(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "The cluster does not answer."
	case apierrors.IsUnauthorized(err):
		return "The cluster no longer accepts your credentials."
	case apierrors.IsConflict(err), apierrors.IsInvalid(err):
		return sentence(connection.Refusal(err, nil))
	case !connection.Answered(err):
		var failed *terminal.Error
		if !errors.As(err, &failed) {
			return "The cluster does not answer: " + terminal.FirstLine(err)
		}
	}
	return sentence(terminal.FirstLine(err))
}
