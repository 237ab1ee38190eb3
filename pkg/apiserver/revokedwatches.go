package apiserver

import (
	"context"
	"net/http"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/filters"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/klog/v2"
)

const (
	// reviewPeriod is the time between two checks of the permission for a watch, and reviewTimeout limits one check.
	// With the 10 s of the authorizer's cache, a watch ends at most 30 s after the permission is revoked.
	reviewPeriod  = 15 * time.Second
	reviewTimeout = 5 * time.Second
	// maxFailedReviews is the number of checks in a row without a response that end a watch.
	maxFailedReviews = 3
	// maxWatchTime ends a watch with a longer timeout. Only a new request proves that the user's credentials and groups are still valid.
	maxWatchTime = time.Hour
)

// endRevokedWatches ends long-running requests after the user has lost the permission. The client's next request gets the reason.
func endRevokedWatches(
	handler http.Handler, longRunning request.LongRunningRequestCheck, authorize authorizer.AuthorizerFunc,
) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		info, ok := request.RequestInfoFrom(r.Context())
		isWatch := ok && longRunning(r, info)
		if !isWatch || isLoopback(r) {
			handler.ServeHTTP(w, r)
			return
		}
		ctx, end := context.WithTimeout(r.Context(), maxWatchTime)
		var reviewing sync.WaitGroup
		defer reviewing.Wait()
		defer end()
		reviewing.Go(func() {
			defer end()
			waitForRevocation(ctx, authorize)
		})
		handler.ServeHTTP(w, r.WithContext(ctx))
	})
}

// waitForRevocation returns when the request of ctx has ended, or the user's permission can no longer be confirmed.
func waitForRevocation(ctx context.Context, authorize authorizer.AuthorizerFunc) {
	attributes, err := filters.GetAuthorizerAttributes(ctx)
	if err != nil {
		return
	}
	ticker := time.NewTicker(reviewPeriod)
	defer ticker.Stop()
	for failures := 0; failures < maxFailedReviews; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		review, cancel := context.WithTimeout(ctx, reviewTimeout)
		decision, _, err := authorize(review, attributes)
		cancel()
		switch {
		case decision == authorizer.DecisionAllow:
			failures = 0
		case err != nil:
			failures++
		default:
			// The permission is denied, so end the loop without further checks.
			failures = maxFailedReviews
		}
	}
	klog.InfoS("Ending a watch whose permission is not confirmed", "user", attributes.GetUser().GetName(), "path", attributes.GetPath())
}
