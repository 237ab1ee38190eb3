package protocol

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// inspect visits the hand-written product code in a folder of the repository.
func inspect(t *testing.T, folder string, visit func(file string, node ast.Node)) {
	const root = "../../.."
	err := fs.WalkDir(os.DirFS(root), folder, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "node_modules" || strings.HasSuffix(name, "test")):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || strings.Contains(name, "generated."):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(root, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			visit(name, node)
		}
		return nil
	})
	require.NoError(t, err)
}

// textOf returns the text of an identifier or of a literal.
func textOf(node ast.Node) string {
	switch node := node.(type) {
	case *ast.Ident:
		return node.Name
	case *ast.BasicLit:
		return strings.Trim(node.Value, `"`)
	}
	return ""
}

// Req: P-01
func TestEveryProtocolOfTheAPIHasRow(t *testing.T) {
	var constants, rows []string
	inspect(t, "apis/physical/v1alpha1", func(_ string, node ast.Node) {
		if constant, ok := node.(*ast.ValueSpec); ok && textOf(constant.Type) == "Protocol" {
			constants = append(constants, textOf(constant.Values[0]))
		}
	})
	for _, row := range table {
		rows = append(rows, string(row.Name))
	}
	assert.ElementsMatch(t, constants, rows)
}

func TestRowsNameEveryColumn(t *testing.T) {
	optional := []string{"Network", "Memory", "Registers", "Blocks", "Profile", "DescribeUnit", "DescribeSecurity", "Advise"}
	types := map[string]any{"Protocol": Protocol{}, "Network": Network{}, "Profile": Profile{}, "Memory": Memory{}}
	literals := map[string]int{}
	inspect(t, "pkg/device/protocol", func(file string, node ast.Node) {
		literal, ok := node.(*ast.CompositeLit)
		if !ok || types[textOf(literal.Type)] == nil {
			return
		}
		literals[textOf(literal.Type)]++
		cells := map[string]string{}
		for _, element := range literal.Elts {
			cell := element.(*ast.KeyValueExpr)
			cells[textOf(cell.Key)] = textOf(cell.Value)
		}
		for column := range reflect.TypeOf(types[textOf(literal.Type)]).Fields() {
			assert.Contains(t, cells, column.Name, file)
			if !slices.Contains(optional, column.Name) {
				assert.NotEqual(t, "nil", cells[column.Name], "%s: %s", file, column.Name)
			}
		}
	})
	assert.Equal(t, len(table), literals["Protocol"], "each row is a literal")
	assert.Equal(t, len(table)-1, literals["Network"], "only the simulation has no network")
}

func TestRowsApplyAllProfileSettings(t *testing.T) {
	for member := range reflect.TypeFor[v1alpha1.DeviceProfileSpec]().Fields() {
		name, _, _ := strings.Cut(member.Tag.Get("json"), ",")
		if network := Named(v1alpha1.Protocol(name)).Network; network != nil {
			assert.NotNil(t, network.Profile, name)
		}
	}
}

// Any code may ask whether an IOModule is a simulation: the answer is right for each new protocol.
func TestOnlyTheTableNamesProtocols(t *testing.T) {
	// Each of these has a feature that only one protocol has.
	exceptions := map[string]string{
		"pkg/cli/devices/advice.go":                     "opcua",  // security settings
		"pkg/cli/devices/channellist":                   "modbus", // lists of registers
		"pkg/cli/devices/channellist/studio.go":         "ethernetip",
		"pkg/cli/devices/export.go":                     "modbus",
		"pkg/cli/devices/import.go":                     "modbus s7",
		"pkg/cli/devices/channellist/siemens.go":        "s7",
		"pkg/cli/devices/trust.go":                      "opcua",  // certificates of servers
		"pkg/device/explain/explain.go":                 "modbus", // unit ids
		"pkg/device/baseline.go":                        "opcua",  // namespaces
		"pkg/controllers/physical/iomodule/baseline.go": "opcua",
		"pkg/plantconfig/baseline.go":                   "opcua",
	}
	names := NetworkNames()
	violations := sets.New[string]()
	for _, folder := range []string{"cmd", "pkg"} {
		inspect(t, folder, func(file string, node ast.Node) {
			text := strings.ToLower(textOf(node))
			if text == "" || strings.HasPrefix(file, "pkg/driver/") || strings.HasPrefix(file, "pkg/device/protocol/") {
				return
			}
			for _, name := range names {
				named := strings.TrimPrefix(text, "protocol") == name || strings.Contains(text, "/pkg/driver/"+name)
				exempt := strings.Contains(exceptions[file], name) || exceptions[path.Dir(file)] == name
				if named && !exempt {
					violations.Insert(file + " names " + name)
				}
			}
		})
	}
	assert.Empty(t, sets.List(violations), "use a column of the table, or add one")
}
