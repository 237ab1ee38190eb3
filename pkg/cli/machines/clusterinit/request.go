package clusterinit

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Request has the values of the flags.
type Request struct {
	Name, Namespace string
	// Address is the address of the machine in maintenance mode.
	Address netip.Addr
	Install *v1alpha1.MachineInstall
	// Fingerprint is the one from the machine's console, or "" if the user accepts any.
	Fingerprint        string
	AcceptWeakIdentity bool
	Reinstall          bool

	Hostname string
	// StaticAddress is not valid if the machine keeps DHCP. Link is the name or the MAC address of the link that gets it.
	StaticAddress            netip.Prefix
	Link, Gateway            string
	Nameservers, TimeServers []string
	Endpoint                 string

	// Empty versions and an empty image follow the boot medium.
	TalosVersion, KubernetesVersion, InstallImage string
	// Registry has fieldplane's images. Mirror has the images of Talos and Kubernetes, and may be empty.
	Registry, Mirror string
	// Patches are for all machines, ControlPlanePatches for all control planes, and MachinePatches for this machine. They have the
	// bytes of the files, whose hashes must stay the same in later runs.
	Patches, ControlPlanePatches, MachinePatches [][]byte
	// patchPaths has the paths of those files, by their text in UTF-8.
	patchPaths map[string]string
}

// finalAddress returns the address of the machine after its configuration.
func (r Request) finalAddress() netip.Addr {
	if r.StaticAddress.IsValid() {
		return r.StaticAddress.Addr()
	}
	return r.Address
}

func (r Request) endpoint() string {
	return cmp.Or(r.Endpoint, "https://"+netip.AddrPortFrom(r.finalAddress(), 6443).String())
}

// fixedFlags returns the flags that must not change after the configuration was sent. It contains no secrets.
func (r Request) fixedFlags() map[string]string {
	flags := map[string]string{
		"CLUSTER":               r.Name,
		"--namespace":           r.Namespace,
		"--hostname":            r.Hostname,
		"--link":                r.Link,
		"--gateway":             r.Gateway,
		"--nameserver":          strings.Join(r.Nameservers, ","),
		"--time-server":         strings.Join(r.TimeServers, ","),
		"--endpoint":            r.Endpoint,
		"--talos-version":       r.TalosVersion,
		"--kubernetes-version":  r.KubernetesVersion,
		"--install-image":       r.InstallImage,
		"--mirror":              r.Mirror,
		"--patch":               describeFiles(r.Patches),
		"--control-plane-patch": describeFiles(r.ControlPlanePatches),
		"--machine-patch":       describeFiles(r.MachinePatches),
	}
	// With a static address, --address may change between runs, because DHCP assigns the address in maintenance mode.
	if r.StaticAddress.IsValid() {
		flags["--static-address"] = r.StaticAddress.String()
	} else {
		flags["--address"] = r.Address.String()
	}
	if r.Install != nil {
		flags["--install-disk"] = r.Install.Disk
		if selector := r.Install.DiskSelector; selector != nil {
			flags["--install-disk-selector"] = fmt.Sprintf("%+v", *selector)
		}
	}
	maps.DeleteFunc(flags, func(_, value string) bool { return value == "" })
	return flags
}

// describeFiles identifies the content of files by a hash. The hash is short on purpose, so that it cannot confirm a guess of a
// password in a file.
func describeFiles(files [][]byte) string {
	hashes := xslices.Map(files, func(file []byte) string { return "file with hash " + render.HashOf(file)[:4] })
	return strings.Join(hashes, ", ")
}

// checkFlags returns an error if a flag differs from those of the configuration that was sent.
func (r Request) checkFlags(sent map[string]string) error {
	now := r.fixedFlags()
	all := maps.Clone(now)
	maps.Copy(all, sent)
	var changes []string
	for _, flag := range slices.Sorted(maps.Keys(all)) {
		if now[flag] != sent[flag] {
			changes = append(changes, fmt.Sprintf("%s was %s", flag, cmp.Or(sent[flag], "not set")))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return frontend.NewError("the configuration was sent with other flags: "+frontend.Clean(strings.Join(changes, "; ")),
		"Use the same flags, and change the objects afterwards. If the installation failed, add --reinstall. "+
			"For another cluster, use another --dir.")
}
