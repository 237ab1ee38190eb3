package ioprobe

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// post sends a body and returns the status and the response.
func post(t *testing.T, url string, body any) (int, string) {
	t.Helper()
	raw, ok := body.(string)
	if !ok {
		marshalled, err := json.Marshal(body)
		require.NoError(t, err)
		raw = string(marshalled)
	}
	response, err := httpClient().Post(url, "application/json", strings.NewReader(raw))
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, strings.TrimSpace(string(text))
}

// shared returns a site with one IOModule, uid-a, its device, and the address of the probe's API.
func shared(t *testing.T) (*site, *fakeDevice, string) {
	t.Helper()
	s := newSite(t)
	d := s.device("tcp://a")
	s.apply(t, entry("a", "tcp://a", 1))
	server := serveHTTP(t, s.Handler())
	t.Cleanup(server.Close)
	return s, d, server.URL
}

func write(sequence uint64, value string) probeapi.WriteRequest {
	return probeapi.WriteRequest{
		Client:   "runtime",
		Sequence: sequence,
		Channel:  probeapi.Channel{Address: "holding:0"},
		Value:    probeapi.Value{Type: driver.String, Text: value},
	}
}

// Req: P-14, P-13
func TestClientsReadAndWriteThroughProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, d, url := shared(t)
		var asked []driver.Channel
		d.read = func(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
			asked = channels
			return []driver.Sample{
				{Value: int16(-2), Status: 0x00300000},
				driver.Refused(&driver.Error{
					Reason: driver.ReasonConfigurationError, Responded: true, Err: errors.New("no such register"),
				}),
			}, nil
		}
		channels := []probeapi.Channel{
			{Name: "a", Address: "holding:0", DataType: driver.Int16, WordOrder: "CDAB", Count: 1, Access: driver.AccessRead},
			{Address: "holding:9"},
		}
		code, reply := post(t, url+probeapi.ReadPath("uid-a"), probeapi.ReadRequest{Channels: channels})
		const want = `{"samples":[{"value":{"type":"int16","text":"-2"},"status":3145728},{"status":2156462080,` +
			`"error":{"reason":"ConfigurationError","responded":true,"message":"no such register"}}]}`
		assert.Equal(t, http.StatusOK, code, "read")
		assert.Equal(t, want, reply, "read")
		require.Len(t, asked, 2, "want the 2 requested channels")
		assert.Equal(t, channels[0].Driver(), asked[0])
		d.read = func(context.Context, []driver.Channel) ([]driver.Sample, error) {
			return nil, &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no answer")}
		}
		code, reply = post(t, url+probeapi.ReadPath("uid-a"), probeapi.ReadRequest{Channels: channels})
		assert.Equal(t, http.StatusOK, code, "read over a link that is down")
		assert.Equal(t, `{"error":{"reason":"Timeout","message":"no answer"}}`, reply, "read over a link that is down")
		d.read = func(context.Context, []driver.Channel) ([]driver.Sample, error) { panic("unexpected bytes") }
		code, reply = post(t, url+probeapi.ReadPath("uid-a"), probeapi.ReadRequest{Channels: channels})
		assert.Equal(t, http.StatusOK, code, "read by a driver that panics")
		assert.Contains(t, reply, "ProtocolError", "read by a driver that panics")

		wrote := map[string]any{}
		d.write = func(_ context.Context, channel driver.Channel, value any) error {
			wrote[channel.Address] = value
			return nil
		}
		code, reply = post(t, url+probeapi.WritePath("uid-a"), write(1, "open"))
		assert.Equal(t, http.StatusOK, code, "write")
		assert.Equal(t, "{}", reply, "write")
		assert.Equal(t, "open", wrote["holding:0"], "write")
		d.write = func(context.Context, driver.Channel, any) error {
			return &driver.Error{Reason: driver.ReasonAccessDenied, Responded: true, Err: errors.New("not you")}
		}
		code, reply = post(t, url+probeapi.WritePath("uid-a"), write(2, "open"))
		assert.Equal(t, http.StatusOK, code, "refused write")
		assert.Equal(t, `{"error":{"reason":"AccessDenied","responded":true,"message":"not you"}}`, reply, "refused write")
		code, reply = post(t, url+probeapi.CheckPath("uid-a"), probeapi.CheckRequest{})
		assert.Equal(t, http.StatusOK, code, "check")
		assert.Equal(t, "{}", reply, "check")
		d.setCheck(refuses)
		code, reply = post(t, url+probeapi.CheckPath("uid-a"), probeapi.CheckRequest{})
		assert.Equal(t, http.StatusOK, code, "failed check")
		assert.Contains(t, reply, `"reason":"Refused"`, "failed check")
	})
}

// Req: P-15
func TestWritesAreExecutedOnceAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, d, url := shared(t)
		var mu sync.Mutex
		var wrote []any
		began := make(chan struct{}, 9)
		goOn := make(chan struct{})
		d.write = func(_ context.Context, _ driver.Channel, value any) error {
			began <- struct{}{}
			<-goOn
			mu.Lock()
			defer mu.Unlock()
			wrote = append(wrote, value)
			return nil
		}
		const notSent = `{"error":{"reason":"NotMeasured","message":"not sent: `
		var others sync.WaitGroup
		answers := make([]string, 3)
		others.Go(func() { _, answers[0] = post(t, url+probeapi.WritePath("uid-a"), write(1, "first")) })
		<-began
		// The second write waits for the lock while the third one arrives.
		others.Go(func() { _, answers[1] = post(t, url+probeapi.WritePath("uid-a"), write(2, "second")) })
		time.Sleep(50 * time.Millisecond)
		others.Go(func() { _, answers[2] = post(t, url+probeapi.WritePath("uid-a"), write(3, "hold")) })
		time.Sleep(50 * time.Millisecond)
		close(goOn)
		others.Wait()
		assert.Equal(t, "{}", answers[0])
		assert.True(t, strings.HasPrefix(answers[1], notSent), "%q", answers)
		assert.Equal(t, "{}", answers[2])
		for _, again := range []uint64{1, 2, 3} {
			code, reply := post(t, url+probeapi.WritePath("uid-a"), write(again, "again"))
			assert.Equal(t, http.StatusOK, code, "write %d again", again)
			assert.True(t, strings.HasPrefix(reply, notSent), "write %d again: %s", again, reply)
		}
		other := write(1, "of another")
		other.Client = "another runtime"
		_, reply := post(t, url+probeapi.WritePath("uid-a"), other)
		assert.Equal(t, "{}", reply, "another client's first write")
		require.Len(t, wrote, 3)
		assert.Equal(t, "first", wrote[0])
		assert.Equal(t, "hold", wrote[1])
		assert.Equal(t, "of another", wrote[2])
	})
}

// Req: P-15
func TestOrderOfWritesSurvivesSpecificationChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d, url := shared(t)
		writes := 0
		d.write = func(context.Context, driver.Channel, any) error { writes++; return nil }
		post(t, url+probeapi.WritePath("uid-a"), write(5, "new"))
		s.apply(t, strings.Replace(entry("a", "tcp://a", 2), `"protocol"`, `"probe":{"period":"2s"},"protocol"`, 1))
		_, reply := post(t, url+probeapi.WritePath("uid-a"), write(4, "old"))
		assert.Contains(t, reply, "not sent", "an old write after the change")
		assert.Equal(t, 1, writes, "an old write after the change")
	})
}

// Req: P-11
func TestDeviceRequestsNeedSupervisedModule(t *testing.T) {
	s, _, url := shared(t)
	s.apply(t, entry("a", "tcp://a", 1), `{"name":"broken","uid":"uid-broken","spec":{"protocol":"modbus"}}`)
	for _, c := range []struct {
		name, path string
		body       any
		code       int
		message    string
	}{
		{"unknown module", probeapi.ReadPath("uid-b"), probeapi.ReadRequest{Channels: []probeapi.Channel{{Address: "x"}}},
			http.StatusNotFound, "NotFound"},
		{"a module by its name", probeapi.WritePath("a"), write(1, "x"), http.StatusNotFound, "NotFound"},
		{"no module", probeapi.WritePath(""), write(1, "x"), http.StatusNotFound, ""},
		{"invalid module", probeapi.CheckPath("uid-broken"), probeapi.CheckRequest{}, http.StatusNotFound, "spec.modbus is missing"},
		{"no channels", probeapi.ReadPath("uid-a"), probeapi.ReadRequest{}, http.StatusBadRequest, "Invalid"},
		{"no JSON", probeapi.ReadPath("uid-a"), "hello", http.StatusBadRequest, "Invalid"},
		{"an unknown member", probeapi.ReadPath("uid-a"), `{"chanels":[]}`, http.StatusBadRequest, "Invalid"},
		{"too much", probeapi.ReadPath("uid-a"), string(bytes.Repeat([]byte(" "), wire.MaxRequest+1)), http.StatusRequestEntityTooLarge,
			"Invalid"},
		{"a write without a client", probeapi.WritePath("uid-a"),
			probeapi.WriteRequest{Sequence: 1, Value: probeapi.Value{Type: driver.Bool, Text: "true"}}, http.StatusBadRequest, "client"},
		{"a write without a sequence", probeapi.WritePath("uid-a"),
			probeapi.WriteRequest{Client: "c", Value: probeapi.Value{Type: driver.Bool, Text: "true"}}, http.StatusBadRequest, "sequence"},
		{
			"write with an invalid value", probeapi.WritePath("uid-a"),
			probeapi.WriteRequest{Client: "c", Sequence: 1, Value: probeapi.Value{Type: driver.Int16, Text: "70000"}},
			http.StatusBadRequest, "value",
		},
		{"another verb", probeapi.ModulesPath + "/uid-a/erase", "{}", http.StatusNotFound, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, reply := post(t, url+c.path, c.body)
			assert.Equal(t, c.code, code)
			assert.Contains(t, reply, c.message)
		})
	}
	response, _ := get(t, url+probeapi.WritePath("uid-a"))
	if response.StatusCode != http.StatusMethodNotAllowed && response.StatusCode != http.StatusNotFound {
		t.Errorf("GET: %d", response.StatusCode)
	}
	// The state of removed and corrected IOModules must not stay.
	s.apply(t, entry("broken", "tcp://b", 2))
	code, reply := post(t, url+probeapi.CheckPath("uid-broken"), probeapi.CheckRequest{})
	assert.Equal(t, http.StatusOK, code, "the corrected module")
	assert.Equal(t, "{}", reply, "the corrected module")
	code, reply = post(t, url+probeapi.CheckPath("uid-a"), probeapi.CheckRequest{})
	assert.Equal(t, http.StatusNotFound, code, "the removed module: %s", reply)
}

// Req: P-11, P-13
func TestRemovedModuleEndsUsesBeforeClosingDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d, url := shared(t)
		began := make(chan struct{})
		closedWhileRead := false
		d.read = func(ctx context.Context, _ []driver.Channel) ([]driver.Sample, error) {
			close(began)
			<-ctx.Done()
			d.mu.Lock()
			defer d.mu.Unlock()
			closedWhileRead = d.closed > 0
			return nil, ctx.Err()
		}
		var reply string
		var reading sync.WaitGroup
		reading.Go(func() {
			_, reply = post(t, url+probeapi.ReadPath("uid-a"), probeapi.ReadRequest{Channels: []probeapi.Channel{{Address: "x"}}})
		})
		<-began
		s.apply(t)
		reading.Wait()
		assert.False(t, closedWhileRead, "closed while it was read")
		assert.Contains(t, reply, "NotMeasured", "closed while it was read")
	})
}

// Req: P-11
func TestDeviceRequestEndsAtItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, d, url := shared(t)
		d.read = func(ctx context.Context, _ []driver.Channel) ([]driver.Sample, error) {
			<-ctx.Done()
			return nil, driver.LinkError(ctx.Err(), "a")
		}
		code, reply := post(t, url+probeapi.ReadPath("uid-a"), probeapi.ReadRequest{
			Channels: []probeapi.Channel{{Address: "x"}}, TimeoutMilliseconds: 50,
		})
		assert.Equal(t, http.StatusOK, code)
		assert.Contains(t, reply, "Timeout")
	})
}
