package talosnode

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

const (
	// EmptySchematic is the id of the Image Factory's schematic without any customisation.
	EmptySchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
	// NoSchematic is the schematic of a boot medium that is not from an Image Factory.
	NoSchematic = "none"

	publicFactory = "https://factory.talos.dev/"
	// ghcrInstaller has no tags since Talos 1.14.
	ghcrInstaller = "ghcr.io/siderolabs/installer"
)

var (
	installerVersion   = regexp.MustCompile(`:(v\d+\.\d+\.\d+(?:-[0-9A-Za-z.-]+)?)(?:@|$)`)
	installerSchematic = regexp.MustCompile(`installer(?:-secureboot)?/([0-9a-f]{64})[:@]`)
)

// Build describes the Talos on the boot medium, apart from its version.
type Build struct {
	// Schematic is the id of the Image Factory's schematic. The default is EmptySchematic since Talos 1.14, and NoSchematic before.
	Schematic string `json:"schematic,omitempty"`
	// Factory is the URL of the Image Factory, by default that of the public one.
	Factory string `json:"factory,omitempty"`
	// Extensions are the names of the system extensions. An installer with the same schematic has them too.
	Extensions []string `json:"extensions,omitempty"`
	// Platform is metal by default.
	Platform string `json:"platform,omitempty"`
	// SecureBoot means that the firmware starts only signed images: the medium, and those from an "installer-secureboot".
	SecureBoot bool `json:"secureBoot,omitempty"`
}

// release is a build of Talos.
type release struct {
	version  string
	contract *config.VersionContract
	// schematic is "" if the build is not from a factory.
	schematic, factory string
	extensions         []string
	signed             bool
}

func newRelease(version string) (release, error) {
	contract, err := config.ParseContractFromVersion(version)

	return release{version: version, contract: contract, factory: publicFactory}, err
}

// newMedium returns the release on a boot medium.
func newMedium(version string, build Build) (release, error) {
	medium, err := newRelease(version)
	if err != nil {
		return release{}, err
	}

	medium.factory = cmp.Or(build.Factory, publicFactory)
	medium.extensions = build.Extensions
	medium.signed = build.SecureBoot

	if build.Schematic == "" && medium.since(14) {
		medium.schematic = EmptySchematic
	} else if build.Schematic != NoSchematic {
		medium.schematic = build.Schematic
	}

	return medium, nil
}

// since reports whether the release is Talos 1.minor or later.
func (r release) since(minor int) bool { return r.contract.Minor >= minor }

// sincePatch reports whether the release is Talos 1.minor.patch or later.
func (r release) sincePatch(minor, patch int) bool {
	var major, ownMinor, ownPatch int

	_, _ = fmt.Sscanf(r.version, "v%d.%d.%d", &major, &ownMinor, &ownPatch) // Without a patch version, it counts as 0.

	return r.since(minor+1) || r.since(minor) && ownPatch >= patch
}

// predecessor returns the first release of the previous minor version.
func (r release) predecessor() release {
	r.contract = &config.VersionContract{Major: r.contract.Major, Minor: r.contract.Minor - 1}
	r.version = r.contract.String() + ".0"

	return r
}

// defaultInstaller returns the installer for a machine.install without an image.
func (r release) defaultInstaller() string {
	if r.since(14) {
		return "factory.talos.dev/metal-installer/" + EmptySchematic + ":" + r.version
	}

	return ghcrInstaller + ":" + r.version
}

// releaseOf returns the release that an installer image installs. If its tag is no version, that is the version of the boot medium.
func (n *Node) releaseOf(installer string) release {
	installed := release{version: n.medium.version, contract: n.medium.contract, factory: publicFactory}

	if match := installerVersion.FindStringSubmatch(installer); match != nil {
		if tagged, err := newRelease(match[1]); err == nil {
			installed = tagged
		}
	}

	if match := installerSchematic.FindStringSubmatch(installer); match != nil {
		installed.schematic = match[1]
	}

	installed.extensions = n.options.InstallerExtensions[repositoryOf(installer)]
	installed.signed = strings.Contains(installer, "installer-secureboot")

	if installed.schematic != "" && installed.schematic == n.medium.schematic {
		installed.extensions = n.medium.extensions
		installed.factory = n.medium.factory
	}

	return installed
}

// releaseResourcesLocked returns the resources that describe the running release.
func (n *Node) releaseResourcesLocked() []resource.Resource {
	talos := n.running

	security := runtime.NewSecurityStateSpec(runtime.NamespaceName)
	security.TypedSpec().SecureBoot = n.options.SecureBoot
	security.TypedSpec().BootedWithUKI = talos.signed

	if talos.signed {
		security.TypedSpec().PCRSigningKeyFingerprint = "5A:1C:9E:03"
	}

	platform := runtime.NewPlatformMetadataSpec(runtime.NamespaceName, runtime.PlatformMetadataID)
	platform.TypedSpec().Platform = n.options.Platform

	out := []resource.Resource{security, platform}

	if talos.since(10) {
		version := runtime.NewVersion()
		version.TypedSpec().Name = "Talos"
		version.TypedSpec().Version = talos.version
		out = append(out, version)
	}

	if talos.since(14) {
		boot := runtime.NewBootID()
		boot.TypedSpec().BootID = n.bootID
		out = append(out, boot)
	}

	for i, name := range talos.extensions {
		extension := runtime.NewExtensionStatus(runtime.NamespaceName, strconv.Itoa(i))
		extension.TypedSpec().Metadata.Name = name
		out = append(out, extension)
	}

	if talos.schematic == "" {
		return out
	}

	extension := runtime.NewExtensionStatus(runtime.NamespaceName, strconv.Itoa(len(talos.extensions)))
	extension.TypedSpec().Metadata.Name = constants.ImageFactorySchematicExtensionName
	extension.TypedSpec().Metadata.Version = talos.schematic
	extension.TypedSpec().Metadata.Author = "Image Factory (" + talos.factory + ")"
	out = append(out, extension)

	if talos.since(14) {
		schematic := runtime.NewImageFactorySchematic(runtime.NamespaceName, runtime.ImageFactorySchematicID)
		*schematic.TypedSpec() = runtime.ImageFactorySchematicSpec{
			SchematicID: talos.schematic, Flavor: "Image Factory", APIURL: talos.factory,
		}
		out = append(out, schematic)
	}

	return out
}

// TalosVersion returns the version that runs: that of the installation, or else that of the boot medium.
func (n *Node) TalosVersion() string { return n.release().version }

// Schematic returns the id of the schematic that runs, or "".
func (n *Node) Schematic() string { return n.release().schematic }

func (n *Node) release() release {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.running
}
