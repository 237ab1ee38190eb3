package channellist

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// randomChannel returns a valid channel of a Modbus device.
func randomChannel(r *rand.Rand, n int, reference bool) v1alpha1.Channel {
	pick := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	number := func() *float64 {
		switch r.IntN(4) {
		case 0:
			return nil
		case 1:
			return new(float64(r.IntN(2000)-1000) / 1000)
		case 2:
			return new(float64(r.IntN(9)+1) + 0.125)
		default:
			return new(r.NormFloat64() * 1e6)
		}
	}
	c := v1alpha1.Channel{
		Name:            fmt.Sprintf("%s %d", pick("Pump/speed", `3/4" valve`, "a;b", "Füllstand, Tank", "x=1", "-", "=1+1", "'a"), n),
		EngineeringUnit: pick("", "bar", "°C", "m³/h", "1/min", "0.1 V", "-"), Access: v1alpha1.Access(pick("", "Read", "ReadWrite")),
		DataType: v1alpha1.DataType(
			pick("int8", "uint8", "int16", "uint16", "int32", "uint32", "int64", "uint64", "float32", "float64", "string", "bool")),
	}
	c.Description = pick("", "Level, in tenths", "=1+1", "n/a", " two  spaces; -1 ", "40001")
	c.Address = fmt.Sprintf("holding:%d", 4*n)
	if reference {
		c.Address = fmt.Sprintf("4%04d", 4*n+1)
	}
	switch c.DataType {
	case v1alpha1.DataTypeBool:
		c.Address = c.Address + ".3"
		c.Access = v1alpha1.AccessRead
		return c
	case v1alpha1.DataTypeString:
		c.Count = new(int32(r.IntN(4) + 1))
		return c
	case v1alpha1.DataTypeInt8, v1alpha1.DataTypeUint8:
		c.Address += pick(".low", ".high")
		return c
	default:
		c.WordOrder = v1alpha1.WordOrder(pick("ABCD", "CDAB", "DCBA"))
	}
	if factor, offset := number(), number(); (factor != nil || offset != nil) && (factor == nil || *factor != 0) {
		c.Scaling = &v1alpha1.Scaling{Factor: factor, Offset: offset}
	}
	if low, high := number(), number(); (low != nil || high != nil) && (low == nil || high == nil || *low <= *high) {
		c.Range = &v1alpha1.ValueRange{Low: low, High: high}
	}
	if r.IntN(3) == 0 {
		c.Texts = map[string]string{"0": pick("Off", "a;b", "x=1"), "17": pick("On", "{", "Füllen, 2")}
	}
	if r.IntN(3) == 0 {
		c.NoValue = []string{"0x7FFF", "12"}
	}
	if low, high := number(), number(); c.Access != v1alpha1.AccessReadWrite && (low == nil) != (high == nil) {
		c.ValidRange = &v1alpha1.ValueRange{Low: low, High: high}
	}
	return c
}

// Req: F-07
func TestImportOfExportIsSame(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		reference := r.IntN(2) == 0
		var channels []v1alpha1.Channel
		for n := range r.IntN(8) + 1 {
			channels = append(channels, randomChannel(r, n, reference))
		}
		text := Format(channels)
		list := parse(t, string(text), "")
		require.Empty(t, list.Questions, "%s", text)
		require.Equal(t, channels, list.Channels, "%s", text)
		require.Equal(t, reference, list.Addressing != "")
		require.NotRegexp(t, `(?m)^"?[-=]`, string(text))
	}
}

// Req: F-07
func TestShippedProfilesSurviveSpreadsheet(t *testing.T) {
	files, err := filepath.Glob("../../../../artifacts/profiles/*.yaml")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 5)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var profile v1alpha1.DeviceProfile
		require.NoError(t, yaml.UnmarshalStrict(text, &profile))
		// An export has the word order of the profile in each line.
		for i := range profile.Spec.Channels {
			profile.Spec.Channels[i].WordOrder = ptr.Deref(profile.Spec.Modbus, v1alpha1.ModbusSettings{}).WordOrder
		}
		list := Format(profile.Spec.Channels)
		have := parse(t, string(list), "")
		assert.Empty(t, have.Questions, "%s: %s", file, list)
		assert.Equal(t, profile.Spec.Channels, have.Channels, file)
	}
}

// Req: F-07
func TestExportProtectsTextsFromSpreadsheets(t *testing.T) {
	for _, tc := range []struct{ name, address, want string }{
		{"°C", "40001", "°C,40001"},
		{"007", "40001.10", "'007,'40001.10"},
		{"1-2", "00017", "'1-2,'00017"},
		{"MAR1", "holding:1.10", "'MAR1,holding:1.10"},
		{"1E3", "coil:1", "'1E3,coil:1"},
		{",", "coil:1", `"',",coil:1`},
		{"-1", "coil:1", "'-1,coil:1"},
		{"a;b", "coil:1", `"a;b",coil:1`},
	} {
		channels := []v1alpha1.Channel{{Name: tc.name, Address: tc.address, DataType: v1alpha1.DataTypeBool}}
		if tc.address == "40001" {
			channels[0].DataType = v1alpha1.DataTypeInt16
		}
		text := Format(channels)
		assert.Regexp(t, "^\uFEFFname,", string(text))
		assert.Contains(t, string(text), "\n"+tc.want+",")
		assert.Equal(t, channels, parse(t, string(text), "").Channels)
	}
}

// exportedCells imports an export with a text in each free column, and returns its cells as a spreadsheet reads them.
func exportedCells(t *testing.T, text string) []string {
	t.Helper()
	channels := []v1alpha1.Channel{{Name: text, Address: "ns=2;s=A", EngineeringUnit: text, Description: text}}
	file := string(Format(channels))
	list := parse(t, file, "--protocol opcua")
	require.Empty(t, list.Questions, "%q", text)
	require.Equal(t, channels, list.Channels, "%q", text)
	rows, err := csv.NewReader(strings.NewReader(file)).ReadAll()
	require.NoError(t, err)
	return slices.Delete(rows[1], 1, 2)
}

// Req: F-07
func TestExportHasTheTypedText(t *testing.T) {
	for _, text := range []string{`Frost; -5 °C, 2"`, "温度\u3000A", "l\u00a0/h", `-K1 "on"`, `-C:\new`, "'a'", "a  b"} {
		for _, cell := range exportedCells(t, text) {
			assert.Contains(t, []string{text, "'" + text}, cell)
		}
	}
}

// Req: F-07
func TestAnyDescriptionSurvivesExport(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	parts := []string{";", ",", ",", " ", "\u3000", `"`, "'", "=", "-", "a", "1", `\`, "x3b", "raw 0-4095"}
	for range 2000 {
		channels := []v1alpha1.Channel{{Name: "a", Address: "ns=2;s=A"}, {Name: "b", Address: "ns=2;s=B"}}
		for i := range 2 + r.IntN(12) {
			channels[i%2].Description += parts[r.IntN(len(parts))]
		}
		file := string(Format(channels))
		list := parse(t, file, "--protocol opcua")
		require.Empty(t, list.Questions, "%q", file)
		require.Equal(t, channels, list.Channels, "%q", file)
	}
}

// Req: F-10
func FuzzExportedCell(f *testing.F) {
	for _, text := range []string{"=1+1", "+A1", "-A1", "@x", "\t=1", " =1 ", "a;=1", "a\r=1", "\x1b[2J", "\u009b", `'\n`, `="1"`, "-"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cell := escape(columnName, text)
		assert.Equal(t, text, terminal.UnescapeCell(clean(cell)))
		assert.NotRegexp(t, `(^|;)([-+@]| *=)|\pC`, cell)
	})
}
