package opcua

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// machines is a server with the same nodes in each namespace. Their values are the URI of the namespace.
type machines struct {
	*fixture
	lock sync.Mutex
	uris []string
	// written is the namespace of the last write.
	written string
}

func newMachines(t *testing.T, uris ...string) *machines {
	m := &machines{fixture: newFixture(t)}
	m.override = m.respond
	m.set(uris...)
	m.serve()
	return m
}

// set sets the namespaces from index 1 on.
func (m *machines) set(uris ...string) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.uris = append([]string{"http://opcfoundation.org/UA/"}, uris...)
}

func (m *machines) restart(uris ...string) {
	m.set(uris...)
	m.hangUp()
	synctest.Wait()
}

func (m *machines) respond(request any) any {
	m.lock.Lock()
	defer m.lock.Unlock()
	switch r := request.(type) {
	case *ua.WriteRequest:
		m.written = address.URIAt(m.uris, int(r.NodesToWrite[0].NodeID.Namespace()))
	case *ua.ReadRequest:
		response := &ua.ReadResponse{ResponseHeader: ok()}
		for _, n := range r.NodesToRead {
			response.Results = append(response.Results, m.read(n))
		}
		return response
	}
	return nil
}

func (m *machines) read(n *ua.ReadValueID) *ua.DataValue {
	uri := address.URIAt(m.uris, int(n.NodeID.Namespace()))
	switch {
	case n.NodeID.String() == "i=2255" && n.IndexRange != "":
		return goodValue(m.uris[:1])
	case n.NodeID.String() == "i=2255":
		return goodValue(m.uris)
	case n.NodeID.Namespace() == 0 || uri == "":
		return m.value(n)
	case n.AttributeID == ua.AttributeIDDataType:
		return goodValue(ua.NewNumericNodeID(0, uint32(ua.TypeIDString)))
	case n.IndexRange != "":
		return goodValue([]string{uri})
	default:
		return goodValue(uri)
	}
}

// expect checks the namespace that writes and reads of an index reach. "" means that they must be refused.
func (m *machines) expect(t *testing.T, dev *device, index int, want string) {
	t.Helper()
	for _, node := range []string{"s=Speed", "i=7[1]"} {
		channel := driver.Channel{Address: fmt.Sprintf("ns=%d;%s", index, node), DataType: driver.String}
		m.written = ""
		err := dev.Write(t.Context(), channel, "0")
		synctest.Wait()
		if m.written != want || (err == nil) != (want != "") {
			t.Fatalf("write to %s in %v: have %q (%v), want %q", channel.Address, m.uris, m.written, err, want)
		}
		samples, err := dev.Read(t.Context(), []driver.Channel{channel})
		require.NoError(t, err)
		have, _ := samples[0].Value.(string)
		require.Equal(t, want, have, "read of %s in %v", channel.Address, m.uris)
		require.Equal(t, want != "", samples[0].Err == nil, "read of %s in %v", channel.Address, m.uris)
	}
}

// Req: S-13
func TestIndexFollowsItsFirstNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := []string{"urn:a", "urn:b", "urn:c"}
		m := newMachines(t, first...)
		shared := testDriver(Options{})
		running := opened(t, shared, m.plain())
		reasonOf(running)
		baseline := running.Namespaces()
		random := rand.New(rand.NewPCG(1, 2))
		for range 30 {
			now := append(slices.Clone(first), "urn:d", "urn:e")
			random.Shuffle(len(now), func(i, j int) { now[i], now[j] = now[j], now[i] })
			now = now[:random.IntN(len(now)+1)]
			m.restart(now...)
			restarted := opened(t, shared, m.plain())
			restarted.BindNamespaces(baseline)
			added := opened(t, shared, m.plain())
			for i, want := range first {
				if !slices.Contains(now, want) {
					want = ""
				}
				m.expect(t, running, i+1, want)
				m.expect(t, added, i+1, address.URIAt(now, i))
				m.expect(t, restarted, i+1, want)
			}
		}
	})
}

func TestNewBindingKeepsTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines(t, "urn:a")
		dev := opened(t, testDriver(Options{}), m.plain())
		m.expect(t, dev, 1, "urn:a")
		dev.BindNamespaces(dev.Namespaces())
		m.restart("urn:b", "urn:a", "urn:c")
		m.expect(t, dev, 2, "")
		m.expect(t, dev, 3, "urn:c")
		dev.BindNamespaces(dev.Namespaces())
		m.expect(t, dev, 1, "urn:b")
		m.expect(t, dev, 2, "urn:a")
		assert.EqualValues(t, 2, m.accepted.Load())
	})
}

func TestNamespaceThatLoadsLateIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines(t, "urn:a", "urn:b", "urn:c")
		dev := opened(t, testDriver(Options{}), m.plain())
		reasonOf(dev)
		m.restart("urn:a")
		m.expect(t, dev, 3, "")
		m.set("urn:a", "urn:c")
		m.expect(t, dev, 3, "urn:c")
		m.set("urn:a", "urn:c", "urn:b")
		channels := []driver.Channel{{Address: "ns=2;s=Speed"}}
		_, _ = dev.Read(t.Context(), channels)
		samples, err := dev.Read(t.Context(), channels)
		require.NoError(t, err, "second read")
		assert.Equal(t, "urn:b", samples[0].Value, "second read")
	})
}

func TestOwnNamespaceIsFoundOnRedundantServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var baseline []string
		for _, own := range []string{"urn:plc-a", "urn:plc-b"} {
			m := newMachines(t, own)
			m.applicationURI = own
			dev := opened(t, testDriver(Options{}), m.plain())
			dev.BindNamespaces(baseline)
			m.expect(t, dev, 1, own)
			baseline = dev.Namespaces()
		}
	})
}
