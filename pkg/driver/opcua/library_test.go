//go:build !race

package opcua

// Each test shows a limit of gopcua that is a reason for code of our own. If one fails after an update, use the library for that part,
// and update docs/architecture/libraries/gopcua.md. The library renews its token without locks, so the race detector is left out.

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"

	gopcua "github.com/gopcua/opcua"
	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uasc"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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

func TestLibraryLoginRefusesFlawedCertificate(t *testing.T) {
	s := encrypted(t)
	config := &uasc.Config{SecurityPolicyURI: s.policy.uri(), SecurityMode: ua.MessageSecurityModeSign, LocalKey: s.local.key}
	library, err := uasc.NewSecureChannel("", &uacp.Conn{}, config, make(chan error))
	require.NoError(t, err)
	_, _, err = library.NewSessionSignature(flawed(t, s.remote.Raw), nil)
	require.NoError(t, err)
	_, _, err = library.NewSessionSignature(flawed(t, s.remote.Raw, flaws["underscore in a PrintableString"]), nil)
	assert.Error(t, err)
}

func arrayHeader(t ua.TypeID, length uint32) []byte {
	return binary.LittleEndian.AppendUint32([]byte{ua.VariantArrayValues | byte(t)}, length)
}

func TestLibraryValueAffectsWholeResponse(t *testing.T) {
	for name, value := range map[string][]byte{
		"long array":   append(arrayHeader(ua.TypeIDByte, 1<<16), make([]byte, 1<<16)...),
		"empty matrix": slices.Concat(arrayHeader(ua.TypeIDByte|ua.VariantArrayDimensions, 0), []byte{2, 0, 0, 0}, make([]byte, 8)),
	} {
		var results []*ua.DataValue
		_, err := ua.Decode(append([]byte{2, 0, 0, 0, 0, ua.DataValueValue}, value...), &results)
		require.Error(t, err, name)
		assert.Empty(t, results, name)

		ours := decoder{b: value}
		ours.variant(0)
		assert.NoError(t, ours.err, name)
	}
}

func TestLibraryDropsUnknownStructures(t *testing.T) {
	encoded := appendText([]byte{1, 2, 7, 0, ua.ExtensionObjectBinary}, "members")
	var object ua.ExtensionObject
	_, err := object.Decode(encoded)
	require.NoError(t, err)
	assert.Nil(t, object.Value)
	// A server chooses the ID that would have to be registered for the whole process.
	assert.Panics(t, func() { ua.RegisterExtensionObject(ua.NewNumericNodeID(0, encodingRange), new([]byte)) })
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
