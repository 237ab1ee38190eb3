package opcua

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// heapInUse returns the size of the heap. Above a limit, it first removes the garbage, whose amount depends on timing.
func heapInUse(limit uint64) uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	if sample[0].Value.Uint64() > limit {
		runtime.GC()
		metrics.Read(sample)
	}
	return sample[0].Value.Uint64()
}

// refer returns a reference to a node.
func refer(to *ua.NodeID, name string, class ua.NodeClass) *ua.ReferenceDescription {
	return &ua.ReferenceDescription{
		ReferenceTypeID: ua.NewNumericNodeID(0, 35), IsForward: true, NodeID: ua.NewExpandedNodeID(to, "", 0),
		BrowseName: &ua.QualifiedName{NamespaceIndex: 1, Name: name}, DisplayName: ua.NewLocalizedText(""), NodeClass: class,
		TypeDefinition: ua.NewTwoByteExpandedNodeID(0),
	}
}

func goodValue(v any) *ua.DataValue {
	return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(v)}
}

// greedyServer is an address space that tries to use up the memory of its client.
type greedyServer struct {
	name string
	// browse returns the references of a node, and next their continuation.
	browse func(id string) *ua.BrowseResult
	next   func(n int) *ua.BrowseResult
	value  func(n *ua.ReadValueID) *ua.DataValue
}

func greedyServers() []greedyServer {
	long := strings.Repeat("n", 50_000)
	tall := strings.Repeat("t", maxName)
	children := func(prefix string, n int, name string, class ua.NodeClass) *ua.BrowseResult {
		result := &ua.BrowseResult{}
		for i := range n {
			result.References = append(result.References, refer(ua.NewStringNodeID(1, fmt.Sprintf("%s.%d", prefix, i)), name, class))
		}
		return result
	}
	return []greedyServer{
		{
			name: "endless namespace names",
			browse: func(id string) *ua.BrowseResult {
				if id == "i=85" {
					return children("v", 300, "v", ua.NodeClassVariable)
				}
				if strings.Count(id, ".") < 3 {
					return children(strings.TrimPrefix(id, "ns=1;s="), 10, "v", ua.NodeClassVariable)
				}
				return &ua.BrowseResult{}
			},
			value: func(n *ua.ReadValueID) *ua.DataValue {
				if n.NodeID.String() == "i=2255" {
					return goodValue([]string{"http://opcfoundation.org/UA/", long})
				}
				return nil
			},
		},
		{
			name: "long paths to many objects",
			browse: func(id string) *ua.BrowseResult {
				switch depth := strings.Count(id, "."); {
				case id == "i=85":
					return children("o", 1, tall, ua.NodeClassObject)
				case depth < 15:
					return children(strings.TrimPrefix(id, "ns=1;s="), 1, tall, ua.NodeClassObject)
				case depth < 17:
					return children(strings.TrimPrefix(id, "ns=1;s="), 300, "o", ua.NodeClassObject)
				}
				return &ua.BrowseResult{}
			},
		},
		{
			name: "endless long names",
			browse: func(string) *ua.BrowseResult {
				return &ua.BrowseResult{
					ContinuationPoint: []byte{1},
					References:        []*ua.ReferenceDescription{refer(ua.NewStringNodeID(1, "a"), long, ua.NodeClassObject)},
				}
			},
			next: func(n int) *ua.BrowseResult {
				return &ua.BrowseResult{
					ContinuationPoint: []byte{1},
					References:        []*ua.ReferenceDescription{refer(ua.NewStringNodeID(1, fmt.Sprint(n)), long, ua.NodeClassObject)},
				}
			},
		},
		{
			name: "endless long identifiers",
			browse: func(string) *ua.BrowseResult {
				return &ua.BrowseResult{ContinuationPoint: []byte{1}, References: children("a", 1, "a", ua.NodeClassObject).References}
			},
			next: func(n int) *ua.BrowseResult {
				return &ua.BrowseResult{
					ContinuationPoint: []byte{1},
					References: children(fmt.Sprint(n, tall, tall, tall, tall, tall, tall, tall, tall, tall), 30, "a",
						ua.NodeClassObject).References,
				}
			},
		},
		{
			name: "large attributes of channels",
			browse: func(id string) *ua.BrowseResult {
				if id == "i=85" {
					return children("v", 300, "v", ua.NodeClassVariable)
				}
				if strings.Count(id, ".") < 2 {
					return children(strings.TrimPrefix(id, "ns=1;s="), 30, "v", ua.NodeClassVariable)
				}
				return &ua.BrowseResult{}
			},
			value: func(n *ua.ReadValueID) *ua.DataValue {
				switch {
				case n.NodeID.String() == "i=11705":
					return goodValue(uint32(1))
				case n.AttributeID == ua.AttributeIDDataType || n.AttributeID == ua.AttributeIDValueRank:
					return goodValue(long)
				}
				return nil
			},
		},
	}
}

// discover lists the channels of the server. It calls proceed before each reply, and sends no reply if that returns false.
func (c greedyServer) discover(t testing.TB, proceed func(reply []byte) bool) []driver.ChannelInfo {
	f := newFixture(t)
	nexts := 0
	f.override = func(request any) any {
		switch r := request.(type) {
		case *ua.BrowseRequest:
			reply := &ua.BrowseResponse{ResponseHeader: ok()}
			for _, n := range r.NodesToBrowse {
				result := &ua.BrowseResult{}
				if n.BrowseDirection == ua.BrowseDirectionForward {
					result = c.browse(n.NodeID.String())
				}
				reply.Results = append(reply.Results, result)
			}
			return reply
		case *ua.BrowseNextRequest:
			reply := &ua.BrowseNextResponse{ResponseHeader: ok()}
			for range r.ContinuationPoints {
				nexts++
				reply.Results = append(reply.Results, c.next(nexts))
			}
			return reply
		case *ua.ReadRequest:
			reply := &ua.ReadResponse{ResponseHeader: ok()}
			for _, n := range r.NodesToRead {
				var value *ua.DataValue
				if c.value != nil {
					value = c.value(n)
				}
				if id := n.NodeID.String(); value == nil && (id == "i=11705" || id == "i=11710") {
					// The fixture only accepts requests with one chunk.
					value = goodValue(uint32(50))
				}
				if value == nil {
					value = f.value(n)
				}
				reply.Results = append(reply.Results, value)
			}
			return reply
		}
		return nil
	}
	f.corrupt = func(_ string, reply []byte) []byte {
		if !proceed(reply) {
			return nil
		}
		return inChunks(reply)
	}
	f.serve()
	config := f.plain()
	config.Timeout = 10 * time.Second
	dev := opened(t, testDriver(Options{}), config)
	_, err := dev.Check(t.Context())
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	list, _ := dev.Channels(ctx, 0)
	return list.Items
}

// Req: P-13 (a hostile device)
//
//test:extended
func TestDiscoveryOfGreedyServerEnds(t *testing.T) {
	for _, server := range greedyServers() {
		t.Run(server.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sent atomic.Int64
				items := server.discover(t, func(reply []byte) bool {
					return assert.Less(t, sent.Add(int64(len(reply))), int64(128<<20), "bytes of all replies")
				})
				for _, item := range items {
					require.LessOrEqual(t, len(item.Name), 4096)
					require.LessOrEqual(t, len(item.Address), 8192)
				}
			})
		})
	}
}

// Below the limit, the figure includes garbage.
//
// Req: P-13 (a hostile device cannot use up the memory of the probe: 512 MiB for 1,000 IOModules)
func BenchmarkCostGreedyDiscovery(b *testing.B) {
	const limitMiB = 112
	for _, server := range greedyServers() {
		b.Run(server.name, func(b *testing.B) {
			before := heapInUse(0)
			limit := before + limitMiB<<20
			var peak atomic.Uint64
			measure := func([]byte) bool {
				peak.Store(max(peak.Load(), before, heapInUse(limit)))
				return peak.Load() <= limit
			}
			items := server.discover(b, measure)
			measure(nil)
			runtime.KeepAlive(items)
			testkit.Report(b, float64(peak.Load()-before)/(1<<20), limitMiB, "MiB")
		})
	}
}

// inChunks splits a message that is too long for one chunk.
func inChunks(chunk []byte) []byte {
	const capacity = 60_000
	if len(chunk) <= 24+capacity || string(chunk[:3]) != "MSG" {
		return chunk
	}
	all := make([]byte, 0, len(chunk)+24*(len(chunk)/capacity))
	for body := chunk[24:]; len(body) > 0; {
		part := body[:min(capacity, len(body))]
		body = body[len(part):]
		c := rebody(chunk, part)
		if len(body) > 0 {
			c[3] = 'C'
		}
		all = append(all, c...)
	}
	return all
}

// largeArrays returns variants of 3 MiB: an array of booleans, and an array of such arrays.
func largeArrays() map[string][]byte {
	const size = 3 << 20
	booleans := func(n int) []byte {
		return append(binary.LittleEndian.AppendUint32([]byte{0x80 | byte(ua.TypeIDBoolean)}, uint32(n)), make([]byte, n)...)
	}
	nested := binary.LittleEndian.AppendUint32([]byte{0x80 | byte(ua.TypeIDVariant)}, size/1024)
	return map[string][]byte{"flat": booleans(size), "nested": append(nested, bytes.Repeat(booleans(1019), size/1024)...)}
}

// Req: P-13 (a hostile device)
func TestLargeArrayAsStateIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, array := range largeArrays() {
			f := newFixture(t)
			f.corrupt = func(stage string, reply []byte) []byte {
				if stage != "Read" {
					return reply
				}
				// After its headers, the reply has one value.
				const headers = 24 + 4 + 8 + 4 + 4 + 1 + 4 + 3
				return inChunks(slices.Concat(reply[:headers], []byte{1, 0, 0, 0, 1}, array))
			}
			f.serve()
			config := f.plain()
			config.Timeout = time.Minute
			_, err := opened(t, testDriver(Options{}), config).Check(t.Context())
			assert.Equal(t, driver.ReasonProtocolError, driver.ReasonOf(err), name)
		}
	})
}

// Req: P-13 (a hostile device)
func BenchmarkCostLargeArray(b *testing.B) {
	for name, array := range largeArrays() {
		b.Run(name, func(b *testing.B) {
			before := testkit.LiveHeap()
			d := decoder{b: array}
			value := d.variant(0)
			require.NoError(b, d.err)
			testkit.Report(b, (testkit.LiveHeap()-before)/(1<<20), 8, "MiB")
			runtime.KeepAlive(value)
		})
	}
}

// Req: P-13 (unexpected messages of a hostile device neither keep a connection open nor use a CPU core)
func TestUnexpectedMessagesCloseConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var flooded atomic.Int64
		f.corrupt = func(stage string, reply []byte) []byte {
			if stage != "Read" {
				return reply
			}
			flood := append([]byte{}, reply...)
			binary.LittleEndian.PutUint32(flood[20:], 0xFFFF_0000) // the id of no request
			flood = []byte(strings.Repeat(string(flood), 2000))
			f.mu.Lock()
			defer f.mu.Unlock()
			for conn := range f.conns {
				for range 400 {
					n, err := conn.Write(flood)
					flooded.Add(int64(n))
					if err != nil {
						return nil
					}
				}
			}
			return nil
		}
		f.serve()
		config := f.plain()
		config.Timeout = 10 * time.Second
		dev := opened(t, testDriver(Options{}), config)
		_, err := dev.Check(t.Context())
		assert.Equal(t, driver.ReasonProtocolError, driver.ReasonOf(err))
		assert.LessOrEqual(t, flooded.Load(), int64(32<<20))
	})
}
