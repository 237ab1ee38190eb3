package s7

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x03\x00\x00\x0e\x09\xd0\x00\x01\x00\x01\x00\xc0\x01\x0a"))
	f.Add([]byte("\x03\x00\x00\x07\x02\xf0\x00\x03\x00\x00\x08\x02\xf0\x80\x32"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		size, _ := readConfirm(bytes.NewReader(stream))
		require.Less(t, size, maxUnit)
		raw, _ := readPDU(bytes.NewReader(stream))
		require.LessOrEqual(t, len(raw), maxPDU)
	})
}

func FuzzResponses(f *testing.F) {
	f.Add([]byte("\x32\x03\x00\x00\x00\x00\x00\x02\x00\x0c\x00\x00\x04\x02\xff\x04\x00\x18\x01\x01a\x00\x0a\x00\x00\x04"))
	f.Add([]byte("\x32\x03\x00\x00\x00\x00\x00\x08\x00\x00\x00\x00\xf0\x00\x00\x01\x00\x01\x00\xf0"))
	f.Add([]byte("\x32\x07\x00\x00\x00\x00\x00\x0c\x00\x10\x00\x01\x12\x08\x12\x84\x01\x01\x00\x00\x00\x00" +
		"\xff\x09\x00\x0c\x04\x24\x00\x00\x00\x04\x00\x01\x51\x44\xff\x08"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		blocks := []block{{span: span{size: 3}}, {span: span{size: 2}}}
		response, _ := parseResponse(readRequest(blocks), raw)
		items, _ := parseRead(response, blocks)
		for i, item := range items {
			require.True(t, item.refused != nil || len(item.data) == blocks[i].size)
		}
		response, _ = parseResponse(setupRequest(), raw)
		_, _ = parseSetup(response)
		response, _ = parseResponse(writeBitRequest(address.Position{}, 0, true), raw)
		_ = parseWrite(response, address.Position{})
		records, _ := fetchList(listMode, func(request pdu) (pdu, error) { return parseResponse(request, raw) })
		checkResultOf(records)
		identityOf(records, records)
	})
}

// FuzzSession changes one byte of each response, on a whole connection.
func FuzzSession(f *testing.F) {
	f.Add(uint8(0), uint16(0), uint8(0))
	f.Add(uint8(2), uint16(26), uint8(0xF0))
	f.Fuzz(func(t *testing.T, skip uint8, at uint16, mask uint8) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, s7test.S7300)
			var responses atomic.Int32
			r.plc.Set(db1, 0, 254, 250).Mutate(func(frames []byte) []byte {
				if responses.Add(1) > int32(skip) {
					frames[int(at)%len(frames)] ^= mask
				}
				return frames
			})
			_, _ = r.Read(t.Context(), append(words(3, 300), textAt(0, 254), channelAt("MW0", driver.BCD16)))
			_ = r.Write(t.Context(), textAt(0, 254), "text")
			_, _ = r.Check(t.Context())
			_, _ = r.Identify(t.Context())
		})
	})
}
