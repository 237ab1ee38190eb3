package opcua

import (
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// arrays is a server with arrays. It may ignore index ranges.
type arrays struct {
	mu            sync.Mutex
	nodes         map[string]any
	ignoresRanges bool
	reads         int
	asked         int
}

func (a *arrays) respond(request any) any {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch r := request.(type) {
	case *ua.ReadRequest:
		a.reads++
		results := make([]*ua.DataValue, len(r.NodesToRead))
		for i, n := range r.NodesToRead {
			a.asked++
			results[i] = a.read(n)
		}
		return &ua.ReadResponse{ResponseHeader: ok(), Results: results}
	case *ua.WriteRequest:
		w := r.NodesToWrite[0]
		id := w.NodeID.String()
		written := reflect.ValueOf(w.Value.Value.Value())
		if w.IndexRange != "" && !a.ignoresRanges {
			i, _ := strconv.Atoi(w.IndexRange)
			reflect.ValueOf(a.nodes[id]).Index(i).Set(written.Index(0))
		} else {
			a.nodes[id] = written.Interface()
		}
		return &ua.WriteResponse{ResponseHeader: ok(), Results: []ua.StatusCode{ua.StatusOK}}
	}
	return nil
}

func (a *arrays) read(n *ua.ReadValueID) *ua.DataValue {
	id := n.NodeID.String()
	value, known := a.nodes[id]
	if id == "i=2255" {
		value = []string{"http://opcfoundation.org/UA/", "urn:f", "urn:plant"}
		known = true
	}
	if !known {
		return &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadNodeIDUnknown}
	}
	v := ua.MustVariant(value)
	if n.AttributeID == ua.AttributeIDDataType {
		v = ua.MustVariant(ua.NewNumericNodeID(0, uint32(v.Type())))
	}
	if n.IndexRange != "" && !a.ignoresRanges {
		all := reflect.ValueOf(value)
		i, err := strconv.Atoi(n.IndexRange)
		if all.Kind() == reflect.String {
			return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(all.String()[i : i+1])}
		}
		if err != nil || all.Kind() != reflect.Slice || i >= all.Len() {
			return &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadIndexRangeNoData}
		}
		v = ua.MustVariant(all.Slice(i, i+1).Interface())
	}
	return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: v}
}

// Req: F-02
func TestElementsAndBits(t *testing.T) {
	for _, ignores := range []bool{false, true} {
		t.Run(fmt.Sprintf("ignores ranges %v", ignores), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &arrays{ignoresRanges: ignores, nodes: map[string]any{
					"ns=2;i=5":          []float32{1, 2, 3, 4},
					"ns=2;s=A.Temps":    []int16{-1, 5, 7},
					"ns=2;s=A.Temps[1]": int32(99),
					"ns=2;i=6":          "text",
					"ns=2;s=A.One":      []int16{42},
					"ns=2;i=7":          uint32(1 << 31),
					"ns=2;i=8":          []byte{1, 2, 0xFE},
					"ns=2;i=9":          []int8{-1, -2},
				}}
				f := newFixture(t)
				f.override = server.respond
				dev := opened(t, testDriver(Options{}), f.serve().plain())
				cases := []struct {
					address string
					want    any
					says    string
				}{
					{"ns=2;i=5[0]", float32(1), ""},
					{"nsu=urn:plant;i=5[3]", float32(4), ""},
					{"ns=2;i=5[4]", nil, ""},
					{"ns=2;s=A.Temps[2]", int16(7), ""},
					{"ns=2;s=A.Temps[1]", int32(99), ""}, // a node with this name has precedence
					{"ns=2;s=A.Temps[0].15", true, ""},
					{"ns=2;s=A.One[0]", int16(42), ""},
					{"ns=2;s=A.One[1]", nil, ""},
					{"ns=2;i=7.31", true, ""},
					{"ns=2;i=8[2]", uint8(0xFE), ""}, // an array of Byte as a ByteString
					{"ns=2;i=8[2].7", true, ""},
					{"ns=2;i=9[1]", int8(-2), ""},
					{"ns=2;i=7.32", nil, "has no bit 32"},
					{"ns=2;i=6[1]", nil, "leave out [1]"},
					{"ns=2;i=7.Speed", nil, "has no members"},
					{"ns=2;s=A.Nothing[2]", nil, "BadNodeIDUnknown"},
					{"ns=2;i=5", nil, "for example [0]"},
				}
				channels := make([]driver.Channel, len(cases))
				for i, c := range cases {
					channels[i] = driver.Channel{Name: c.address, Address: c.address}
				}
				s, err := dev.Read(t.Context(), []driver.Channel{{Address: "ns=2;s=A.Nothing"}})
				require.NoError(t, err, "unknown node")
				assert.Equal(t, driver.StatusCode(ua.StatusBadNodeIDUnknown), s[0].Status, "unknown node")
				for range 2 {
					server.reads = 0
					server.asked = 0
					samples, err := dev.Read(t.Context(), channels)
					require.NoError(t, err)
					for i, c := range cases {
						got := samples[i]
						assert.Equal(t, c.want, got.Value, c.address)
						assert.Equal(t, c.want == nil, got.Err != nil, c.address)
						if got.Err != nil {
							assert.Contains(t, got.Err.Error(), c.says, c.address)
						}
					}
				}
				// Known locations are read together with all other channels.
				assert.Equal(t, 1, server.reads)
				assert.LessOrEqual(t, server.asked, len(cases))
			})
		})
	}
}

// Req: F-02, S-02
func TestWriteElementKeepsOthers(t *testing.T) {
	for _, ignores := range []bool{false, true} {
		t.Run(fmt.Sprintf("ignores ranges %v", ignores), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &arrays{
					ignoresRanges: ignores,
					nodes: map[string]any{
						"ns=2;i=5":     []float32{1, 2, 3, 4},
						"ns=2;s=Temps": []int16{-1, 5, 7},
						"ns=2;i=7":     uint32(1),
						"ns=2;i=8":     []byte{1, 2},
					},
				}
				f := newFixture(t)
				f.override = server.respond
				dev := opened(t, testDriver(Options{}), f.serve().plain())
				for address, value := range map[string]any{"ns=2;i=5[2]": 30.5, "ns=2;s=Temps[0]": int16(9)} {
					err := dev.Write(t.Context(), driver.Channel{Name: "c", Address: address}, value)
					assert.Equal(t, driver.ReasonOf(err) == driver.ReasonNotSupported, ignores, address)
					if !ignores {
						assert.NoError(t, err, address)
					}
				}
				reals := []float32{1, 2, 30.5, 4}
				integers := []int16{9, 5, 7}
				if ignores {
					reals = []float32{1, 2, 3, 4}
					integers = []int16{-1, 5, 7}
				}
				assert.Equal(t, reals, server.nodes["ns=2;i=5"].([]float32))
				assert.Equal(t, integers, server.nodes["ns=2;s=Temps"].([]int16))
				err := dev.Write(t.Context(), driver.Channel{Name: "c", Address: "ns=2;i=8[1]"}, 3)
				assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err), "write of a byte in a ByteString")
				assert.Equal(t, []byte{1, 2}, server.nodes["ns=2;i=8"].([]byte), "write of a byte in a ByteString")
				err = dev.Write(t.Context(), driver.Channel{Name: "c", Address: "ns=2;i=7.3"}, true)
				assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err), "write of a bit")
				assert.ErrorContains(t, err, "is a bit of an integer", "write of a bit")
				assert.Equal(t, uint32(1), server.nodes["ns=2;i=7"], "write of a bit")
			})
		})
	}
}
