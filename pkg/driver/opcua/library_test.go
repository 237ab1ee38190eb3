//go:build !race

package opcua

// Each test shows a limit of gopcua that is a reason for code of our own. If one fails after an update, use the library for that part,
// and update docs/architecture/libraries/gopcua.md. The race detector is left out, because the driver does not use the library's client.

import (
	"context"
	"encoding/binary"
	"math"
	"net"
	"reflect"
	"slices"
	"testing"
	"time"

	gopcua "github.com/gopcua/opcua"
	uaid "github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// libraryClient returns a client with an open channel.
func libraryClient(t *testing.T, endpoint string, options ...gopcua.Option) *gopcua.Client {
	client, err := gopcua.NewClient(endpoint, append(options, gopcua.AutoReconnect(false), gopcua.RequestTimeout(time.Minute))...)
	require.NoError(t, err)
	require.NoError(t, client.Dial(t.Context()))
	t.Cleanup(func() { _ = client.Close(t.Context()) })
	return client
}

// socketFixture returns a fixture that the library can reach.
func socketFixture(t *testing.T) *fixture {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := newFixture(t)
	require.NoError(t, server.listener.Close())
	server.listener = listener
	return server
}

// TestPinnedCertificateWorksWithEveryFlaw connects the driver with the same certificates.
func TestLibraryChannelRefusesFlawedCertificates(t *testing.T) {
	own, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	open := func(certificate []byte) error {
		server, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Certificate: certificate})
		require.NoError(t, err)
		require.NoError(t, server.Start())
		defer server.Stop()
		client, err := gopcua.NewClient(server.Endpoint(), gopcua.AutoReconnect(false), gopcua.RequestTimeout(time.Minute),
			gopcua.SecurityPolicy(ua.SecurityPolicyURIBasic256Sha256), gopcua.SecurityMode(ua.MessageSecurityModeSignAndEncrypt),
			gopcua.Certificate(own.Certificate()), gopcua.PrivateKey(own.key), gopcua.RemoteCertificate(certificate))
		require.NoError(t, err)
		defer func() { _ = client.Close(t.Context()) }()
		return client.Dial(t.Context())
	}
	require.NoError(t, open(flawed(t, own.Certificate())))
	var refused []string
	for name, flaw := range flaws {
		if open(flawed(t, own.Certificate(), flaw)) != nil {
			refused = append(refused, name)
		}
	}
	assert.Subset(t, refused, []string{"negative serial number", "underscore in a PrintableString"})
	assert.Len(t, refused, 27)
	assert.Len(t, flaws, 36)
}

func TestLibraryChannelBlocksWritesDuringRenewal(t *testing.T) {
	server := socketFixture(t)
	renewal := make(chan struct{})
	server.corrupt = func(stage string, reply []byte) []byte {
		if stage == "OPN" && server.tokens.Load() == 2 {
			close(renewal)
			return nil
		}
		return reply
	}
	client := libraryClient(t, server.serve().endpoint(), gopcua.Lifetime(time.Second))
	<-renewal

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	hangUp := time.AfterFunc(200*time.Millisecond, func() {
		server.mu.Lock()
		defer server.mu.Unlock()
		for conn := range server.conns {
			_ = conn.Close()
		}
	})
	_, err := client.Write(ctx, &ua.WriteRequest{})
	require.Error(t, err)
	assert.False(t, hangUp.Stop(), "the write has ended at its deadline")
	assert.Equal(t, server.tokens.Load(), server.requests.Load(), "the write was sent")
}

func arrayHeader(t ua.TypeID, length uint32) []byte {
	return binary.LittleEndian.AppendUint32([]byte{ua.VariantArrayValues | byte(t)}, length)
}

// binaryStructure encodes an ExtensionObject of a standard type.
func binaryStructure(encoding uint16, length uint32, body []byte) []byte {
	const fourByteNodeID = 1
	header := append(binary.LittleEndian.AppendUint16([]byte{fourByteNodeID, 0}, encoding), ua.ExtensionObjectBinary)
	return append(binary.LittleEndian.AppendUint32(header, length), body...)
}

func TestLibraryValueAffectsWholeResponse(t *testing.T) {
	for name, value := range map[string][]byte{
		"empty matrix":    slices.Concat(arrayHeader(ua.TypeIDByte|ua.VariantArrayDimensions, 0), []byte{2, 0, 0, 0}, make([]byte, 8)),
		"truncated Range": append([]byte{byte(ua.TypeIDExtensionObject)}, binaryStructure(encodingRange, 8, make([]byte, 8))...),
	} {
		var results []*ua.DataValue
		_, err := ua.Decode(append([]byte{2, 0, 0, 0, 0, ua.DataValueValue}, value...), &results)
		require.Error(t, err, name)
		assert.Empty(t, results, name)

		ours := decoder{b: value}
		ours.variant(0)
		assert.NoError(t, ours.err, name)
		assert.Empty(t, ours.b, name)
	}
}

// ua.MaxVariantArrayLength limits each array, and not their sum.
func TestLibraryKeepsAllElementsOfResponse(t *testing.T) {
	const arrays = 4
	array := append(arrayHeader(ua.TypeIDDataValue, maxElements), make([]byte, maxElements)...)
	encoded := append(arrayHeader(ua.TypeIDVariant, arrays), slices.Repeat(array, arrays)...)
	var theirs ua.Variant
	_, err := theirs.Decode(encoded)
	require.NoError(t, err)
	elements := 0
	for _, inner := range theirs.Value().([]*ua.Variant) {
		elements += len(inner.Value().([]*ua.DataValue))
	}
	assert.Equal(t, arrays*maxElements, elements)
	assert.Greater(t, int(reflect.TypeFor[ua.DataValue]().Size()), 64, "bytes in memory for one encoded byte")
}

func TestLibraryDropsNotificationWithoutLength(t *testing.T) {
	changes, err := ua.Encode(&ua.DataChangeNotification{MonitoredItems: []*ua.MonitoredItemNotification{{Value: &ua.DataValue{}}}})
	require.NoError(t, err)
	var theirs ua.ExtensionObject
	_, err = theirs.Decode(binaryStructure(uaid.DataChangeNotification_Encoding_DefaultBinary, math.MaxUint32, changes))
	require.NoError(t, err)
	assert.Nil(t, theirs.Value)
	assert.Nil(t, theirs.Body())
}

func TestLibraryEncoderAllocatesForEachNode(t *testing.T) {
	const nodes = 1000
	var ours readRequest
	var theirs ua.ReadRequest
	for n := range uint32(nodes) {
		ours.attributes = append(ours.attributes, attribute{node: numeric(n)})
		theirs.NodesToRead = append(theirs.NodesToRead, &ua.ReadValueID{NodeID: encodable(numeric(n)), DataEncoding: &ua.QualifiedName{}})
	}
	allocationsPerNode := func(request any) float64 {
		return testing.AllocsPerRun(1, func() { _, _ = encode(request, nil, 0, 0) }) / nodes
	}
	assert.Greater(t, allocationsPerNode(&theirs), 10.0)
	assert.Less(t, allocationsPerNode(ours), 1.0)
}

func TestLibraryParsesNamespaceURIOnlyWithServer(t *testing.T) {
	_, err := ua.ParseExpandedNodeID("nsu=urn:plant;s=Pressure", nil)
	assert.Error(t, err)
}
