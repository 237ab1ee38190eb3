package object

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// inspectTimeout is shorter than the 34 s after which the library ends a POST, so that the user gets the cause.
const inspectTimeout = 30 * time.Second

// Inspect asks machines and clusters for a request, with a timeout. subject completes the sentence "could not …".
func Inspect[T any](ctx context.Context, subject string, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	result, err := ask(ctx)
	if err == nil || apierrors.IsConflict(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) {
		return result, err
	}
	// The user would misunderstand a 403 or 404 that the server got for its own request.
	return result, apierrors.NewServiceUnavailable(fmt.Sprintf("could not %s, try again: %v", subject, err))
}
