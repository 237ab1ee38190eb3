package channellist

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"
)

const tagTable = `Name,Path,Data Type,Logical Address,Comment,Hmi Visible,Hmi Accessible,Hmi Writeable,Typeobject ID,Version ID
a,Tank,Bool,%I0.1,Lid is closed,True,True,False,,
b,Tank,Int,%MW2,,True,True,True,,
c,Tank,Time,%MD4,,True,True,True,,
d,Tank,LReal,%M8.0,,True,True,True,,
e,Tank,Timer,%T1,,True,True,True,,`

// Req: F-10
func TestTagTableNeedsNoAnswers(t *testing.T) {
	book := excelize.NewFile()
	require.NoError(t, book.SetSheetName("Sheet1", "PLC Tags"))
	_, err := book.NewSheet("TagTable Properties")
	require.NoError(t, err)
	for i, line := range strings.Split(tagTable, "\n") {
		require.NoError(t, book.SetSheetRow("PLC Tags", fmt.Sprint("A", i+1), new(strings.Split(line, ","))))
	}
	workbook, err := book.WriteToBuffer()
	require.NoError(t, err)
	for _, file := range []string{tagTable, workbook.String()} {
		assert.Equal(t, "a %I0.1 bool Read, b %MW2 int16 ReadWrite, c %MD4 int32 ReadWrite, d %MB8 float64 ReadWrite",
			cellsOf(t, parse(t, file, "--protocol s7")))
		assert.Len(t, parse(t, file, "").Questions, 1)
	}
}

// Req: F-10
func TestDataBlockNeedsOnlyItsNumber(t *testing.T) {
	const rows = `Name;Data type;Offset;Start value;Retain;Accessible from HMI/OPC UA/Web API;Setpoint;Comment
Static;;;;;;;
a;Bool;0.0;false;False;True;False;
b;Bool;0,1;false;False;True;False;
motor;Struct;2.0;;False;True;False;
c;Int;2;0;False;True;False;Speed
d;Array[1..3] of Real;4.0;;False;True;False;
e;String[20];16.0;'';False;True;False;
f;String;38.0;'';False;True;False;`
	assert.Len(t, parse(t, rows, "--protocol s7").Questions, 1)
	assert.Equal(t, "a DB5.DBX0.0 bool, b DB5.DBX0.1 bool, c DB5.DBW2 int16, d DB5.DBD4 float32 3, e DB5.DBB16 string 20, "+
		"f DB5.DBB38 string 254", cellsOf(t, parse(t, rows, "--protocol s7 --table DB5")))
}

// Req: F-10, F-15
func TestUnclearSiemensRowsAreQuestions(t *testing.T) {
	for _, rows := range []string{"a,,2.0", "a,,MD4", "a,Int,2.1", "a,Int,+2.0", "a,S5Time,2.0", "a,Int,", "s,Struct,4.0\na,Int,0.0"} {
		assert.NotEmpty(t, parse(t, "Name,Data type,Offset\n"+rows, "--protocol s7 --table DB5").Questions, rows)
	}
}

// Req: F-10
func TestGermanTagTableNeedsNoAnswers(t *testing.T) {
	const rows = "Name;Pfad;Datentyp;Logische Adresse;Schreibbar aus HMI\na;Tank;Int;%EW64;FALSCH\nb;Tank;Bool;%A0.1;WAHR"
	assert.Equal(t, "a %EW64 int16 Read, b %A0.1 bool ReadWrite", cellsOf(t, parse(t, rows, "--protocol s7")))
	assert.Len(t, parse(t, rows, "").Questions, 1)
}

// Req: F-10
func TestUnknownTypeMayBeStructure(t *testing.T) {
	// A spreadsheet removes the quotes around the user's types.
	const rows = "Name,Data type,Offset\nm,Motor,0.0\na,Int,0.0\nt,TON_TIME,2.0\nb,Time,6.0"
	assert.Len(t, parse(t, rows, "--protocol s7 --table DB5").Questions, 1)
	assert.Equal(t, "a DB5.DBW0 int16, b DB5.DBD6 int32", cellsOf(t, parse(t, rows, "--protocol s7 --table DB5 --type Motor=struct")))
}
