package channellist

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// reads returns the value of a channel for a raw value.
func reads(c v1alpha1.Channel, raw float64) float64 {
	s := ptr.Deref(c.Scaling, v1alpha1.Scaling{})
	return scaleValue(raw, ptr.Deref(s.Factor, 1), ptr.Deref(s.Offset, 0))
}

func requireScales(t *testing.T, c v1alpha1.Channel, raw, scaled span) {
	t.Helper()
	require.InDelta(t, scaled.low, reads(c, raw.low), 1e-9)
	require.InDelta(t, scaled.high, reads(c, raw.high), 1e-9)
	require.Equal(t, &v1alpha1.ValueRange{Low: &scaled.low, High: &scaled.high}, c.Range)
}

// firstChoices returns the printed flags, each with its first choice.
func firstChoices(list List) string {
	flags := ""
	for _, q := range list.Questions {
		before, choices, _ := strings.Cut(q.Answer, "<")
		flags += "--" + q.Flag + " " + before + strings.FieldsFunc(choices, func(r rune) bool { return r == '|' || r == '>' })[0]
	}
	return flags
}

func listWithRemark(limits, unit, remark string) string {
	return string(terminal.CSV([][]string{
		{"Name", "Address", "Type", "Range", "Unit", "Remark"},
		{"a", "input:0", "int16", limits, unit, remark},
		{"b", "input:1", "int16", "", "", ""},
		{"c", "input:2", "int16", limits, unit, "Outlet; " + remark},
	}))
}

// Req: F-10
func TestRawRangeInRemarkAsksOnce(t *testing.T) {
	for raw, remarks := range map[span][]string{
		{0, 4095}: {
			"raw 0-4095", "Raw: 0..4095", "RAW=0 - 4095", "raw value 0 to 4095", "(raw 0…4095)", "0-4095 raw", "0–4095 counts", "0~4095",
			"12-bit ADC, 0...4095", "raw 0x0000-0x0FFF", "raw\u00a00-4095", "4-20 mA, raw 0-4095", "scaled 0-4095", "raw_0_to_4095",
			"原始值0～4095", "0-4095 = 0-300 PSI", "0-300 psi = 0-4095", "0.0-300.0 PSI (raw 0-4095)", "raw - 0-4095", "raw range [0..4095]",
		},
		{0, 27648}: {
			"0..27648", "Rohwert 0 bis 27648", "0...27.648", "0..27648 = 4..20 mA", "0..27648 = 4..20 mA = 0..300 PSI", "raw 0 - 27 648",
		},
		{-27648, 27648}: {"raw -27648..27648", "raw ±27648", "raw −27648 to +27648", "+/-27648"},
		{4000, 20000}:   {"raw 4000-20000", "4000..20000", "4-20mA -> 4000-20000", "raw 4,000-20,000", "4000-20000 corresponds to 4-20 mA"},
		{6400, 32000}:   {"6400-32000 for 4-20 mA", "4-20 mA = raw 6400-32000"},
		{0, 32767}:      {"0-32767", "raw 0-32,767", "unscaled 0-32767"},
		{0, 1000}:       {"raw 0-1000", "0-1000 digits", "0-1000 (raw)", "raw counts from 0 to 1000"},
		{4095, 0}:       {"raw 4095-0"},
	} {
		for _, remark := range remarks {
			t.Run(remark, func(t *testing.T) {
				text := listWithRemark("0-300", "PSI", remark)
				asked := parse(t, text, "")
				require.Equal(t, "--set 2,4:rawSpan="+raw.String(), firstChoices(asked))
				assert.Equal(t, asked.Questions, parse(t, text, "--accept remarks").Questions)

				list := parse(t, text, firstChoices(asked))
				require.Empty(t, list.Questions)
				requireScales(t, list.Channels[0], raw, span{0, 300})
				requireScales(t, list.Channels[2], raw, span{0, 300})
				assert.Nil(t, list.Channels[1].Scaling)
				assert.Equal(t, list.Channels, parse(t, string(Format(list.Channels)), "").Channels)

				unscaled := parse(t, text, "--set 2,4:rawSpan=none --accept remarks").Channels
				assert.Nil(t, unscaled[0].Scaling)
				assert.Equal(t, unscaled, parse(t, string(Format(unscaled)), "").Channels)
			})
		}
	}
}

// Req: F-10
func TestRemarkWithoutRawRangeAsksNothing(t *testing.T) {
	for _, remark := range []string{
		"Raw water 0-100", "raw milk tank 1-2", "Tanks 1-3 raw water", "4-20 mA", "normal 40-60", "PT-4095", "see pages 12-14",
		"draw 1-2", "raw 0-300", "since 2021-03-04", "4-20 mA = 0-300 PSI", "pump 0-4000 rpm",
	} {
		assert.Empty(t, parse(t, listWithRemark("0-300", "PSI", remark), "").Questions, remark)
	}
	for _, remark := range []string{"0-65535", "0-9999 counts", "ADC", "raw value"} {
		assert.Empty(t, parse(t, listWithRemark("", "h", remark), "").Questions, remark)
	}
}

// Req: F-10
func TestRawValuesWithoutRangeAskForIt(t *testing.T) {
	for _, remark := range []string{"raw", "raw counts", "12-bit ADC", "4095 = 300 PSI", "4mA=819, 20mA=4095", "raw min 0, max 4095"} {
		assert.Equal(t, "--set 2,4:rawSpan=LOW..HIGH", firstChoices(parse(t, listWithRemark("0-300", "PSI", remark), "")), remark)
	}
}

// Req: F-10
func TestRawSpanFindsItsScaledPoints(t *testing.T) {
	const head = "Name,Address,Type,"
	for _, test := range []struct{ text, asks, more, want string }{
		{head + "Min,Max,Note\na,input:0,uint16,-50,150,raw 0-4000", "--set 2:rawSpan=0..4000", "", "uint16 0.05 -50 -50 150"},
		{head + "Range,Note\na,input:0,uint16,0-1.6 bar,raw 4000-20000", "--set 2:rawSpan=4000..20000", "", "uint16 0.0001 -0.4 bar 0 1.6"},
		{head + "Comment\na,input:0,int16,0..1000 = 0..10 bar", "--set 2:rawSpan=0..1000", "", "int16 0.01 bar 0 10"},
		{head + "Unit,Note\na,input:0,int16,m,0..1000 = 4..20 mA", "--set 2:rawSpan=0..1000", "--set 2:range=0..10", "int16 0.01 m 0 10"},
		{head + "Note\na,input:0,int16,raw 0-1000", "--set 2:rawSpan=0..1000", "--set 2:range=0..10", "int16 0.01 0 10"},
		{
			head + "Range,Note\na,input:0,int16,0-8,0..1000 = 0..10", "--set 2:rawSpan=0..1000",
			"--set 2:scaledLow=0 --set 2:scaledHigh=10", "int16 0.01 0 8",
		},
		{head + "Range,Note\na,input:0,int16,0-1000,0..1000 = 0..10", "--set 2:rawSpan=0..1000", "--set 2:range=0..10", "int16 0.01 0 10"},
		{head + "Range,Note\na,input:0,int16,0-8,raw 0-40000", "--set 2:rawSpan=0..40000", "--set 2:type=uint16", "uint16 0.0002 0 8"},
		{head + "Factor,Range,Note\na,input:0,int16,1,0-10,raw 0-1000", "--set 2:rawSpan=0..1000", "", "int16 0.01 0 10"},
		{head + "Factor,Range,Note\na,input:0,int16,0.1,0-80,raw 200-1000", "--set 2:rawSpan=200..1000", "", "int16 0.1 -20 0 80"},
		{head + "Factor,Range,Note\na,input:0,int16,0.1,0-80,raw 0-800", "--column Range=range", "", "int16 0.1 0 80"},
		{head + "Scaled low,Scaled high,Note\na,input:0,int16,0,10,raw 0-1000", "--set 2:rawSpan=0..1000", "", "int16 0.01 0 10"},
		{head + "Raw range,Range\na,input:0,int16,0-1000,0-10", "--column Raw range=rawSpan", "", "int16 0.01 0 10"},
		{head + "Raw low,Raw high\na,input:0,int16,0,1000", "--column Raw low=rawLow", "--set 2:range=0..10", "int16 0.01 0 10"},
		{head + "Raw low,Raw high,Range\na,input:0,int16,0,1000,0-10", "--column Raw low=rawLow", "", "int16 0.01 0 10"},
		{
			head + "Min,Max,Raw min,Raw max\na,input:0,int16,0,10,0,1000", "--column Raw min=rawLow--column Raw max=rawHigh", "",
			"int16 0.01 0 10",
		},
		{head + "Range\nAnalog inputs (raw 0-1000)\na,input:0,int16,0-10", "--set 3:rawSpan=0..1000", "", "int16 0.01 0 10"},
		{head + "Range\na,input:0,int16,0-10\nAll inputs are raw 0-1000", "--set 2:rawSpan=0..1000", "", "int16 0.01 0 10"},
		{"name,address,type,min,max,description\na,input:0,int16,0,10,raw 0-1000", "--set 2:rawSpan=0..1000", "", "int16 0.01 0 10"},
	} {
		t.Run(test.text, func(t *testing.T) {
			require.Equal(t, test.asks, firstChoices(parse(t, test.text, "")))
			if test.more != "" {
				printed := firstChoices(parse(t, test.text, test.asks))
				for _, flag := range strings.Split(test.more, "--")[1:] {
					subject, _, _ := strings.Cut(flag, "=")
					assert.Contains(t, printed, subject)
				}
			}
			assert.Equal(t, "a input:0 "+test.want, cellsOf(t, parse(t, test.text, test.asks+test.more)))
		})
	}
}

// Req: F-10
func TestRawTitleCoversItsSection(t *testing.T) {
	const rows = "a,input:0,int16,0-10,\nb,input:1,int16,,\nc,input:2,int16,0-10,0.1\nSetpoints\nd,holding:0,int16,0-10,\n"
	const header, flags = "Name,Address,Type,Range,Factor\n", "--column Range=range"
	for text, want := range map[string]string{
		header + "Inputs (raw 0-4095)\nRack 1\n" + rows: "4",
		"Values are raw 0-4095\n" + header + rows:       "3,7",
		header + rows + "Values are raw 0-4095":         "2,6",
	} {
		assert.Equal(t, "--set "+want+":rawSpan=0..4095", firstChoices(parse(t, text, flags)), text)
	}
}

// Req: F-10
func TestEachRawSpanScalesItsOwnLines(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	spans := []span{{0, 4095}, {819, 4095}, {4000, 20000}, {-27648, 27648}}
	for range 200 {
		text := "Name;Address;Type;Min;Max;Unit;Comment"
		var raws, ranges []span
		used := map[span]bool{}
		for i := range 1 + r.IntN(8) {
			raw := spans[r.IntN(len(spans))]
			low := r.IntN(200) - 100
			scaled := span{float64(low), float64(low) + float64(1+r.IntN(500))/2}
			remark := fmt.Sprint(pick("raw ", "Raw value: ", "AI 3, raw "), raw.low, pick("-", "..", " to ", " … "), raw.high)
			text += fmt.Sprintf("\nc%d;input:%[1]d;int16;%g;%g;bar;%s", i, scaled.low, scaled.high, remark)
			raws = append(raws, raw)
			ranges = append(ranges, scaled)
			used[raw] = true
		}
		asked := parse(t, text, "")
		require.Len(t, asked.Questions, len(used), text)
		list := parse(t, text, firstChoices(asked))
		require.Len(t, list.Channels, len(raws), text)
		for i, channel := range list.Channels {
			requireScales(t, channel, raws[i], ranges[i])
		}
	}
}

// Req: F-16
func TestOffsetWithoutRangeGetsANote(t *testing.T) {
	const flags, advice = "--first-register 40001 --word-order CDAB", "--set LINES:range=LOW..HIGH for line 2"
	assert.Contains(t, strings.Join(parse(t, kepwareExport, flags).Notes, "\n"), advice)
	list := parse(t, kepwareExport, flags+"--set 2:range=0..16")
	assert.NotContains(t, strings.Join(list.Notes, "\n"), advice)
	requireScales(t, list.Channels[0], span{4000, 20000}, span{0, 16})
}
