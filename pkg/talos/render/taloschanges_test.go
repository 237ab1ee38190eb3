package render

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-13
func TestTalosChangesConcernOnlyTheirUsers(t *testing.T) {
	const (
		ownTime    = "{apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: {servers: [192.0.2.123]}}"
		ownMetrics = "cluster: {etcd: {extraArgs: {listen-metrics-urls: 'http://0.0.0.0:2381'}}}"
		value      = "value-of-the-user"
	)
	with := func(patch string) []string { return []string{ownTime, ownMetrics, patch} }
	etcdFlag := func(name string) string { return "cluster: {etcd: {extraArgs: {" + name + ": " + value + "}}}" }
	apiServerFlag := func(name string) string { return "cluster: {apiServer: {extraArgs: {" + name + ": " + value + "}}}" }
	firewall := func(ports string) string {
		return "{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: etcd, portSelector: {protocol: tcp, ports: [" + ports + "]}, " +
			"ingress: [{subnet: 192.0.2.0/24}]}"
	}
	bundle := newBundle(t)
	for _, tc := range []struct {
		patches []string
		want    string
		fatal   bool
	}{
		{[]string{ownTime, ownMetrics}, "", false},
		{[]string{ownMetrics}, "NTS", false},
		{[]string{ownMetrics, "machine: {time: {bootTimeout: 2m}}"}, "NTS", false},
		{[]string{ownMetrics, "machine: {time: {servers: [192.0.2.123]}}"}, "", false},
		{[]string{ownMetrics, "machine: {time: {disabled: true}}"}, "", false},
		{[]string{ownTime}, "/metrics", false},
		{with(firewall("2379-2380")), "firewall", false},
		{with(firewall("2379-2383")), "", false},
		{with("machine: {install: {image: 'ghcr.io/siderolabs/installer:v1.13.9'}}"), "factory.talos.dev", false},
		{with("machine: {install: {image: 'r.example:5000/siderolabs/installer:v1.13.9'}}"), "factory.talos.dev", false},
		{with("machine: {registries: {mirrors: {registry.k8s.io: {endpoints: ['https://r.example']}}}}"), "k8s-bundle", false},
		{with("{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: '*', endpoints: [{url: 'https://r.example'}]}"), "mirror", false},
		{with("machine: {features: {imageCache: {localEnabled: true}}}"), "k8s-bundle", false},
		{with(apiServerFlag("tls-cipher-suites")), "TLS 1.3", false},
		{with(apiServerFlag("tls-min-version")), "kube-apiserver", true},
		{with(etcdFlag("cipher-suites")), "does not start etcd", true},
		{with(etcdFlag("watch-progress-notify-interval")), "does not start etcd", true},
		{with(etcdFlag("experimental-max-learners")), "experimental", true},
		{append(with(etcdFlag("experimental-max-learners")), "cluster: {etcd: {image: 'r.example/etcd:v3.6.4'}}"), "", false},
		{with("cluster: {etcd: {image: 'r.example/etcd:v3.5.21'}}"), "etcd 3.6", true},
		{with("{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: multipathd, environment: [A=b]}"), "multipath.conf", false},
	} {
		in := withContract(newInput(bundle, nil), "v1.13")
		in.Machine.Spec.Role = v1alpha1.RoleControlPlane
		for _, patch := range tc.patches {
			in.Machine.Spec.ConfigPatches = append(in.Machine.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
		}
		config, err := Render(in)
		require.NoError(t, err, tc.patches)
		summary := Summarize(config)
		for _, versions := range [][2]string{{"v1.14.0", "v1.14.1"}, {"v1.12.4", "v1.13.9"}, {"", "v1.14.1"}} {
			assert.Empty(t, summary.ChangesOfTalos(versions[0], versions[1]), versions)
		}
		changes := summary.ChangesOfTalos("v1.13.9", "v1.14.1")
		if tc.want == "" {
			assert.Empty(t, changes, tc.patches)
			continue
		}
		require.Len(t, changes, 1, tc.patches)
		assert.Contains(t, changes[0].Text, tc.want)
		assert.NotContains(t, changes[0].Text, value)
		assert.Equal(t, tc.fatal, changes[0].Fatal, tc.patches)
	}
}

// onVersion returns a control plane that runs a version of Talos, with patches.
func onVersion(in Input, talos string, patches ...string) Input {
	in.Machine = in.Machine.DeepCopy()
	in.Machine.Spec.Role = v1alpha1.RoleControlPlane
	in.Machine.Status.TalosVersion = talos
	in.Machine.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now())}
	for _, patch := range patches {
		in.Machine.Spec.ConfigPatches = append(in.Machine.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
	}
	return in
}

// Req: L-13
func TestUpgradeTo115NamesOnlyWhatIsUsed(t *testing.T) {
	kind := func(name, fields string) string { return "{apiVersion: v1alpha1, kind: " + name + ", " + fields + "}" }
	containerd := func(text string) string { return kind("CRICustomizationConfig", `name: own, content: "`+text+`"`) }
	extension := func(name string, paths ...string) string {
		return kind("ExtensionServiceConfig", "name: "+name+", configFiles: [{content: a, mountPath: "+
			strings.Join(paths, "}, {content: a, mountPath: ")+"}]")
	}
	ipvs := kind("KubeProxyConfig", "mode: ipvs")
	in := withContract(newInput(newBundle(t), nil), "v1.14")
	for _, tc := range []struct{ patch, warning, blocker string }{
		{patch: "machine: {}"},
		{patch: ipvs, warning: "IPVS"},
		{patch: kind("KubeProxyConfig", "extraArgs: {proxy-mode: ipvs}"), warning: "IPVS"},
		{patch: kind("KubeProxyConfig", "config: {mode: ipvs}"), warning: "IPVS"},
		{patch: kind("SysctlConfig", "params: {net.ipv4.vs.conntrack: '1'}"), warning: "IPVS"},
		{patch: kind("KubeProxyConfig", "mode: ipvs, enabled: false")},
		{patch: ipvs + "\n---\n" + kind("KernelModuleConfig", "name: ip_vs")},
		{patch: containerd(`[metrics]\n address = ':1'`), warning: "containerd"},
		{patch: containerd(`[ 'grpc' ] # own\n uid = 1`), warning: "containerd"},
		{patch: containerd(`ttrpc.gid = 1`), warning: "containerd"},
		{patch: containerd(`debug = { level = 'info', address = '/a' }`), warning: "containerd"},
		{patch: containerd(`[debug]\n level = 'info'\n uid = 1`), warning: "containerd"},
		{patch: containerd(`[debug]\n level = 'info'\n # uid = 1`)},
		{patch: containerd(`[plugins.'io.containerd.server.v1.metrics']\n address = ':1'`)},
		{
			patch:   `machine: {files: [{op: create, path: /etc/cri/conf.d/20-customization.part, content: "[metrics]\naddress = ':1'"}]}`,
			warning: "containerd",
		},
		{patch: kind("ContainerConfig", "name: own, image: 'r.example/own:v1'"), warning: "runAs"},
		{
			patch:   kind("UserVolumeConfig", "name: own, volumeType: disk, provisioning: {diskSelector: {match: '!system_disk'}}"),
			warning: "formats",
		},
		{patch: kind("UserVolumeConfig", "name: own, provisioning: {diskSelector: {match: '!system_disk'}, maxSize: 1GiB}")},
		{patch: extension("nut", "/etc/a", "/etc/a-b")},
		{patch: extension("nut", "/etc/../s3cr3t"), blocker: "mountPath"},
		{patch: extension("nut", "s3cr3t"), blocker: "mountPath"},
		{patch: extension("nut", "/s3cr3t/"), blocker: "mountPath"},
		{patch: extension("nut", "/s3cr3t", "/s3cr3t/a"), blocker: "mountPath"},
		{patch: extension("Nut.s3cr3t", "/a"), blocker: "name of an ExtensionServiceConfig"},
		{patch: kind("KubeAPIServerConfig", "extraArgs: {authentication-token-webhook-version: s3cr3t}"), blocker: "WebhookConfig"},
		{patch: kind("KubeAuthorizerConfig", "name: S3cr3t, type: RBAC"), blocker: "DNS name"},
		{
			patch:   kind("KubeAuthorizerConfig", "name: own, type: Webhook, webhook: {connectionInfo: {type: KubeConfigFile}}"),
			blocker: "field kubeconfig",
		},
	} {
		config, err := Render(onVersion(in, "v1.14.1", tc.patch))
		require.NoError(t, err, tc.patch)
		summary := Summarize(config)
		assert.Empty(t, summary.ChangesOfTalos("v1.14.1", "v1.14.9"), tc.patch)
		assert.Empty(t, summary.ChangesOfTalos("v1.15.0", "v1.15.1"), tc.patch)
		assert.NoError(t, CheckBoots(config, "v1.14.1", "v1.14.9"), tc.patch)

		changes := summary.ChangesOfTalos("v1.14.1", "v1.15.0")
		if tc.warning == "" {
			assert.Empty(t, changes, tc.patch)
		} else if assert.Len(t, changes, 1, tc.patch) {
			assert.Contains(t, changes[0].Text, tc.warning)
			assert.False(t, changes[0].Fatal, tc.patch)
		}
		err = CheckBoots(config, "v1.14.1", "v1.15.0")
		if tc.blocker == "" {
			assert.NoError(t, err, tc.patch)
		} else if assert.ErrorContains(t, err, tc.blocker, tc.patch) {
			assert.NotContains(t, strings.ToLower(err.Error()), "s3cr3t")
		}
	}
}

// Req: L-13
func TestMirrorNeedsEtcdOfPatchRelease(t *testing.T) {
	const mirror = "machine: {registries: {mirrors: {registry.k8s.io: {endpoints: ['https://r.example']}}}}"
	in := newInput(newBundle(t), nil)
	for _, tc := range []struct {
		from, to, patch string
		warnings        int
	}{
		{"v1.14.1", "v1.14.2", "machine: {}", 0},
		{"v1.14.2", "v1.14.3", "machine: {}", 1},
		{"v1.14.1", "v1.15.0", "machine: {}", 1},
		{"v1.14.9", "v1.15.0", "machine: {}", 0},
		{"v1.14.1", "v1.15.0", "cluster: {etcd: {image: 'r.example/etcd:v3.7.1'}}", 0},
	} {
		config, err := Render(onVersion(in, tc.from, mirror, tc.patch))
		require.NoError(t, err)
		assert.Len(t, Summarize(config).ChangesOfTalos(tc.from, tc.to), tc.warnings, tc)
	}
}

// Req: L-13
func TestStorageFilesNeedTalos1148(t *testing.T) {
	in := withContract(newInput(newBundle(t), nil), "v1.14")
	file := func(name string) string {
		return "{apiVersion: v1alpha1, kind: EtcFileConfig, name: " + name + ", contents: a}"
	}
	for _, name := range []string{"iscsi/iscsid.conf", "nvme/discovery.conf"} {
		for talos, accepted := range map[string]bool{"v1.14.7": false, "v1.14.8": true, "v1.14.10": true, "v1.15.0": true} {
			running := onVersion(in, talos, file(name))
			_, err := Render(running)
			assert.Equal(t, accepted, err == nil, "%s on %s: %v", name, talos, err)

			// The Talos on the medium validates the first configuration, whichever version it installs.
			booted := onVersion(in, "", file(name))
			booted.Cluster = booted.Cluster.DeepCopy()
			booted.Cluster.Spec.InstallImage = "r.example/installer:v1.15.0"
			booted.Machine.Status.Configuration = nil
			_, err = Render(booted.WithMedium(&v1alpha1.BootMedium{TalosVersion: talos}))
			assert.Equal(t, accepted, err == nil, "%s from a medium with %s: %v", name, talos, err)
		}

		config, err := Render(onVersion(in, "", file(name)))
		require.NoError(t, err, "a cluster without machines has no version")
		assert.Empty(t, Summarize(config).ChangesOfTalos("v1.14.9", "v1.14.8"))
		downgrade := Summarize(config).ChangesOfTalos("v1.14.9", "v1.14.7")
		require.Len(t, downgrade, 1)
		assert.True(t, downgrade[0].Fatal)
	}
	_, err := Render(onVersion(in, "v1.15.0", file("iscsi/initiatorname.iscsi")))
	assert.ErrorContains(t, err, "managed by Talos")
}
