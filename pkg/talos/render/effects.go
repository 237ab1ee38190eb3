package render

import (
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Effects is what the patches of a machine do to its configuration. Except in Config, it has *** for all values from Secrets.
type Effects struct {
	// ByPatch has the effect of each patch, by its Field. It lacks the patches whose Secret is not available.
	ByPatch map[string]Effect
	// Installer is the installer image after all patches.
	Installer string
	// Config is the configuration, as in PreviewResult.
	Config []byte
}

// Effect is the difference between the configurations before and after one patch.
type Effect struct {
	Set []setting.Located
	// Removed has no values.
	Removed []setting.Located
}

// EffectsOf renders a configuration without the cluster's bundle, and returns the effects of its patches. They do not depend on how a
// patch is written.
func EffectsOf(in Input) (Effects, error) {
	in.Bundle = placeholderBundle()
	result, err := render(in, availablePatches(in))
	if err != nil {
		return Effects{}, err
	}
	before, err := setting.Locate(result.steps[0])
	if err != nil {
		return Effects{}, err
	}
	effects := Effects{ByPatch: map[string]Effect{}, Installer: Summarize(result.config).InstallImage, Config: result.config}
	hidden := map[setting.Setting]bool{}
	for i, patch := range result.patches {
		after, err := setting.Locate(result.steps[i+1])
		if err != nil {
			return Effects{}, err
		}
		effect := Effect{Set: addedSettings(before, after), Removed: removedSettings(before, after)}
		if err := hideSecrets(effect.Set, patch, hidden); err != nil {
			return Effects{}, err
		}
		effects.ByPatch[patch.Field] = effect
		before = after
	}
	for _, path := range []string{"machine.install.image", "UnattendedInstallConfig.installer.image"} {
		if hidden[setting.Setting{Path: path, Value: effects.Installer}] {
			effects.Installer = redacted
		}
	}
	return effects, nil
}

// hideSecrets overwrites with *** the values in set that come from Secrets. set has the settings that one patch has added. hidden
// collects the settings from Secrets over all patches, so pass the same map for each.
//
// An inline patch can seem to set a secret value too. If it turns the list [a, SECRET] into [SECRET], the secret has a new index, and
// counts as added. Such a value stays hidden, unless the inline patch itself contains it, which all viewers can read anyway.
func hideSecrets(set []setting.Located, patch Patch, hidden map[setting.Setting]bool) error {
	written, err := setting.List([]byte(patch.Inline))
	if err != nil {
		return err
	}
	for i, s := range set {
		if patch.fromSecret() {
			hidden[s.Setting] = true
		}
		if hidden[s.Setting] && !slices.Contains(written, s.Setting) {
			set[i].Value = redacted
		}
	}
	return nil
}

// addedSettings returns the settings that occur more often in after than in before.
func addedSettings(before, after []setting.Located) []setting.Located {
	count := map[setting.Located]int{}
	for _, s := range before {
		count[s]++
	}
	var added []setting.Located
	for _, s := range after {
		count[s]--
		if count[s] < 0 {
			added = append(added, s)
		}
	}
	return added
}

// removedSettings returns the settings of before whose location no longer exists, without their values.
func removedSettings(before, after []setting.Located) []setting.Located {
	remaining := xslices.Map(after, func(s setting.Located) string { return s.Location })
	slices.Sort(remaining)
	hasPrefix := func(prefix string) bool {
		i, _ := slices.BinarySearch(remaining, prefix)
		return i < len(remaining) && strings.HasPrefix(remaining[i], prefix)
	}
	hasItems := func(location string) bool { return hasPrefix(location+".") || hasPrefix(location+"[") }
	var removed []setting.Located
	for _, s := range before {
		_, stays := slices.BinarySearch(remaining, s.Location)
		// An empty list or mapping disappears from the settings when it gets an item. Do not report that as a removal.
		isFilled := s.Value == "" && hasItems(s.Location)
		if !stays && !isFilled {
			s.Value = ""
			removed = append(removed, s)
		}
	}
	return removed
}
