package machines

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// inherit returns the old machine's spec, adapted to the hardware of the machine that replaces it. It replaces the MAC addresses in the
// network settings and in inline patches. links has the values of the flag --link.
func inherit(old, newMachine *v1alpha1.TalosMachine, links []string) (*v1alpha1.TalosMachineSpec, error) {
	spec := old.Spec.DeepCopy()
	newMACs, err := mapLinks(old, frontend.HardwareOf(newMachine).Links, links)
	if err != nil {
		return nil, err
	}
	if spec.Network != nil {
		for i := range spec.Network.Links {
			link := &spec.Network.Links[i]
			link.PermanentMAC = newMACs[link.PermanentMAC]
		}
	}
	// Drop a patch that selects the install disk, because that disk belongs to the old machine.
	spec.ConfigPatches = slices.DeleteFunc(spec.ConfigPatches, choosesInstallDisk)
	for i := range spec.ConfigPatches {
		patch := &spec.ConfigPatches[i]
		patch.Inline = macPattern.ReplaceAllStringFunc(patch.Inline, func(mac string) string {
			return cmp.Or(newMACs[strings.ToLower(mac)], mac)
		})
	}
	return spec, nil
}

// choosesInstallDisk reports whether a patch selects the install disk, and has nothing but install settings. Adopting a running
// cluster can create such a patch.
func choosesInstallDisk(patch v1alpha1.ConfigPatch) bool {
	settings, _ := setting.List([]byte(patch.Inline)) // The server has accepted the patch, so it can be parsed.
	isDisk := func(s setting.Setting) bool { return s.Field().Decisions().DecidedBy == kinds.Install }
	isOther := func(s setting.Setting) bool { return s.Field().Kind != "UnattendedInstallConfig" }
	return slices.ContainsFunc(settings, isDisk) && !slices.ContainsFunc(settings, isOther)
}

// macPattern matches a MAC address such as b4:45:06:aa:00:01, in upper or lower case.
var macPattern = regexp.MustCompile(`(?i)\b[0-9a-f]{2}(:[0-9a-f]{2}){5}\b`)

// usedMACs returns the MAC addresses of a machine that its network or its inline patches name, sorted.
func usedMACs(machine *v1alpha1.TalosMachine) []string {
	used := map[string]bool{}
	if machine.Spec.Network != nil {
		for _, link := range machine.Spec.Network.Links {
			used[link.PermanentMAC] = true
		}
	}
	for _, patch := range machine.Spec.ConfigPatches {
		for _, mac := range macPattern.FindAllString(strings.ToLower(patch.Inline), -1) {
			if slices.Contains(machine.Spec.Identity.MACAddresses, mac) {
				used[mac] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(used))
}

// mapLinks decides which link (network interface) of the new machine gets the settings of each link of the old machine. It returns the new
// MAC address for each old one. The first of these rules that applies wins:
//
//  1. A --link flag names the new link.
//  2. The new machine has a link with the same name, such as eno1, and that link has a cable.
//  3. Only one link is needed, and only one link of the new machine has a cable.
func mapLinks(old *v1alpha1.TalosMachine, links []v1alpha1.MachineLink, flags []string) (map[string]string, error) {
	used := usedMACs(old)
	advice := linkAdvice(links)
	newMACs, err := parseLinkFlags(flags, used, links)
	if err != nil {
		return nil, err
	}
	cabled := slices.DeleteFunc(slices.Clone(links), func(link v1alpha1.MachineLink) bool { return !link.Up || link.PermanentMAC == "" })
	oldNames := map[string]string{}
	for _, link := range frontend.HardwareOf(old).Links {
		oldNames[link.PermanentMAC] = link.Name
	}
	// Choose a link for each remaining MAC address. oldMACs is the reverse of newMACs. It detects two old links that would get the
	// same new link.
	oldMACs := map[string]string{}
	for _, mac := range used {
		sameNameIndex := slices.IndexFunc(cabled, func(link v1alpha1.MachineLink) bool { return link.Name == oldNames[mac] })
		switch {
		case newMACs[mac] != "":
			// --link has chosen the link.
		case sameNameIndex >= 0:
			newMACs[mac] = cabled[sameNameIndex].PermanentMAC
		case len(used) == 1 && len(cabled) == 1:
			newMACs[mac] = cabled[0].PermanentMAC
		default:
			return nil, frontend.NewError("it is not clear which link of the new machine gets the settings of "+frontend.Clean(mac), advice)
		}
		if other := oldMACs[newMACs[mac]]; other != "" {
			return nil, frontend.NewError(fmt.Sprintf("%s and %s would both go to the link %s", other, mac, frontend.Clean(newMACs[mac])),
				advice)
		}
		oldMACs[newMACs[mac]] = mac
	}
	return newMACs, nil
}

// parseLinkFlags returns the new MAC address for each old one that a --link flag names. A flag is OLD-MAC=NAME or OLD-MAC=NEW-MAC.
// OLD-MAC must be in used, and the other side must be one of the new machine's links.
func parseLinkFlags(flags, used []string, links []v1alpha1.MachineLink) (map[string]string, error) {
	newMACs := map[string]string{}
	for _, flag := range flags {
		from, to, _ := strings.Cut(strings.ToLower(flag), "=")
		i := slices.IndexFunc(links, func(link v1alpha1.MachineLink) bool {
			return strings.EqualFold(link.Name, to) || link.PermanentMAC == to
		})
		switch {
		case !slices.Contains(used, from):
			return nil, frontend.NewError(fmt.Sprintf("--link %q: the old machine has no settings for this MAC address", flag),
				"It has settings for: "+orUnset(strings.Join(used, ", ")))
		case i < 0 || links[i].PermanentMAC == "":
			return nil, frontend.NewError(fmt.Sprintf("--link %q: the new machine has no such link", flag), linkAdvice(links))
		}
		newMACs[from] = links[i].PermanentMAC
	}
	return newMACs, nil
}

func linkAdvice(links []v1alpha1.MachineLink) string {
	var table strings.Builder
	printLinks(&table, links)
	return "Add --link OLD-MAC=NAME." + strings.TrimRight(table.String(), "\n")
}
