package talosnode

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Program is a program that Talos starts with flags from its configuration.
type Program string

// The programs.
const (
	ProgramEtcd              Program = "etcd"
	ProgramKubelet           Program = "kubelet"
	ProgramAPIServer         Program = "kube-apiserver"
	ProgramControllerManager Program = "kube-controller-manager"
	ProgramScheduler         Program = "kube-scheduler"
)

// knownFlags has the flags that the programs list with --help, in Kubernetes 1.37 and etcd 3.6.
//
//go:embed flags
var knownFlags embed.FS

// arguments are the extra arguments of a program in a configuration.
type arguments = map[string][]string

// flags returns the arguments as they are on a command line.
func flags(extra arguments) []string {
	var out []string

	for _, name := range slices.Sorted(maps.Keys(extra)) {
		for _, value := range extra[name] {
			out = append(out, "--"+name+"="+value)
		}
	}

	return out
}

func (p Program) path() string { return "/usr/local/bin/" + string(p) }

// crash is the end of a program at its start. The zero value means that the program runs.
type crash struct {
	exitCode int
	output   string
}

func (c crash) happens() bool { return c.exitCode != 0 }

// crashWith returns how the program ends if it does not know one of the arguments. It does not check values.
func (p Program) crashWith(extra arguments) crash {
	if len(extra) == 0 {
		return crash{}
	}

	// Each program has a file.
	text, _ := knownFlags.ReadFile("flags/" + string(p) + ".txt")
	known := strings.Fields(string(text))

	for _, name := range slices.Sorted(maps.Keys(extra)) {
		if !slices.Contains(known, name) {
			return p.unknownFlag(name)
		}
	}

	return crash{}
}

func (p Program) unknownFlag(name string) crash {
	switch p {
	case ProgramEtcd:
		// etcd prints its usage after the cause. It is so long that the state of the service does not show the cause.
		usage := "Usage:" + strings.Repeat("\n  etcd [command] [flags]", 23)

		return crash{exitCode: 2, output: "flag provided but not defined: -" + name + "\n" + usage}
	case ProgramKubelet:
		return crash{exitCode: 1, output: fmt.Sprintf(`"command failed" err="failed to parse kubelet flag: unknown flag: --%s"`, name)}
	default:
		return crash{exitCode: 1, output: "Error: unknown flag: --" + name}
	}
}

// reservedFlag returns an argument that Talos does not let users set, or "". Talos accepts such a configuration, but cannot use it.
func (r release) reservedFlag(p Program, extra arguments) string {
	var reserved []string

	switch p {
	case ProgramEtcd:
		reserved = []string{
			"auto-tls", "cert-file", "client-cert-auth", "data-dir", "experimental-compact-hash-check-enabled",
			"experimental-initial-corrupt-check", "experimental-watch-progress-notify-interval", "key-file", "listen-client-urls",
			"listen-peer-urls", "name", "peer-auto-tls", "peer-cert-file", "peer-client-cert-auth", "peer-key-file",
			"peer-trusted-ca-file", "trusted-ca-file",
		}
		if r.since(14) {
			// The experimental flags are no longer reserved.
			reserved = slices.DeleteFunc(reserved, func(name string) bool { return strings.HasPrefix(name, "experimental-") })
			reserved = append(reserved, "feature-gates", "listen-client-http-urls", "tls-min-version", "watch-progress-notify-interval")
		}
	case ProgramAPIServer:
		reserved = []string{
			"authorization-config", "client-ca-file", "encryption-provider-config", "etcd-cafile", "etcd-certfile", "etcd-keyfile",
			"etcd-servers", "kubelet-client-certificate", "kubelet-client-key", "proxy-client-cert-file", "proxy-client-key-file",
			"requestheader-client-ca-file", "service-account-key-file", "service-account-signing-key-file", "tls-cert-file",
			"tls-private-key-file",
		}
		if r.since(14) {
			reserved = append(reserved, "tls-min-version")
		}
	case ProgramControllerManager:
		reserved = []string{
			"authentication-kubeconfig", "authorization-kubeconfig", "cluster-signing-cert-file", "cluster-signing-key-file",
			"root-ca-file", "service-account-private-key-file",
		}
	case ProgramScheduler:
		reserved = []string{"authentication-kubeconfig", "authorization-kubeconfig", "config", "kubeconfig"}
	}

	for _, name := range reserved {
		if _, set := extra[name]; set {
			return name
		}
	}

	return ""
}

// processesLocked returns the extra arguments of the programs that run.
func (n *Node) processesLocked() map[Program]arguments {
	running := map[Program]arguments{}
	if n.stage != StageRunning {
		return running
	}

	if n.etcdStateLocked().runs() {
		running[ProgramEtcd] = n.system.etcd.settings.ExtraArgs()
	}

	if n.kubeletStateLocked().runs() {
		running[ProgramKubelet] = n.active.K8sKubeletConfig().ExtraArgs()
	}

	for _, pod := range n.system.plane.kubeletPods() {
		if pod.runsAt(n.system.now) {
			running[pod.program] = pod.arguments
		}
	}

	return running
}

// Flags returns the flags from the configuration that are in effect for a program, such as "--v=2". runs is false if it has no process.
func (n *Node) Flags(program Program) (inEffect []string, runs bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	extra, runs := n.processesLocked()[program]

	return flags(extra), runs
}

// Restarts returns how often a change has ended etcd, the kubelet or a static pod. Reboots do not count.
func (n *Node) Restarts(program Program) int {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.restarts[program]
}

// Processes lists only the programs. Their command lines have only the extra arguments of the configuration.
func (a *apidAPI) Processes(context.Context, *emptypb.Empty) (*machineapi.ProcessesResponse, error) {
	a.node.mu.Lock()
	defer a.node.mu.Unlock()

	running := a.node.processesLocked()
	list := &machineapi.Process{}

	for _, program := range slices.Sorted(maps.Keys(running)) {
		command := append([]string{program.path()}, flags(running[program])...)
		list.Processes = append(list.Processes, &machineapi.ProcessInfo{
			// Linux keeps 15 characters of a name.
			Command: fmt.Sprintf("%.15s", program), Executable: program.path(), Args: strings.Join(command, " "), State: "S",
		})
	}

	return &machineapi.ProcessesResponse{Messages: []*machineapi.Process{list}}, nil
}
