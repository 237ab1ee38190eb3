//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// addByIndex declares a device with one channel, and waits until it is Online.
func (s site) addByIndex(t *testing.T, name string, protocol v1alpha1.Protocol) *devices.Device {
	t.Helper()
	d, err := devices.Start(devices.Options{Protocol: protocol, Points: []v1alpha1.DataType{v1alpha1.DataTypeInt16}, ByIndex: true})
	require.NoError(t, err)
	t.Cleanup(d.Close)
	spec := d.Spec()
	spec.Channels = []v1alpha1.Channel{{Name: "speed", Address: d.Address(0), DataType: v1alpha1.DataTypeInt16}}
	s.declare(t, name, spec)
	baseline := s.waitForOnline(t, firstLimit, name).Status.Baseline
	require.NotNil(t, baseline, name)
	require.NotNil(t, baseline.Identity)
	return d
}

func (s site) waitForDifference(t *testing.T, name, conditionType string, want bool) {
	t.Helper()
	kubekit.WatchUntil(t, firstLimit, name, s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.State != v1alpha1.ModuleOnline || meta.IsStatusConditionTrue(m.Status.Conditions, conditionType) != want {
			return fmt.Sprintf("have %v, want Online and %s %v", m.Status.Conditions, conditionType, want)
		}
		return ""
	})
}

// Req: S-15
func TestReplacedDeviceIsReportedAndAccepted(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, protocol := range devices.Protocols() {
		require.NoError(t, s.addByIndex(t, string(protocol), protocol).Replace(1))
	}
	for _, protocol := range devices.Protocols() {
		name := string(protocol)
		s.waitForDifference(t, name, v1alpha1.ConditionDeviceReplaced, true)
		event := waitForEvent(t, s.name, "IOModule", name, "Warning", v1alpha1.ConditionDeviceReplaced)
		assert.True(t, containsAll(event, "Drive 100", "Drive 101"), "have Event %q, want both products", event)
		mustPlugin(t, "device", "accept", "iomodule/"+name, "-n", s.name, "--yes")
		s.waitForDifference(t, name, v1alpha1.ConditionDeviceReplaced, false)
	}
}

// Req: S-13
func TestIndexKeepsNamespaceUntilModuleIsReplaced(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	waitForNamespace := func(name, uri string) {
		t.Helper()
		harness.Within(firstLimit).Until(t, func() string {
			n := 0
			page, _ := s.page(t.Context(), s.client, "plc", 0, "")
			for _, channel := range page.Items {
				if channel.Name == name && strings.Contains(channel.Address, uri) {
					n++
				}
			}
			return testkit.Unless(n == 1, "have %d declared channels in %s, want 1", n, uri)
		})
	}
	require.NoError(t, s.addByIndex(t, "plc", v1alpha1.ProtocolOPCUA).ReorderNamespaces())
	s.waitForDifference(t, "plc", v1alpha1.ConditionNamespacesChanged, true)
	waitForNamespace("speed", opcuatest.Namespace)

	// After an edit the probe opens the device again, and has only the baseline.
	module := s.change(t, "plc", func(spec *v1alpha1.IOModuleSpec) { spec.Channels[0].Name = "renamed" })
	waitForNamespace("renamed", opcuatest.Namespace)

	require.NoError(t, s.modules.Delete(t.Context(), "plc", metav1.DeleteOptions{}))
	s.declare(t, "plc", module.Spec)
	s.waitForDifference(t, "plc", v1alpha1.ConditionNamespacesChanged, false)
	waitForNamespace("renamed", "other-machine")
}
