package feed

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-01
func TestPermissionsFollowRules(t *testing.T) {
	rule := func(verb, group, resource string, names ...string) authorizationv1.ResourceRule {
		return authorizationv1.ResourceRule{
			Verbs: []string{"get", verb}, APIGroups: []string{group}, Resources: []string{resource}, ResourceNames: names,
		}
	}
	const (
		nothing    = "false false false"
		everything = "true true true"
	)
	for name, test := range map[string]struct {
		rules []authorizationv1.ResourceRule
		// asked is the answer about all Units, if the rules are incomplete.
		asked bool
		// want is for the Units mixing, drying and all.
		want string
	}{
		"no rule": {want: nothing},
		"all Units": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command")}, want: everything,
		},
		"one Unit": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command", "mixing")}, want: "true false false",
		},
		"one and then all": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command", "mixing"), rule("*", "*", "*")},
			want:  everything,
		},
		"the subresource": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "*/command", "drying")}, want: "false true false",
		},
		"another subresource": {rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/tags")}, want: nothing},
		"another verb":        {rules: []authorizationv1.ResourceRule{rule("update", physical.GroupName, "units/command")}, want: nothing},
		"another group":       {rules: []authorizationv1.ResourceRule{rule("create", "apps", "units/command")}, want: nothing},
		"a webhook allows": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command", "mixing")},
			asked: true,
			want:  everything,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			user, err := readAccess(t.Context(), frontend.Live{
				Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
					return authorizationv1.SubjectRulesReviewStatus{ResourceRules: test.rules, Incomplete: test.asked}, nil
				},
				Allowed: func(context.Context, authorizationv1.ResourceAttributes) (bool, error) {
					requests.Add(1)
					return true, nil
				},
			}, "site-a", nil)
			require.NoError(t, err)
			p := user.Permissions
			have := fmt.Sprint(p.Allow(access.Command, "mixing"), p.Allow(access.Command, "drying"), p.Allow(access.Command, ""))
			assert.Equal(t, test.want, have)
			assert.Equal(t, test.asked, requests.Load() > 0)
		})
	}
}

// Req: U-06
func TestWebhookDecidesWhatAPageReads(t *testing.T) {
	var failure error
	live := frontend.Live{
		Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
			return authorizationv1.SubjectRulesReviewStatus{ResourceRules: allRules, Incomplete: true}, nil
		},
		Allowed: func(_ context.Context, asked authorizationv1.ResourceAttributes) (bool, error) {
			return asked.Namespace == "site-a" && (asked.Resource == snapshot.ResourceUnits || asked.Verb == "list"), failure
		},
	}
	kinds := KindsOf(fake.NewSimpleClientset(), "site-a")
	granted, err := readAccess(t.Context(), live, "site-a", kinds)
	require.NoError(t, err)
	assert.Equal(t, []string{snapshot.ResourceUnits}, granted.Readable)
	failure = assert.AnError
	_, err = readAccess(t.Context(), live, "site-a", kinds)
	assert.ErrorIs(t, err, failure)
}
