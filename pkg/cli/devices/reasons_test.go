package devices

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// reasonConstants returns the reasons of an IOModule that is not healthy, from the API and from the drivers.
func reasonConstants(t *testing.T) []string {
	t.Helper()
	var reasons []string
	for _, name := range []string{"../../../apis/physical/v1alpha1/reasons.go", "../../../pkg/driver/reason.go"} {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		require.NoError(t, err)
		found := 0
		ast.Inspect(file, func(node ast.Node) bool {
			if block, ok := node.(*ast.GenDecl); ok && file.Name.Name == "v1alpha1" {
				return strings.HasPrefix(block.Doc.Text(), "Reasons of an IOModule")
			}
			spec, ok := node.(*ast.ValueSpec)
			if !ok || !strings.HasPrefix(spec.Names[0].Name, "Reason") {
				return true
			}
			reason, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
			require.NoError(t, err)
			found++
			if reason != v1alpha1.ReasonControllerAlive {
				reasons = append(reasons, reason)
			}
			return true
		})
		assert.GreaterOrEqual(t, found, 10, name)
	}
	return reasons
}

// Req: F-07, U-02
func TestEveryReasonIsExplained(t *testing.T) {
	for _, reason := range reasonConstants(t) {
		problem, known := remedyOf(reason)
		if !known {
			t.Errorf("%s has no explanation", reason)
			continue
		}
		module := meter(inState(v1alpha1.ModuleFault, reason))
		if problem.check == checkSecurity {
			module.Spec.Protocol = v1alpha1.ProtocolOPCUA
			module.Spec.Modbus = nil
			module.Spec.OPCUA = &v1alpha1.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.30"}
		}
		says := explain.Module(module)
		assert.NotEmpty(t, explain.Reason(reason).What, reason)
		assert.False(t, says.Todo == "" && !says.Passes, "%s: %+v", reason, says)
		assert.NotContains(t, says.Todo, "HOST", reason)
		failed := 0
		for _, f := range diagnose(module, nil, nil) {
			switch {
			case f.check < problem.check && f.result != resultOK, f.check > problem.check && f.result != resultNotTried:
				t.Errorf("%s: %s is %q beside the failed check %s", reason, f.check, f.result, problem.check)
			case f.check == problem.check:
				failed++
				assert.Equal(t, resultFailed, f.result, reason)
				assert.Equal(t, reason+": what happened", f.detail, reason)
				assert.NotEmpty(t, f.advice, reason)
				assert.NotContains(t, f.advice, "IOMODULE", reason)
			}
		}
		assert.Equal(t, 1, failed, reason)
	}
}

// Req: U-02. A newer server may have reasons that this plugin does not know.
func TestUnknownReasonShowsMessage(t *testing.T) {
	module := meter(inState(v1alpha1.ModuleFault, "NewReason"))
	says := explain.Module(module)
	assert.Equal(t, "is Fault", says.What, "want the state and the message")
	assert.Equal(t, "what happened", says.Todo)
}

// Req: U-02
func TestOnlyModbusTimeoutsSuspectTheUnitID(t *testing.T) {
	module := meter(inState(v1alpha1.ModuleFault, string(driver.ReasonTimeout)))
	assert.Equal(t, "Check the unit id of the IOModule, and power and cable of 192.0.2.20.", explain.Module(module).Todo)
	assert.Contains(t, explain.Connection(module, string(driver.ReasonTimeout)).Todo, "unit id")
	assert.NotContains(t, explain.Connection(module, string(driver.ReasonHostUnreachable)).Todo, "unit id")
	module.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolS7, S7: &v1alpha1.S7Connection{}}
	assert.NotContains(t, explain.Module(module).Todo, "unit id")
}
