package talosnode_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	talosruntime "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func inject(t *testing.T, node *talosnode.Node, fault talosnode.Fault) {
	t.Helper()

	require.NoError(t, node.Inject(fault))
}

func isUnreachable(t *testing.T, node *talosnode.Node) bool {
	t.Helper()

	conn, err := new(net.Dialer).DialContext(timeoutContext(t), "tcp", node.Address())
	if err == nil {
		conn.Close()
	}

	return err != nil
}

func TestEveryFaultHasEffectText(t *testing.T) {
	for _, fault := range talosnode.Faults() {
		assert.NotEmpty(t, fault.Effect(), "%s: no effect", fault)
	}
}

// Req: T-18
func TestFaultsDetermineConfigurationOutcome(t *testing.T) {
	bundle := anyBundle(t)

	for _, tc := range []struct {
		fault talosnode.Fault
		want  nodeerror.Class
		// accepted means that the node accepts the configuration. gone means that it stays down until
		// it is healed.
		accepted, gone bool
	}{
		{talosnode.FaultRefuse, nodeerror.Rejected, false, false},
		{talosnode.FaultBusy, nodeerror.Busy, false, false},
		{talosnode.FaultDropped, nodeerror.OutcomeUnknown, false, false},
		{talosnode.FaultUnanswered, nodeerror.OutcomeUnknown, true, false},
		{talosnode.FaultLost, "", true, true},
		{talosnode.FaultLostUnanswered, nodeerror.OutcomeUnknown, true, true},
	} {
		for _, variant := range []talosnode.Variant{talosnode.Since113, talosnode.Until112} {
			t.Run(fmt.Sprint(tc.fault, variant), func(t *testing.T) {
				t.Parallel()

				node := start(t, func(o *talosnode.Options) { o.Variant = variant })
				inject(t, node, tc.fault)

				config := configuration(t, bundle, v1alpha1.RoleControlPlane, nil)

				_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{})
				assert.Equal(t, tc.want, nodeerror.ClassOf(err))
				assert.Equal(t, tc.want == "", err == nil)

				received := node.Configurations()
				require.Len(t, received, 1)
				assert.Equal(t, tc.accepted, received[0].Accepted)
				assert.Equal(t, len(config), received[0].Bytes)

				if tc.gone {
					patiently.For(t, "the node to be gone", func() bool { return isUnreachable(t, node) })
					time.Sleep(100 * time.Millisecond) // longer than an installation

					assert.Equal(t, talosnode.StageInstalling, node.Stage())
					assert.True(t, isUnreachable(t, node))
					assert.NotEmpty(t, node.Waits())
				}

				if tc.accepted && !tc.gone {
					waitRunning(t, node)
				}

				require.NoError(t, node.Heal())

				if tc.accepted {
					waitRunning(t, node)

					_, err := apidClient(t, node, bundle, role.Reader).Version(timeoutContext(t))
					assert.NoError(t, err)
				} else {
					configure(t, node, bundle, v1alpha1.RoleControlPlane)
				}
			})
		}
	}
}

// Req: T-15
func TestClientRemovesSecretsFromRefusal(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, nil)
	inject(t, node, talosnode.FaultRefuse)

	c, err := client.New(t.Context(), client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}),
		client.WithEndpoints(node.Address()), client.WithGRPCDialOptions(grpc.WithNoProxy()))
	require.NoError(t, err)
	defer c.Close()

	config := configuration(t, bundle, v1alpha1.RoleControlPlane, nil)

	_, err = c.ApplyConfiguration(timeoutContext(t), &machineapi.ApplyConfigurationRequest{Data: config})
	assert.Equal(t, codes.InvalidArgument, client.StatusCode(err))
	assert.ErrorContains(t, err, bundle.TrustdInfo.Token)

	_, err = dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{})
	for _, value := range render.BundleMaterial(bundle) {
		require.NotContains(t, err.Error(), value, "our client hands it on")
	}
}

// Req: T-15
func TestFaultsDetermineBootstrapAndRebootOutcome(t *testing.T) {
	bundle := anyBundle(t)

	for _, tc := range []struct {
		fault                    talosnode.Fault
		answered, accepted, gone bool
	}{
		{talosnode.FaultDropped, false, false, false},
		{talosnode.FaultUnanswered, false, true, false},
		{talosnode.FaultLost, true, true, true},
		{talosnode.FaultLostUnanswered, false, true, true},
	} {
		t.Run(string(tc.fault), func(t *testing.T) {
			t.Parallel()

			node := start(t, func(o *talosnode.Options) { o.Reboot = 20 * time.Millisecond })
			configure(t, node, bundle, v1alpha1.RoleControlPlane)

			times := 0
			if tc.accepted {
				times = 1
			}

			for what, do := range map[string]func(*client.Client) (int, error){
				"Bootstrap": func(c *client.Client) (int, error) {
					err := c.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})

					return node.Bootstraps(), err
				},
				"Reboot": func(c *client.Client) (int, error) {
					err := c.Reboot(timeoutContext(t))

					return node.Reboots(), err
				},
			} {
				inject(t, node, tc.fault)

				count, err := do(apidClient(t, node, bundle, role.Admin))
				assert.Equal(t, tc.answered, err == nil, what)
				if !tc.answered {
					assert.Equal(t, codes.Unavailable, client.StatusCode(err), what)
				}
				assert.Equal(t, times, count, what)

				if tc.gone {
					patiently.For(t, "the node to be gone", func() bool { return isUnreachable(t, node) })
				}

				require.NoError(t, node.Heal())

				waitRunning(t, node)
			}
		})
	}
}

// Req: T-18
func TestLateTakeoverPreventsConfiguration(t *testing.T) {
	node := start(t, nil)
	inject(t, node, talosnode.FaultLateTakeover)

	session := dial(t, node.Address())

	before, err := session.Identity(timeoutContext(t))
	require.NoError(t, err)
	require.Equal(t, before.Serial, server.Serial)

	_, err = session.ApplyConfiguration(timeoutContext(t), configuration(t, anyBundle(t), v1alpha1.RoleWorker, nil),
		maintenance.ApplyOptions{})
	assert.Equal(t, nodeerror.OutcomeUnknown, nodeerror.ClassOf(err))
	assert.Empty(t, node.Configurations())

	after, err := dial(t, node.Address()).Identity(timeoutContext(t))
	require.NoError(t, err)
	assert.NotEqual(t, server.Serial, after.Serial)
	assert.NotEqual(t, before.Fingerprint, after.Fingerprint)
}

// Req: T-18
func TestTakeoverOfConfiguredNodeShowsMaintenance(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, nil)
	configure(t, node, bundle, v1alpha1.RoleControlPlane)
	inject(t, node, talosnode.FaultTakeover)

	hw, err := dial(t, node.Address()).Identity(timeoutContext(t))
	require.NoError(t, err)
	assert.Equal(t, "maintenance", hw.Stage)
	assert.NotEqual(t, server.Serial, hw.Serial)

	require.NoError(t, node.Heal())

	_, err = apidClient(t, node, bundle, role.Reader).Version(timeoutContext(t))
	assert.NoError(t, err)
}

// Req: T-18
func TestSwapExchangesNodeAddresses(t *testing.T) {
	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}
	node := func(address, serial string) *talosnode.Node {
		return start(t, func(o *talosnode.Options) {
			o.Trustd = trustd
			o.Address = address
			o.Name = address
			o.Hardware.Serial = serial
		})
	}
	a := node("127.0.60.21:0", "A")
	b := node("127.0.60.22:0", "B")
	atA := a.Address()
	atB := b.Address()
	session := dial(t, atA)
	key := b.Fingerprint()

	swap := func() {
		require.NoError(t, talosnode.Swap(a, b))
	}

	swap()

	_, err := session.Identity(timeoutContext(t))
	assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "a session from before")

	for address, want := range map[string]string{atA: "B", atB: "A"} {
		hw, err := dial(t, address).Identity(timeoutContext(t))
		require.NoError(t, err, address)
		assert.Equal(t, want, hw.Serial, address)
		assert.NotEqual(t, key, hw.Fingerprint, address)
	}

	configure(t, a, bundle, v1alpha1.RoleControlPlane)
	configure(t, b, bundle, v1alpha1.RoleWorker)
	swap()

	assert.Equal(t, atA, a.Address())
	assert.Equal(t, atB, b.Address())

	for n, want := range map[*talosnode.Node]string{a: "A", b: "B"} {
		system, err := safe.StateGetByID[*hardware.SystemInformation](timeoutContext(t), apidClient(t, n, bundle, role.Reader).COSI,
			hardware.SystemInformationID)
		require.NoError(t, err)
		assert.Equal(t, want, system.TypedSpec().SerialNumber)
	}

	assert.Error(t, talosnode.Swap(a, a), "a node swapped with itself")
}

// Req: T-03
func TestSystemInformationAppearsAfterFailedReads(t *testing.T) {
	node := start(t, func(o *talosnode.Options) { o.NoSMBIOSReads = 2 })

	for range 2 {
		for i := range 5 {
			hw, err := dial(t, node.Address()).Identity(timeoutContext(t))
			if err == nil && hw.Serial == server.Serial {
				assert.GreaterOrEqual(t, i, 2)

				break
			}

			require.Equal(t, nodeerror.IdentityAbsent, nodeerror.ClassOf(err), "reading %d", i)
			require.LessOrEqual(t, i, 3)
		}

		inject(t, node, talosnode.FaultEarlyBoot)
	}
}

// Req: T-04
func TestMetaUUIDOverridesHardwareUUID(t *testing.T) {
	node := start(t, nil)

	uuid := func() string {
		hw, err := dial(t, node.Address()).Identity(timeoutContext(t))
		require.NoError(t, err)

		return hw.UUID
	}

	inject(t, node, talosnode.FaultUUID)

	assert.NotEqual(t, server.UUID, uuid(), "the fault does not show")

	require.NoError(t, node.SetMetaUUID("Press 4"))

	require.NoError(t, node.Heal())

	have := uuid()
	assert.True(t, strings.EqualFold(have, "Press 4"), "have %q", have)

	require.NoError(t, node.SetMetaUUID(""), "the override stays")
	assert.Equal(t, server.UUID, uuid(), "the override stays")
}

func TestSetReadinessChangesMachineStatus(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, nil)
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := apidClient(t, node, bundle, role.Admin)
	require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

	expectStatus := func(ready bool, unmet string) {
		t.Helper()

		status := machineStatus(t, admin)
		assert.Equal(t, talosruntime.MachineStageRunning, status.Stage)
		assert.Equal(t, ready, status.Status.Ready)
		assert.Contains(t, fmt.Sprint(status.Status.UnmetConditions), unmet)
	}

	expectStatus(true, "")
	inject(t, node, talosnode.FaultUnready)
	expectStatus(false, "kubelet")
	inject(t, node, talosnode.FaultNone)

	err := node.SetReadiness(&talosnode.Readiness{Unmet: []talosnode.Unmet{{Name: "staticPods", Reason: "kube-apiserver not ready"}}})
	require.NoError(t, err)

	expectStatus(false, "kube-apiserver not ready")

	require.NoError(t, node.SetReadiness(nil))

	expectStatus(true, "")
}
