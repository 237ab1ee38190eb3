package snapshot

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ExplainError returns an error for the page. The advice of the plugin's commands names other commands, so it is left out.
func ExplainError(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "The cluster does not respond."
	case apierrors.IsUnauthorized(err):
		return "The cluster no longer accepts your credentials."
	case apierrors.IsConflict(err), apierrors.IsInvalid(err):
		return prose.Sentence(frontend.Refusal(err, nil))
	case !frontend.Responded(err):
		if _, explained := errors.AsType[*frontend.Error](err); !explained {
			return "The cluster does not respond: " + frontend.FirstLine(err)
		}
	}
	return prose.Sentence(frontend.FirstLine(err))
}
