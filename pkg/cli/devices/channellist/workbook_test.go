package channellist

import (
	"archive/zip"
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// workbookOf returns an xlsx file with these rows, shared texts, styles and merged areas.
func workbookOf(t testing.TB, rows, texts, styles string, merged ...string) []byte {
	t.Helper()
	const relations = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
	part := func(root, content string) string {
		return "<" + root + ` xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main">` + content + "</" + root + ">"
	}
	link := func(kind, target string) string {
		return `<Relationships xmlns="http://schemas.openxmlformats.org/package/2006/relationships">` +
			`<Relationship Id="a" Type="` + relations + "/" + kind + `" Target="` + target + `"/></Relationships>`
	}
	areas := ""
	for _, area := range merged {
		areas += `<mergeCell ref="` + area + `"/>`
	}
	var data bytes.Buffer
	files := zip.NewWriter(&data)
	for name, content := range map[string]string{
		"_rels/.rels":                link("officeDocument", "xl/workbook.xml"),
		"xl/workbook.xml":            part("workbook", `<sheets xmlns:r="`+relations+`"><sheet name="List" r:id="a"/></sheets>`),
		"xl/_rels/workbook.xml.rels": link("worksheet", "worksheets/sheet1.xml"),
		"xl/worksheets/sheet1.xml":   part("worksheet", "<sheetData>"+rows+"</sheetData><mergeCells>"+areas+"</mergeCells>"),
		"xl/sharedStrings.xml":       part("sst", texts),
		"xl/styles.xml":              part("styleSheet", styles),
	} {
		file, err := files.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store})
		require.NoError(t, err)
		_, err = file.Write([]byte(content))
		require.NoError(t, err)
	}
	require.NoError(t, files.Close())
	return data.Bytes()
}

// stylesOf returns styles in which style 1 has a format.
func stylesOf(code string) string {
	return `<numFmts><numFmt numFmtId="164" formatCode="` + code + `"/></numFmts><cellXfs><xf/><xf numFmtId="164"/></cellXfs>`
}

// Req: F-10
func TestCellsOfWorkbooksHaveTheirStoredValues(t *testing.T) {
	const texts = `<si><r><t>a_x0020_</t></r><r><t>b</t></r><rPh><t>phonetic</t></rPh></si>`
	for _, tc := range []struct{ cell, format, want string }{
		{`<c t="s"><v>0</v></c>`, "", "a b"},
		{`<c t="inlineStr"><is><t>0100</t></is></c>`, "", "0100"},
		{`<c t="b"><v>1</v></c>`, "", "TRUE"},
		{`<c t="e"><f>1/0</f><v>#DIV/0!</v></c>`, "", "#DIV/0!"},
		{`<c><f t="shared" ref="B7:B8" si="0">A7</f></c>`, "", "=A7"},
		{`<c s="1" t="inlineStr"><is><t>0100</t></is></c>`, "General", "0100"},
		{`<c s="1" t="inlineStr"><is><t>100.10</t></is></c>`, "0.0", "100.10"},
		{`<c s="1"><v>123456789012345</v></c>`, "General", "123456789012345"},
		{`<c s="1"><v>40001</v></c>`, "0.0E+00", "40001"},
		{`<c s="1"><v>7</v></c>`, ";;;", "7"},
		{`<c><v>0.30000000000000004</v></c>`, "", "0.3"},
		{`<c s="1"><v>1E-3</v></c>`, "General", "0.001"},
		{`<c s="1"><v>100</v></c>`, "0000", "100"},
		{`<c s="1"><v>0.125</v></c>`, "0.0", "0.125"},
		{`<c s="1"><v>40001</v></c>`, "#,##0", "40001"},
		{`<c s="1"><v>0.1</v></c>`, "0%", "0.1"},
		{`<c s="1"><v>-20</v></c>`, "0.00;[Red]0.00", "-20"},
		{`<c s="1"><v>-20</v></c>`, "0;(0)", "-20"},
		{`<c s="1"><v>2500</v></c>`, "0.0,", "2500"},
		{`<c s="1"><v>4</v></c>`, `0 &quot;mA&quot;`, "4"},
		{`<c s="1"><v>4</v></c>`, `0\ \m\s`, "4"},
		{`<c s="1"><v>0.13</v></c>`, "# ?/?", "0.13"},
		{`<c s="1"><v>45000</v></c>`, "yyyy-mm-dd", "2023-03-15"},
	} {
		all, err := new(parser).readWorkbook(workbookOf(t, `<row r="7"><c/>`+tc.cell+`</row>`, texts, stylesOf(tc.format)))
		require.NoError(t, err, tc.cell)
		require.Len(t, all, 1, tc.cell)
		assert.Equal(t, 7, all[0].line)
		assert.Equal(t, []string{"", tc.want}, all[0].cells, tc.cell)
	}
}

// Req: F-10
func TestOnlyAddressesAreReadAsShown(t *testing.T) {
	text := func(value string) string { return `<c t="inlineStr"><is><t>` + value + `</t></is></c>` }
	number := func(value string) string { return `<c s="1"><v>` + value + `</v></c>` }
	header := "<row>" + text("Name") + text("Address") + text("Type") + text("validLow") + text("validHigh") + "</row>"
	const reference = "--first-register 40001"
	// An empty result stands for a question.
	for _, tc := range []struct{ cells, format, flags, want string }{
		{number("100") + text("int16") + number("100"), "0000", plain, ""},
		{number("100") + text("int16") + number("100"), "0000", plain + "--radix 16", "a holding:256 int16 100"},
		{number("100") + text("int16"), "0000", plain + "--cell Address:0100=7", "a holding:7 int16"},
		{number("1") + text("int16") + number("1"), `\40000`, reference, "a 40001 int16 1"},
		{number("40001") + text("int16") + number("-1500"), "#,##0;#,##0", reference, "a 40001 int16 -1500"},
		{number("40001") + text("int16"), "0.0E+00", reference, "a 40001 int16"},
		{number("1.1") + text("bool"), "0.00", plain, "a holding:1.10 bool"},
		{number("1.15") + text("bool"), "0.0", plain, "a holding:1.15 bool"},
		{text("1") + text("int16") + text("0,5") + number("2.125"), "General", plain, "a holding:1 int16 0.5 2.1250"},
		{text("1") + text("int16") + number("2.125"), "0.0", plain, "a holding:1 int16 2.1250"},
		{text("1") + text("int16") + number("0.5") + text("2,125"), "General", plain, ""},
		{text("1") + text("int16") + number("0.5") + text("2.125"), "General", plain, ""},
		{text("1") + text("int16") + number("45000"), "d-mmm", plain, ""},
	} {
		list := parse(t, string(workbookOf(t, header+"<row>"+text("a")+tc.cells+"</row>", "", stylesOf(tc.format))), tc.flags)
		if tc.want == "" {
			assert.NotEmpty(t, list.Questions, tc.cells)
		} else {
			assert.Equal(t, tc.want, cellsOf(t, list), tc.cells)
		}
	}
}

// Req: F-10
func TestPercentCellOfPercentChannelGetsQuestion(t *testing.T) {
	text := func(value string) string { return `<c t="inlineStr"><is><t>` + value + `</t></is></c>` }
	header := "<row>" + text("Name") + text("Address") + text("Type") + text("Unit") + text("validHigh") + "</row>"
	questions := func(unit, flags string) int {
		row := "<row>" + text("a") + text("1") + text("int16") + text(unit) + `<c s="1"><v>1</v></c></row>`
		return len(parse(t, string(workbookOf(t, header+row, "", stylesOf("0%"))), plain+flags).Questions)
	}
	assert.Equal(t, 1, questions("%", ""))
	assert.Zero(t, questions("%", "--set 2:validHigh=100"))
	assert.Zero(t, questions("bar", ""))
}

// Req: F-10
func TestBadWorkbooksAreRefusedWithAdvice(t *testing.T) {
	const row = `<row r="1"><c><v>40001</v></c><c><v>2</v></c></row>`
	good := workbookOf(t, row, "", "")
	for name, data := range map[string][]byte{
		"truncated":     good[:len(good)/2],
		"changed digit": bytes.Replace(good, []byte("40001"), []byte("40002"), 1),
		"other archive": bytes.ReplaceAll(good, []byte(".rels"), []byte(".text")),
		"too large":     workbookOf(t, row+strings.Repeat(" ", maxUnpacked), "", ""),
		"invalid XML":   workbookOf(t, row+"<row><c></row>", "", ""),
		"invalid cell":  workbookOf(t, `<row><c r="?"><v>1</v></c></row>`, "", ""),
		"invalid line":  workbookOf(t, `<row r="99999999"/>`, "", ""),
		"invalid area":  workbookOf(t, row, "", "", "A1:?"),
		"missing text":  workbookOf(t, row+`<row r="2"><c><v>1</v></c><c t="s"><v>9</v></c></row>`, "", ""),
	} {
		_, err := Parse(data, optionsOf(t, plain))
		assert.ErrorIs(t, err, errUnreadable, name)
	}
}

// FuzzWorkbook checks that no cell, format or merged area causes a panic.
func FuzzWorkbook(f *testing.F) {
	f.Add(`<c s="1"><v>0.5</v></c>`, "0.0", "A1:B2")
	f.Add(`<c s="1"><v>1e308</v></c>`, "[h]", "A1")
	f.Add(`<c s="-1" t="s"><v>-1</v></c><c><f t="shared" si="0"/></c>`, "", "B2:A1")
	f.Fuzz(func(t *testing.T, cells, format, merged string) {
		parseWithSmallBudget(t, workbookOf(t, "<row>"+cells+"</row>", "<si><t>a</t></si>", stylesOf(format), merged), plain)
	})
}
