package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// CheckBoots checks that a configuration stays valid in an upgrade between two versions of Talos. Talos validates its saved configuration
// at each boot, and later versions have stricter rules. The error has no value of the configuration.
func CheckBoots(config []byte, from, to string) error {
	added := slices.DeleteFunc(slices.Clone(laterRules), func(rule laterRule) bool { return rule.isIn(from) || !rule.isIn(to) })
	if len(config) == 0 || MinorOf(from) == 0 || len(added) == 0 {
		return nil
	}
	err := panics.Catch(func() error {
		provider, err := configloader.NewFromBytes(config)
		if err != nil {
			return err
		}
		return validateAsNewest(provider)
	})
	if err == nil {
		return nil
	}
	refuse := func(cause string) error {
		return fmt.Errorf("the machine would not boot Talos %s: %s. Correct the patches, and reboot the machine if the change needs that",
			strings.TrimPrefix(to, "v"), cause)
	}
	for _, rule := range added {
		if slices.ContainsFunc(errorLines(err), rule.pattern.MatchString) {
			return refuse(rule.text)
		}
	}
	// The other errors are certain only for the version of the machinery.
	if IsAtLeast(to, talos115) {
		return refuse("its configuration is not valid there. Find the cause with talosctl validate")
	}
	return nil
}
