package clusterinit

import (
	"cmp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// previousTalos is the older of the two releases of Talos whose images this file knows. The newer one is gendata.VersionTag, the release of
// the Talos library that this binary is built with. The library has only the image tags of its own release, but a machine with an older
// Talos pulls other tags. So imageIn lists the tags of previousTalos by hand.
const previousTalos = "v1.13.9"

// InstalledTalos returns the version that a machine gets. booted is the version of its medium, or "" if unknown.
func (r Request) InstalledTalos(booted string) string {
	return cmp.Or(r.TalosVersion, render.ImageVersion(r.InstallImage), booted, gendata.VersionTag)
}

// contract returns the newest configuration format that both the booted and the installed Talos can read.
func (r Request) contract(booted string) *config.VersionContract {
	contract, _ := config.ParseContractFromVersion(gendata.VersionTag) // It cannot fail.
	for _, version := range []string{booted, r.InstalledTalos(booted)} {
		if parsed, err := config.ParseContractFromVersion(version); err == nil && contract.Greater(parsed) {
			contract = parsed
		}
	}
	return contract
}

// defaultKubernetes returns the newest Kubernetes that the Talos of a contract supports. The next two minor versions support it too.
func defaultKubernetes(contract *config.VersionContract) string {
	switch contract.Minor {
	case 12:
		return "v1.35.4"
	case 13:
		return "v1.36.3"
	default:
		return "v" + constants.DefaultKubernetesVersion
	}
}

// KnowsImages reports whether the images of etcd, CoreDNS, Flannel and pause are known for a version of Talos.
func KnowsImages(talosVersion string) bool {
	return talosVersion == gendata.VersionTag || talosVersion == previousTalos
}

const (
	defaultEtcdImage = constants.EtcdImage + ":" + constants.DefaultEtcdVersion
	// pauseImage is a default of containerd, so the Talos library does not have it.
	pauseImage = "registry.k8s.io/pause:3.10.2"
)

// imageIn translates a default image of the Talos library into the image that talosVersion runs. For example, pause:3.10.2 becomes
// pause:3.10.1 for Talos 1.13. Other images stay as they are. The result is only a guess unless KnowsImages is true for the version.
func imageIn(talosVersion, image string) string {
	if render.MinorOf(talosVersion) > render.MinorOf(previousTalos) {
		return image
	}
	const coreDNS = constants.CoreDNSImage + ":"
	const flannel = "ghcr.io/siderolabs/flannel:"
	previousImages := map[string]string{
		defaultEtcdImage: constants.EtcdImage + ":v3.6.12",
		coreDNS + constants.DefaultCoreDNSVersion: coreDNS + "v1.14.6",
		flannel + constants.FlannelVersion:        flannel + "0.28.8",
		pauseImage:                                "registry.k8s.io/pause:3.10.1",
	}
	return cmp.Or(previousImages[image], image)
}

// knownImages returns the images that a version of Talos runs. It leaves out etcd if its tag is not known for that version, because
// pulling a guessed tag from a mirror would fail.
func knownImages(talosVersion string, images []render.Image) []render.Image {
	if !KnowsImages(talosVersion) {
		images = slices.DeleteFunc(images, func(image render.Image) bool { return image.Name == defaultEtcdImage })
	}
	for i := range images {
		images[i].Name = imageIn(talosVersion, images[i].Name)
	}
	return images
}
