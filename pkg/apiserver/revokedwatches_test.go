package apiserver

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// Req: I-12
func TestWatchEndsAfterItsPermission(t *testing.T) {
	const change = 100 * time.Second
	for name, tc := range map[string]struct {
		// silence is the time from the change in which the host cluster does not respond.
		silence          time.Duration
		revoked          bool
		earliest, latest time.Duration
	}{
		"revoked":                 {revoked: true, earliest: change, latest: change + 20*time.Second},
		"no response":             {silence: 2 * time.Hour, earliest: change + 30*time.Second, latest: change + 50*time.Second},
		"short outage":            {silence: 25 * time.Second, earliest: time.Hour, latest: time.Hour},
		"credentials may be gone": {earliest: time.Hour, latest: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			authorize := func(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
				assert.Equal(t, "viewer watch site units mixer tags", a.GetUser().GetName()+" "+a.GetVerb()+" "+a.GetNamespace()+" "+
					a.GetResource()+" "+a.GetName()+" "+a.GetSubresource())
				switch elapsed := time.Since(began); {
				case elapsed >= change && elapsed < change+tc.silence:
					<-ctx.Done()
					return authorizer.DecisionNoOpinion, "", ctx.Err()
				case elapsed >= change && tc.revoked:
					return authorizer.DecisionNoOpinion, "", nil
				}
				return authorizer.DecisionAllow, "", nil
			}
			stream := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			ctx := request.WithRequestInfo(request.WithUser(t.Context(), &user.DefaultInfo{Name: "viewer"}), &request.RequestInfo{
				IsResourceRequest: true, Verb: "watch", Namespace: "site", Resource: "units", Name: "mixer", Subresource: "tags",
			})
			endRevokedWatches(stream, func(*http.Request, *request.RequestInfo) bool { return true }, authorize).
				ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
			assert.WithinRange(t, time.Now(), began.Add(tc.earliest), began.Add(tc.latest), name)
		})
	}
}
