package snapshot

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ExplainError returns an error for the page. The advice of the plugin's commands names other commands, so it is left out.
func ExplainError(err error) string {
	unfinished := frontend.IsUnfinished(err)
	switch outage := DescribeOutage(err); {
	case outage != "":
		return outage
	case apierrors.IsUnauthorized(err) && !unfinished:
		return "The cluster no longer accepts your credentials."
	case unfinished && !apierrors.IsForbidden(err):
		return prose.Sentence(frontend.FirstLine(err))
	default:
		return explainRefusal(err)
	}
}

// DescribeOutage returns a sentence without the URL of the request if the fieldplane server was not reached, or "".
func DescribeOutage(err error) string {
	cause := err
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	_, explained := errors.AsType[*frontend.Error](cause)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "The cluster does not respond."
	case frontend.Unavailable(err) && apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse):
		return "The fieldplane server does not respond."
	case frontend.Responded(err) || explained:
		return ""
	default:
		return prose.WithFullStop("The cluster does not respond: " + frontend.FirstLine(cause))
	}
}
