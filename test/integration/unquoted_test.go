package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: A-08
func TestNumberInStringFieldIsExplained(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	manifest := func(address, safeValue string) string {
		return fmt.Sprintf(`
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: drive, namespace: %s}
spec:
  unitRef: {name: mixing}
  tags:
  - {name: speed, ioModuleRef: {name: mixer}, address: %s, access: ReadWrite, safeValue: %s}
`, namespace, address, safeValue)
	}
	refused := func(want, manifest string, args ...string) {
		t.Helper()
		out, err := env.Kubectl(t, manifest, args...)
		if assert.Error(t, err, "kubectl %s", strings.Join(args, " ")) {
			assert.Contains(t, out+err.Error(), want, "kubectl %s", strings.Join(args, " "))
		}
	}
	const (
		address   = `spec.tags[0].address: must be a string, not 40001`
		safeValue = `spec.tags[0].safeValue: must be a string, not 0`
	)
	for _, args := range [][]string{{"create", "-f", "-"}, {"apply", "-f", "-"}, {"apply", "--server-side", "-f", "-"}} {
		refused(address, manifest("40001", `"0"`), args...)
	}
	env.MustKubectl(t, manifest(`"40001"`, `"1"`), "apply", "-f", "-")
	refused(safeValue, manifest(`"40001"`, "0"), "apply", "-f", "-")
	refused(safeValue, manifest(`"40001"`, "0"), "replace", "-f", "-")
	refused(safeValue, "", "patch", "controlmodules.physical.fieldplane.dev", "drive", "-n", namespace, "--type=merge", "-p",
		`{"spec":{"tags":[{"safeValue":0}]}}`)
}
