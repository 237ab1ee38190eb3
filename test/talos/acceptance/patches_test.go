//go:build extended

package acceptance

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/talos/machines"
)

// The reasons of the condition UpToDate with which a change can end, if no user acts.
const (
	applied        = "UpToDate"
	waitsForUnits  = "WaitingForUnits"
	waitsForQuorum = "QuorumLoss"
	waitsForReboot = "RebootRequired"
	waitsForApply  = "ManifestsNotApplied"
)

const (
	// thisComputer stands for its address in a patch.
	thisComputer = "THIS_COMPUTER"
	logPort      = "5170"
	// silence is the time after which a packet counts as lost.
	silence = 3 * time.Second
	// storageNamespace gets the permission to run privileged pods.
	storageNamespace = "rook-ceph"
)

// change is a patch for the only control plane of a cluster, while a Unit runs.
type change struct {
	name, patch string
	reason      string
	// inEffect asks Talos or Kubernetes, never fieldplane.
	inEffect func(*site, *testing.T) bool
}

// changes returns patches that are common in public setups of a version of Talos. Those that are applied at once stay on the machine.
func changes(version string) []change {
	if hasDocuments(version) {
		return slices.Concat(changesInAllFormats(contractOf(version)), changesInDocuments())
	}
	return slices.Concat(changesInAllFormats(contractOf(version)), changesInPreviousFormat())
}

func changesInAllFormats(release *config.VersionContract) []change {
	etcdReason := waitsForReboot
	if machines.ManagesEtcd(release) {
		etcdReason = waitsForQuorum
	}
	return []change{
		{
			name: "log collector", reason: applied,
			patch:    `machine: {logging: {destinations: [{endpoint: "udp://` + thisComputer + `:` + logPort + `", format: json_lines}]}}`,
			inEffect: (*site).sendsLogs,
		},
		{
			name: "Talos API name", reason: applied,
			patch:    `machine: {certSANs: [talos.example.com]}`,
			inEffect: func(s *site, t *testing.T) bool { return slices.Contains(s.namesOfTalosAPI(t), "talos.example.com") },
		},
		{
			name: "firewall", reason: waitsForReboot,
			patch: `{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: apis
portSelector: {protocol: tcp, ports: [6443, 50000]}
ingress: [{subnet: 0.0.0.0/0}]`,
			inEffect: func(s *site, t *testing.T) bool { return s.dropsPackets(constants.TrustdPort) },
		},
		{
			name: "etcd flag", reason: etcdReason,
			patch:    machines.EtcdFlag(release, "snapshot-count", "9000"),
			inEffect: talosShows("processes", "--snapshot-count=9000"),
		},
		{
			name: "file in /var", reason: waitsForReboot,
			patch:    `machine: {files: [{op: create, path: /var/line.conf, permissions: 0o644, content: mixing}]}`,
			inEffect: talosShows("list /var", "line.conf"),
		},
	}
}

func changesInPreviousFormat() []change {
	return []change{
		{
			name: "sysctl", reason: applied,
			patch:    `machine: {sysctls: {net.core.somaxconn: "65535"}}`,
			inEffect: talosShows("read /proc/sys/net/core/somaxconn", "65535"),
		},
		{
			name: "kubelet mount", reason: applied,
			patch: `machine: {kubelet: {extraMounts: [
  {type: bind, source: /var/lib/longhorn, destination: /var/lib/longhorn, options: [bind, rshared, rw]}]}}`,
			inEffect: func(s *site, t *testing.T) bool { return strings.Contains(s.mountsOfKubelet(t), " /var/lib/longhorn ") },
		},
		{
			name: "scheduler flag", reason: waitsForUnits,
			patch:    `cluster: {scheduler: {extraArgs: {kube-api-burst: "120"}}}`,
			inEffect: talosShows("processes", "--kube-api-burst=120"),
		},
	}
}

func changesInDocuments() []change {
	return []change{
		{
			name: "sysctl", reason: applied,
			patch:    machines.Document("SysctlConfig", `params: {net.core.somaxconn: "65535"}`),
			inEffect: talosShows("read /proc/sys/net/core/somaxconn", "65535"),
		},
		{
			name: "file in /etc", reason: applied,
			patch:    machines.Document("EtcFileConfig", `name: nfsmount.conf`, `mode: 0o644`, `contents: nconnect=8`),
			inEffect: talosShows("read /etc/nfsmount.conf", "nconnect=8"),
		},
		{
			name: "Node label", reason: applied,
			patch:    machines.Document("KubeNodeConfig", `labels: {line: mixing}`),
			inEffect: kubectlShows("get nodes -o name -l line=mixing", "node/"),
		},
		{
			name: "kubelet setting", reason: applied,
			patch:    machines.Document("KubeletConfig", `config: {containerLogMaxFiles: 7}`),
			inEffect: talosShows("read /etc/kubernetes/kubelet.yaml", "containerLogMaxFiles: 7"),
		},
		{
			name: "Talos API for pods", reason: applied,
			patch: machines.Document("KubeTalosAPIAccessConfig",
				`allowedRoles: ["os:reader"]`, `allowedKubernetesNamespaces: [kube-system]`),
			inEffect: kubectlShows("-n default get services -o name", "service/talos\n"),
		},
		{
			name: "kube-proxy metrics", reason: waitsForApply,
			patch:    machines.Document("KubeProxyConfig", `config: {metricsBindAddress: "0.0.0.0:10249"}`),
			inEffect: func(s *site, t *testing.T) bool { return s.connect(10249) == nil },
		},
		{
			name: "Pod Security exemption", reason: waitsForUnits,
			patch: machines.Document("KubeAdmissionControlConfig",
				"name: PodSecurity", "configuration: {exemptions: {namespaces: ["+storageNamespace+"]}}"),
			inEffect: (*site).admitsPrivilegedPod,
		},
		{
			name: "containerd setting", reason: waitsForReboot,
			patch: machines.Document("CRICustomizationConfig",
				"name: layers", "content: |", `  [plugins."io.containerd.cri.v1.images"]`, "  discard_unpacked_layers = false"),
			inEffect: talosShows("read /etc/cri/conf.d/cri.toml", "discard_unpacked_layers = false"),
		},
		{
			name: "scheduler flag", reason: waitsForUnits,
			patch:    machines.Document("KubeSchedulerConfig", `extraArgs: {kube-api-burst: "120"}`),
			inEffect: talosShows("processes", "--kube-api-burst=120"),
		},
		{
			name: "kubelet certificates", reason: applied,
			patch:    machines.Document("KubeletConfig", `extraArgs: {rotate-server-certificates: "true"}`),
			inEffect: talosShows("processes", "--rotate-server-certificates=true"),
		},
	}
}

// kubectlShows returns a check whether the output of a command of kubectl has a text.
func kubectlShows(command, text string) func(*site, *testing.T) bool {
	return func(s *site, t *testing.T) bool { return strings.Contains(s.retry(t, "kubectl "+command), text) }
}

// talosShows returns a check whether the output of a command of talosctl has a text.
func talosShows(command, text string) func(*site, *testing.T) bool {
	return func(s *site, t *testing.T) bool {
		return strings.Contains(s.retry(t, talosctlOn(s.named[0])+command), text)
	}
}

func (s *site) sendsLogs(t *testing.T) bool {
	collector, err := net.ListenPacket("udp", net.JoinHostPort(s.local.String(), logPort))
	require.NoError(t, err)
	defer collector.Close()
	// Talos logs each call.
	s.retry(t, talosctlOn(s.named[0])+"version")
	require.NoError(t, collector.SetDeadline(time.Now().Add(silence)))
	_, _, err = collector.ReadFrom(make([]byte, 1))
	return err == nil
}

func (s *site) namesOfTalosAPI(t *testing.T) []string {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialLimit}, Config: &tls.Config{InsecureSkipVerify: true}}
	connection, err := dialer.DialContext(t.Context(), "tcp", netip.AddrPortFrom(s.named[0].Address, constants.ApidPort).String())
	require.NoError(t, err)
	defer connection.Close()
	return connection.(*tls.Conn).ConnectionState().PeerCertificates[0].DNSNames
}

// kubeletProcess matches a row of talosctl processes. Its group is the process id.
var kubeletProcess = regexp.MustCompile(`(?m)^\S+ +(\d+) .*/kubelet --`)

func (s *site) mountsOfKubelet(t *testing.T) string {
	talosctl := talosctlOn(s.named[0])
	row := kubeletProcess.FindStringSubmatch(s.retry(t, talosctl+"processes"))
	require.NotNil(t, row, "no kubelet runs")
	return s.retry(t, talosctl+"read /proc/"+row[1]+"/mounts")
}

func (s *site) admitsPrivilegedPod(t *testing.T) bool {
	_, err := s.try(t, "kubectl -n "+storageNamespace+" run disks --image=disks --privileged --dry-run=server")
	if err != nil {
		require.ErrorContains(t, err, "violates PodSecurity")
	}
	return err == nil
}

func (s *site) connect(port uint16) error {
	connection, err := net.DialTimeout("tcp", netip.AddrPortFrom(s.named[0].Address, port).String(), silence)
	if err == nil {
		connection.Close()
	}
	return err
}

func (s *site) dropsPackets(port uint16) bool {
	timeout, ok := errors.AsType[net.Error](s.connect(port))
	return ok && timeout.Timeout()
}
