package address

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: F-14
func TestAddressesResolve(t *testing.T) {
	for _, c := range []struct {
		address  string
		dataType driver.DataType
		count    int
		want     string
	}{
		{"DB1.DBX0.3", "", 0, "DB1.DBX0.3 bool 1×1"},
		{"%db10.dbb2", "", 0, "DB10.DBB2 uint8 1×1"},
		{"DB1.DBW 2", "", 0, "DB1.DBW2 uint16 1×2"},
		{"DB1.DBD4", driver.Float32, 10, "DB1.DBD4 float32 10×4"},
		{"DB1.DBB8", driver.Float64, 0, "DB1.DBB8 float64 1×8"},
		{"DB1.DBB8", driver.String, 20, "DB1.DBB8 string 1×22"},
		{"%MW10", driver.BCD16, 0, "MW10 bcd16 1×2"},
		{"M0.1", "", 0, "M0.1 bool 1×1"},
		{"%IX0.1", "", 0, "I0.1 bool 1×1"},
		{"E0.1", "", 0, "I0.1 bool 1×1"},
		{"AW4", driver.Int16, 0, "QW4 int16 1×2"},
		{"VD8", "", 0, "DB1.DBD8 uint32 1×4"},
		{"V0.7", "", 0, "DB1.DBX0.7 bool 1×1"},
		{"DB1.DBW2.0", "", 0, "DB1.DBX3.0 bool 1×1"},
		{"DB1.DBW2.15", driver.Bool, 0, "DB1.DBX2.7 bool 1×1"},
		{"MD4[2].8", "", 0, "M14.0 bool 1×1"},
		{"M0.6[3]", "", 0, "M1.1 bool 1×1"},
		{"DB1.DBB8[2]", driver.Int64, 0, "DB1.DBB24 int64 1×8"},
	} {
		v, err := Resolve(driver.Channel{Address: c.address, DataType: c.dataType, Count: c.count})
		require.NoError(t, err, c.address)
		assert.Equal(t, c.want, fmt.Sprintf("%s %s %d×%d", v, v.DataType, v.Count, v.Size), c.address)
	}
}

// Req: F-14
func TestErrorsShowTheRightForm(t *testing.T) {
	for _, c := range []struct {
		address  string
		dataType driver.DataType
		want     string
	}{
		{"DB1,REAL4", "", "with its type in dataType"},
		{"AI1", "", "must be an absolute address"},
		{"P#DB1.DBX8.0 BYTE 8", "", "must be an absolute address"},
		{`"Tank".Level`, "", "Symbolic names"},
		{"PIW256", "", "data block"},
		{"%IW256:P", "", "process image"},
		{"T5", "", "timer"},
		{"M10", "", "M10.0 or MW10"},
		{"DB1.DBX0.8", "", "bit from 0 to 7"},
		{"DB0.DBW0", "", "from 1 to 65535"},
		{"DB65536.DBW0", "", "from 1 to 65535"},
		{"DB1.DBW2097151", "", "must end at byte"},
		{"DB1.DBW4", driver.Float32, "write DB1.DBD4"},
		{"DB1.DBD4", driver.Float64, "write DB1.DBB4"},
		{"DB1.DBX4.0", driver.String, "write DB1.DBB4"},
		{"DB1.DBB4", driver.Bool, "write DB1.DBX4.0"},
		{"DB1.DBB4", driver.String, "needs count"},
		{"DB1.DBD4.0", driver.Float32, "remove .0"},
		{"DB1.DBW4.16", "", "bit 16"},
		{"M0.1.2", "", "bit 2"},
		{"MW0.1[2]", "", "[3].5"},
	} {
		assert.ErrorContains(t, Check(driver.Channel{Address: c.address, DataType: c.dataType}), c.want, c.address)
	}
}

func TestPartsFollowTheTypeOfTheirChannel(t *testing.T) {
	array := driver.Channel{Name: "a", Address: "DB1.DBB8", DataType: driver.Uint64, Count: 2}
	for part, want := range map[string]string{"[1]": "DB1.DBB16", "[1].0": "DB1.DBX23.0", "[0].63": "DB1.DBX8.7"} {
		got, err := Part(array, part)
		require.NoError(t, err, part)
		assert.Equal(t, want, got, part)
	}
	for _, part := range []string{"[2]", ".1", "[0].64", ".Speed", ".4-6"} {
		_, err := Part(array, part)
		assert.Error(t, err, part)
	}
	text := driver.Channel{Address: "MB0", DataType: driver.String, Count: 9}
	for _, channel := range []driver.Channel{text, {Address: "MD0", DataType: driver.Float32}} {
		for _, part := range []string{"[1]", ".1"} {
			_, err := Part(channel, part)
			assert.Error(t, err, "%s%s", channel.Address, part)
		}
	}
}

// Req: F-14
func TestOutputsOverlapIfTheyShareBit(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	// generate returns a channel, its area, and its first and last bit.
	generate := func() (c driver.Channel, area, first, last int) {
		area = random.IntN(4)
		prefix := [][]string{{"DB1.DB", "V", "%db1.db"}, {"DB2.DB"}, {"Q", "A"}, {"M", "%M"}}[area]
		c.Address = prefix[random.IntN(len(prefix))]
		offset := random.IntN(6)
		bit := random.IntN(8)
		switch kind := random.IntN(7); kind {
		case 0:
			c.Address += fmt.Sprintf("X%d.%d", offset, bit)
			return c, area, 8*offset + bit, 8*offset + bit
		case 1:
			c.Address += fmt.Sprintf("W%d.%d", offset, bit)
			return c, area, 8*offset + 8 + bit, 8*offset + 8 + bit
		default:
			c.Address += fmt.Sprint([]string{"B", "W", "D", "B", "B"}[kind-2], offset)
			c.DataType = []driver.DataType{"", "", "", driver.Int64, driver.String}[kind-2]
			c.Count = 1
			return c, area, 8 * offset, 8*(offset+[]int{1, 2, 4, 8, 3}[kind-2]) - 1
		}
	}
	for range 3000 {
		a, areaA, firstA, lastA := generate()
		b, areaB, firstB, lastB := generate()
		outputsA, err := Written(a, false)
		require.NoError(t, err)
		outputsB, err := Written(b, false)
		require.NoError(t, err)
		overlap := slices.ContainsFunc(outputsA, func(o driver.Output) bool { return slices.ContainsFunc(outputsB, o.Overlaps) })
		require.Equal(t, areaA == areaB && firstA <= lastB && firstB <= lastA, overlap, "%v and %v", a, b)
	}
}

// Req: F-14
func TestLogoHasItsOutputsInVMemory(t *testing.T) {
	part, err := Part(driver.Channel{Address: "vw1064"}, ".1")
	require.NoError(t, err)
	for _, c := range []struct {
		a, b          string
		logo, overlap bool
	}{
		{"V1064.0", "Q0.0", false, true},
		{"V1064.0", "Q0.1", true, false},
		{"V1064.0", "DB1.DBB1064", false, true},
		{part, "Q1.1", false, true},
		{"VW941", "Q0.7", false, true},
		{"V948.2", "MW0", false, true},
		{"DB1.DBW1117", "M13.0", true, true},
		{"DB1.DBW1118", "MB14", true, false},
		{"DB1.DBX1064.0", "Q0.0", false, false},
		{"DB2.DBX1064.0", "Q0.0", true, false},
	} {
		a, err := Written(driver.Channel{Address: c.a}, c.logo)
		require.NoError(t, err)
		b, err := Written(driver.Channel{Address: c.b}, c.logo)
		require.NoError(t, err)
		assert.Equal(t, c.overlap, slices.ContainsFunc(a, func(o driver.Output) bool { return slices.ContainsFunc(b, o.Overlaps) }), c)
	}
}

func TestNotationsShareKey(t *testing.T) {
	assert.Equal(t, Key("DB1.DBX3.5"), Key("%vw2.5"))
	assert.Equal(t, Key("QW04[1]"), Key("AW4[1]"))
	assert.NotEqual(t, Key("MW4"), Key("MW4[0]"), "an element is not its array")
	assert.NotEqual(t, Key("MW4"), Key("MD4"))
}

func TestStringsMustSurviveTheirEncoding(t *testing.T) {
	raw, err := EncodeText("Größe", 5)
	require.NoError(t, err)
	assert.Equal(t, "Gr\xf6\xdfe", string(raw))
	for _, text := range []string{"Größer", "Ω", "Ã¶", "\xff"} {
		_, err := EncodeText(text, 5)
		assert.Error(t, err, text)
	}
}

func FuzzResolve(f *testing.F) {
	f.Add("DB1.DBW2[3].5", "bool", 0, "[0]")
	f.Add("%VB10", "string", 254, ".1")
	f.Add("DB1,REAL4", "", 3, "[2].1")
	f.Fuzz(func(t *testing.T, text, dataType string, count int, part string) {
		channel := driver.Channel{Address: text, DataType: driver.DataType(dataType), Count: count}
		_ = Key(text)
		_, _ = Part(channel, part)
		v, err := Resolve(channel)
		if err != nil {
			return
		}
		require.LessOrEqual(t, v.Offset+v.Size-1, maxOffset)
		again, err := Resolve(driver.Channel{Address: v.String(), DataType: v.DataType, Count: count})
		require.NoError(t, err)
		require.Equal(t, v, again)
	})
}
