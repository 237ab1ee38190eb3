package object

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// inspectTimeout is shorter than the 34 s after which the library ends a POST, so that the user gets the cause.
const inspectTimeout = 30 * time.Second

// Inspect calls ask, which queries real machines or clusters on behalf of a user's request, with a timeout. It turns errors that the user
// has not caused into a 503. subject completes the sentence "could not …".
func Inspect[T any](ctx context.Context, subject string, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	result, err := ask(ctx)
	causedByUser := []metav1.StatusReason{metav1.StatusReasonConflict, metav1.StatusReasonInvalid, metav1.StatusReasonBadRequest}
	if err == nil || slices.Contains(causedByUser, apierrors.ReasonForError(err)) {
		return result, err
	}
	// Do not pass the status code on. A 403 or 404 for the server's own request would look like the response to the user's request.
	return result, apierrors.NewServiceUnavailable(fmt.Sprintf("could not %s, try again: %v", subject, err))
}
