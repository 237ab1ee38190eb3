package physical

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Req: S-12
func TestOutOfServiceIsRecordedAndBounded(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	clock := clocktesting.NewFakePassiveClock(now)
	strategy := object.Main[*physical.IOModule, physical.IOModuleSpec, physical.IOModuleStatus]{Parts: ioModuleParts(clock)}
	as := func(name string) context.Context {
		return genericapirequest.WithUser(t.Context(), &user.DefaultInfo{Name: name})
	}
	until := func(d time.Duration, reason string) *physical.OutOfService {
		return &physical.OutOfService{Reason: reason, Until: metav1.NewTime(now.Add(d))}
	}
	module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "press"}, Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"},
	}}
	for _, step := range []struct {
		name, user string
		spec       *physical.OutOfService
		after      time.Duration
		// message is the expected message of the condition, refused that of the error.
		message, refused string
	}{
		{name: "in service", user: "ada"},
		{name: "end missing", user: "ada", spec: &physical.OutOfService{Reason: "seal"}, refused: "spec.outOfService.until: Required"},
		{name: "end now", user: "ada", spec: until(0, "seal"), refused: "must be in the future"},
		{name: "end after more than 7 days", user: "ada", spec: until(8*24*time.Hour, "seal"), refused: "at most 7 days"},
		{
			name:    "out of service",
			user:    "ada",
			spec:    until(time.Hour, "seal"),
			message: "out of service until 2026-03-01T13:00:00Z by ada: seal",
		},
		{
			name:    "unchanged, by another user",
			user:    "flux",
			spec:    until(time.Hour, "seal"),
			message: "out of service until 2026-03-01T13:00:00Z by ada: seal",
		},
		{
			name:    "extended",
			user:    "bob",
			spec:    until(2*time.Hour, "seal"),
			message: "out of service until 2026-03-01T14:00:00Z by bob: seal",
		},
		{
			name:    "renewed after the end",
			user:    "flux",
			spec:    until(2*time.Hour, "seal"),
			after:   3 * time.Hour,
			message: "out of service until 2026-03-01T14:00:00Z by bob: seal",
		},
		{name: "in service again", user: "flux"},
	} {
		clock.SetTime(now.Add(step.after))
		changed := module.DeepCopy()
		changed.Spec.OutOfService = step.spec
		strategy.PrepareForUpdate(as(step.user), changed, module)
		errs := strategy.ValidateUpdate(as(step.user), changed, module)
		if step.refused != "" {
			assert.Contains(t, errs.ToAggregate().Error(), step.refused, step.name)
			continue
		}
		condition := meta.FindStatusCondition(changed.Status.Conditions, physical.ConditionOutOfService)
		assert.Empty(t, errs, step.name)
		assert.Equal(t, step.message != "", condition != nil, step.name)
		assert.False(t, condition != nil && condition.Message != step.message, "%s: %+v", step.name, condition)
		module = changed
	}

	clock.SetTime(now)
	created := module.DeepCopy()
	created.Spec.OutOfService = until(time.Hour, "not installed yet")
	strategy.PrepareForCreate(as("eve"), created)
	c := meta.FindStatusCondition(created.Status.Conditions, physical.ConditionOutOfService)
	require.NotNil(t, c, "created: %+v", created.Status.Conditions)
	assert.Contains(t, c.Message, "by eve: not installed yet", "created")
}
