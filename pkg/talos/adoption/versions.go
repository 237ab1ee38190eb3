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

// chooseVersions derives three fields of the TalosCluster from the running machines: kubernetesVersion, installImage and versionContract.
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

	commonInstaller := mostCommon(installers)
	declared := commonInstaller != ""
	// Set an installer even if the machines name none, because chooseContract renders configurations, and rendering checks that the
	// installer's Talos supports the Kubernetes version.
	spec.InstallImage = p.suitableInstaller(commonInstaller, talosVersion)
	err := p.chooseContract(version.MustParseSemantic(talosVersion))
	const noInstaller = ""
	if !declared && render.ValidateVersions(spec.VersionContract, noInstaller, spec.KubernetesVersion) == nil {
		// The machines name no installer, and the cluster is valid without one. Remove the default again, so that new machines install
		// the Talos that they have booted.
		spec.InstallImage = noInstaller
	}
	return err
}

// suitableInstaller returns the installer image for the cluster. That is normally the configured one. But talosctl upgrade does not
// change the installer in a configuration, so a machine that runs Talos 1.13 may still name the installer of 1.9. If the configured
// installer is too old for the cluster's Kubernetes or for its settings, the result has the running talosVersion instead.
func (p *planner) suitableInstaller(configured, talosVersion string) string {
	if configured == "" {
		return render.DefaultInstaller(talosVersion)
	}
	tag := render.ImageVersion(configured)
	if tag == "" {
		return configured // Without a version, the image cannot be checked.
	}
	// Any valid contract will do, because ValidateVersions compares Kubernetes with the version of the image.
	const anyContract = "v1.0"
	hasNewerSettings := slices.ContainsFunc(p.members, func(m *member) bool { return m.requiredTalosMinor() > render.MinorOf(tag) })
	if !hasNewerSettings && render.ValidateVersions(anyContract, configured, p.cluster.Spec.KubernetesVersion) == nil {
		return configured
	}
	var unknownBuild v1alpha1.BootMedium
	upgraded, _ := render.UpgradeImage(configured, unknownBuild, talosVersion) // It is "" after an error.
	return cmp.Or(upgraded, render.DefaultInstaller(talosVersion))
}

// chooseContract sets spec.versionContract. It tries each minor version downwards from talosVersion, the oldest Talos of the machines, and
// chooses the contract that needs the smallest patches. Among equals, the newest contract wins.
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

// patchSize returns the total length of the patches that a machine needs with the contract that p.cluster has at the moment.
func (p *planner) patchSize(m *member) (int, error) {
	changes, err := p.changesOf(m)
	size := 0
	for _, c := range changes {
		size += len(c.text)
	}
	return size, err
}

// oldest returns the lowest of the strings that are versions, or "".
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

// mostCommon returns the first of the most frequent strings.
func mostCommon(texts []string) string {
	count := map[string]int{}
	for _, text := range texts {
		count[text]++
	}
	return slices.MaxFunc(texts, func(a, b string) int { return cmp.Compare(count[a], count[b]) })
}
