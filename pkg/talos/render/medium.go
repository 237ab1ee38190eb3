package render

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// By default a machine installs the same build as its boot medium: the same version, platform, Secure Boot state and schematic. This file
// finds the installer image with that build in Talos's public image factory.

const (
	publicFactory    = "factory.talos.dev"
	publicFactoryURL = "https://" + publicFactory
)

// A machine in maintenance mode can report any text. Only values that match these patterns become part of an image name.
var (
	releaseVersion = regexp.MustCompile(`^v\d{1,3}\.\d{1,3}\.\d{1,3}(-(alpha|beta|rc)\.\d{1,3})?$`)
	schematicID    = regexp.MustCompile(`^[0-9a-f]{64}$`)
	platformName   = regexp.MustCompile(`^[a-z]{1,16}(-[a-z]{1,16})?$`)
)

// factoryInstaller matches the default installers.
// Its groups are the platform, the suffix for Secure Boot, the schematic and the version.
var factoryInstaller = regexp.MustCompile(`^factory\.talos\.dev/([a-z-]{1,33})-installer(-secureboot)?/([0-9a-f]{64}):([\w.-]{1,32})$`)

// MediumOf returns the boot medium from which a machine's default installer is derived, or nil. The status can have three: the medium at
// the approval, the medium for which the first configuration was sent, and the medium that discovery has seen last.
//
// For a configured machine, only the medium of its first configuration counts. Discovery is not authenticated, so another device could
// otherwise claim the machine's identity and change its installer.
func MediumOf(machine *v1alpha1.TalosMachine) *v1alpha1.BootMedium {
	status := &machine.Status
	sent := ptr.Deref(status.Configuration, v1alpha1.MachineConfiguration{}).BootMedium
	if v1alpha1.IsConfigured(machine) {
		return sent
	}
	approved := ptr.Deref(status.Approval, v1alpha1.MachineApproval{}).BootMedium
	return cmp.Or(approved, sent, ptr.Deref(status.Hardware, v1alpha1.MachineHardware{}).BootMedium)
}

// WithMedium returns the input for the first configuration of a machine that has booted a medium. It changes a copy of the status so that
// MediumOf returns that medium instead of the approved one.
func (in Input) WithMedium(medium *v1alpha1.BootMedium) Input {
	in.Machine = in.Machine.DeepCopy()
	in.Machine.Status.Approval = nil
	in.Machine.Status.Configuration = &v1alpha1.MachineConfiguration{BootMedium: medium}
	return in
}

// MediumOfInstaller returns a boot medium whose default installer is the image, or nil if there is none.
func MediumOfInstaller(image string) *v1alpha1.BootMedium {
	match := factoryInstaller.FindStringSubmatch(image)
	if match == nil {
		return nil
	}
	return &v1alpha1.BootMedium{
		Platform: match[1], SecureBoot: new(match[2] != ""), Schematic: match[3], TalosVersion: match[4], ImageFactory: publicFactoryURL,
	}
}

// IsCustomized reports whether a medium differs from a plain release of Talos.
func IsCustomized(medium v1alpha1.BootMedium) bool {
	return len(medium.Extensions) > 0 || cmp.Or(medium.Schematic, vanillaSchematic) != vanillaSchematic
}

// factoryRepository returns the installer of the public image factory that has the build of a medium, without a tag.
func factoryRepository(medium v1alpha1.BootMedium) (string, error) {
	// The media of a release on GitHub have no schematic. They equal the media of the empty schematic.
	id := cmp.Or(medium.Schematic, vanillaSchematic)
	secureBoot := ptr.Deref(medium.SecureBoot, false)
	switch {
	case !platformName.MatchString(medium.Platform):
		return "", fmt.Errorf("the machine reports the platform %q, for which no installer is known", medium.Platform)
	case !schematicID.MatchString(id):
		return "", errors.New("the machine reports an invalid schematic")
	case medium.Schematic == "" && len(medium.Extensions) > 0:
		return "", errors.New("the boot medium has extensions, but no schematic")
	case medium.ImageFactory != "" && medium.ImageFactory != publicFactoryURL:
		return "", fmt.Errorf("the boot medium is from the image factory %q", medium.ImageFactory)
	case secureBoot && medium.ImageFactory == "":
		return "", errors.New("the machine uses Secure Boot, and may trust other keys than those of " + publicFactory)
	}
	name := medium.Platform + "-installer"
	if medium.Platform == "container" {
		name = "metal-installer" // A container never runs its installer.
	}
	if secureBoot {
		name += secureBootSuffix
	}
	return publicFactory + "/" + name + "/" + id, nil
}
