package machineconfig

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

const (
	ownMAC     = "b4:45:06:aa:00:01"
	unknownMAC = "b4:45:06:aa:00:99"
	etcd       = "cluster: {etcd: {extraArgs: {a: b}}}"
	subnets    = "cluster: {network: {serviceSubnets: [10.200.0.0/16]}}"
	hostname   = "{apiVersion: v1alpha1, kind: HostnameConfig, auto: off, hostname: twin.b.example}"
	broken     = "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: x, $patch: delete}"
)

// configPlant is a bootstrapped cluster with a running control plane and worker, and a machine that waits for approval.
type configPlant struct {
	cluster                  *v1alpha1.TalosCluster
	control, worker, pending *v1alpha1.TalosMachine
	host                     *corefake.Clientset
	warnings                 admissiontest.Warnings
}

func newConfigPlant(t *testing.T) *configPlant {
	now := metav1.Now()
	machine := func(name string, role v1alpha1.MachineRole) *v1alpha1.TalosMachine {
		return &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: name},
			Spec: v1alpha1.TalosMachineSpec{
				ClusterRef: v1alpha1.ClusterReference{Name: "c"}, Identity: v1alpha1.MachineIdentity{MACAddresses: []string{ownMAC}},
				Role: role, Approved: new(true), Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			},
			Status: v1alpha1.TalosMachineStatus{
				Hardware: &v1alpha1.MachineHardware{}, Configuration: &v1alpha1.MachineConfiguration{AppliedAt: &now},
				TalosVersion: "v1.13.9", KubernetesVersion: "v1.35.2",
				ClusterNetwork: &v1alpha1.ClusterNetwork{
					PodSubnets: []string{"10.244.0.0/16"}, ServiceSubnets: []string{"10.96.0.0/12"}, DNSDomain: "cluster.local",
				},
			},
		}
	}
	p := &configPlant{
		cluster: &v1alpha1.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c"},
			Spec: v1alpha1.TalosClusterSpec{
				ControlPlaneEndpoint: "https://192.0.2.1:6443", VersionContract: "v1.13", KubernetesVersion: "v1.35.2",
			},
			Status: v1alpha1.TalosClusterStatus{Bootstrap: &v1alpha1.ClusterBootstrap{CompletedAt: &now}},
		},
		control: machine("control", v1alpha1.RoleControlPlane),
		worker:  machine("worker", v1alpha1.RoleWorker),
		pending: machine("pending", ""),
		host:    corefake.New(secret("own", "site-a.c"), secret("foreign", "site-b.c")),
	}
	p.control.Spec.Network = &v1alpha1.MachineNetwork{Hostname: "twin.a.example"}
	p.pending.Spec.Approved = nil
	p.pending.Spec.Install = nil
	p.pending.Status = v1alpha1.TalosMachineStatus{Hardware: &v1alpha1.MachineHardware{}}
	return p
}

func secret(name, cluster string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "system", Name: name, Labels: map[string]string{bundle.ClusterLabel: cluster}},
		Data: map[string][]byte{
			"good": []byte("machine: {env: {TOKEN: hunter2}}"), "bad": []byte("machine: {hunter2: 1}"), "hostname": []byte(hostname),
			"file": []byte("machine: {files: [{path: /var/a, op: create, content: hunter2}]}"), "volume": []byte(dataVolume),
		},
	}
}

func inline(texts ...string) []v1alpha1.ConfigPatch {
	patches := make([]v1alpha1.ConfigPatch, len(texts))
	for i, text := range texts {
		patches[i].Inline = text
	}
	return patches
}

func fromSecret(name, key string) []v1alpha1.ConfigPatch {
	return []v1alpha1.ConfigPatch{{SecretRef: &v1alpha1.SecretKeyReference{Name: name, Key: key}}}
}

// write validates a write. stored is nil for a new object.
func (p *configPlant) write(t *testing.T, stored, object runtime.Object) error {
	t.Helper()
	store, err := bundle.NewStore(p.host.CoreV1(), "system")
	require.NoError(t, err)
	plugin := New(fake.NewSimpleClientset(p.cluster, p.control, p.worker, p.pending), store)
	return plugin.Validate(warning.WithWarningRecorder(context.Background(), &p.warnings), admission.NewAttributesRecord(object,
		stored, schema.GroupVersionKind{}, "site-a", "", schema.GroupVersionResource{}, "",
		admission.Update, nil, false, nil), nil)
}

func (p *configPlant) editCluster(t *testing.T, edit func(*v1alpha1.TalosClusterSpec)) error {
	changed := p.cluster.DeepCopy()
	edit(&changed.Spec)
	return p.write(t, p.cluster, changed)
}

func (p *configPlant) patchCluster(t *testing.T, patches []v1alpha1.ConfigPatch) error {
	return p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.ConfigPatches = patches })
}

func (p *configPlant) patchMachine(t *testing.T, machine *v1alpha1.TalosMachine, patches []v1alpha1.ConfigPatch) error {
	changed := machine.DeepCopy()
	changed.Spec.ConfigPatches = patches
	return p.write(t, machine, changed)
}

func (p *configPlant) approve(t *testing.T, edit func(*v1alpha1.TalosMachineSpec)) error {
	changed := p.pending.DeepCopy()
	changed.Spec.Approved = new(true)
	changed.Spec.Role = v1alpha1.RoleWorker
	changed.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	edit(&changed.Spec)
	return p.write(t, p.pending, changed)
}

func TestSweepsDoNotStarveClusterEdits(t *testing.T) {
	p := newConfigPlant(t)
	store, err := bundle.NewStore(p.host.CoreV1(), "system")
	require.NoError(t, err)
	client := fake.NewSimpleClientset(p.cluster, p.control, p.worker)
	plugin := New(client, store)
	isChecked := func(request context.Context) bool {
		client.ClearActions()
		edited := p.cluster.DeepCopy()
		edited.Spec.ConfigPatches = inline("machine: {env: {A: b}}")
		require.NoError(t, plugin.Validate(request, admission.NewAttributesRecord(edited, p.cluster.DeepCopy(),
			schema.GroupVersionKind{}, "site-a", "", schema.GroupVersionResource{}, "", admission.Update, nil, false, nil), nil))
		return len(client.Actions()) > 0
	}
	request, cancel := context.WithCancel(t.Context())
	defer cancel()
	assert.True(t, isChecked(request))

	p.cluster.Status.Discovery = &v1alpha1.DiscoveryStatus{Asked: 100}
	p.cluster.Status.Machines.Pending++
	assert.False(t, isChecked(request), "after the progress of a sweep")
	assert.True(t, isChecked(t.Context()), "in another request")

	p.cluster.Status.Bootstrap = nil
	assert.True(t, isChecked(request), "after another change of the status")
	p.cluster.Spec.KubernetesVersion = "v1.35.3"
	assert.True(t, isChecked(request), "after the edit of another user")
	p.cluster.Spec.ConfigPatches = inline("machine: {env: {A: c}}")
	assert.True(t, isChecked(request), "after another user's edit of the same field")

	cancel()
	testkit.Eventually(t, "the ended request is forgotten", func() bool {
		_, remembered := plugin.accepted.Load(request)
		return !remembered
	})
}

// expect checks that an error is a 422 with the text, or nil if the text is empty.
func expect(t *testing.T, err error, refused string) {
	t.Helper()
	if refused == "" {
		assert.NoError(t, err)
		return
	}
	require.ErrorContains(t, err, refused)
	assert.True(t, apierrors.IsInvalid(err), err)
	assert.NotContains(t, err.Error(), "hunter2")
}

// expectMessage is like expect, and compares the whole message with the golden file.
func expectMessage(t *testing.T, err error, refused bool) {
	t.Helper()
	require.Equal(t, refused, err != nil, err)
	if refused {
		expect(t, err, "is invalid")
		golden.Record(t, err.Error())
	}
}

// Req: I-13
func TestNewSelectorNamesItsMachines(t *testing.T) {
	p := newConfigPlant(t)
	p.worker.Spec.NodeLabels = map[string]string{"line": "a"}
	patches := inline("machine: {env: {A: b}}")
	patches[0].MachineSelector = &metav1.LabelSelector{MatchLabels: p.worker.Spec.NodeLabels}
	require.NoError(t, p.patchCluster(t, patches))
	assert.Equal(t, admissiontest.Warnings{"spec.configPatches[0] selects 1 of 2 approved machines: [worker]"}, p.warnings)
}

// The same mistake is refused wherever it is written.
//
// Req: L-09, A-04, T-15
func TestResultIsCheckedOnEveryPath(t *testing.T) {
	for _, tc := range []struct {
		name    string
		patches []v1alpha1.ConfigPatch
		refused bool
	}{
		{"harmless patch", inline("machine: {sysctls: {a: b}}"), false},
		{"mistake that a later patch corrects", inline(subnets, "cluster: {network: {serviceSubnets: [10.96.0.0/12]}}"), false},
		{"second IP family", inline("cluster: {network: {serviceSubnets: [10.96.0.0/12, 'fd00::/112']}}"), false},
		{"patch from a Secret", fromSecret("own", "good"), false},
		{"JSON patch", inline(`[{"op": "remove", "path": "/machine"}]`), true},
		{"document of Talos 1.14", inline("{apiVersion: v1alpha1, kind: SysctlConfig}"), true},
		{"password", inline("machine: {registries: {config: {r: {auth: {password: hunter2}}}}}"), true},
		{"deletion of nothing", inline(broken), true},
		{"invalid patch in a Secret", fromSecret("own", "bad"), true},
		{"etcd on a worker", inline(etcd), true},
		{"install disk", inline("machine: {install: {disk: /dev/sdb}}"), true},
		{"foreign CA", inline("machine: {acceptedCAs: [{crt: YQ==}]}"), true},
		{"host name of another machine", inline(hostname), true},
		{"host name from a Secret", fromSecret("own", "hostname"), true},
		{"service subnets", inline(subnets), true},
		{"pod subnets", inline("cluster: {network: {podSubnets: [10.200.0.0/16]}}"), true},
		{"DNS domain", inline("cluster: {network: {dnsDomain: plant.local}}"), true},
		{"unsupported kubelet", inline("machine: {kubelet: {image: 'r.example/kubelet:v1.38.0'}}"), true},
		{"taints that a worker cannot set", inline("machine: {nodeTaints: {a: 'b:NoSchedule'}}"), true},
	} {
		for path, write := range map[string]func(*configPlant) error{
			"cluster": func(p *configPlant) error { return p.patchCluster(t, tc.patches) },
			"machine": func(p *configPlant) error { return p.patchMachine(t, p.worker, tc.patches) },
			"approval": func(p *configPlant) error {
				return p.approve(t, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = tc.patches })
			},
			"selector": func(p *configPlant) error {
				p.worker.Spec.NodeLabels = map[string]string{"line": "a"}
				return p.patchCluster(t, forLine(tc.patches))
			},
		} {
			t.Run(fmt.Sprintf("%s, %s", tc.name, path), func(t *testing.T) { expectMessage(t, write(newConfigPlant(t)), tc.refused) })
		}
	}
}

func forLine(patches []v1alpha1.ConfigPatch) []v1alpha1.ConfigPatch {
	var out []v1alpha1.ConfigPatch
	for _, patch := range patches {
		patch.MachineSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"line": "a"}}
		out = append(out, patch)
	}
	return out
}

// Req: L-09
func TestLabelThatSelectsBadPatchIsRefused(t *testing.T) {
	p := newConfigPlant(t)
	p.cluster.Spec.ConfigPatches = forLine(inline(etcd))
	labelled := p.worker.DeepCopy()
	labelled.Spec.NodeLabels = map[string]string{"line": "a"}
	expect(t, p.write(t, p.worker, labelled), "etcd config is only allowed")
}

// Req: L-09
func TestControlPlanePatchNeedsItsRole(t *testing.T) {
	p := newConfigPlant(t)
	p.worker.Spec.Approved = nil
	patches := inline(etcd)
	expect(t, p.patchCluster(t, patches), "give it role: controlplane")
	patches[0].Role = v1alpha1.RoleControlPlane
	expect(t, p.patchCluster(t, patches), "")
}

// Req: L-13
func TestWorkersMustPassTheReadinessCheck(t *testing.T) {
	const (
		noAnonymous = "{apiVersion: v1alpha1, kind: KubeAPIServerConfig, $patch: delete}"
		noCheck     = "{apiVersion: v1alpha1, kind: KubePrismConfig, readinessCheck: false}"
	)
	for role, refused := range map[v1alpha1.MachineRole]string{
		"": "", v1alpha1.RoleControlPlane: "role worker", v1alpha1.RoleWorker: "role controlplane",
	} {
		p := newConfigPlant(t)
		p.control.Spec.Approved = nil
		p.worker.Spec.Approved = nil
		p.cluster.Spec.VersionContract = "v1.15"
		patches := []v1alpha1.ConfigPatch{{Role: v1alpha1.RoleControlPlane, Inline: noAnonymous}, {Role: role, Inline: noCheck}}
		expect(t, p.patchCluster(t, patches), refused)
	}
}

// Req: L-09
func TestPendingMachineNeedsOnePossibleRole(t *testing.T) {
	p := newConfigPlant(t)
	expect(t, p.patchMachine(t, p.pending, inline(etcd)), "")
	expect(t, p.patchMachine(t, p.pending, inline("machine: {install: {disk: /dev/sda}}")), "spec.install")
	p.pending.Spec.Role = v1alpha1.RoleWorker
	expect(t, p.patchMachine(t, p.pending, inline(etcd)), "etcd config is only allowed")
}

// Req: L-09, T-13
func TestApprovalChecksLinksAndUniqueValues(t *testing.T) {
	link := func(mac, address string) *v1alpha1.MachineNetwork {
		return &v1alpha1.MachineNetwork{Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: mac, Addresses: []string{address}}}}
	}
	selector := "machine: {network: {interfaces: [{deviceSelector: {hardwareAddr: 'B4:45:06:AA:00:99'}, dhcp: true}]}}"
	for _, tc := range []struct {
		name             string
		network          *v1alpha1.MachineNetwork
		patches, cluster []v1alpha1.ConfigPatch
		trust            *v1alpha1.MachineTrust
		refused          string
	}{
		{name: "own link", network: link(ownMAC, "10.0.0.1/24")},
		{name: "foreign link", network: link(unknownMAC, "10.0.0.1/24"), refused: "spec.network.links[0].permanentMAC: Invalid value"},
		{name: "foreign link in a patch", patches: inline(selector), refused: "no link with the MAC address " + unknownMAC},
		{name: "foreign link of an adopted machine", patches: inline(selector), trust: &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}},
		{name: "link of another machine in the cluster's patch", cluster: inline(selector)},
		{name: "used address", network: link(ownMAC, "10.0.0.7/16"), refused: `spec.network.links[0].addresses[0]: Duplicate value`},
		{name: "used name of a Node", network: &v1alpha1.MachineNetwork{Hostname: "twin.b.example"},
			refused: `spec.network.hostname: Duplicate value: "twin": TalosMachine control has the same host name`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newConfigPlant(t)
			p.cluster.Spec.ConfigPatches = tc.cluster
			p.worker.Spec.Network = link(ownMAC, "10.0.0.7/24")
			expect(t, p.approve(t, func(spec *v1alpha1.TalosMachineSpec) {
				spec.Network = tc.network
				spec.ConfigPatches = tc.patches
				spec.Trust = tc.trust
			}), tc.refused)
		})
	}
}

// Req: L-05, L-09
func TestPatchMayDescribeTheRunningNetwork(t *testing.T) {
	p := newConfigPlant(t)
	p.control.Status.ClusterNetwork.ServiceSubnets = []string{"10.200.0.0/16"}
	p.control.Status.Drift = "0123"
	p.worker.Status.Drift = "4567"
	expect(t, p.patchCluster(t, inline(subnets)), "")
	expect(t, p.approve(t, func(*v1alpha1.TalosMachineSpec) {}), "serviceSubnets must stay 10.200.0.0/16")

	p = newConfigPlant(t)
	p.cluster.Status.Bootstrap = nil
	p.control.Status.Configuration = nil
	p.worker.Status.Configuration = nil
	expect(t, p.patchCluster(t, inline(subnets)), "")
}

// Req: L-09, T-18a, A-04
func TestVersionsMustFitWhatMachinesRun(t *testing.T) {
	for version, refused := range map[string]string{
		"v1.36.0": "", "v1.35.1": "", "v1.34.0": "cannot be downgraded", "v1.37.0": "runs Talos v1.13.9, which does not support it",
	} {
		p := newConfigPlant(t)
		// The machines never got this version, so it is no limit.
		p.cluster.Spec.KubernetesVersion = "v1.36.33"
		expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.KubernetesVersion = version }), refused)
	}

	p := newConfigPlant(t)
	expect(t, p.patchMachine(t, p.control, inline("cluster: {apiServer: {image: 'r.example/api:v1.34.0'}}")), "cannot be downgraded")
	p.control.Status.TalosVersion = "v1.14.0"
	p.worker.Status.TalosVersion = "v1.14.0"
	p.control.Status.KubernetesVersion = "v1.36.0"
	p.worker.Status.KubernetesVersion = "v1.36.0"
	expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.KubernetesVersion = "v1.37.0" }), "")
}

// Req: L-09, A-04
func TestNewClusterNeedsSupportedVersions(t *testing.T) {
	for _, tc := range []struct{ talos, image, kubernetes, refused string }{
		{"v1.13", "", "v1.36.2", ""},
		{"v1.6", "", "v1.29.0", ""},
		{"v1.13", "r.example/installer:v1.14.0", "v1.37.0", ""},
		{"v1.13", "", "v1.20.0", `spec.kubernetesVersion: Invalid value: "v1.20.0"`},
		{"v1.14", "", "v1.37.0", ""},
		{"v1.14", "r.example/installer:v1.13.9", "v1.36.2", "machines would install the older Talos v1.13.9"},
		{"v1.15", "", "v1.38.0", ""},
		{"v1.16", "", "v1.36.2", `spec.versionContract: Invalid value: "v1.16": versionContract "v1.16" is not supported. Use v1.15`},
	} {
		p := newConfigPlant(t)
		created := p.cluster.DeepCopy()
		created.Name = "new"
		created.Spec.VersionContract = tc.talos
		created.Spec.InstallImage = tc.image
		created.Spec.KubernetesVersion = tc.kubernetes
		expect(t, p.write(t, nil, created), tc.refused)
	}
}

// Req: L-09
func TestSecretsOfOtherClustersAreNotRead(t *testing.T) {
	for name, want := range map[string]string{"foreign": "needs the label", "absent": "does not exist"} {
		p := newConfigPlant(t)
		expect(t, p.patchCluster(t, fromSecret(name, "bad")), "")
		require.Len(t, p.warnings, 1)
		assert.Contains(t, p.warnings[0], want)
	}

	p := newConfigPlant(t)
	p.host.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, errors.New("down")
	})
	assert.True(t, apierrors.IsServiceUnavailable(p.patchCluster(t, fromSecret("own", "good"))))
}

// Req: L-09
func TestBrokenObjectsCanBeRepairedInSteps(t *testing.T) {
	p := newConfigPlant(t)
	p.cluster.Spec.ConfigPatches = fromSecret("own", "bad")
	p.worker.Spec.ConfigPatches = inline(broken)
	expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true }), "")
	assert.Empty(t, p.warnings)
	expect(t, p.patchMachine(t, p.worker, nil), "")
	expect(t, p.patchCluster(t, nil), "")
	assert.Len(t, p.warnings, 2)

	withdrawn := p.worker.DeepCopy()
	withdrawn.Spec.Approved = new(false)
	expect(t, p.write(t, p.worker, withdrawn), "")
}

// A deletion fails unless its value exists. Editors may write these objects, and a dry run leaves no trace.
//
// Req: L-09
func TestEditorCannotGuessValuesOfSecrets(t *testing.T) {
	for name, write := range map[string]func(*configPlant, []v1alpha1.ConfigPatch) error{
		"machine": func(p *configPlant, patches []v1alpha1.ConfigPatch) error {
			return p.patchMachine(t, p.pending, patches)
		},
		"cluster": func(p *configPlant, patches []v1alpha1.ConfigPatch) error {
			p.control.Spec.Approved = nil
			p.worker.Spec.Approved = nil
			return p.patchCluster(t, patches)
		},
	} {
		response := func(guess string) string {
			p := newConfigPlant(t)
			err := write(p, append(fromSecret("own", "file"), inline("machine: {files: [{content: "+guess+", $patch: delete}]}")...))
			// The Secret may make the patch valid.
			assert.NoError(t, err, name)
			return fmt.Sprint(err, p.warnings)
		}
		assert.Equal(t, response("wrong"), response("hunter2"), name)
	}
}
