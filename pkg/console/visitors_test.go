package console

import (
	"context"
	"encoding/json"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-06
func TestStationSendsTheStopOfAStalledPerson(t *testing.T) {
	resource := physical.Resource("units")
	for name, test := range map[string]struct {
		answer  error
		station bool
	}{
		"no answer":         {io.ErrUnexpectedEOF, true},
		"too many requests": {apierrors.NewTooManyRequests("later", 1), true},
		"token is refused":  {apierrors.NewUnauthorized(""), true},
		"Unit refuses":      {apierrors.NewConflict(resource, "mixing", assert.AnError), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			user := func(answer error) *fake.Clientset {
				server := fake.NewSimpleClientset(mixer("mixing"))
				server.PrependReactor("create", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
					done := physical.UnitCommandStatus{Record: &physical.UnitCommandRecord{Outcome: physical.CommandDone}}
					return true, &physical.UnitCommand{Status: done}, answer
				})
				return server
			}
			var hold Action
			require.NoError(t, json.Unmarshal([]byte(`{"command":{"name":"HOLD","unit":"mixing"}}`), &hold))
			timers := frontend.RealTimers()
			began := time.Now()
			_, err := hold.runAs(t.Context(), timers, "site-a", []frontend.Target{{Client: user(test.answer)}, {Client: user(nil)}})
			assert.Equal(t, test.station, err == nil, "%s: %v", name, err)
			assert.LessOrEqual(t, time.Since(began), nextUserAfter, name)
		})
	}
}

// Req: U-06
func TestStationFindsTheStopOfItsPerson(t *testing.T) {
	for outcome, want := range map[physical.CommandOutcome]string{
		physical.CommandDone: "", physical.CommandAccepted: "The server has stored the command, but has not executed it.",
	} {
		unit := mixer("mixing")
		server := fake.NewSimpleClientset()
		server.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) { return true, unit, nil })
		server.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
			id := action.(clienttesting.CreateAction).GetObject().(*physical.UnitCommand).Spec.ID
			unit.Status.LastCommand = &physical.UnitCommandRecord{ID: id, Outcome: outcome}
			return true, nil, apierrors.NewConflict(physical.Resource("units"), "mixing", assert.AnError)
		})
		assert.Equal(t, want, problemOf(t, `{"command":{"name":"HOLD","unit":"mixing"}}`, server))
	}
}

func clusterWithoutRoles(ctx context.Context) *cluster {
	noRules := func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
		return authorizationv1.SubjectRulesReviewStatus{}, nil
	}
	return newCluster(ctx, frontend.RealTimers(),
		frontend.Target{Client: fake.NewSimpleClientset(), Live: frontend.Live{Rules: noRules}})
}

// Req: U-06
func TestPageFollowsOneSiteAtATime(t *testing.T) {
	c := clusterWithoutRoles(t.Context())
	s := &session{all: &clusters{selected: c}, visitors: &visitors{}}
	for _, site := range []string{"a", "b", "b", "c"} {
		assert.NoError(t, s.show(Place{Site: site, View: view.PagePlant}))
		assert.Len(t, c.readers, 1)
	}
}

// loginUntil is a login that ends with a context.
type loginUntil struct {
	PersonLogin
	ctx context.Context
}

func (l loginUntil) Context() context.Context { return l.ctx }

// Req: I-16
func TestPersonGetsOnlyTheStationsStopButtons(t *testing.T) {
	ctx, logOut := context.WithCancel(t.Context())
	v := &visitors{Visit: Visit{Person: &Visitor{}, Login: loginUntil{ctx: ctx}}, person: clusterWithoutRoles(ctx)}
	station := snapshot.Empty("site-a").WithPermissions(access.Permissions{access.Command: {All: true}, access.Start: {All: true}})
	assert.True(t, v.addPermissions(station).Permissions.AllowCommand("HOLD", "mixing"))
	assert.False(t, v.addPermissions(station).Permissions.AllowCommand("START", "mixing"))
	logOut()
	assert.True(t, v.addPermissions(station).Permissions.AllowCommand("START", "mixing"))
}
