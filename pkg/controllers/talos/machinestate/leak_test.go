package machinestate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// For every error and every text from a machine, no value of the bundle is in an event, a condition, the
// rest of the object, or a log line.
// Req: T-15
func TestSecretsAppearNowhere(t *testing.T) {
	t.Parallel()
	material := render.BundleMaterial(bundleOf(0))
	require.GreaterOrEqual(t, len(material), 20)
	// The shortest values come first, because messages have a maximum length.
	quoted := slices.Clone(material)
	slices.Reverse(quoted)
	quoting := func(n *machinetest.Node, op machine.Op, class nodeerror.Class) {
		n.Before(op, func(context.Context, machinetest.Call) error {
			return &nodeerror.Error{
				Class: class, Address: address(1), Op: string(op), Detail: "the machine quotes " + strings.Join(quoted, " "),
			}
		})
	}
	unknownMake := func(n *machinetest.Node, op machine.Op) {
		n.Before(op, func(_ context.Context, call machinetest.Call) error {
			return fmt.Errorf("rpc error: invalid config:\n%s\n%s", call.Config, bundleYAML(0))
		})
	}

	cases := []struct {
		name  string
		node  func(*machinetest.Node)
		crash bool
	}{
		{name: "configuration applied"},
		{name: "reboot needed", node: func(n *machinetest.Node) { n.NeedsReboot(needsReboot) }},
		{name: "secrets in warnings", node: func(n *machinetest.Node) { n.SetWarnings(quoted...) }},
		{name: "secrets in unmet conditions", node: func(n *machinetest.Node) {
			n.SetStatus(machine.Status{Stage: "running", Unmet: quoted, TalosVersion: quoted[0]})
		}},
		{name: "secret in the stage", node: func(n *machinetest.Node) { n.SetStatus(machine.Status{Stage: quoted[0]}) }},
		{name: "secret in the UUID", node: func(n *machinetest.Node) { n.SetHardware(maintenance.Hardware{UUID: quoted[0]}) }},
		{name: "another running configuration", node: func(n *machinetest.Node) {
			other, err := render.Render(render.Input{Cluster: newCluster(), Machine: controlPlane(1), Bundle: bundleOf(1)})
			if err != nil {
				panic(err)
			}
			n.SetConfiguration(other)
		}},
		{name: "secret in the running configuration", node: func(n *machinetest.Node) {
			n.SetConfiguration([]byte("version: v1alpha1\nmachine:\n  sysctls:\n    x: \"" + quoted[0] + "\"\n"))
		}},
		{
			name: "running configuration unreadable",
			node: func(n *machinetest.Node) { n.SetConfiguration([]byte(strings.Join(quoted, "\n"))) },
		},
		{name: "status not writable", crash: true},
	}

	for _, op := range []machine.Op{
		machine.OpDial, machine.OpIdentity, machine.OpStatus, machine.OpConfiguration, machine.OpTry, machine.OpApply,
		machine.OpEtcdMembers, machine.OpNextConfiguration,
	} {
		for _, class := range []nodeerror.Class{
			nodeerror.NodeError, nodeerror.Denied, nodeerror.Rejected, nodeerror.Busy, nodeerror.OutcomeUnknown,
		} {
			cases = append(cases, struct {
				name  string
				node  func(*machinetest.Node)
				crash bool
			}{
				name: fmt.Sprintf("%s fails with class %s and quoted secrets", op, class),
				node: func(n *machinetest.Node) { quoting(n, op, class) },
			})
		}

		cases = append(cases, struct {
			name  string
			node  func(*machinetest.Node)
			crash bool
		}{name: fmt.Sprintf("%s fails with an unknown error", op), node: func(n *machinetest.Node) { unknownMake(n, op) }})
	}
	for _, c := range cases {
		for _, changed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, changed %t", c.name, changed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := controlPlane(1)
					if changed {
						m.Spec.ConfigPatches = sysctl(1)
					}
					w := prepare(t, newCluster(), m)
					w.node(1).OfCluster(nil)
					if c.node != nil {
						c.node(w.node(1))
					}
					if c.crash {
						w.api.Before(func(_ context.Context, call fakeapi.Call) error {
							if call.Verb == "updatestatus" {
								return errors.New("no")
							}
							return nil
						})
					}
					w.run()
					w.pass(time.Minute)
					if update := w.machine(1).Status.Update; update != nil && update.RebootRequired {
						w.askReboot(1)
					}
					w.pass(time.Minute)
					after := w.machine(1)
					if !c.crash && equality.Semantic.DeepEqual(after.Status, m.Status) {
						t.Error("have an unchanged status, want a change")
					}
					object, err := json.Marshal(after)
					require.NoError(t, err)
					w.mu.Lock()
					defer w.mu.Unlock()
					said := string(object) + "\n" + strings.Join(w.events.Lines(), "\n") + "\n" + strings.Join(w.logs, "\n")
					for _, value := range append(material, privateOf()...) {
						if i := strings.Index(said, value); i >= 0 {
							t.Errorf("secret %q… found after: %s", value[:4], said[max(0, i-80):i])
						}
					}
				})
			})
		}
	}

	// Positive control: the configuration contains these secrets.
	config := string(renderFor(controlPlane(1), newCluster(), bundleOf(0)).config)
	for _, value := range []string{bundleOf(0).Cluster.Secret, bundleOf(0).TrustdInfo.Token, bundleOf(0).Secrets.BootstrapToken} {
		assert.Contains(t, config, value)
		assert.Contains(t, material, value)
	}
}

// privateOf returns the secrets of a machine with another cluster's bundle. Certificates are public.
func privateOf() []string {
	other := bundleOf(1)
	return []string{other.Cluster.Secret, other.TrustdInfo.Token, other.Secrets.BootstrapToken, other.Secrets.SecretboxEncryptionSecret}
}
