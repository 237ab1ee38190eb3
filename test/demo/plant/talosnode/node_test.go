package talosnode_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// sharedBundle generates one bundle for all tests that need no specific one.
var sharedBundle = sync.OnceValues(rendertest.GenerateBundle)

var server = talosnode.Hardware{
	UUID: "4c4c4544-0042-3510-8057-b4c04f4d3033", Serial: "7X9K2Q3", Manufacturer: "Dell Inc.", Product: "PowerEdge R650",
	Links: []talosnode.Link{
		{Name: "eth0", MAC: "b4:45:06:aa:00:01", Driver: "igb"}, {Name: "eth1", MAC: "b4:45:06:aa:00:02", Driver: "igb"},
		{Name: "usb0", MAC: "02:00:00:00:00:01", Driver: "cdc_ether"}, {Name: "dummy0", Virtual: true},
	},
	Disks: []talosnode.Disk{{
		Path: "/dev/nvme0n1", SizeBytes: 512_110_190_592, Model: "SAMSUNG MZVL2512", Serial: "S64KNX0", Transport: "nvme",
	}},
}

func start(t *testing.T, change func(*talosnode.Options)) *talosnode.Node {
	t.Helper()

	options := talosnode.Options{Name: t.Name(), Address: "127.0.60.1:0", Hardware: server, Install: 20 * time.Millisecond, Logf: t.Logf}
	if change != nil {
		change(&options)
	}

	node, err := talosnode.Start(options)
	require.NoError(t, err)

	t.Cleanup(node.Close)

	return node
}

func dial(t *testing.T, address string) maintenance.Client {
	t.Helper()

	session, err := maintenance.Dial(timeoutContext(t), address)
	require.NoError(t, err)

	t.Cleanup(func() { session.Close() })

	return session
}

// timeoutContext returns a context with discovery's timeout for one candidate.
// timeoutContext is for calls that get a response.
func timeoutContext(t *testing.T) context.Context { return limitedContext(t, time.Minute) }

// noResponseContext is for calls that get no response in time.
func noResponseContext(t *testing.T) context.Context { return limitedContext(t, 2*time.Second) }

func limitedContext(t *testing.T, limit time.Duration) context.Context {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)

	return ctx
}

// newBundle generates the secrets of a new cluster.
func newBundle(t *testing.T) *secrets.Bundle {
	t.Helper()

	return parse(t, rendertest.GenerateBundle)
}

func anyBundle(t *testing.T) *secrets.Bundle {
	t.Helper()

	return parse(t, sharedBundle)
}

func parse(t *testing.T, generate func() ([]byte, error)) *secrets.Bundle {
	t.Helper()

	data, err := generate()
	require.NoError(t, err)

	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)

	return bundle
}

func configuration(t *testing.T, bundle *secrets.Bundle, role v1alpha1.MachineRole, install *v1alpha1.MachineInstall) []byte {
	t.Helper()

	if install == nil {
		install = &v1alpha1.MachineInstall{Disk: "/dev/nvme0n1"}
	}

	data, err := render.Render(render.Input{
		Bundle: bundle,
		Cluster: &v1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "plant"}, Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://127.0.60.1:6443", VersionContract: "v1.12", KubernetesVersion: "v1.34.1",
			// Without a version in the tag, the node installs the version of its boot medium.
			InstallImage: "registry.example/installer:latest",
		}},
		Machine: &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{Role: role, Install: install}},
	})
	require.NoError(t, err)

	return data
}

// apidClient returns a client of a configured node, with mutual TLS.
func apidClient(t *testing.T, node *talosnode.Node, bundle *secrets.Bundle, roles ...role.Role) *client.Client {
	t.Helper()

	pair, err := bundle.GenerateTalosAPIClientCertificateWithTTL(role.MakeSet(roles...), 15*time.Minute)
	require.NoError(t, err)

	config := clientconfig.NewConfig("plant", []string{node.Address()}, bundle.Certs.OS.Crt, pair)

	c, err := client.New(t.Context(), client.WithConfig(config), client.WithGRPCDialOptions(grpc.WithNoProxy()))
	require.NoError(t, err)

	t.Cleanup(func() { c.Close() })

	return c
}

var patiently = testkit.Within(time.Minute).Every(10 * time.Millisecond)

// Req: T-03
func TestIdentityIsReadInMaintenanceMode(t *testing.T) {
	for _, variant := range []talosnode.Variant{talosnode.Since113, talosnode.Until112} {
		node := start(t, func(o *talosnode.Options) { o.Variant = variant })
		session := dial(t, node.Address())

		hw, err := session.Identity(timeoutContext(t))
		require.NoError(t, err)

		id := hw.Identity()
		want := identity.Identity{UUID: server.UUID, Serial: server.Serial, MACs: []string{"b4:45:06:aa:00:01", "b4:45:06:aa:00:02"}}

		assert.Equal(t, want, id)

		assert.Equal(t, "Dell Inc.", hw.Manufacturer)
		assert.Equal(t, "PowerEdge R650", hw.Product)
		assert.Equal(t, "maintenance", hw.Stage)
		assert.True(t, strings.HasPrefix(hw.TalosVersion, "v1.1"), hw)

		assert.Contains(t, hw.Disks, maintenance.Disk{
			DevPath: "/dev/nvme0n1", SizeBytes: 512_110_190_592, Model: "SAMSUNG MZVL2512", Serial: "S64KNX0", Transport: "nvme",
			BusPath: "/pci0000:00/nvme0n1",
		})
		assert.Len(t, hw.Links, 4)

		assert.Equal(t, node.Fingerprint(), hw.Fingerprint)
		assert.True(t, maintenance.SameFingerprint(session.Fingerprint(), node.Fingerprint()))

		out := node.Identities()
		require.Len(t, out, 1)
		assert.Equal(t, server.UUID, out[0].UUID)
	}
}

// Req: T-03, T-15, T-18
func TestConfigurationEndsMaintenanceMode(t *testing.T) {
	for _, variant := range []talosnode.Variant{talosnode.Since113, talosnode.Until112} {
		bundle := anyBundle(t)
		node := start(t, func(o *talosnode.Options) { o.Variant = variant })
		session := dial(t, node.Address())
		config := configuration(t, bundle, v1alpha1.RoleControlPlane, nil)

		_, err := session.ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{DryRun: true})
		require.NoError(t, err)

		require.Equal(t, talosnode.StageMaintenance, node.Stage(), "a dry run configured the node")

		result, err := session.ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{})
		require.NoError(t, err)

		assert.Equal(t, map[talosnode.Variant]string{talosnode.Since113: "NO_REBOOT", talosnode.Until112: "REBOOT"}[variant], result.Mode)

		if _, err := session.ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{}); err == nil {
			t.Error("a second configuration was accepted")
		} else if class := nodeerror.ClassOf(err); class != nodeerror.Busy && class != nodeerror.OutcomeUnknown {
			t.Errorf("a second configuration: %v", err)
		}

		patiently.For(t, "apid", func() bool { return node.Stage() == talosnode.StageRunning })

		// A session has only one connection and never reconnects.
		_, err = session.Identity(timeoutContext(t))
		assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "the old session")

		for range testkit.Cases(5, 20) {
			again, err := maintenance.Dial(timeoutContext(t), node.Address())
			if err == nil {
				_, err = again.Identity(timeoutContext(t))
				again.Close()
			}

			require.Equal(t, nodeerror.NotInMaintenance, nodeerror.ClassOf(err), "a configured node")
		}

		admin := apidClient(t, node, bundle, role.Admin)
		_, err = admin.Version(timeoutContext(t))
		assert.NoError(t, err, "Version")

		_, err = safe.StateGetByID[*hardware.SystemInformation](timeoutContext(t), admin.COSI, hardware.SystemInformationID)
		assert.NoError(t, err, "identity over mutual TLS")

		running, err := safe.StateGetByID[*talosconfig.MachineConfig](timeoutContext(t), admin.COSI, talosconfig.ActiveID)
		require.NoError(t, err, "machine configuration")
		assert.Equal(t, "controlplane", running.Config().Machine().Type().String(), "machine configuration")

		assert.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}), "Bootstrap")

		err = admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
		assert.Equal(t, codes.AlreadyExists, client.StatusCode(err), "a second Bootstrap")

		reader := apidClient(t, node, bundle, role.Reader)
		_, err = reader.Version(timeoutContext(t))
		assert.NoError(t, err, "Version as a reader")

		err = reader.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
		assert.Equal(t, codes.PermissionDenied, client.StatusCode(err), "Bootstrap as a reader")

		_, err = safe.StateGetByID[*talosconfig.MachineConfig](timeoutContext(t), reader.COSI, talosconfig.ActiveID)
		assert.Equal(t, codes.PermissionDenied, client.StatusCode(err), "machine configuration as a reader")

		stranger := apidClient(t, node, newBundle(t), role.Admin)
		_, err = stranger.Version(timeoutContext(t))
		assert.Error(t, err, "another cluster's administrator is let in")

		received := node.Configurations()
		if len(received) != 3 || !received[0].DryRun || received[0].Accepted || !received[1].Accepted ||
			(received[2].Accepted && received[2].Code == "OK") {
			// the node may have shut down before the second one arrived
			assert.Len(t, received, 2)
		}

		assert.Equal(t, "controlplane", received[1].Role)
		assert.Equal(t, len(config), received[1].Bytes)
		assert.False(t, received[1].Authenticated)
	}
}

// Req: T-15
func TestWorkerWaitsForControlPlane(t *testing.T) {
	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}

	worker := start(t, func(o *talosnode.Options) { o.Trustd = trustd })
	control := start(t, func(o *talosnode.Options) {
		o.Trustd = trustd
		o.Address = "127.0.60.2:0"
	})

	_, err := dial(t, worker.Address()).ApplyConfiguration(timeoutContext(t), configuration(t, bundle, v1alpha1.RoleWorker, nil),
		maintenance.ApplyOptions{})
	require.NoError(t, err)

	patiently.For(t, "the port to close", func() bool { return isUnreachable(t, worker) })
	time.Sleep(300 * time.Millisecond) // longer than an installation

	assert.Equal(t, talosnode.StageInstalling, worker.Stage())

	_, err = maintenance.Dial(timeoutContext(t), worker.Address())
	assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "a worker without certificate")

	_, err = dial(t, control.Address()).ApplyConfiguration(timeoutContext(t), configuration(t, bundle, v1alpha1.RoleControlPlane, nil),
		maintenance.ApplyOptions{})
	require.NoError(t, err)

	patiently.For(t, "the worker", func() bool { return worker.Stage() == talosnode.StageRunning })

	admin := apidClient(t, worker, bundle, role.Admin)
	_, err = admin.Version(timeoutContext(t))
	assert.NoError(t, err, "Version")

	err = admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
	assert.Equal(t, codes.Unimplemented, client.StatusCode(err), "Bootstrap of a worker")
}

// Req: T-09
func TestDialClassifiesFaults(t *testing.T) {
	for _, tc := range []struct {
		fault talosnode.Fault
		want  nodeerror.Class
		// listens is true if the TCP connection succeeds.
		listens bool
	}{
		{talosnode.FaultSilent, nodeerror.Unreachable, true},
		{talosnode.FaultClosed, nodeerror.Unreachable, false},
		{talosnode.FaultNotTLS, nodeerror.NotTalos, true},
		{talosnode.FaultSlow, nodeerror.Unreachable, true},
		{talosnode.FaultNoSMBIOS, nodeerror.IdentityAbsent, true},
	} {
		t.Run(string(tc.fault), func(t *testing.T) {
			t.Parallel()

			node := start(t, nil)
			before := dial(t, node.Address())

			require.NoError(t, node.Inject(tc.fault))

			assert.Equal(t, tc.listens, !isUnreachable(t, node), "listens")

			ctx := timeoutContext(t)
			if tc.want == nodeerror.Unreachable {
				ctx = noResponseContext(t)
			}

			session, err := maintenance.Dial(ctx, node.Address())
			if err == nil {
				defer session.Close()

				var hw maintenance.Hardware
				hw, err = session.Identity(ctx)

				if tc.fault == talosnode.FaultNoSMBIOS {
					assert.NotEmpty(t, hw.Links, "the rest was not read")
					assert.NotEmpty(t, hw.Disks, "the rest was not read")
				}
			}

			assert.Equal(t, tc.want, nodeerror.ClassOf(err))

			_, err = before.Identity(noResponseContext(t))
			assert.Error(t, err, "a session from before still works")

			require.NoError(t, node.Heal())

			_, err = dial(t, node.Address()).Identity(timeoutContext(t))
			assert.NoError(t, err, "after healing")
		})
	}
}

// Req: T-18
func TestIdentityChangeIsVisibleOnSameConnection(t *testing.T) {
	node := start(t, nil)
	session := dial(t, node.Address())

	first, err := session.Identity(timeoutContext(t))
	require.NoError(t, err)

	require.NoError(t, node.Inject(talosnode.FaultIdentity))

	second, err := session.Identity(timeoutContext(t))
	require.NoError(t, err)

	assert.NotEqual(t, first.Identity(), second.Identity(), "the change does not show")

	assert.Equal(t, first.Fingerprint, second.Fingerprint, "the fingerprint of one connection changed")
}

// Req: T-18
func TestSessionNeverReachesAnotherMachine(t *testing.T) {
	node := start(t, nil)
	session := dial(t, node.Address())

	_, err := session.Identity(timeoutContext(t))
	require.NoError(t, err)

	require.NoError(t, node.Inject(talosnode.FaultTakeover))

	config := configuration(t, anyBundle(t), v1alpha1.RoleWorker, nil)

	for range 5 {
		_, err := session.ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{})
		assert.Equal(t, nodeerror.OutcomeUnknown, nodeerror.ClassOf(err))
	}

	assert.Empty(t, node.Configurations())

	after := dial(t, node.Address())
	assert.NotEqual(t, session.Fingerprint(), after.Fingerprint(), "the machine that took over has the same key")
}

// Req: T-18
func TestRotatedKeyAffectsOnlyNewSessions(t *testing.T) {
	node := start(t, nil)
	session := dial(t, node.Address())

	require.NoError(t, node.RotateKey())

	_, err := session.Identity(timeoutContext(t))
	assert.NoError(t, err)

	assert.NotEqual(t, session.Fingerprint(), dial(t, node.Address()).Fingerprint(), "a new session has the old key")
}

// Req: T-15
func TestRefusalContainsNoSecrets(t *testing.T) {
	bundle := anyBundle(t)
	good := configuration(t, bundle, v1alpha1.RoleControlPlane, nil)

	for _, tc := range []struct {
		name   string
		config []byte
		want   string
	}{
		{"an unknown field whose value is a token", append([]byte("nonsense: "+bundle.TrustdInfo.Token+"\n"), good...), ""},
		{"without an endpoint", good[:bytes.Index(good, []byte("    controlPlane:"))], "endpoint"},
		{
			"no disk matches",
			configuration(t, bundle, v1alpha1.RoleControlPlane, &v1alpha1.MachineInstall{
				DiskSelector: &v1alpha1.DiskSelector{Model: "WDC*"},
			}), "no disks matched the expression",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			node := start(t, nil)

			_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), tc.config, maintenance.ApplyOptions{})
			require.Equal(t, nodeerror.Rejected, nodeerror.ClassOf(err))
			require.ErrorContains(t, err, tc.want)

			for _, value := range render.BundleMaterial(bundle) {
				require.NotContains(t, fmt.Sprintf("%v %+v %#v", err, err, err), value)
			}

			received := node.Configurations()
			require.Len(t, received, 1)
			assert.False(t, received[0].Accepted)
			assert.Equal(t, "InvalidArgument", received[0].Code)

			assert.Equal(t, talosnode.StageMaintenance, node.Stage())
		})
	}
}

// Talos up to 1.12 refuses configurations with another status code. The client must not send the
// configuration repeatedly.
//
// Req: T-18
func TestUnknownCodeFromOldTalosMeansRejected(t *testing.T) {
	bundle := anyBundle(t)
	unknown := append(configuration(t, bundle, v1alpha1.RoleWorker, nil), "---\napiVersion: v1alpha1\nkind: NotKnownYet\n"...)
	node := start(t, func(o *talosnode.Options) { o.Variant = talosnode.Until112 })

	_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), unknown, maintenance.ApplyOptions{})
	assert.Equal(t, nodeerror.Rejected, nodeerror.ClassOf(err))

	received := node.Configurations()
	require.Len(t, received, 1)
	assert.False(t, received[0].Accepted)
	assert.Equal(t, "Unknown", received[0].Code)
}

// Clients without a certificate have limited access in maintenance mode.
func TestMaintenanceModeRestrictsAccess(t *testing.T) {
	for variant, want := range map[talosnode.Variant]struct{ version, reboot codes.Code }{
		talosnode.Since113: {codes.OK, codes.PermissionDenied},
		talosnode.Until112: {codes.Unimplemented, codes.Unimplemented},
	} {
		node := start(t, func(o *talosnode.Options) { o.Variant = variant })

		c, err := client.New(t.Context(), client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}),
			client.WithEndpoints(node.Address()), client.WithGRPCDialOptions(grpc.WithNoProxy()))
		require.NoError(t, err)

		defer c.Close()

		_, err = c.Version(timeoutContext(t))
		assert.Equal(t, want.version, client.StatusCode(err), "Version")

		err = c.Reboot(timeoutContext(t))
		assert.Equal(t, want.reboot, client.StatusCode(err), "Reboot")

		_, err = safe.StateListAll[*network.LinkSpec](timeoutContext(t), c.COSI)
		assert.Equal(t, codes.PermissionDenied, client.StatusCode(err), "a sensitive type")

		_, err = safe.StateListAll[*network.RouteStatus](timeoutContext(t), c.COSI)
		assert.Equal(t, codes.PermissionDenied, client.StatusCode(err), "an unknown type")

		err = c.COSI.Destroy(timeoutContext(t), hardware.NewSystemInformation(hardware.SystemInformationID).Metadata())
		assert.Error(t, err, "a write was allowed")

		partial := []byte("apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: tcp://127.0.0.1:514\n")

		_, err = c.ApplyConfiguration(timeoutContext(t), &machineapi.ApplyConfigurationRequest{
			Data: partial, Mode: machineapi.ApplyConfigurationRequest_AUTO,
		})
		assert.NoError(t, err, "a partial configuration")
		assert.Equal(t, talosnode.StageMaintenance, node.Stage(), "a partial configuration")

		_, err = c.ApplyConfiguration(timeoutContext(t), &machineapi.ApplyConfigurationRequest{
			Data: partial, Mode: machineapi.ApplyConfigurationRequest_STAGED,
		})
		assert.Equal(t, variant == talosnode.Until112, client.StatusCode(err) == codes.Unimplemented, "STAGED")
	}
}

func TestWipeReturnsNodeToMaintenance(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, nil)
	before := node.Fingerprint()

	_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), configuration(t, bundle, v1alpha1.RoleControlPlane, nil),
		maintenance.ApplyOptions{})
	require.NoError(t, err)

	patiently.For(t, "apid", func() bool { return node.Stage() == talosnode.StageRunning })

	require.NoError(t, node.Wipe())

	hw, err := dial(t, node.Address()).Identity(timeoutContext(t))
	require.NoError(t, err)
	assert.Equal(t, "maintenance", hw.Stage)
	assert.NotEqual(t, before, hw.Fingerprint)
}

func TestStartRequiresLoopbackAddress(t *testing.T) {
	if node, err := talosnode.Start(talosnode.Options{Address: "0.0.0.0:0"}); err == nil {
		node.Close()
		t.Error("listens everywhere")
	}
}

func TestCloseStopsAllGoroutines(t *testing.T) {
	before := runtime.NumGoroutine()

	for range 5 {
		node, err := talosnode.Start(talosnode.Options{Address: "127.0.60.9:0", Hardware: server})
		require.NoError(t, err)

		session, err := maintenance.Dial(timeoutContext(t), node.Address())
		require.NoError(t, err)

		_, err = session.Identity(timeoutContext(t))
		require.NoError(t, err)

		session.Close()
		node.Close()
	}

	patiently.For(t, "goroutines to end", func() bool { return runtime.NumGoroutine() <= before+2 })
}
