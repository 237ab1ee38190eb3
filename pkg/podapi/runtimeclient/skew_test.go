package runtimeclient

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
)

// Req: S-16
func TestUnknownFieldsInResponsesAreIgnored(t *testing.T) {
	ctx := t.Context()
	checkVariants(t, func(c *Client) (*runtimeapi.ReportedState, error) { return c.Put(ctx, runtimeapi.DesiredState{}) })
	checkVariants(t, func(c *Client) (*runtimeapi.TagList, error) { return c.Tags(ctx, runtimeapi.TagQuery{}) })
	checkVariants(t, func(c *Client) (*runtimeapi.WriteResponse, error) {
		return c.WriteTags(ctx, runtimeapi.WriteRequest{Writes: make([]runtimeapi.TagWrite, 1)})
	})
	checkVariants(t, func(c *Client) (*runtimeapi.AlarmList, error) { return c.Alarms(ctx) })
	// A watch always ends with an error.
	checkVariants(t, func(c *Client) (last *runtimeapi.ReportedState, _ error) {
		_ = c.WatchReportedState(ctx, func(r runtimeapi.ReportedState) { last = &r })
		return last, nil
	})
	checkVariants(t, func(c *Client) (last *runtimeapi.TagEvent, _ error) {
		_ = c.WatchTags(ctx, nil, func(e runtimeapi.TagEvent) error {
			last = &e
			return nil
		})
		return last, nil
	})
}

// Req: S-16
func TestReportOfOtherFormatIsReadSafely(t *testing.T) {
	watch := func(report string) (last runtimeapi.ReportedState) {
		c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) { send(t, w, json.RawMessage(report)) })
		// A watch always ends with an error.
		_ = c.WatchReportedState(t.Context(), func(r runtimeapi.ReportedState) { last = r })
		require.NotNil(t, last.Desired, report)
		return last
	}
	running := watch(`{"desired":{"state":"Running"},"isActiveRuntime":true,"latch":{"id":"l"}}`)
	assert.True(t, running.LocalDecision.Holds())

	for _, state := range []string{"Starting", "Restarting", "Completing", "Resetting"} {
		assert.True(t, watch(`{"desired":{"state":"`+state+`"},"isActiveRuntime":true}`).LocalDecision.Holds(), state)
	}

	holding := watch(`{"desired":{"state":"Holding"},"isActiveRuntime":true,"beforeHoldValues":true}`)
	assert.Equal(t, metav1.ConditionUnknown, holding.SafeState())

	held := watch(`{"desired":{"state":"Held"},"isActiveRuntime":true,"applied":true,"outOfService":[{"name":"io","owedStop":"Pending"}]}`)
	assert.Equal(t, metav1.ConditionTrue, held.SafeState())
	assert.Equal(t, []v1alpha1.DeviceOutOfService{{Name: "io", PendingStop: v1alpha1.PendingStopPending}}, held.OutOfService)
	assert.Nil(t, held.LocalDecision, "a decision would prevent the switchover to a new pod")

	replaced := watch(`{"desired":{"state":"Running"}}`)
	assert.Nil(t, replaced.LocalDecision, "a replaced runtime must not hold the next run")
}

func checkVariants[T any](t *testing.T, call func(*Client) (*T, error)) {
	var message T
	skewtest.Fill(&message)
	if event, ok := any(&message).(*runtimeapi.TagEvent); ok {
		event.Type = runtimeapi.TagSnapshot
	}
	if reported, ok := any(&message).(*runtimeapi.ReportedState); ok {
		reported.Format = runtimeapi.Format
		// The keys of a map are no fields.
		reported.Desired.Bypasses = nil
		reported.Desired.Probes = nil
		reported.Permissive.StillTrue = nil
	}
	want, err := json.Marshal(message)
	require.NoError(t, err)
	responses := make(chan json.RawMessage, 1)
	c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) { send(t, w, <-responses) })
	for path, variant := range skewtest.Variants(want) {
		if strings.HasSuffix(path, ".bypasses") {
			// A map has no unknown fields.
			continue
		}
		responses <- variant
		decoded, err := call(c)
		require.NoError(t, err, path)
		have, err := json.Marshal(decoded)
		require.NoError(t, err)
		require.JSONEq(t, string(want), string(have), path)
	}
}
