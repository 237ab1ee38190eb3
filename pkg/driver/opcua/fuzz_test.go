package opcua

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// FuzzSecureChannel receives any bytes as chunks, in each security mode. With security, only the signed message may arrive.
func FuzzSecureChannel(f *testing.F) {
	const (
		requestID = 1
		message   = "the only signed message"
	)
	// Both ends have the same keys, so that the channel accepts its own chunks.
	application, err := ParseApplication(readIdentity(f))
	require.NoError(f, err)
	keys, err := uapolicy.Symmetric(PolicyBasic256Sha256.uri(), make([]byte, 32), make([]byte, 32))
	require.NoError(f, err)
	securities := []security{
		{policy: PolicyNone, mode: ModeNone},
		{policy: PolicyBasic256Sha256, mode: ModeSign, local: application, remote: application.certificate},
		{policy: PolicyBasic256Sha256, mode: ModeSignAndEncrypt, local: application, remote: application.certificate},
	}
	newChannel := func(t testing.TB, s security) *channel {
		algorithm, err := s.asymmetric()
		require.NoError(t, err)
		return &channel{security: s, opening: algorithm, current: &token{algorithm: keys}, parts: map[uint32][]byte{}}
	}
	receive := func(c *channel, wire []byte) []byte {
		replies := make(chan reply, 1)
		c.pending = map[uint32]chan reply{requestID: replies}
		var sequence uint32
		for in := bytes.NewReader(wire); len(replies) == 0; {
			kind, final, chunk, err := readChunk(in)
			if err != nil || c.receive(kind, final, chunk, &sequence) != nil {
				return nil
			}
		}
		return (<-replies).body
	}
	for i, s := range securities {
		c := newChannel(f, s)
		opn, err := c.sealOPN(requestID, []byte(message))
		require.NoError(f, err)
		part, err := c.sealMSG("MSG", 'C', c.current, requestID, nil)
		require.NoError(f, err)
		final, err := c.sealMSG("MSG", 'F', c.current, requestID, []byte(message))
		require.NoError(f, err)
		for _, wire := range [][]byte{opn, append(part, final...)} {
			require.Equal(f, message, string(receive(c, wire)))
			f.Add(uint8(i), wire)
		}
	}
	f.Fuzz(func(t *testing.T, mode uint8, wire []byte) {
		memorytest.Limit(t, len(wire))
		s := securities[int(mode)%len(securities)]
		if body := receive(newChannel(t, s), wire); body != nil && s.mode != ModeNone {
			assert.Equal(t, message, string(body))
		}
	})
}

// readIdentity returns a certificate with its key. All processes of a fuzz run need the same one.
func readIdentity(f testing.TB) []byte {
	identity, err := os.ReadFile("opcuatest/identity.pem")
	require.NoError(f, err)
	return identity
}

// FuzzSession overwrites a part of one reply. It reaches Acknowledge, token, session, namespaces, identity, reads, writes and browsing.
func FuzzSession(f *testing.F) {
	for target := range uint8(16) {
		f.Add(target, uint16(52), []byte{0xFE, 0xFF, 0xFF, 0xFF})
	}
	f.Fuzz(func(t *testing.T, target uint8, offset uint16, patch []byte) {
		memorytest.Limit(t, memorytest.Session)
		synctest.Test(t, func(t *testing.T) {
			var replies atomic.Int32
			server := newFixture(t)
			server.corrupt = func(_ string, reply []byte) []byte {
				if replies.Add(1)-1 == int32(target%24) {
					copy(reply[int(offset)%len(reply):], patch)
				}
				return reply
			}
			d := opened(t, testDriver(Options{}), server.serve().plain())
			channel := driver.Channel{Address: "ns=2;s=v"}
			_, checkErr := d.Check(t.Context())
			_, identifyErr := d.Identify(t.Context())
			_, readErr := drivertest.ReadOne(t.Context(), d, channel)
			writeErr := d.Write(t.Context(), channel, 1.5)
			_, browseErr := d.Channels(t.Context(), 10)
			// The driver reports some panics as errors.
			assert.NotContains(t, fmt.Sprint(checkErr, identifyErr, readErr, writeErr, browseErr), "runtime error")
		})
	})
}

// FuzzNotifications decodes any bytes as the responses about subscriptions, and passes a message to the readers of an item.
func FuzzNotifications(f *testing.F) {
	value := &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant([]int16{1, 2})}
	changes := &ua.DataChangeNotification{MonitoredItems: []*ua.MonitoredItemNotification{{ClientHandle: 1, Value: value}}}
	ended := &ua.StatusChangeNotification{Status: ua.StatusBadTimeout, DiagnosticInfo: &ua.DiagnosticInfo{}}
	for _, data := range []any{changes, ended} {
		seed, err := ua.Encode(&ua.NotificationMessage{NotificationData: []*ua.ExtensionObject{ua.NewExtensionObject(data)}})
		require.NoError(f, err)
		f.Add(append(make([]byte, 9), seed...))
	}
	f.Add(append([]byte{1, 0, 0, 0}, make([]byte, 23)...))
	f.Fuzz(func(t *testing.T, response []byte) {
		memorytest.Limit(t, len(response))
		_, revised := (&decoder{b: response}).subscription()
		assert.True(t, revised.keepAlive >= 0 && revised.keepAlive <= maxRevised)
		if results, err := (&decoder{b: response}).itemResults(1); err == nil {
			assert.True(t, results[0].sampling >= 0 && results[0].sampling <= maxRevised)
		}
		scheduled := &readerState{Schedule: driver.Schedule{Period: time.Second}}
		element := &location{parts: []address.Part{{Index: []uint32{1}}}}
		it := &item{state: itemNotified, entries: []*entry{{reader: scheduled}, {reader: scheduled, location: element}}}
		w := &worker{monitor: &monitor{byHandle: map[uint32]*item{1: it}}}
		_ = w.apply((&decoder{b: response}).message(), time.Now())
		assert.LessOrEqual(t, len(it.latest), maxNotified)
		assert.LessOrEqual(t, len(it.entries[0].changes), maxChanges)
	})
}

// FuzzStructure decodes any value with any definition, and as a range and a unit.
func FuzzStructure(f *testing.F) {
	described := &ua.StructureDefinition{
		DefaultEncodingID: ua.NewTwoByteNodeID(0),
		BaseDataType:      ua.NewTwoByteNodeID(0),
		Fields: []*ua.StructureField{
			{Name: "Speed", Description: &ua.LocalizedText{}, DataType: ua.NewTwoByteNodeID(uint8(ua.TypeIDInt16)), ValueRank: -1},
			{
				Name:        "Parts",
				Description: &ua.LocalizedText{},
				DataType:    ua.NewTwoByteNodeID(uint8(ua.TypeIDExtensionObject)),
				ValueRank:   1,
				IsOptional:  true,
			},
		},
	}
	seed, err := ua.Encode(described)
	require.NoError(f, err)
	f.Add(seed, []byte{7, 0, 1, 0, 0, 0, 8, 0, 0, 0, 0, 0})
	// Many empty values of a type with many members.
	for _, kind := range []ua.StructureType{plainStructure, withOptionalFields, union} {
		described.StructureType = kind
		described.Fields = slices.Repeat(described.Fields[1:2], 200)
		seed, err := ua.Encode(described)
		require.NoError(f, err)
		f.Add(seed, append([]byte{1, 0, 0, 0, 0, 2, 0, 0}, make([]byte, 4*0x200)...))
	}
	f.Fuzz(func(t *testing.T, encodedDefinition, value []byte) {
		memorytest.Limit(t, len(encodedDefinition)+len(value))
		var info driver.ChannelInfo
		applyProperty(&info, extensionObject{encoding: numeric(encodingRange), body: value})
		applyProperty(&info, extensionObject{encoding: numeric(encodingEUInformation), body: value})
		assert.Equal(t, printable(info.Unit), info.Unit)

		definition := structureDefinition(extensionObject{encoding: numeric(encodingStructureDefinition), body: encodedDefinition})
		if definition == nil || len(definition.fields) == 0 {
			return
		}
		for i := range definition.fields {
			field := &definition.fields[i]
			field.builtin = ua.TypeID(field.dataType.Number)
			if field.builtin == ua.TypeIDExtensionObject {
				field.nested = definition
			}
		}
		for _, i := range []int{0, len(definition.fields) - 1} {
			member, _ := encodedStructure{definition: definition, body: value}.member(definition.fields[i].name)
			_, _ = valueOf(member, "")
		}
	})
}

// FuzzCertificate checks that only the pinned certificate and the trusted key are trusted, and that both parsers find the same key.
func FuzzCertificate(f *testing.F) {
	application, err := ParseApplication(readIdentity(f))
	require.NoError(f, err)
	pinned := application.certificate
	f.Add(pinned.Raw)
	f.Add(bytes.Repeat(pinned.Raw, 2))
	f.Add(bytes.Repeat([]byte{tagSequence, 0x80}, 100))
	for _, flaw := range flaws {
		f.Add(flawed(f, pinned.Raw, flaw))
	}
	f.Fuzz(func(t *testing.T, chain []byte) {
		memorytest.Limit(t, len(chain))
		leaf := leafOf(chain)
		_, err := json.Marshal(identifyCertificate(leaf))
		require.NoError(t, err)
		if trusted, err := (trust{certificates: []*x509.Certificate{pinned}}).verify(chain, pinned.NotBefore); err == nil {
			assert.True(t, application.key.PublicKey.Equal(trusted.PublicKey))
		}
		if _, err := (trust{thumbprint: application.Thumbprint()}).verify(chain, pinned.NotBefore); err == nil {
			assert.Equal(t, pinned.Raw, leaf)
		}
		if len(leaf) == 0 {
			return
		}
		own, err := trust{thumbprint: thumbprint(leaf)}.verify(chain, pinned.NotBefore)
		require.NoError(t, err)
		assert.Equal(t, readCertificate(bytes.Clone(leaf)).PublicKey, own.PublicKey, "the key depends on bytes that are not pinned")
		_, _ = asymmetric(PolicyBasic256Sha256, nil, own)
		if key, ok := salvageCertificate(leaf).PublicKey.(*rsa.PublicKey); ok {
			assert.True(t, key.Equal(own.PublicKey))
		}
	})
}
