//go:build extended

package chain

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: T-05, T-13, T-18
func TestSharedSerialNeedsExplicitAcceptance(t *testing.T) {
	t.Parallel()
	var serial string
	p := newNodes(t, func(spec *plant.TalosSpec) {
		if serial == "" {
			serial = spec.Serial
		}
		spec.Serial = serial
	}, "first", "second")
	first := p.Node("first")
	second := p.Node("second")
	f := newFleetOf(t, p, "first")
	f.names = []string{"first", "second"}
	f.waitForPending(t, first)
	// Declare the second machine later, so that it gets the condition.
	f.declare(t, addresses(host(first), host(second)))
	m := f.waitForCondition(t, sweepLimit, "second", "SharesHardware", "True SharesHardware")
	text := fmt.Sprint(m.Status.Conditions)
	assert.True(t, containsAll(text, f.uuid("first"), serial),
		"the condition does not name the other machine and what they share: %s", text)
	assert.Equal(t, v1alpha1.MachinePending, m.Status.Phase)
	assert.Empty(t, condition(f.waitForPending(t, first).Status.Conditions, "SharesHardware"), "the first one is reported too")
	line := waitForEvent(t, f.namespace, "TalosCluster", clusterName, corev1.EventTypeWarning, "SharesHardware")
	assert.True(t, containsAll(line, f.uuid("first"), f.uuid("second")), "unexpected Event: %q", line)
	found := f.sweepAgain(t).Status.Discovery
	require.Len(t, found.Collisions, 1)
	assert.Equal(t, v1alpha1.FindingSharesHardware, found.Collisions[0].Reason)
	assert.Equal(t, f.uuid("first"), found.Collisions[0].MachineName)
	assert.Equal(t, host(second), found.Collisions[0].Address)

	// Both ways to approve are refused, and the error names the other machine.
	patch := func(more string, args ...string) (string, error) {
		return env.Kubectl(t, "", append([]string{"patch", "talosmachine", m.Name, "-n", f.namespace, "--type=merge", "-p",
			`{"spec":{"approved":true,"role":"worker","install":{"disk":"` + talosDisk + `"}` + more + `}}`}, args...)...)
	}
	for _, args := range [][]string{nil, {"--subresource=approval"}} {
		output, err := patch("", args...)
		assert.Error(t, err, "kubectl patch %v", args)
		assert.True(t, containsAll(output, "acceptSharedHardware", f.uuid("first")), "kubectl patch %v: %s", args, output)
	}
	approve := []string{"machine", "approve", m.Name, "-n", f.namespace, "--yes", "--role", "worker", "--install-disk", talosDisk}
	output, err := plugin(t, approve...)
	assert.Error(t, err, "approved")
	assert.True(t, containsAll(output, "--accept-shared-hardware", f.uuid("first")), "approved: %s", output)
	if m := f.get(t, "second"); m.Spec.Approved != nil && *m.Spec.Approved {
		t.Error("a machine that was refused is approved")
	}
	expectNoConfiguration(t, first, second)

	mustPlugin(t, append(approve, "--accept-shared-hardware")...)
	m = f.waitForApplied(t, m.Name)
	a := m.Status.Approval
	require.NotNil(t, a)
	assert.True(t, a.SharedHardware)
	expectOneConfiguration(t, second, v1alpha1.RoleWorker)
	// The first machine needs no acceptance.
	f.approveAs(t, "first", v1alpha1.RoleWorker)
	f.waitForApplied(t, f.uuid("first"))
	expectOneConfiguration(t, first, v1alpha1.RoleWorker)
}

// Req: T-05, T-13, T-18. The acceptance by plain kubectl, and an approval that came before anybody knew.
func TestSharedHardwareStopsConfigurationAfterApproval(t *testing.T) {
	t.Parallel()
	var mac string
	p := newNodes(t, func(spec *plant.TalosSpec) {
		if mac == "" {
			mac = spec.Links[0].MAC
		}
		spec.Links = slices.Clone(spec.Links)
		spec.Links[0].MAC = mac
	}, "first", "second")
	first := p.Node("first")
	second := p.Node("second")
	f := newFleetOf(t, p, "first")
	f.names = []string{"first", "second"}
	f.waitForPending(t, first)
	// The machine is created and approved in one step, before the server knows its hardware.
	f.editCluster(t, `{"paused":true}`)
	hw := second.Hardware()
	approved := true
	_, err := f.machines.Create(t.Context(), &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Name: hw.UUID},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: clusterName},
			Identity:   v1alpha1.MachineIdentity{UUID: hw.UUID, Serial: hw.Serial, MACAddresses: []string{mac}},
			Endpoint:   host(second), Approved: &approved, Role: v1alpha1.RoleWorker, Install: &v1alpha1.MachineInstall{Disk: talosDisk},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	f.waitForCondition(t, sweepLimit, "second", "SharesHardware", "True SharesHardware")
	f.editCluster(t, `{"paused":false}`)
	f.waitForConfigured(t, f.uuid("second"), "False SharedHardwareNotAccepted")
	f.wake(t)
	f.sweepAgain(t)
	expectNoConfiguration(t, second)

	env.MustKubectl(t, "", "patch", "talosmachine", hw.UUID, "-n", f.namespace, "--subresource=approval", "--type=merge", "-p",
		`{"spec":{"acceptSharedHardware":true}}`)
	m := f.waitForApplied(t, hw.UUID)
	a := m.Status.Approval
	require.NotNil(t, a)
	assert.True(t, a.SharedHardware)
	expectOneConfiguration(t, second, v1alpha1.RoleWorker)
	expectNoConfiguration(t, first)
}

// Req: T-05, T-07, T-09, P-12
func TestMachineOfAnotherNamespaceIsNotRegisteredTwice(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "claimed")
	f.waitForPending(t, f.node("claimed"))
	checkUntouched := f.expectUntouched(t, "claimed")
	other := newCell(t, addresses(host(f.node("claimed")))).withBundle(t, secretsBundle())
	other.expectNoLeaks(t)
	found := other.waitForSweep(t).Status.Discovery
	assert.Zero(t, found.Registered)
	assert.EqualValues(t, 1, found.Answered)
	require.Len(t, found.Collisions, 1)
	assert.Equal(t, v1alpha1.FindingIdentityClaimed, found.Collisions[0].Reason)
	assert.Equal(t, host(f.node("claimed")), found.Collisions[0].Address)
	line := waitForEvent(t, other.namespace, "TalosCluster", clusterName, corev1.EventTypeWarning, "IdentityClaimed")
	other.sweepAgain(t)
	other.sweepAgain(t)
	lines := harness.WithReason(env.Events(t, other.namespace, "TalosCluster", clusterName), corev1.EventTypeWarning, "IdentityClaimed")
	assert.Len(t, lines, 1)
	// Compare whole words, because site-1 is also in site-12.
	objects := env.MustKubectl(t, "", "get", "talosclusters,talosmachines,events", "-n", other.namespace, "-o", "yaml")
	for _, text := range []string{line, objects} {
		assert.NotContains(t,
			strings.FieldsFunc(text, func(r rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789-", r) }),
			f.namespace, "the other namespace is named: %s", text)
	}
	assert.Contains(t, objects, "IdentityClaimed", "this test looks in the wrong place")
	machines, err := other.machines.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	assert.Empty(t, machines.Items, "registered twice")
	_, err = other.machines.Get(t.Context(), f.uuid("claimed"), metav1.GetOptions{})
	assert.True(t, apierrors.IsNotFound(err), "the machine in the second namespace: %v", err)
	checkUntouched()
}
