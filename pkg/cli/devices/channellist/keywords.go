package channellist

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file has the words with which data sheets name an access, a word order, yes or no, and a Modbus table. The keys of the maps are
// normalized: "Read/Write" is found as "readwrite".

var accesses = map[string]v1alpha1.Access{
	"r":              v1alpha1.AccessRead,
	"rd":             v1alpha1.AccessRead,
	"ro":             v1alpha1.AccessRead,
	"read":           v1alpha1.AccessRead,
	"readonly":       v1alpha1.AccessRead,
	"lesen":          v1alpha1.AccessRead,
	"w":              v1alpha1.AccessWrite,
	"wo":             v1alpha1.AccessWrite,
	"write":          v1alpha1.AccessWrite,
	"writeonly":      v1alpha1.AccessWrite,
	"schreiben":      v1alpha1.AccessWrite,
	"rw":             v1alpha1.AccessReadWrite,
	"wr":             v1alpha1.AccessReadWrite,
	"rdwr":           v1alpha1.AccessReadWrite,
	"readwrite":      v1alpha1.AccessReadWrite,
	"lesenschreiben": v1alpha1.AccessReadWrite,
}

var wordOrders = map[string]v1alpha1.WordOrder{
	"abcd":          v1alpha1.WordOrderABCD,
	"highwordfirst": v1alpha1.WordOrderABCD,
	"cdab":          v1alpha1.WordOrderCDAB,
	"lowwordfirst":  v1alpha1.WordOrderCDAB,
	"badc":          v1alpha1.WordOrderBADC,
	"dcba":          v1alpha1.WordOrderDCBA,
}

var booleans = map[string]bool{
	"1": true, "true": true, "yes": true, "y": true, "ja": true, "wahr": true, "signed": true,
	"0": false, "false": false, "no": false, "n": false, "nein": false, "falsch": false, "unsigned": false,
}

var (
	tables = map[string]string{
		"coil": "coil", "coilstatus": "coil", "0x": "coil",
		"discrete": "discrete", "discreteinput": "discrete", "inputstatus": "discrete", "di": "discrete", "1x": "discrete",
		"holding": "holding", "hold": "holding", "hr": "holding", "4x": "holding",
		"input": "input", "ir": "input", "3x": "input",
	}
	// tablesByCode has the table of each Modbus function code. Hexadecimal codes begin with x.
	tablesByCode = map[string]string{
		"1": "coil", "5": "coil", "15": "coil", "x1": "coil", "x5": "coil", "xf": "coil",
		"2": "discrete", "x2": "discrete",
		"3": "holding", "6": "holding", "16": "holding", "23": "holding", "x3": "holding", "x6": "holding", "x10": "holding",
		"4": "input", "x4": "input",
	}
	// functionCode matches 3, FC03 or 0x10. Its two groups together are a key of tablesByCode.
	functionCode = regexp.MustCompile(`(?i)\b(?:fc? ?)?(?:0(x))?0*([0-9]+|f)\b`)
	// aroundTable matches the filler words around the name of a table, as in "read holding registers".
	aroundTable = regexp.MustCompile(`modbus|read|registers?|regs?|functions?`)
)

// tablesOf returns the Modbus tables that a cell names in words or by function codes. "FC 3/4" gives holding and input, and "Read Coils"
// gives coil. It returns nil if any code or word is unknown.
func tablesOf(cell string) []string {
	codes := functionCode.FindAllStringSubmatch(strings.ToLower(cell), -1)
	found := xslices.Map(codes, func(code []string) string { return tablesByCode[code[1]+code[2]] })
	// The text that remains without codes and filler words must be the name of a table, in singular or plural.
	withoutCodes := normalize(functionCode.ReplaceAllString(cell, ""))
	if name := aroundTable.ReplaceAllString(withoutCodes, ""); name != "" {
		found = append(found, cmp.Or(tables[name], tables[strings.TrimSuffix(name, "s")]))
	}
	if slices.Contains(found, "") {
		return nil
	}
	slices.Sort(found)
	return slices.Compact(found)
}
