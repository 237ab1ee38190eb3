package ethernetip

// Each test shows a limit of gologix that is a reason for code of our own. If one fails after an update, use the library for that part,
// and update docs/architecture/libraries/gologix.md.

import (
	"log/slog"
	"net/netip"
	"reflect"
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

func TestLibraryAcceptsNoConnectionOrContext(t *testing.T) {
	const transportTypes = `net\.Conn|Dialer|io\.ReadWrite|context\.Context`
	for field := range reflect.TypeFor[gologix.Client]().Fields() {
		if field.IsExported() {
			assert.NotRegexp(t, transportTypes, field.Type.String())
		}
	}
	for method := range reflect.TypeFor[*gologix.Client]().Methods() {
		assert.NotRegexp(t, transportTypes, method.Type.String())
	}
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

func TestLibraryWaitsTwiceForUnresponsiveDevice(t *testing.T) {
	client, controller := libraryClient(t)
	require.NoError(t, client.Connect())
	controller.Blackhole(true)
	client.SocketTimeout = 100 * time.Millisecond
	start := time.Now()
	require.Error(t, client.Read("Level", new(float32)))
	assert.GreaterOrEqual(t, time.Since(start), 2*client.SocketTimeout)
}

func TestLibraryIdentityNeedsForwardOpen(t *testing.T) {
	client, controller := libraryClient(t)
	controller.RefuseForwardOpen(0x08)
	assert.Error(t, client.Connect())

	unconnected, _ := libraryClient(t)
	assert.Panics(t, func() { _, _ = unconnected.ListIdentity() })
}

func TestLibraryListsSamePageWithoutEnd(t *testing.T) {
	client, controller := libraryClient(t)
	require.NoError(t, client.Connect())
	controller.EndlessList(true)
	result := make(chan error, 1)
	go func() { result <- client.ListAllTags(0) }()
	assert.Eventually(t, func() bool { return controller.Requests() > 200 }, 30*time.Second, time.Millisecond)
	controller.EndlessList(false)
	assert.NoError(t, <-result)
}

func TestLibraryPanicsOnReplyWithoutItems(t *testing.T) {
	client, controller := libraryClient(t)
	require.NoError(t, client.Connect())
	controller.Malform(ethernetiptest.NoItems)
	assert.Panics(t, func() { _ = client.ListAllTags(2) })
}

func TestLibraryTruncatesStructureNames(t *testing.T) {
	client, controller := libraryClient(t)
	controller.Add("Mixer", controller.Define("Motor", ethernetiptest.Member{Name: "Speed", Type: ethernetiptest.REAL}))
	require.NoError(t, client.Connect())
	require.NoError(t, client.ListAllTags(0))
	assert.Contains(t, client.KnownTypes, "Moto")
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

func TestLibraryFailsWholeListForUnknownTag(t *testing.T) {
	client, controller := libraryClient(t)
	controller.Add("Speed", ethernetiptest.REAL)
	require.NoError(t, client.Connect())
	readLevelAnd := func(tag string) ([]any, error) {
		return client.ReadList([]string{"Level", tag}, []any{float32(0), float32(0)}, []int{1, 1})
	}
	values, err := readLevelAnd("Speed")
	require.NoError(t, err)
	require.Len(t, values, 2)

	values, err = readLevelAnd("Sped")
	require.Error(t, err)
	assert.Empty(t, values)
}
