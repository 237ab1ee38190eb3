package machineconfiguration

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// For every error and every text from a machine, no value of the bundle is in an event, a condition, the
// rest of the object, or a log line.
// Req: T-15
func TestSecretsAppearNowhere(t *testing.T) {
	data := bundleYAML(t)
	material := render.BundleMaterial(bundleOf(t))
	require.GreaterOrEqual(t, len(material), 20)
	// The shortest values come first, because messages have a maximum length.
	quoted := slices.Clone(material)
	slices.Reverse(quoted)
	quoting := func(class nodeerror.Class, op string) error {
		return &nodeerror.Error{Class: class, Address: endpoint, Op: op, Detail: "the machine quotes " + strings.Join(quoted, " ")}
	}
	unknownMake := func(config []byte) error { return fmt.Errorf("rpc error: invalid config:\n%s\n%s", config, data) }
	for _, c := range []struct {
		name  string
		data  []byte
		edit  func(*v1alpha1.TalosMachine)
		node  func(*node)
		crash bool
	}{
		{name: "configuration applied"},
		{name: "secrets in warnings", node: func(n *node) { n.warnings = quoted }},
		{name: "configuration refused, with secrets in the error", node: func(n *node) {
			n.applyErr = func([]byte) error { return quoting(nodeerror.Rejected, "apply configuration") }
		}},
		{name: "machine busy, with secrets in the error", node: func(n *node) {
			n.applyErr = func([]byte) error { return quoting(nodeerror.Busy, "apply configuration") }
		}},
		{name: "connection lost, with secrets in the error", node: func(n *node) {
			n.applyErr = func([]byte) error { return quoting(nodeerror.OutcomeUnknown, "apply configuration") }
		}},
		{name: "unknown error from the request", node: func(n *node) { n.applyErr = unknownMake }},
		{name: "dial error with secrets", node: func(n *node) { n.dialErr = quoting(nodeerror.Unreachable, "dial") }},
		{name: "unknown dial error", node: func(n *node) { n.dialErr = unknownMake(nil) }},
		{name: "read error with secrets", node: func(n *node) { n.readErr = quoting(nodeerror.NodeError, "read identity") }},
		{name: "secret in the serial number", node: func(n *node) { n.hardware.Serial = material[len(material)-1] }},
		{name: "no role", edit: func(m *v1alpha1.TalosMachine) { m.Spec.Role = "" }},
		{name: "invalid role", edit: func(m *v1alpha1.TalosMachine) { m.Spec.Role = "init" }},
		{name: "no disk", edit: func(m *v1alpha1.TalosMachine) { m.Spec.Install = nil }},
		{name: "invalid patch", edit: func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: [1]"}}
		}},
		{name: "patch of a protected field", edit: func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine:\n  token: abcdef.0123456789abcdef"}}
		}},
		{name: "half a bundle", data: data[:len(data)/2]},
		{name: "bundle without its end", data: data[:len(data)-40]},
		{name: "bundle with an unknown field", data: append([]byte("surprise: true\n"), data...)},
		{name: "bundle in base64", data: []byte(base64.StdEncoding.EncodeToString(data))},
		{name: "status not writable", crash: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				if c.node != nil {
					c.node(n)
				}
				m := machine()
				if c.edit != nil {
					c.edit(m)
				}
				stored := data
				if c.data != nil {
					stored = c.data
				}
				w := start(t, n, cluster(), secret(stored), m)
				if c.crash {
					w.api.Before(func(_ context.Context, call fakeapi.Call) error {
						if call.Verb == "updatestatus" {
							return errors.New("no")
						}
						return nil
					})
				}
				w.pass(2 * time.Minute)
				after := w.machine()
				if !c.crash && equality.Semantic.DeepEqual(after.Status, m.Status) {
					t.Error("have an unchanged status, want a change")
				}
				object, err := json.Marshal(after)
				require.NoError(t, err)
				w.mu.Lock()
				defer w.mu.Unlock()
				said := string(object) + "\n" + strings.Join(w.events.Lines(), "\n") + "\n" + strings.Join(w.logs, "\n")
				for _, value := range material {
					if strings.Contains(said, value) {
						t.Errorf("secret %q… found in: %s", value[:4], around(said, value))
					}
				}
			})
		})
	}
}

func around(text, value string) string {
	i := strings.Index(text, value)
	return text[max(0, i-80):i]
}
