package ethernetip

// Each test shows a limit of gologix that is a reason for code of our own. If one fails after an update, use the library for that part,
// and update docs/architecture/libraries/gologix.md.

import (
	"bytes"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// libraryClient returns a client that is not connected yet, and its controller.
func libraryClient(t *testing.T) (*gologix.Client, *ethernetiptest.Device) {
	t.Helper()
	controller := ethernetiptest.New("127.0.0.1:0").Route(1, 0)
	controller.Add("Level", ethernetiptest.REAL)
	require.NoError(t, controller.Start())
	t.Cleanup(func() { _ = controller.Close() })
	client := gologix.NewClient("127.0.0.1")
	client.Controller.Port = uint(netip.MustParseAddrPort(controller.Addr()).Port())
	client.AutoConnect = false
	client.Logger = slog.New(slog.DiscardHandler)
	return client, controller
}

func TestLibraryAcceptsReplyToEarlierRequest(t *testing.T) {
	client, controller := libraryClient(t)
	controller.Add("Speed", ethernetiptest.REAL).Set("Level", float32(12.5))
	require.NoError(t, client.Connect())
	read := func(tag string) []byte {
		const symbolic = 0x91
		path := slices.Concat([]byte{symbolic, byte(len(tag))}, []byte(tag), make([]byte, len(tag)%2))
		reply, err := client.GenericCIPMessage(gologix.CIPService_Read, path, []byte{1, 0} /* one element */)
		require.NoError(t, err)
		return reply.Rest()
	}
	level := read("Level")
	require.NotEqual(t, level, read("Speed"))

	controller.Mutate(func(reply []byte) []byte { return bytes.Repeat(reply, 2) })
	read("Level")
	assert.Equal(t, level, read("Speed"))
}

func TestLibraryConfusesWrongSlotAndBusyDevice(t *testing.T) {
	connect := func(extendedStatus uint16) error {
		client, controller := libraryClient(t)
		controller.RefuseForwardOpen(0x01, extendedStatus)
		return client.Connect()
	}
	wrongSlot := connect(0x0312)
	require.Error(t, wrongSlot)
	assert.Equal(t, wrongSlot, connect(0x0113))
}

func TestLibraryDisconnectsAfterTimeout(t *testing.T) {
	client, controller := libraryClient(t)
	require.NoError(t, client.Connect())
	controller.Blackhole(true)
	client.SocketTimeout = 10 * time.Millisecond
	require.Error(t, client.Read("Level", new(float32)))
	assert.False(t, client.Connected())
}

func TestLibraryIdentityNeedsForwardOpen(t *testing.T) {
	client, controller := libraryClient(t)
	controller.RefuseForwardOpen(0x08)
	assert.Error(t, client.Connect())

	unconnected, _ := libraryClient(t)
	assert.Panics(t, func() { _, _ = unconnected.ListIdentity() })
}

func TestLibraryPathBuilderMisencodesLargeIndex(t *testing.T) {
	assert.Equal(t, address.Logical(nil, address.SegmentElement, 65535), gologix.NewPathBuilder().Element(65535).Bytes())
	assert.NotEqual(t, address.Logical(nil, address.SegmentElement, 65536), gologix.NewPathBuilder().Element(65536).Bytes())
}

func TestLibraryDoesNotPadRoutes(t *testing.T) {
	route, err := gologix.ParsePath("2,192.0.2.1,1,0")
	require.NoError(t, err)
	assert.Equal(t, 1, route.Len()%2, "a valid route consists of whole words")
}
