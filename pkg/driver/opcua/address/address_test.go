package address

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// Req: P-13, F-02
func TestPartsOfNodes(t *testing.T) {
	index := func(n ...uint32) Part { return Part{Index: n} }
	for text, want := range map[string][]Part{
		"ns=2;i=5":                              nil,
		"ns=2;i=5[3]":                           {index(3)},
		"ns=2;i=5[1,2]":                         {index(1, 2)},
		"nsu=urn:a;i=5[2].Speed":                {index(2), {Member: "Speed"}},
		"ns=2;i=5.Status.7":                     {{Member: "Status"}, {Bit: 7}},
		"ns=2;b=QQ==.0":                         {{Bit: 0}},
		"g=09087e758e5e499b954ff2a9603db28a[0]": {index(0)},
	} {
		a, err := Parse(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, a.Parts, text)
	}
	for _, text := range []string{
		"ns=2;i=5[", "ns=2;i=5[]", "ns=2;i=5[03]", "ns=2;i=5[1:3]", "ns=2;i=5[1][2]", "ns=2;i=5[1,2,3,4]", "ns=2;i=5[1]x", "ns=2;i=5.",
		"ns=2;i=5..a",
		"ns=2;i=5.64", "ns=2;i=5.07", "ns=2;i=5.3.a", "ns=2;i=5.a]", "i=5" + strings.Repeat(".a", 9),
	} {
		a, err := Parse(text)
		assert.ErrorContains(t, err, "write [3] for an element", "%s: %+v", text, a)
	}
}

// Req: F-02
func TestShorterNodes(t *testing.T) {
	for text, want := range map[string]string{
		"ns=2;s=Pressure":                "[]",
		"ns=2;s=Boiler.Temps[3]":         "[ns=2;s=Boiler.Temps + [3] ns=2;s=Boiler + .Temps[3]]",
		"s=A[1][2]":                      "[s=A[1] + [2]]",
		"s=A b.C.5":                      "[s=A b.C + .5 s=A b + .C.5]",
		"s=.5":                           "[]",
		`s="DB"."Motor"[1]."Speed"`:      `[s="DB"."Motor"[1] + ."Speed" s="DB"."Motor" + [1]."Speed" s="DB" + ."Motor"[1]."Speed"]`,
		"ns=2;i=5[3]":                    "[]",
		"s=a" + strings.Repeat(".b", 20): "",
	} {
		a, err := Parse(text)
		require.NoError(t, err)
		shorter := a.Shorter()
		if want == "" {
			assert.Len(t, shorter, maxParts, text)
			continue
		}
		var got []string
		for _, s := range shorter {
			got = append(got, s.Node.String()+" + "+s.suffix())
			assert.Equal(t, a.String(), s.String(), "%s: have %s, want the same address", a, s)
		}
		assert.Equal(t, want, fmt.Sprint(got), text)
	}
}

// Req: F-02
func TestKeys(t *testing.T) {
	for text, want := range map[string]string{
		"ns=0;i=02258": "i=2258",
		"nsu=http://opcfoundation.org/UA/;i=2258": "i=2258",
		"ns=02;s=A.B[3]":                     "ns=2;s=A.B[3]",
		"nsu=urn:a%3bb%25;i=5[3].x":          "nsu=urn:a%3Bb%25;i=5[3].x",
		"g=09087e758e5e499b954ff2a9603db28a": "g=09087E75-8E5E-499B-954F-F2A9603DB28A",
		"Pressure":                           "Pressure",
	} {
		assert.Equal(t, want, Key(text), "%q", text)
	}
}

// Req: F-02
func TestImpossibleChannels(t *testing.T) {
	for _, c := range []struct {
		channel driver.Channel
		refused bool
	}{
		{driver.Channel{Address: "ns=2;s=A.5", DataType: driver.Int16, Access: driver.AccessWrite}, false},
		{driver.Channel{Address: "ns=2;i=5[3]", DataType: driver.Int16, Access: driver.AccessReadWrite}, false},
		{driver.Channel{Address: "ns=2;i=5[3].Speed"}, false},
		{driver.Channel{Address: "ns=2;i=5.3", DataType: driver.Bool, Access: driver.AccessRead}, false},
		{driver.Channel{Address: "i=2258"}, false},
		{driver.Channel{Address: "i=0"}, true},
		{driver.Channel{Address: "ns=0;i=85"}, true},
		{driver.Channel{Address: "nsu=" + strings.Repeat("u", MaxURI+1) + ";i=5"}, true},
		{driver.Channel{Address: "ns=2;i=5.Grid[1,2]"}, true},
		{driver.Channel{Address: "ns=2;i=5[4294967295]"}, true},
		{driver.Channel{Address: "ns=2;i=5.4-6"}, true},
		{driver.Channel{Address: "ns=2;i=5[0]", Count: 4}, true},
		{driver.Channel{Address: "Pressure"}, true},
		{driver.Channel{Address: "ns=2;i=5.3", DataType: driver.Int16}, true},
		{driver.Channel{Address: "ns=2;i=5.3", Access: driver.AccessWrite}, true},
		{driver.Channel{Address: "ns=2;i=5[3].Speed", Access: driver.AccessReadWrite}, true},
	} {
		err := Check(c.channel)
		assert.Equal(t, c.refused, err != nil, c.channel)
		if err != nil {
			golden.Record(t, fmt.Sprintf("%.40s\n  %v", c.channel.Address, err))
		}
	}
}

// Req: F-02
func FuzzParse(f *testing.F) {
	for _, s := range []string{
		"i=5", "ns=2;s=A.B[3].5", "nsu=urn:a%3Bb;i=5[1,2].x", "b=QQ==", "b=QR==.1", "g=09087e758e5e499b954ff2a9603db28a", "nsu=%2525;s=%",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := Parse(text)
		if err != nil {
			return
		}
		key := Key(text)
		again, err := Parse(key)
		require.NoError(t, err, "%q", text)
		assert.Equal(t, key, Key(key))
		assert.Equal(t, again, a)
		for _, shorter := range a.Shorter() {
			assert.Equal(t, key, shorter.String(), "%q", shorter)
		}
		outputs, err := Outputs(driver.Channel{Address: text})
		require.NoError(t, err, "%q", text)
		assert.NotEmpty(t, outputs)
		_ = Check(driver.Channel{Address: text, DataType: driver.Uint16, Access: driver.AccessWrite})
	})
}
