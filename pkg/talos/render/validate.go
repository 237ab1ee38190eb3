package render

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
)

// rulesOf115 matches the errors of the rules that the machinery has added between Talos 1.14.1 and 1.15. The errors have no types.
var rulesOf115 = regexp.MustCompile(strings.Join([]string{
	`ExtensionServiceConfig.*: name ".*" is invalid$`,
	`extension mount path ".*" is (invalid|duplicated|under)`,
	`PTP device`,
	`authentication-token-webhook-`,
	`authorizer (name is invalid|kubeconfig is required|webhook connectionInfo type KubeConfigFile)`,
	`holdTime must be whole seconds`,
	`dependsOn.containers lists .* more than once`,
}, "|"))

// validate checks a configuration with the machinery. A machine with an older Talos is exempt from later rules, because it may already
// run such a configuration.
func validate(provider config.Provider, talosVersion string) error {
	err := validateAsNewest(provider)
	if err == nil || !IsOlder(talosVersion, "v1.15") {
		return err
	}
	breaksOlderRule := func(line string) bool { return !strings.HasSuffix(line, ":") && !rulesOf115.MatchString(line) }
	if slices.ContainsFunc(errorLines(err), breaksOlderRule) {
		return err
	}
	return nil
}

// validateAsNewest checks a configuration like the newest Talos that the server knows. The error may quote secrets.
func validateAsNewest(provider config.Provider) error {
	// Without WithLocal, the machinery would compare the Kubernetes version with its own Talos, not with that of the machine.
	_, err := provider.ValidateAsClient(metalMode{}, validation.WithLocal())
	return err
}

// metalMode is the runtime mode of machines that install Talos on a disk.
type metalMode struct{}

func (metalMode) String() string        { return "metal" }
func (metalMode) RequiresInstall() bool { return true }
func (metalMode) InContainer() bool     { return false }
