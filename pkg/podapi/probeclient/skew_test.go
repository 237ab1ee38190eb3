package probeclient

import (
	"encoding/json"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Req: S-16
func TestUnknownFieldsOfResponsesAreIgnored(t *testing.T) {
	ctx := t.Context()
	to := probeapi.Target{UID: "a"}
	for message, request := range map[any]func(*Client) (any, error){
		&probeapi.List{}:             func(c *Client) (any, error) { return c.List(ctx) },
		&probeapi.Scan{}:             func(c *Client) (any, error) { return c.Scan(ctx) },
		&probeapi.ChannelPage{}:      func(c *Client) (any, error) { return c.Channels(ctx, "a", probeapi.ChannelQuery{}) },
		&probeapi.CheckResponse{}:    func(c *Client) (any, error) { return c.Check(ctx, to) },
		&probeapi.IdentifyResponse{}: func(c *Client) (any, error) { return c.Identify(ctx, to) },
		&probeapi.ReadResponse{}:     func(c *Client) (any, error) { return c.Read(ctx, to, []probeapi.Channel{{}}) },
		&probeapi.WriteResponse{}:    func(c *Client) (any, error) { return c.Write(ctx, to, probeapi.WriteRequest{}) },
		&wire.Error{Code: http.StatusNotFound}: func(c *Client) (any, error) {
			_, refusal := c.Check(ctx, to)
			return refusal, nil
		},
		&probeapi.Event{Type: probeapi.Snapshot}: func(c *Client) (last any, _ error) {
			_ = c.Watch(ctx, func(u Update) { last = u })
			return last, nil
		},
	} {
		skewtest.Fill(message)
		document, err := json.Marshal(message)
		require.NoError(t, err)
		var response atomic.Pointer[[]byte]
		response.Store(&document)
		client := serve(t, clock.RealClock{}, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if refusal, ok := message.(*wire.Error); ok {
				w.WriteHeader(refusal.Code)
			}
			_, _ = w.Write(*response.Load())
		})
		t.Cleanup(client.Close)
		want, err := request(client)
		require.NoError(t, err, "%T", message)
		require.NotEqual(t, want, nil, "%T", message)
		for path, variant := range skewtest.Variants(document) {
			response.Store(&variant)
			have, err := request(client)
			require.NoError(t, err, "%T at %s", message, path)
			assert.Equal(t, want, have, "%T at %s", message, path)
		}
	}
}
