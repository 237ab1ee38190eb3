package runtimeclient

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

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

func checkVariants[T any](t *testing.T, call func(*Client) (*T, error)) {
	var message T
	skewtest.Fill(&message)
	if event, ok := any(&message).(*runtimeapi.TagEvent); ok {
		event.Type = runtimeapi.TagSnapshot
	}
	if reported, ok := any(&message).(*runtimeapi.ReportedState); ok {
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
