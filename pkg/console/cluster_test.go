package console

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	authorizationv1 "k8s.io/api/authorization/v1"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// A HOLD must never reach another cluster than the one that the page names.
//
// Req: U-03
func TestUnreachableClusterIsNotReplaced(t *testing.T) {
	first := &cluster{name: "north"}
	all := &clusters{Local: Local{Contexts: []string{"north", "south"}}, selected: first, open: map[string]*cluster{"north": first}}
	all.ConnectTo = func(string) (frontend.Target, error) { return frontend.Target{}, errors.New("no credentials") }
	for name, want := range map[string]*cluster{"": first, "north": first, "south": nil, "gone": nil} {
		have, err := all.get(name)
		assert.Same(t, want, have, "context %q", name)
		assert.Equal(t, want != nil, err == nil, "context %q", name)
	}
}

// Req: U-03
func TestButtonsAppearAfterShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		live := frontend.Live{Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
			if requests++; requests <= 2 {
				return authorizationv1.SubjectRulesReviewStatus{}, errors.New("connection refused")
			}
			all := []string{"*"}
			return authorizationv1.SubjectRulesReviewStatus{
				ResourceRules: []authorizationv1.ResourceRule{{Verbs: all, APIGroups: all, Resources: all}},
			}, nil
		}}
		ctx, cancel := context.WithCancel(t.Context())
		site := newCluster(ctx, frontend.RealTimers(), frontend.Target{
			Client: fake.NewSimpleClientset(), Live: live,
		}).follow("site-a")
		time.Sleep(5 * time.Second)
		s, _ := site.Snapshot()
		assert.True(t, s.Permissions.Allow(access.Command, "mixing"), s.Permissions)
		assert.Equal(t, 3, requests)
		cancel()
	})
}
