package integration

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: A-13
//
//test:extended
func TestOnlyTheSubresourceChangesTimedOverrides(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	admin := env.Admin(t)
	units := admin.PhysicalV1alpha1().Units(e.namespace)
	editorName := editor(t, e.namespace)
	authorName := "author." + e.namespace
	author := bindClusterRole(t, e.namespace, authorName, "fieldplane-unit-override", "override", "units/command")
	operatorName := "operator." + e.namespace
	operator := bindClusterRole(t, e.namespace, operatorName, "fieldplane-unit-operator", "create", "units/override")
	adminName := "admin." + e.namespace
	bindClusterRole(t, e.namespace, adminName, "cluster-admin", "override", "units/command")

	// send ends the override if the duration is 0.
	send := func(client versioned.Interface, kind v1alpha1.OverrideType, subject string, duration time.Duration, dryRun ...string) error {
		spec := v1alpha1.OverrideRequestSpec{Type: kind, Subject: subject, End: duration == 0}
		if !spec.End {
			spec.Reason = "repair"
			spec.Duration = &metav1.Duration{Duration: duration}
		}
		post := client.PhysicalV1alpha1().Units(e.namespace).Override
		name := "mixer"
		if kind == v1alpha1.OverrideOutOfService {
			post = client.PhysicalV1alpha1().IOModules(e.namespace).Override
			name = "tank"
		}
		_, err := post(t.Context(), name, &v1alpha1.OverrideRequest{Spec: spec}, metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	setLimit := func(limit int) {
		patch := fmt.Appendf(nil, `{"spec":{"interlocks":[{"name":"high","tag":"drive/level","above":%d}]}}`, limit)
		_, err := units.Patch(t.Context(), "mixer", types.MergePatchType, patch, metav1.PatchOptions{})
		require.NoError(t, err)
	}
	overrides := func(kind, name string) string {
		return toJSON(get(t, kindOf(kind), e.namespace, name).Object["status"].(fields)["timedOverrides"])
	}
	assertWritesChangeNoOverride := func(sent []any) {
		for kind, name := range map[string]string{"Unit": "mixer", "IOModule": "tank"} {
			before := overrides(kind, name)
			for _, user := range []string{editorName, adminName} {
				client := clientAs(t, user, kindOf(kind), e.namespace)
				for _, write := range writes() {
					stored := get(t, kindOf(kind), e.namespace, name)
					change := fields{"spec": stored.DeepCopy().Object["spec"], "status": fields{"timedOverrides": sent}}
					_, err := write.do(t, client, stored, change, false)
					require.NoError(t, err, "%s of %s by %s", write.name, name, user)
					require.Equal(t, before, overrides(kind, name), "%s of %s by %s", write.name, name, user)
				}
			}
		}
	}
	forged := []any{fields{"type": "Bypass", "subject": "high", "actor": "eve", "reason": "no", "until": "2100-01-01T00:00:00Z"}}

	setLimit(90)
	require.NoError(t, send(author, v1alpha1.OverrideBypass, "high", time.Hour, metav1.DryRunAll))
	assert.True(t, apierrors.IsInvalid(send(author, v1alpha1.OverrideBypass, "low", time.Hour)))
	assert.True(t, apierrors.IsForbidden(send(env.As(t, editorName), v1alpha1.OverrideBypass, "high", time.Hour)))
	assert.ErrorContains(t, send(operator, v1alpha1.OverrideBypass, "high", time.Hour), `needs the verb "override"`)
	assert.ErrorContains(t, send(operator, v1alpha1.OverrideOutOfService, "", time.Hour), `needs the verb "override"`)
	assertWritesChangeNoOverride(forged)
	require.Empty(t, e.unit(t).Status.TimedOverrides)

	var requests sync.WaitGroup
	requests.Go(func() { assert.NoError(t, send(author, v1alpha1.OverrideBypass, "high", time.Hour)) })
	requests.Go(func() { assert.NoError(t, send(author, v1alpha1.OverrideOutOfService, "", time.Hour)) })
	for user := range 4 {
		requests.Go(func() { assert.NoError(t, send(admin, v1alpha1.OverrideUnlock, fmt.Sprint("user-", user), time.Hour)) })
	}
	requests.Wait()
	require.Len(t, e.unit(t).Status.TimedOverrides, 5)
	assertWritesChangeNoOverride([]any{})
	assertWritesChangeNoOverride(forged)

	require.NoError(t, send(operator, v1alpha1.OverrideUnlock, "", 0))
	require.NoError(t, send(operator, v1alpha1.OverrideUnlock, "", 0), "none is left")
	require.NoError(t, send(operator, v1alpha1.OverrideOutOfService, "", 0))
	setLimit(95)
	require.Empty(t, e.unit(t).Status.TimedOverrides)
	require.NoError(t, send(author, v1alpha1.OverrideUnlock, "", time.Second))

	harness.Within(30*time.Second).Until(t, func() string {
		list, err := admin.PhysicalV1alpha1().JournalRecords(e.namespace).List(t.Context(),
			metav1.ListOptions{FieldSelector: "type=Override"})
		require.NoError(t, err)
		var have []string
		for _, r := range list.Items {
			have = append(have, fmt.Sprintf("%s %s, %s", r.Action, r.Subject, cmp.Or(r.Message, r.Actor)))
		}
		for _, want := range []string{
			"Began Bypass high, " + authorName, "Ended Bypass high, the condition was changed",
			"Began OutOfService, " + authorName, "Ended OutOfService, " + operatorName,
			"Ended Unlock user-3, " + operatorName, "Ended Unlock " + authorName + ", expired",
		} {
			if !slices.Contains(have, want) {
				return fmt.Sprintf("the journal lacks %q: %q", want, have)
			}
		}
		return ""
	})
}
