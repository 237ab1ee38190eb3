package address

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// Req: P-13, F-02 (1756-PM020: symbolic segments)
func TestTagAddresses(t *testing.T) {
	for _, c := range []struct {
		name, text string
		path       []byte
		bit        int
	}{
		{"a tag", "Level", []byte("\x91\x05Level\x00"), NoBit},
		{"a tag with an even name", "Temp", []byte("\x91\x04Temp"), NoBit},
		{"a program's tag", "Program:Main.Step", []byte("\x91\x0cProgram:Main\x91\x04Step"), NoBit},
		{"an element's member", "A[2].B", []byte("\x91\x01A\x00\x28\x02\x91\x01B\x00"), NoBit},
		{"three dimensions", "A[1,256,65536]", []byte("\x91\x01A\x00\x28\x01\x29\x00\x00\x01\x2a\x00\x00\x00\x01\x00"), NoBit},
		{"a bit", "Word.5", []byte("\x91\x04Word"), 5},
		{"a bit of an element", "W[3].63", []byte("\x91\x01W\x00\x28\x03"), 63},
		{"a module's data", "Local:1:I.Data.0", []byte("\x91\x09Local:1:I\x00\x91\x04Data"), 0},
		{"a member that begins with an underscore", "_a._b", []byte("\x91\x02_a\x91\x02_b"), NoBit},
		{"empty address", "", nil, 0},
		{"a number", "5", nil, 0},
		{"a bit beyond 63", "Word.64", nil, 0},
		{"a bit in the middle", "Word.5.x", nil, 0},
		{"four dimensions", "A[1,2,3,4]", nil, 0},
		{"an open bracket", "A[1", nil, 0},
		{"no index", "A[]", nil, 0},
		{"a negative index", "A[-1]", nil, 0},
		{"an index beyond 32 bits", "A[4294967296]", nil, 0},
		{"an empty part", "A..B", nil, 0},
		{"an escape sequence", "A\x1b[2J", nil, 0},
		{"a name that is too long", strings.Repeat("a", 129), nil, 0},
		{"a path that is too long", strings.Repeat("abcdefgh.", 60) + "x", nil, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := Parse(c.text)
			require.Equal(t, c.path == nil, err != nil, "Parse(%q)", c.text)
			if err == nil {
				assert.Equal(t, c.path, got.Path, "%q", c.text)
				assert.Equal(t, c.bit, got.Bit)
			}
		})
	}
}

// Req: P-13, F-02
func TestAttributeAddresses(t *testing.T) {
	assembly := []byte{0x20, 4, 0x24, 100, 0x30, 3}
	for text, want := range map[string]Address{
		"4/100/3":        {Path: assembly, Bit: NoBit, Offset: WholeAttribute},
		"0x04/0x64/0x3":  {Path: assembly, Bit: NoBit, Offset: WholeAttribute},
		"4/100/3[0]":     {Path: assembly, Bit: NoBit, Offset: 0},
		"4/100/3[6]":     {Path: assembly, Bit: NoBit, Offset: 6},
		"4/100/3[6].2":   {Path: assembly, Bit: 2, Offset: 6},
		"0x300/1/1.9":    {Path: []byte{0x21, 0, 0, 3, 0x24, 1, 0x30, 1}, Bit: 9, Offset: WholeAttribute},
		"1/1":            {},
		"1/1/1/1":        {},
		"a/1/1":          {},
		"1/1/":           {},
		"1/1/1[":         {},
		"1/1/1[x]":       {},
		"1/1/1[4000]":    {},
		"1/1/1[3999].8":  {},
		"1/1/1.64":       {},
		"1/1/1.x":        {},
		"1/1/0x10000":    {},
		"-1/1/1":         {},
		"Program:Main/1": {},
	} {
		got, err := Parse(text)
		if (err != nil) != (want.Path == nil) {
			t.Errorf("%s: have %+v, %v", text, got, err)
		} else if err == nil && (!bytes.Equal(got.Path, want.Path) || got.Bit != want.Bit || !got.Attribute || got.Offset != want.Offset) {
			t.Errorf("%s: have %+v", text, got)
		}
	}
}

// Req: F-02
func TestKeys(t *testing.T) {
	for text, want := range map[string]string{
		"Program:Main.Tag[02].Member.05": "program:main.tag[2].member.5",
		"A[1,002]":                       "a[1,2]",
		"0x04/0x64/3":                    "4/100/3",
		"4/100/3[0]":                     "4/100/3[0]",
		"4/100/3[2].9":                   "4/100/3[3].1",
		"4/100/3.9":                      "4/100/3[1].1",
		"Not A Tag":                      "Not A Tag",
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
		{driver.Channel{Address: "Level", Access: driver.AccessReadWrite}, false},
		{driver.Channel{Address: "Word.3", DataType: driver.Bool, Access: driver.AccessReadWrite}, false},
		{driver.Channel{Address: "4/100/3", DataType: driver.Uint16, Access: driver.AccessWrite}, false},
		{driver.Channel{Address: "4/100/3[0]", DataType: driver.Uint16}, false},
		{driver.Channel{Address: "4/100/3[0].2"}, false},
		{driver.Channel{Address: "Local:1:I.Data.0"}, false},
		{driver.Channel{Address: "R1:2:I.Ch0Data"}, false},
		{driver.Channel{Address: "Drive:I1"}, false},
		{driver.Channel{Address: "温度.Höhe"}, false},
		{driver.Channel{Address: "N7[0]"}, false},
		{driver.Channel{Address: "N7:0"}, true},
		{driver.Channel{Address: "B3:1/5"}, true},
		{driver.Channel{Address: "T4:0.ACC"}, true},
		{driver.Channel{Address: "I:0.0"}, true},
		{driver.Channel{Address: "Program:Main"}, true},
		{driver.Channel{Address: "Program:Main:Level"}, true},
		{driver.Channel{Address: "Local:1"}, true},
		{driver.Channel{Address: "A.B:C"}, true},
		{driver.Channel{Address: "A[0]", Count: 4}, true},
		{driver.Channel{Address: "0/1/1.0"}, true},
		{driver.Channel{Address: "4/1/3[3998]", DataType: driver.Int32}, true},
		{driver.Channel{Address: "a b"}, true},
		{driver.Channel{Address: "4/100"}, true},
		{driver.Channel{Address: "Word.3", DataType: driver.Int16}, true},
		{driver.Channel{Address: "4/100/3"}, true},
		{driver.Channel{Address: "4/100/3[0]", DataType: driver.Uint16, Access: driver.AccessWrite}, true},
		{driver.Channel{Address: "4/100/3.1", Access: driver.AccessReadWrite}, true},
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
		"a", "Program:Main.Tag[2].Member.3", "x[1,2,3]", "a.b[", "[1]", "4/100/3[6].2", "0x01/1/7", "4/1/3[3992].63", "A[00].B",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := Parse(text)
		if err != nil {
			return
		}
		require.NotEmpty(t, a.Path, "%q", text)
		assert.Zero(t, len(a.Path)%2)
		assert.LessOrEqual(t, len(a.Path), MaxPath)
		key := Key(text)
		_, err = Parse(key)
		require.NoError(t, err, "%q", text)
		assert.Equal(t, key, Key(key))
		outputs, err := Outputs(driver.Channel{Address: text})
		require.NoError(t, err, "%q", text)
		assert.NotEmpty(t, outputs)
		_ = Check(driver.Channel{Address: text, DataType: driver.Uint16, Access: driver.AccessWrite})
	})
}
