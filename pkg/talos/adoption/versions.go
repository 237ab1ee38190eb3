package adoption

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// chooseVersions sets the versions and the installer image of the cluster.
func (p *planner) chooseVersions() error {
	var talosVersions, kubernetesVersions, installers []string
	for _, m := range p.members {
		summary := render.Summarize(m.running)
		talosVersions = append(talosVersions, m.TalosVersion)
		installers = append(installers, summary.InstallImage)
		if m.object.Spec.Role == v1alpha1.RoleControlPlane {
			kubernetesVersions = append(kubernetesVersions, summary.KubernetesVersion)
		}
	}
	spec := &p.cluster.Spec
	// Take the oldest version of the control planes, because with a newer one the server would begin an upgrade.
	spec.KubernetesVersion = oldest(kubernetesVersions)
	if spec.KubernetesVersion == "" {
		return refuse("Add the version to the image of the API server as a tag, such as :v1.36.2.", "the Kubernetes version is unknown")
	}
	talosVersion := oldest(talosVersions)
	if talosVersion == "" {
		return refuse("Wait until the machines have started.", "no machine reports its Talos version")
	}

	// Take the installer that most machines have, but update it if it is too old for their Kubernetes or their documents. That can happen,
	// because talosctl upgrade does not change the installer in the configuration.
	spec.InstallImage = mostCommon(installers)
	declared := spec.InstallImage != ""
	tag := render.ImageVersion(spec.InstallImage)
	needsNewer := slices.ContainsFunc(p.members, func(m *member) bool { return m.oldestTalos() > render.MinorOf(tag) })
	switch {
	// Most machines name no installer. Use the default one for their Talos version, at least while the contract is chosen below.
	case !declared:
		spec.InstallImage = render.DefaultInstaller(talosVersion)
	case tag == "": // The version of the image is unknown, so keep it.
	// The contract is not chosen yet. v1.0 is only a placeholder for it, because ValidateVersions checks the version of the image.
	case needsNewer || render.ValidateVersions("v1.0", spec.InstallImage, spec.KubernetesVersion) != nil:
		current, _ := render.UpgradeImage(spec.InstallImage, v1alpha1.BootMedium{}, talosVersion)
		spec.InstallImage = cmp.Or(current, render.DefaultInstaller(talosVersion))
	}
	err := p.chooseContract(version.MustParseSemantic(talosVersion))
	if !declared && render.ValidateVersions(spec.VersionContract, "", spec.KubernetesVersion) == nil {
		// Leave the installer open, so that new machines install the Talos that they have booted.
		spec.InstallImage = ""
	}
	return err
}

// chooseContract sets spec.versionContract: the Talos version whose format and defaults the generated configurations have. It chooses the
// one that needs the smallest patches, and among equals the newest one that all machines know.
func (p *planner) chooseContract(talosVersion *version.Version) error {
	var (
		best     string
		smallest int
		firstErr error
	)
	// Limit the loop, because a machine could report any version.
	const newestTried = 99
	for minor := int(min(talosVersion.Minor(), newestTried)); minor >= 0; minor-- {
		contract := fmt.Sprintf("v1.%d", minor)
		newFormat := (&config.VersionContract{Major: 1, Minor: minor}).MultidocKubernetesConfigSupported()
		// Skip contracts that the server cannot render, and those with another format than the running one. Talos 1.14 has changed the
		// format.
		if render.ValidateContract(contract) != nil || newFormat != p.members[0].hasNewFormat() {
			continue
		}
		p.cluster.Spec.VersionContract = contract
		// Measure only the first machine. It is a control plane, so it has all defaults that depend on the contract.
		size, err := p.patchSize(p.members[0])
		firstErr = cmp.Or(firstErr, err)
		isBetter := best == "" || size < smallest
		if err == nil && isBetter {
			best = contract
			smallest = size
		}
	}
	if best == "" {
		return cmp.Or(firstErr, refuse("Upgrade it with talosctl, or leave it out with --nodes.",
			"a machine runs Talos v%s, which is too old for the format of %s", talosVersion, p.members[0]))
	}
	p.cluster.Spec.VersionContract = best
	return nil
}

func (p *planner) patchSize(m *member) (int, error) {
	changes, err := p.changesOf(m)
	size := 0
	for _, c := range changes {
		size += len(c.text)
	}
	return size, err
}

// oldest returns the lowest of the texts that are versions, or "".
func oldest(texts []string) string {
	var lowest *version.Version
	for _, text := range texts {
		parsed, err := version.ParseSemantic(text)
		if err != nil {
			continue
		}
		if lowest == nil || parsed.LessThan(lowest) {
			lowest = parsed
		}
	}
	if lowest == nil {
		return ""
	}
	return "v" + lowest.String()
}

// mostCommon returns the first of the most frequent texts.
func mostCommon(texts []string) string {
	count := map[string]int{}
	for _, text := range texts {
		count[text]++
	}
	return slices.MaxFunc(texts, func(a, b string) int { return cmp.Compare(count[a], count[b]) })
}
