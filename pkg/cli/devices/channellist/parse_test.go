package channellist

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// optionsOf reads flags. Their values may contain spaces.
func optionsOf(t testing.TB, line string) Options {
	t.Helper()
	var o Options
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.StringVar((*string)(&o.Protocol), "protocol", "modbus", "")
	o.AddFlags(flags)
	for _, flag := range strings.Split(line, "--")[1:] {
		name, value, _ := strings.Cut(strings.TrimSpace(flag), " ")
		require.NoError(t, flags.Set(name, value))
	}
	return o
}

func parse(t *testing.T, text, flags string) List {
	t.Helper()
	list, err := Parse([]byte(text), optionsOf(t, flags))
	require.NoError(t, err)
	return list
}

// cellsOf returns the exported channels, without headers, descriptions and empty cells.
func cellsOf(t *testing.T, list List) string {
	t.Helper()
	require.Empty(t, list.Questions)
	for i := range list.Channels {
		list.Channels[i].Description = ""
	}
	text := Format(list.Channels)
	var lines []string
	for _, row := range split(string(text), ',')[1:] {
		lines = append(lines, strings.Join(row.filled(), " "))
	}
	return strings.Join(lines, ", ")
}

const plain = "--table holding --first-register 0 --type =uint16 "

// Req: F-07, F-10
func TestListsAreRightOrAsk(t *testing.T) {
	// A list must be refused without its answers, if it has any.
	for _, test := range []struct{ text, answers, want string }{
		{"Name,Address (hex)\na,0100", "", "a holding:256 uint16"},
		{"Name,Address\na,0100", "--radix 16", "a holding:256 uint16"},
		{"Name,Address (octal)\na,7", "--column #2=address", "a holding:7 uint16"},
		{"Name,Address,Division factor\na,1,10", "", "a holding:1 uint16 0.1"},
		{"Name,Address,Transform\na,1,scale(0.1)", "", "a holding:1 uint16 0.1"},
		{"Name,Address,Scale factor\na,1,-2", "--column Scale factor=exponent", "a holding:1 uint16 0.01"},
		{"Name,Address,Type,SF\na,1,s16,b_SF\nb_SF,2,sunssf,", "--column SF=exponent", "a holding:1 int16 b_SF, b_SF holding:2 int16"},
		{"Name,Address,Bit\na,1,0\nb,1,3\nc,,4-6", "", "a holding:1.0 bool, b holding:1.3 bool, c holding:1.4-6"},
		{"Name,Address,Bit\na,1,16", "--column Bit=bitFrom1", "a holding:1.15 bool"},
		{"Name,Address,Type\na,1,bool", "--set 2:bit=2", "a holding:1.2 bool"},
		{"Name,Address\na,1\na,2\na-2,3", "", "a holding:1 uint16, a-3 holding:2 uint16, a-2 holding:3 uint16"},
		{"Name,Address,Type,Data type\na,1,input,s16", "", "a input:1 int16"},
		{"Name,Address,Type,Data type\na,1,float,s16", "--ignore-column Type", "a holding:1 int16"},
		{"1;a\n2;b", "--column #1=address --column #2=name", "a holding:1 uint16, b holding:2 uint16"},
		{"Name,Address\na,1,10", "--column #3=divisor", "a holding:1 uint16 0.1"},
		{"Name,Address,Type\na,1,INT", "--type INT=int16,x0.5", "a holding:1 int16 0.5"},
		{"Name,Address,Type\na,1,s8", "--type s8=int8,low", "a holding:1.low int8"},
		{"Name,Address,Type\na,1-2,unsigned", "--word-order CDAB", "a holding:1 uint32 CDAB"},
		{"name,address,type\na,holding:1,float32", "--word-order ABCD", "a holding:1 float32 ABCD"},
		{"Name,Address,Type\na,1-2,s16", "--set 2:elements=2", "a holding:1 int16 2"},
		{"Name,Address,Type,Length\na,1,string,8", "--column Length=bytes", "a holding:1 string 4"},
		{"Name,Address,Unit\na,1,V*10", "--cell Unit:V*10=0.1 V", "a holding:1 uint16 0.1 V"},
		{"Name,Address,Unit,Max\na,1,0.1V,50", "--column Max=rawMax", "a holding:1 uint16 0.1 V 5"},
		{"Name,Address,Factor,Offset\na,1,0.5,-40", "--column Offset=rawOffset", "a holding:1 uint16 0.5 -20"},
		{"Name,Address,Min\na,1,-5", "--set 2:type=int16", "a holding:1 int16 -5"},
		{"Name;Address;Divisor\na;1;1.000", "--cell Divisor:1.000=1000", "a holding:1 uint16 0.001"},
		{"sep=;\nBezeichnung;Adresse;Faktor;Einheit\r\na;1;0,1;\xB0C", "--encoding windows-1252", "a holding:1 uint16 0.1 °C"},
		{"\xFF\xFE1\x00\t\x00a\x00", "--column #1=address --column #2=name", "a holding:1 uint16"},
		{"Name,Address,States\na,1,\"0: Off\n1: On\"", "", "a holding:1 uint16 0=Off; 1=On"},
		{"Name,Address,Note\na,1,in tenths", "--set 2:factor=0.1", "a holding:1 uint16 0.1"},
		{"Name,Address,Note\na,1,20~90 (2.0~9.0)", "--set 2:factor=0.1", "a holding:1 uint16 0.1"},
		{"Name,Address,Note\na,1,low word", "--accept remarks", "a holding:1 uint16"},
		{"Name,Address,Note\na,1,\"open\nb,2,", "", "a holding:1 uint16, b holding:2 uint16"},
		{"Name,Address\na,1\nInput registers\nb,2", "--set 3-:table=input", "a holding:1 uint16, b input:2 uint16"},
		{"Name,Address\na,1\nb,1", "--skip-lines 2", "b holding:1 uint16"},
		{"Name,Address,Function code,R/W\na,1,03/06/16,R/W", "", "a holding:1 uint16 ReadWrite"},
		{"Name,Address,Table,R/W\na,1,input,RW", "--set 2:access=R", "a input:1 uint16 Read"},
		{
			"Name,Address,Note,Default,Divisor,Info\na,1,fan 1, 2,50,10,\nb,2,pump,50,10,",
			"--set 2:divisor=10 --accept shifts", "a holding:1 uint16 0.1, b holding:2 uint16 0.1",
		},
		{"Name,Address\na,1,\nb,2,", "", "a holding:1 uint16, b holding:2 uint16"},
		{
			"Name,Address,Factor\na,1,1/10\nb,2,*10",
			"--column Factor=factor --cell Factor:*10=0.1", "a holding:1 uint16 0.1, b holding:2 uint16 0.1",
		},
		{"Name,Address,Divisor\na,1,/10\nb,2,x10", "--cell Divisor:x10=0.1", "a holding:1 uint16 0.1, b holding:2 uint16 10"},
		{"Name,Address,Divisor,States\na,1,2,0=Off; 1=On", "--set 2:factor=1", "a holding:1 uint16 1 0=Off; 1=On"},
		{"Name,Address,Note\na,1,Fehler: 0x8000", "--set 2:noValue=0x8000", "a holding:1 uint16 0x8000"},
		{"Name,Address,Note\na,1,Flow. 0x8000 means invalid", "--set 2:noValue=0x8000", "a holding:1 uint16 0x8000"},
		{"Name,Address,Note\na,1,0 to 100; sensor lost - 65535", "--set 2:noValue=65535", "a holding:1 uint16 65535"},
		{"Name,Address,Note\na,1,8000h if absent", "--set 2:noValue=0x8000", "a holding:1 uint16 0x8000"},
		{"Name,Address,Note\na,1,0 to 65535", "", "a holding:1 uint16"},
		{"Name,Address,Unit\na,1,V\u202e\x7f", "", "a holding:1 uint16 V"},
		{"Name,Address,Note\na,1,0x0 - 0xFFFF", "", "a holding:1 uint16"},
		{"Name,Address,Unit\na,1,20ms", "--cell Unit:20ms=20 ms", "a holding:1 uint16 20 ms"},
		{"Name,Register num,Type,No. of bytes\na,1,u8,1", "--type u8=uint16", "a holding:1 uint16"},
		{"Name,Address,Note\na,1,individual limit", "", "a holding:1 uint16"},
		{"Name,Node id\na,ns=2;s=A", "--protocol opcua", "a ns=2;s=A uint16"},
	} {
		t.Run(test.text, func(t *testing.T) {
			if test.answers != "" {
				assert.NotEmpty(t, parse(t, test.text, plain).Questions)
			}
			assert.Equal(t, test.want, cellsOf(t, parse(t, test.text, plain+test.answers)))
		})
	}
}

// Req: F-10
func TestDescriptionsAreImported(t *testing.T) {
	const studio = "TYPE,SCOPE,NAME,DESCRIPTION,DATATYPE,SPECIFIER\nTAG,,A,Level of$Ntank $Q1$Q,INT,"
	for _, test := range []struct{ text, flags, want string }{
		{"Name,Address,Description\na,1,Level", plain, "Level"},
		{"Name,Address,Comment,Beschreibung\na,1,new,Level", plain, "Level"},
		{"Name,Address,Group,Description,Comment\na,1,Tanks,,Level", plain, "Level"},
		{"Description,Address\nLevel,1", plain, ""},
		{"Name,Address,Comment\na,1,Level", plain + "--ignore-column Comment", ""},
		{"Name,Address,Klartext\na,1,Level", plain + "--column Klartext=description", "Level"},
		{"Name,Address\na,1", plain + "--set 2:description=Level", "Level"},
		{"Name,Address,Description\na,1,\"two\nlines\u202e\"", plain, "two lines"},
		{"Name,Address,Description\na,1," + strings.Repeat("ä", 300), plain, strings.Repeat("ä", 255) + "…"},
		{strings.Replace(kepwareExport, "bar,,0", "bar,Pressure,0", 1), "--first-register 40001 --word-order CDAB", "Pressure"},
		{studio, "--protocol ethernetip", `Level of tank "1"`},
	} {
		list := parse(t, test.text, test.flags)
		require.Empty(t, list.Questions, test.text)
		assert.Equal(t, test.want, list.Channels[0].Description, test.text)
	}
}

// Req: F-10
func TestRemarksWaitForTheType(t *testing.T) {
	const text = "Name,Address,Type,Note\na,1,t,a float"
	assert.Len(t, parse(t, text, plain).Questions, 1)
	assert.Empty(t, parse(t, text, plain+"--type t=float32,ABCD").Questions)
	assert.Contains(t, fmt.Sprint(parse(t, text, plain+"--type t=int16").Questions), "a float")
}

// Req: F-10
func TestWrongAnswersAreErrors(t *testing.T) {
	for _, flag := range []string{
		"--column Name=x", "--ignore-column x", "--type a=b", "--cell Name:b=c", "--cell Name:a=<NAME>", "--set x",
		"--skip-lines 3-1", "--first-register 2", "--header-line 9", "--accept <remarks>",
	} {
		_, err := Parse([]byte("Name,Address\na,1"), optionsOf(t, flag))
		assert.Error(t, err, flag)
	}
}

const kepwareExport = "Tag Name,Address,Data Type,Respect Data Type,Client Access,Scan Rate,Scaling,Raw Low,Raw High,Scaled Low," +
	`Scaled High,Scaled Data Type,Clamp Low,Clamp High,Eng Units,Description,Negate Value
a,400001,Word,1,RO,100,Linear,4000,20000,0,16,Double,0,0,bar,,0
b,400002.10H,String,1,RO,100
c,300001 [3],Float Array,1,RO,100
d,000001,Boolean,1,R/W,100`

// Req: F-10
func TestKepwareExport(t *testing.T) {
	assert.Equal(t, "a 400001 uint16 Read 0.001 -4 bar, b 400002 string 5 Read, c 300001 float32 3 CDAB Read, d '000001 bool ReadWrite",
		cellsOf(t, parse(t, kepwareExport, "--first-register 40001 --word-order CDAB")))
}

// Req: F-10
func TestStudio5000Export(t *testing.T) {
	list := parse(t, `remark,"CSV-Import-Export"
0.3
TYPE,SCOPE,NAME,DESCRIPTION,DATATYPE,SPECIFIER,ATTRIBUTES
TAG,,A,"","INT[4]","","(RADIX := Decimal, ExternalAccess := Read Only)"
TAG,,T,"","TIMER","",""
COMMENT,,A,"first",,"A[0]"
ALIAS,Main,B,"","","A[0]","(ExternalAccess := Read/Write)"`, "--protocol ethernetip")
	assert.Equal(t, "A A int16 4 Read, Main/B Program:Main.B ReadWrite", cellsOf(t, list))
}

// Each list describes the same channel in another dialect. With only some true answers, the result is the truth or a question.
//
// Req: F-10
func TestGeneratedListsAreNeverWrong(t *testing.T) {
	type dialect struct{ header, cell, answer string }
	properties := [][]dialect{
		{{"Name", "p", ""}, {"Description", "p", ""}},
		{
			{"Address", "256", "--first-register 0"},
			{"Register", "257", "--first-register 1"},
			{"Addr (hex)", "100", "--first-register 0"},
			{"Address", "0101", "--first-register 1 --radix 16"},
			{"Offset", "100h", "--first-register 0 --column Offset=address"},
		},
		{{"FC", "0x04", ""}, {"Type", "Input Register", ""}, {"Table", "3", "--cell Table:3=input"}, {"", "", "--table input"}},
		{{"Format", "S32", ""}, {"Data type", "int", "--type int=int32"}, {"Kind", "DINT", "--column Kind=type"},
			{"", "", "--type =int32"}},
		{{"Word order", "CD AB", ""}, {"Endian", "little", "--cell Endian:little=CDAB"}, {"", "", "--word-order CDAB"}},
		{{"Words", "2", ""}, {"Length", "4", "--column Length=bytes"}, {"Length", "32 bit", ""}, {}},
		{
			{"Factor", "0,01", ""}, {"Scale", "1/100", ""}, {"Unit", "0.01", ""}, {"Factor", "100", "--column Factor=divisor"},
			{"Scale", "-2", "--column Scale=exponent"}, {"Scale", "2", "--column Scale=decimals"}, {"K", "100", "--column K=divisor"},
			{"Comment", "value x100", "--set 1-:divisor=100"},
		},
	}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		var header, cells []string
		var all, some string
		for _, i := range r.Perm(len(properties)) {
			d := properties[i][r.IntN(len(properties[i]))]
			header = append(header, d.header)
			cells = append(cells, d.cell)
			all += d.answer
			if r.IntN(3) > 0 {
				some += d.answer
			}
		}
		var text strings.Builder
		writer := csv.NewWriter(&text)
		writer.Comma = rune(",;\t"[r.IntN(3)])
		require.NoError(t, writer.WriteAll([][]string{{"Meter"}, header, cells}))
		for _, flags := range []string{all, some} {
			if list := parse(t, text.String(), flags); flags == all || len(list.Questions) == 0 {
				require.Equal(t, "p input:256 int32 CDAB 0.01", cellsOf(t, list), "%s%s", &text, flags)
			}
		}
	}
}

// Req: F-10
func TestWorkbooks(t *testing.T) {
	book := excelize.NewFile()
	saved := func() string {
		data, err := book.WriteToBuffer()
		require.NoError(t, err)
		return data.String()
	}
	for i, row := range [][]any{{"Name", "Address", "Factor"}, {"a", 1, 0.125}, {"b", 2}, {"c", 3}} {
		require.NoError(t, book.SetSheetRow("Sheet1", fmt.Sprint("A", i+1), &row))
	}
	twoDecimals, err := book.NewStyle(&excelize.Style{NumFmt: 2})
	require.NoError(t, err)
	require.NoError(t, book.SetCellStyle("Sheet1", "C2", "C2", twoDecimals))
	require.NoError(t, book.MergeCell("Sheet1", "C2", "C3"))
	assert.Equal(t, "a holding:1 uint16 0.125, b holding:2 uint16 0.125, c holding:3 uint16", cellsOf(t, parse(t, saved(), plain)))

	require.NoError(t, book.SetCellFormula("Sheet1", "C4", "C2*2"))
	_, err = book.NewSheet("Other")
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(parse(t, saved(), plain).Questions), "several sheets")
	assert.Contains(t, fmt.Sprint(parse(t, saved(), plain+"--sheet Sheet1").Questions), "=C2*2")
}

// Req: F-10
func TestUnknownEncodingsAreRefused(t *testing.T) {
	for name, text := range map[string]string{
		"UTF-16 without a byte order mark": "1\x00,\x00a\x00",
		"UTF-32":                           "\xFF\xFE\x00\x001\x00\x00\x00",
	} {
		_, err := Parse([]byte(text), Options{})
		assert.ErrorIs(t, err, errNotText, name)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("name;address;range;bit;size;unit\na;40001-40002;-5 - 3;0;2;0.1V\n"))
	f.Add([]byte("sep=,\nname,address,texts,type\na,0x1,\"{\",INT\n"))
	f.Add([]byte(kepwareExport))
	f.Add([]byte(tagTable))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, flags := range []string{"", plain, "--first-register 40001 --word-order CDAB", "--protocol s7 --table DB5"} {
			if list, err := parseWithinLimits(t, data, flags); err == nil {
				assert.NotEqual(t, len(list.Channels) == 0, len(list.Questions) == 0, "a list has either channels or questions")
			}
		}
	})
}

// Req: F-11
func TestImportedRangeHasExactEnds(t *testing.T) {
	export := strings.Replace(kepwareExport, "4000,20000,0,16", "6553,32767,0,1.6", 1)
	imported := parse(t, export, "--first-register 40001 --word-order CDAB").Channels[0].Scaling
	for raw, want := range map[int64]float64{6553: 0, 19660: 0.8, 32767: 1.6} {
		value, _ := driver.NewScaling(*imported.Factor, *imported.Offset).ScaleInt(raw, 0)
		assert.Equal(t, want, value, raw)
	}
}

func TestNoValueTextsSurviveTheirCell(t *testing.T) {
	values := []string{"", "not set", `a";b`, "0xFFFF", "-1"}
	assert.Equal(t, values, noValuesOf(noValueCell(values)))
}

// Req: F-07, F-16
func TestSensorWithoutRangeGetsANote(t *testing.T) {
	const sensor = "Name,Address,Type\nlevel,input:0,uint16"
	for name, c := range map[string]struct {
		text, flags string
		noted       bool
	}{
		"no limits":      {sensor, "", true},
		"one limit":      {"Name,Address,Type,Min\nlevel,input:0,uint16,0", "", true},
		"limits":         {"Name,Address,Type,Min,Max\nlevel,input:0,uint16,0,130", "", false},
		"advice is used": {sensor, "--set 2:range=0..130", false},
		"scaled":         {"Name,Address,Type,Factor\na,input:0,int16,0.1", "", true},
		"TIA Portal":     {"Name,Data type,Offset\na,Int,0.0", "--protocol s7 --table DB5", true},
		"Logix":          {"Name,Address\na,Level", "--protocol ethernetip", true},
		"validRange":     {sensor, "--set 2:validLow=1 --set 2:validHigh=135", false},
		"bool":           {"Name,Address,Type\na,coil:0,bool", "", false},
		"writable":       {"Name,Address,Type,Access\na,holding:0,uint16,RW", "", false},
		"states":         {"Name,Address,Type,Texts\na,input:0,uint16,0=Off; 1=On", "", false},
	} {
		list := parse(t, c.text, c.flags)
		require.Empty(t, list.Questions, name)
		assert.Equal(t, c.noted, strings.Contains(strings.Join(list.Notes, "\n"), "failed sensor"), name)
		assert.Equal(t, name == "validRange", list.Channels[0].ValidRange != nil, name)
	}
}
