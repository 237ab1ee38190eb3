package configuration

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

const (
	uuid     = "4c4c4544-0042-3510-8051-b4c04f4b4c32"
	other    = "4c4c4544-0042-3510-8051-b4c04f4b4c33"
	endpoint = "192.0.2.10"
	static   = "198.51.100.7"
)

// made are the bundles of two clusters.
var made = sync.OnceValues(func() (both [2][]byte, err error) {
	for i := range both {
		if both[i], err = rendertest.GenerateBundle(); err != nil {
			return both, err
		}
	}
	return both, nil
})

func bundleData(t *testing.T, i int) ([]byte, *secrets.Bundle) {
	t.Helper()
	both, err := made()
	require.NoError(t, err)
	parsed, err := render.ParseBundle(both[i])
	require.NoError(t, err)
	return both[i], parsed
}

// plant is a cluster with one configured machine.
type plant struct {
	cluster *v1alpha1.TalosCluster
	machine *v1alpha1.TalosMachine
	secret  *corev1.Secret
	bundle  *secrets.Bundle
	network *machinetest.Network
	node    *machinetest.Node
	// fails contains resources that cannot be read.
	fails map[string]error
	dial  machine.Factory
}

func newPlant(t *testing.T) *plant {
	t.Helper()
	data, parsed := bundleData(t, 0)
	now := metav1.Now()
	p := &plant{
		cluster: &v1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "line2"}, Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.1:6443", SecretsRef: v1alpha1.SecretReference{Name: "line2-secrets"},
			VersionContract: "v1.13", KubernetesVersion: "v1.36.2",
		}},
		machine: &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: uuid}, Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "line2"}, Identity: v1alpha1.MachineIdentity{UUID: uuid},
			Role: v1alpha1.RoleControlPlane, Endpoint: endpoint, Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			Network: &v1alpha1.MachineNetwork{
				Hostname: "control-1",
				Links: []v1alpha1.MachineLinkConfig{{
					PermanentMAC: "b4:45:06:aa:00:02", Addresses: []string{static + "/24", "2001:db8::1/64"},
				}},
			},
		}, Status: v1alpha1.TalosMachineStatus{Configuration: &v1alpha1.MachineConfiguration{AppliedAt: &now}}},
		secret: &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: "own", Name: "line2-secrets", Labels: map[string]string{bundle.ClusterLabel: "site-a.line2"},
			},
			Data: map[string][]byte{bundle.Key: data},
		},
		bundle: parsed, network: machinetest.NewNetwork(), node: machinetest.NewNode(), fails: map[string]error{},
	}
	p.dial = p.network.Dial
	running, err := render.Render(render.Input{Cluster: p.cluster, Machine: p.machine, Bundle: parsed})
	require.NoError(t, err)
	p.node.OfCluster(parsed).SetConfiguration(running).SetHardware(maintenance.Hardware{UUID: uuid})
	p.network.Put(endpoint, p.node)
	return p
}

func (p *plant) reader(t *testing.T) *Reader {
	t.Helper()
	client := fake.NewSimpleClientset(p.cluster, p.machine)
	host := corefake.New(p.secret)
	for resource, err := range p.fails {
		react := func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, err }
		client.PrependReactor("get", resource, react)
		host.PrependReactor("get", resource, react)
	}
	store, err := bundle.NewStore(host.CoreV1(), "own")
	require.NoError(t, err)
	return NewReader(client.TalosV1alpha1(), store, p.dial)
}

// withoutSecrets fails if a text contains a secret of the bundle. Certificates and the cluster's id are not
// secret.
func (p *plant) withoutSecrets(t *testing.T, text string) {
	t.Helper()
	public := map[string]bool{}
	certs := p.bundle.Certs
	for _, certificate := range [][]byte{
		certs.Etcd.Crt, certs.K8s.Crt, certs.K8sAggregator.Crt, certs.OS.Crt, []byte(p.bundle.Cluster.ID),
	} {
		public[string(certificate)] = true
		public[base64.StdEncoding.EncodeToString(certificate)] = true
	}
	for _, secret := range render.BundleMaterial(p.bundle) {
		if public[secret] {
			continue
		}
		assert.NotContains(t, text, secret)
	}
}

// Req: T-11, T-15, T-16
func TestRenderedConfigurationHasNoSecrets(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*plant)
		fits   func(error) bool
		says   []string
	}{
		{"complete configuration", func(*plant) {}, nil, []string{"type: controlplane", "hostname: control-1", "***"}},
		{"unapproved machine", func(p *plant) { p.machine.Status = v1alpha1.TalosMachineStatus{} }, nil, []string{"type: controlplane"}},
		{"role missing", func(p *plant) { p.machine.Spec.Role = "" }, apierrors.IsConflict, []string{"render: machine role is not set"}},
		{"role and bundle missing", func(p *plant) {
			p.machine.Spec.Role = ""
			p.secret.Name = "x"
		}, apierrors.IsConflict, []string{"render: machine role is not set"}},
		{"cluster missing", func(p *plant) { p.machine.Spec.ClusterRef.Name = "gone" }, apierrors.IsConflict,
			[]string{`TalosCluster "gone" does not exist`}},
		{"bundle missing", func(p *plant) { p.secret.Name = "x" }, apierrors.IsConflict, []string{"BundleNotFound", "own/line2-secrets"}},
		{"bundle of another cluster", func(p *plant) { p.secret.Labels = nil }, apierrors.IsConflict, []string{"BundleNotForThisCluster"}},
		{"incomplete bundle", func(p *plant) { p.secret.Data[bundle.Key] = []byte("cluster: {}\n") }, apierrors.IsConflict,
			[]string{"BundleInvalid"}},
		{
			"patch that contradicts the approval",
			func(p *plant) {
				p.cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine:\n  install:\n    wipe: true\n"}}
			}, apierrors.IsConflict,
			[]string{"render: ", "spec.configPatches[0]"},
		},
		{"machine missing", func(p *plant) { p.machine.Name = other }, apierrors.IsNotFound, nil},
		{"store not available", func(p *plant) { p.fails["talosmachines"] = errors.New("away") }, apierrors.IsServiceUnavailable,
			[]string{"could not be read"}},
		{"no permission to read the Secret", func(p *plant) {
			p.fails["secrets"] = apierrors.NewForbidden(corev1.Resource("secrets"), "x", errors.New("no"))
		}, apierrors.IsServiceUnavailable, []string{"could not be read"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t)
			tc.change(p)
			data, err := p.reader(t).Rendered(t.Context(), "site-a", uuid)
			text := string(data)
			if err != nil {
				text = err.Error()
			}
			require.Equal(t, tc.fits != nil, err != nil)
			if err != nil {
				require.True(t, tc.fits(err), err)
			}
			for _, want := range tc.says {
				assert.Contains(t, text, want)
			}
			p.withoutSecrets(t, text)
			assert.Empty(t, p.network.Dials(), "a machine was contacted")
		})
	}
}

// Req: T-15, T-18, T-18a
func TestDifferenceToRunningConfiguration(t *testing.T) {
	_, foreign := bundleData(t, 1)
	const patch = "machine:\n  sysctls:\n    net.ipv4.ip_forward: \"1\"\n"
	for _, tc := range []struct {
		name   string
		change func(*plant)
		fits   func(error) bool
		says   []string
	}{
		{"none", func(*plant) {}, nil, nil},
		{"patch that is not applied yet", func(p *plant) { p.cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: patch}} }, nil,
			[]string{"+", "net.ipv4.ip_forward"}},
		{"machine at its static address", func(p *plant) {
			p.cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: patch}}
			p.network.Put(endpoint, nil)
			p.network.Put(static, p.node)
		}, nil, []string{"net.ipv4.ip_forward"}},
		{"machine without a configuration", func(p *plant) { p.machine.Status.Configuration.AppliedAt = nil }, apierrors.IsConflict,
			[]string{"has no configuration yet"}},
		{"machine without an address", func(p *plant) {
			p.machine.Spec.Endpoint = ""
			p.machine.Spec.Network = nil
		}, apierrors.IsConflict, []string{"spec.endpoint"}},
		{"no response", func(p *plant) { p.network.Put(endpoint, nil) }, apierrors.IsServiceUnavailable,
			[]string{endpoint, static, "Unreachable"}},
		{"another machine", func(p *plant) { p.node.SetHardware(maintenance.Hardware{UUID: other}) }, apierrors.IsConflict,
			[]string{endpoint, other}},
		{"machine of another cluster", func(p *plant) { p.node.OfCluster(foreign) }, apierrors.IsServiceUnavailable, []string{"Untrusted"}},
		{"connection lost", func(p *plant) { p.node.Fail(machine.OpConfiguration, nodeerror.Unreachable) }, apierrors.IsServiceUnavailable,
			[]string{"Unreachable"}},
		{"secret in the machine's error", func(p *plant) {
			p.node.Before(machine.OpIdentity, func(context.Context, machinetest.Call) error {
				return &nodeerror.Error{
					Class:  nodeerror.NodeError,
					Op:     string(machine.OpIdentity),
					Detail: p.bundle.TrustdInfo.Token + string(p.bundle.Certs.OS.Key[:100]),
				}
			})
		}, apierrors.IsServiceUnavailable, []string{"NodeError: ***"}},
		{"timeout", func(p *plant) {
			p.node.Before(machine.OpConfiguration, func(ctx context.Context, _ machinetest.Call) error { <-ctx.Done(); return ctx.Err() })
			p.network.Put(static, p.node)
		}, apierrors.IsTimeout, []string{"in time"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t)
			tc.change(p)
			limit := time.Minute
			if slices.Contains(tc.says, "in time") {
				limit = 100 * time.Millisecond
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			text, err := p.reader(t).Difference(ctx, "site-a", uuid)
			if err != nil {
				text = err.Error()
			}
			require.Equal(t, tc.fits != nil, err != nil)
			if err != nil {
				require.True(t, tc.fits(err), err)
			}
			unresponsive := apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err)
			assert.Equal(t, unresponsive, apierrors.HasStatusCause(err, v1alpha1.CauseMachineUnresponsive),
				"want the cause MachineUnresponsive only if the machine does not respond")
			if err == nil && tc.says == nil {
				assert.Empty(t, text)
			}
			for _, want := range tc.says {
				assert.Contains(t, text, want)
			}
			p.withoutSecrets(t, text)
			for _, call := range p.node.Calls(machine.OpApply, machine.OpTry, machine.OpReboot, machine.OpBootstrap) {
				t.Errorf("the machine received operation %s", call.Op)
			}
		})
	}
}

// Req: T-18. If another machine responds, the server does not read its configuration.
func TestConfigurationOfOtherMachineIsNotRead(t *testing.T) {
	p := newPlant(t)
	p.node.SetHardware(maintenance.Hardware{UUID: other})
	_, err := p.reader(t).Difference(t.Context(), "site-a", uuid)
	require.Error(t, err, "no error")
	assert.Empty(t, p.node.Calls(machine.OpConfiguration), "the configuration was read")
}
