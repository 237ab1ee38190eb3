package opcua

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// reader makes the fixture return the number of each node from ns=2;s=0. It has a limit of nodes per request, which it may or may not
// report.
type reader struct {
	mu       sync.Mutex
	limit    int
	told     bool
	values   map[string]*ua.DataValue
	requests []int
}

func (r *reader) respond(request any) any {
	read, ok2 := request.(*ua.ReadRequest)
	if !ok2 || read.NodesToRead[0].NodeID.Namespace() == 0 {
		if ok2 && r.told && read.NodesToRead[0].NodeID.String() == "i=11705" {
			return &ua.ReadResponse{
				ResponseHeader: ok(), Results: []*ua.DataValue{{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(uint32(r.limit))}},
			}
		}
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests = append(r.requests, len(read.NodesToRead))
	if r.limit > 0 && len(read.NodesToRead) > r.limit {
		return &ua.ServiceFault{
			ResponseHeader: &ua.ResponseHeader{
				ServiceResult:      ua.StatusBadTooManyOperations,
				ServiceDiagnostics: &ua.DiagnosticInfo{},
				AdditionalHeader:   ua.NewExtensionObject(nil),
			},
		}
	}
	results := make([]*ua.DataValue, len(read.NodesToRead))
	for i, node := range read.NodesToRead {
		var n int32
		if node.NodeID.Namespace() == 0 {
			results[i] = new(fixture).value(node)
		} else if v := r.values[node.NodeID.StringID()]; v != nil {
			results[i] = v
		} else if _, err := fmt.Sscan(node.NodeID.StringID(), &n); err == nil {
			results[i] = &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(n)}
		} else {
			results[i] = &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadNodeIDUnknown}
		}
	}
	return &ua.ReadResponse{ResponseHeader: ok(), Results: results}
}

// taken returns the sizes of the requests since the last call.
func (r *reader) taken() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.requests
	r.requests = nil
	return all
}

// Req: P-13, P-15
func TestReadUsesFewRequests(t *testing.T) {
	for _, c := range []struct {
		name     string
		n, limit int
		told     bool
		// first are the sizes of the requests of the first Read. most is the maximum number of requests of each later one.
		// The namespace array is the last attribute.
		first []int
		most  int
	}{
		{"one", 1, 0, false, []int{2}, 1},
		{"a hundred", 99, 0, false, []int{100}, 1},
		{"many, server without a limit", 250, 0, false, []int{100, 151}, 2},
		{"many, server reports its limit", 100, 30, true, []int{30, 30, 30, 11}, 4},
		{"many, server does not report its limit", 99, 30, false, []int{100, 50, 25, 25, 25, 25}, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				r := &reader{limit: c.limit, told: c.told}
				f.override = r.respond
				f.serve()
				dev := opened(t, testDriver(Options{}), f.plain())
				var channels []driver.Channel
				for i := range c.n {
					channels = append(channels, driver.Channel{Name: "c", Address: fmt.Sprintf("nsu=urn:plant;s=%d", i)})
				}
				for round := range 3 {
					samples, err := dev.Read(driver.WithRead(t.Context(), driver.ReadOptions{WithoutSubscription: true}), channels)
					require.NoError(t, err)
					require.Len(t, samples, c.n)
					for i, s := range samples {
						assert.Equal(t, int32(i), s.Value, "sample %d", i)
						assert.Nil(t, s.Err, "sample %d", i)
						assert.True(t, s.Status.Good(), "sample %d", i)
					}
					got := r.taken()
					if round == 0 {
						assert.Equal(t, c.first, got, "round %d", round)
					}
					if round > 0 {
						assert.LessOrEqual(t, len(got), c.most, "round %d", round)
					}
				}
				assert.EqualValues(t, 1, f.sessions.Load())
			})
		})
	}
}

// Req: P-15 (the severity decides; code, value and time are the server's)
func TestServerQuality(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := time.Date(2026, 1, 2, 3, 4, 5, 600, time.UTC)
		value := func(status ua.StatusCode, v any) *ua.DataValue {
			d := &ua.DataValue{EncodingMask: ua.DataValueStatusCode | ua.DataValueSourceTimestamp, Status: status, SourceTimestamp: at}
			if v != nil {
				d.EncodingMask |= ua.DataValueValue
				d.Value = ua.MustVariant(v)
			}
			return d
		}
		r := &reader{values: map[string]*ua.DataValue{
			"good": value(0, 1.5), "clamped": value(0x00300000, 1.5), "uncertain": value(0x40930000, 1.5), "sensor": value(0x808C0000, 1.5),
			"waiting": value(0x80320000, nil), "reserved": value(0xC0000000, nil), "text": value(0, "x"), "array": value(0, []int32{1, 2}),
		}}
		f := newFixture(t)
		f.override = r.respond
		f.serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		cases := []struct {
			channel driver.Channel
			value   any
			status  driver.StatusCode
			reason  driver.Reason
		}{
			{driver.Channel{Name: "good"}, 1.5, 0, ""},
			{driver.Channel{Name: "clamped"}, 1.5, 0x00300000, ""},
			{driver.Channel{Name: "uncertain"}, 1.5, 0x40930000, ""},
			{driver.Channel{Name: "sensor"}, 1.5, 0x808C0000, driver.ReasonDeviceFailure},
			{driver.Channel{Name: "waiting"}, nil, 0x80320000, driver.ReasonDeviceFailure},
			{driver.Channel{Name: "reserved"}, nil, 0xC0000000, driver.ReasonDeviceFailure},
			{driver.Channel{Name: "absent"}, nil, 0x80340000, driver.ReasonConfigurationError},
			{driver.Channel{Name: "text", DataType: driver.Float64}, nil, driver.StatusBadConfigurationError,
				driver.ReasonConfigurationError},
			{driver.Channel{Name: "array"}, nil, driver.StatusBadConfigurationError, driver.ReasonNotSupported},
			{driver.Channel{Name: "good", DataType: driver.Float32}, float32(1.5), 0, ""},
			{driver.Channel{Name: "counted", Count: 2}, nil, driver.StatusBadConfigurationError, driver.ReasonNotSupported},
		}
		var channels []driver.Channel
		for i := range cases {
			cases[i].channel.Address = "ns=2;s=" + cases[i].channel.Name
			channels = append(channels, cases[i].channel)
		}
		samples, err := dev.Read(t.Context(), channels)
		require.NoError(t, err)
		for i, c := range cases {
			s := samples[i]
			reason := driver.Reason("")
			if s.Err != nil {
				reason = s.Err.Reason
			}
			assert.Equal(t, c.value, s.Value, "%s as %q", c.channel.Name, c.channel.DataType)
			assert.Equal(t, c.status, s.Status, "%s as %q", c.channel.Name, c.channel.DataType)
			assert.Equal(t, c.reason, reason, "%s as %q", c.channel.Name, c.channel.DataType)
			if s.Value != nil && !s.SourceTime.Equal(at) {
				t.Errorf("%s: source time %s, want %s", c.channel.Name, s.SourceTime, at)
			}
		}
	})
}

// Req: P-15
func TestEverySourceTimeFitsIntoJSON(t *testing.T) {
	for shift := range 64 {
		const valueAndSourceTime, boolean = 0x05, 1
		d := decoder{b: binary.LittleEndian.AppendUint64([]byte{valueAndSourceTime, boolean, 1}, 1<<shift)}
		s := d.dataValue(0)
		require.NoError(t, d.err)
		_, err := s.source.MarshalJSON()
		assert.NoError(t, err, s.source)
	}
}

// Req: P-15
func TestUnknownNamespaceStillChecksServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		channels := []driver.Channel{{Name: "a", Address: "nsu=urn:other;s=v"}, {Name: "b", Address: "nonsense"}}
		for range 2 {
			before := f.requests.Load()
			samples, err := dev.Read(t.Context(), channels)
			require.NoError(t, err)
			require.NotNil(t, samples[0].Err)
			assert.True(t, samples[0].Err.Responded)
			require.NotNil(t, samples[1].Err)
			assert.False(t, samples[1].Err.Responded)
			assert.NotEqual(t, before, f.requests.Load())
		}
		f.hangUp()
		_ = f.listener.Close()
		if samples, err := dev.Read(t.Context(), channels); err == nil {
			t.Errorf("have %+v from a stopped server, want an error", samples)
		} else if failure, ok := errors.AsType[*driver.Error](err); !ok || failure.Responded {
			t.Errorf("stopped server: have %v, want an unanswered *driver.Error", err)
		}
	})
}

// Req: P-15
func TestServerRefusesRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var refuse atomic.Bool
		f.override = func(request any) any {
			if _, ok2 := request.(*ua.ReadRequest); ok2 && refuse.Load() {
				return &ua.ServiceFault{
					ResponseHeader: &ua.ResponseHeader{
						ServiceResult:      ua.StatusBadUserAccessDenied,
						ServiceDiagnostics: &ua.DiagnosticInfo{},
						AdditionalHeader:   ua.NewExtensionObject(nil),
					},
				}
			}
			return nil
		}
		f.serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		_, err := dev.Check(t.Context())
		require.NoError(t, err)
		refuse.Store(true)
		samples, err := dev.Read(t.Context(), []driver.Channel{{Address: "ns=2;s=v"}, {Address: "ns=2;s=w"}})
		require.NoError(t, err)
		require.NotNil(t, samples[1].Err)
		assert.Equal(t, driver.ReasonAccessDenied, samples[1].Err.Reason)
		assert.True(t, samples[1].Err.Responded)
	})
}

// If large reads make the server close the connection, the driver finds a size that works.
//
// Req: P-13 (gopcua#222)
func TestReadsShrinkAfterServerClosesConnection(t *testing.T) {
	for _, limit := range []int{30, 99, 300} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			r := &reader{}
			f.override = r.respond
			f.corrupt = func(_ string, reply []byte) []byte {
				if sizes := r.taken(); len(sizes) == 0 || sizes[0] <= limit {
					return reply
				}
				message := binary.LittleEndian.AppendUint32(appendPrefix(nil, "ERR", 'F', 16), uint32(ua.StatusBadTCPMessageTooLarge))
				return appendText(message, "")
			}
			f.serve()
			dev := opened(t, testDriver(Options{}), f.plain())
			channels := slices.Repeat([]driver.Channel{{Address: "ns=2;s=7"}}, 800)
			for round := range 6 {
				samples, err := dev.Read(t.Context(), channels)
				if round >= 2 {
					require.NoError(t, err, limit)
					assert.Equal(t, int32(7), samples[len(channels)-1].Value)
				}
				time.Sleep(time.Second)
			}
		})
	}
}
