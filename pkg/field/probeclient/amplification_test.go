package probeclient

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/field/wire/probeapi"
)

// Req: P-12 (a compromised probe cannot exhaust the server's memory with short JSON values)
func TestCompactResponsesDoNotExhaustMemory(t *testing.T) {
	const size = maxMessage - 64
	watch := func(c *Client) error { return c.Watch(t.Context(), func(Update) {}) }
	list := func(c *Client) error { _, err := c.List(t.Context()); return err }
	channels := func(c *Client) error {
		_, err := c.Channels(context.Background(), "a", probeapi.ChannelQuery{Limit: 1000})
		return err
	}
	for _, c := range []struct {
		name, begin, each, end string
		request                func(*Client) error
	}{
		{"modules of a snapshot", `{"type":"Snapshot","modules":[{}`, ",{}", "]}\n", watch},
		{"nulls of a snapshot", `{"type":"Snapshot","modules":[{}`, ",null", "]}\n", watch},
		{"numbers of a snapshot", `{"type":"Snapshot","modules":[{}`, ",1", "]}\n", watch},
		{"removed names", `{"type":"Change","removed":[""`, `,""`, "]}\n", watch},
		{"modules of a list", `{"modules":[{}`, ",{}", "]}", list},
		{"channels of a page", `{"items":[{}`, ",{}", "]}", channels},
		{"samples of a device", `{"samples":[{}`, ",{}", "]}", func(c *Client) error {
			_, err := c.Read(context.Background(), probeapi.Target{UID: "u"}, nil)
			return err
		}},
		{"devices of a scan", `{"devices":[{}`, ",{}", "]}", func(c *Client) error { _, err := c.Scan(context.Background()); return err }},
		{"ranges of a page", `{"items":[{"range":{}}`, `,{"range":{}}`, "]}", channels},
	} {
		t.Run(c.name, func(t *testing.T) {
			body := c.begin + strings.Repeat(c.each, (size-len(c.begin)-len(c.end))/len(c.each)) + c.end
			client := serve(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) })
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := c.request(client)
			runtime.ReadMemStats(&after)
			assert.Error(t, err)
			// Reading doubles its buffer and keeps the text twice.
			assert.LessOrEqual(t, (after.TotalAlloc-before.TotalAlloc)>>20, uint64(8*maxMessage>>20), "%d, %v", len(body)>>20, err)
		})
	}
}
