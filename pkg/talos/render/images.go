package render

import (
	"cmp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/util/version"
)

// A configuration names no images for etcd, CoreDNS, Flannel and pause: each release of Talos chooses its own. Talos's library, and so a
// Summary, has only those of its own release.

const (
	// PauseImage is a default of containerd, so Talos's library does not have it.
	PauseImage = pauseRepository + ":3.10.2"

	pauseRepository   = "registry.k8s.io/pause"
	flannelRepository = "ghcr.io/siderolabs/flannel"
	defaultEtcdImage  = constants.EtcdImage + ":" + constants.DefaultEtcdVersion
)

// imageTags has the tags of a minor version of Talos, from the previous entry up to the patch version last.
type imageTags struct {
	minor, last                   uint
	etcd, coreDNS, flannel, pause string
}

func releaseImages() []imageTags {
	return []imageTags{
		{12, 4, "v3.6.7", "v1.13.2", "v0.27.4", "3.10"},
		{12, 6, "v3.6.8", "v1.13.2", "v0.27.4", "3.10"},
		{12, 7, "v3.6.9", "v1.13.2", "v0.27.4", "3.10"},
		{12, 8, "v3.6.11", "v1.14.3", "v0.27.4", "3.10.1"},
		{12, 11, "v3.6.11", "v1.14.2", "v0.27.4", "3.10.1"},
		{12, 12, "v3.6.14", "v1.14.2", "0.28.9", "3.10.1"},
		{13, 0, "v3.6.9", "v1.14.2", "v0.28.4", "3.10.1"},
		{13, 3, "v3.6.11", "v1.14.2", "v0.28.4", "3.10.1"},
		{13, 6, "v3.6.12", "v1.14.2", "v0.28.5", "3.10.1"},
		{13, 7, "v3.6.12", "v1.14.4", "0.28.7", "3.10.1"},
		{13, 9, "v3.6.12", "v1.14.6", "0.28.8", "3.10.1"},
		{13, 14, "v3.6.14", "v1.14.7", "0.28.8", "3.10.1"},
		{14, 2, "3.7.1", "v1.14.7", "0.28.9", "3.10.2"},
		{14, 4, "v3.7.2", "v1.14.7", "0.28.9", "3.10.2"},
		{14, 5, "v3.7.3", "v1.14.7", "0.28.9", "3.10.2"},
		{14, 6, "v3.7.3", "v1.14.7", "v0.28.10", "3.10.2"},
		{14, 8, "v3.7.4", "v1.14.7", "v0.28.11", "3.10.2"},
		{14, 9, "v3.7.5", "v1.14.7", "v0.28.11", "3.10.2"},
		{15, 0, "v3.7.5", "v1.15.0", "v0.29.0", "3.10.2"},
	}
}

// tagsOf returns the tags of a version of Talos. If they are not known, it returns those of the nearest earlier release, or of the first.
func tagsOf(talosVersion string) (tags imageTags, known bool) {
	releases := releaseImages()
	talos, err := version.ParseSemantic(talosVersion)
	if err != nil {
		return releases[len(releases)-1], false
	}
	tags = releases[0]
	for _, release := range releases {
		if release.minor == talos.Minor() && release.last >= talos.Patch() {
			return release, talos.PreRelease() == ""
		}
		if release.minor <= talos.Minor() {
			tags = release
		}
	}
	return tags, false
}

// KnowsImages reports whether the images of etcd, CoreDNS, Flannel and pause are known for a version of Talos.
func KnowsImages(talosVersion string) bool {
	_, known := tagsOf(talosVersion)
	return known
}

// ImageIn translates a default image of Talos's library into the image that a version of Talos runs. Other images stay as they are. The
// result is only a guess unless KnowsImages is true for the version.
func ImageIn(talosVersion, image string) string {
	tags, _ := tagsOf(talosVersion)
	return cmp.Or(map[string]string{
		defaultEtcdImage: constants.EtcdImage + ":" + tags.etcd,
		constants.CoreDNSImage + ":" + constants.DefaultCoreDNSVersion: constants.CoreDNSImage + ":" + tags.coreDNS,
		flannelRepository + ":" + constants.FlannelVersion:             flannelRepository + ":" + tags.flannel,
		PauseImage: pauseRepository + ":" + tags.pause,
	}[image], image)
}

// ImagesToPull translates the images of a Summary for a version of Talos. It leaves out etcd if its tag is not known for that version,
// because pulling a guessed tag from a mirror would fail.
func ImagesToPull(talosVersion string, images []Image) []Image {
	images = slices.DeleteFunc(slices.Clone(images), func(image Image) bool {
		return image.Name == defaultEtcdImage && !KnowsImages(talosVersion)
	})
	for i := range images {
		images[i].Name = ImageIn(talosVersion, images[i].Name)
	}
	return images
}
