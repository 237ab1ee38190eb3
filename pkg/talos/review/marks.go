package review

import (
	"regexp"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// markRules match the paths of a rendered configuration. The first rule that matches decides.
var markRules = []struct {
	mark v1alpha1.ReviewMark
	path *regexp.Regexp
}{
	{v1alpha1.MarkManifest, regexp.MustCompile(
		`^cluster\.(inlineManifests|extraManifests|extraManifestHeaders|network\.cni\.urls|externalCloudProvider\.manifests)\b`)},
	{v1alpha1.MarkPod, regexp.MustCompile(
		`^machine\.(pods\b|kubelet\.extraConfig\.staticPod|kubelet\.extraArgs\.(pod[-_]manifest[-_]path|manifest[-_]url))`)},
	{v1alpha1.MarkFile, regexp.MustCompile(`^machine\.(files|udev\.rules|seccompProfiles)\b|^ExtensionServiceConfig/.*\.configFiles\b`)},
	{v1alpha1.MarkImage, regexp.MustCompile(
		`(?i:image)$|^machine\.registries\.mirrors\b|^(RegistryMirror|ImageVerification)Config\b`)},
}

// markOf returns the mark of a path without indexes, or "".
func markOf(path string) v1alpha1.ReviewMark {
	for _, rule := range markRules {
		if rule.path.MatchString(path) {
			return rule.mark
		}
	}
	return ""
}
