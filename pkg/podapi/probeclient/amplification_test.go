package probeclient

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: P-12 (a compromised probe cannot exhaust the server's memory with short JSON values)
func TestResponsesWithTooManyValuesAreRefused(t *testing.T) { requestCompactResponses(t, 5<<20) }

// Req: P-12
func BenchmarkCostCompactResponses(b *testing.B) { requestCompactResponses(b, maxMessage-64) }

func requestCompactResponses(t testing.TB, size int) {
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
		testkit.Run(t, c.name, func(t testing.TB) {
			body := c.begin + strings.Repeat(c.each, (size-len(c.begin)-len(c.end))/len(c.each)) + c.end
			client := serve(t, stoppedClock(), func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) })
			// Reading doubles its buffer and keeps the text twice.
			testkit.AtMost(t, testkit.Cost{AllocatedMiB: 8 * maxMessage >> 20, CPU: 10 * time.Second}, c.name, func() {
				assert.Regexp(t, "the maximum is 400,000|exceeds [0-9]+ MiB", c.request(client))
			})
		})
	}
}
