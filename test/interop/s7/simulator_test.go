//go:build extended

package s7

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

// The client's error messages.
const (
	notConnected = "not connected"
	outOfRange   = "CPU : Address out of range"
	notAvailable = "CPU : Item not available"
	refused      = "CPU : Function not available"
	beyondPDU    = "CPU : total data exceeds the PDU size"
)

func overFamilies(t *testing.T, test func(*testing.T, s7test.Family, *s7test.Device, client)) {
	t.Parallel()
	for _, family := range s7test.Families() {
		t.Run(family.String(), func(t *testing.T) {
			plc := s7test.New("127.0.0.1:0", family).Resize(s7test.DB(1), 1400)
			require.NoError(t, plc.Start())
			t.Cleanup(func() { _ = plc.Close() })
			c := clientOfSlot(t, plc.Addr(), family.Slot())
			if family == s7test.LOGO {
				c.remote = 0x0200
			}
			test(t, family, plc, c)
		})
	}
}

// Req: F-14
func TestSnap7ReadsAndWritesTheSimulator(t *testing.T) {
	overFamilies(t, func(t *testing.T, _ s7test.Family, plc *s7test.Device, c client) {
		// Snap7 joins only two fragments correctly.
		for _, fragment := range []int{0, 71} {
			plc.Fragment(fragment)
			data := make([]byte, 1399)
			_, _ = rand.NewChaCha8([32]byte{byte(fragment)}).Read(data)
			c.do("write", blocks, 1, 1, hex.EncodeToString(data))
			assert.Equal(t, data, plc.Get(s7test.DB(1), 1, len(data)))

			plc.Set(s7test.Inputs, 0, 1, 2, 3).Set(s7test.Outputs, 2, 0xF0).Set(s7test.Flags, 7, 0xFF)
			c.do("bit", outputs, 0, 2, 1, 1)
			c.do("bit", flags, 0, 7, 6, 0)
			// Fill bytes follow the items of an odd size.
			assert.Equal(t, "010203\nf2\nbf\n"+hex.EncodeToString(data[:101]),
				c.run("read", inputs, 0, 0, 3, outputs, 0, 2, 1, flags, 0, 7, 1, blocks, 1, 1, 101))
		}
		assert.Zero(t, plc.Violations())
	})
}

// Req: F-14
func TestSnap7UnderstandsRefusalsOfTheSimulator(t *testing.T) {
	overFamilies(t, func(t *testing.T, family s7test.Family, plc *s7test.Device, c client) {
		// The other families end the connection without a response, which Snap7 may notice only after its timeout.
		if family == s7test.S7300 || family == s7test.S7400 {
			assert.Equal(t, notConnected, clientOfSlot(t, plc.Addr(), 1).run("pdu"))
		}

		pduSize := cmp.Or(map[s7test.Family]int{s7test.S7400: 480, s7test.S71500: 960}[family], 240)
		assert.Equal(t, fmt.Sprint(pduSize), c.run("pdu"))
		assert.Equal(t, strings.Repeat("00", pduSize-18), c.run("read", blocks, 1, 0, pduSize-18))
		assert.Equal(t, beyondPDU, c.run("read", blocks, 1, 0, pduSize-17))

		missing := notAvailable
		if family == s7test.S71200 {
			missing = outOfRange
		}
		plc.Optimize(s7test.DB(2))
		assert.Equal(t, []string{outOfRange, outOfRange, missing, "00"},
			strings.Split(c.run("read", blocks, 1, 1399, 2, blocks, 2, 0, 1, blocks, 3, 0, 1, flags, 0, 0, 1), "\n"))
		assert.Equal(t, outOfRange, c.run("write", blocks, 1, 1399, "0102"))

		plc.ForbidPutGet(true)
		assert.Equal(t, refused, c.run("read", flags, 0, 0, 1))
		assert.Equal(t, refused, c.run("write", flags, 0, 0, "01"))
	})
}

// Req: F-14
func TestSnap7ReadsListsOfTheSimulator(t *testing.T) {
	overFamilies(t, func(t *testing.T, family s7test.Family, plc *s7test.Device, c client) {
		if family == s7test.LOGO {
			// It hangs up, which Snap7 may notice only after its timeout.
			return
		}
		for _, mode := range []s7test.Mode{s7test.Stop, s7test.Run} {
			plc.SetMode(mode)
			assert.Equal(t, fmt.Sprint(mode), c.run("mode"))
		}
		identity := plc.Identity()
		rest := identity.Serial + "|" + identity.ModuleType
		if family == s7test.S71200 {
			rest = notAvailable
		}
		assert.Equal(t, identity.OrderNumber+" |"+rest, c.run("identity"))
		assert.Zero(t, plc.Violations())
	})
}
