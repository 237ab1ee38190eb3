package render

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
)

const talos115 = "v1.15.0"

// laterRule is a rule of the machinery's validation that older versions of Talos lack.
type laterRule struct {
	// since is the first release with the rule. backport is the first one of an earlier minor version, if there is one.
	since, backport string
	// pattern matches a line of the machinery's error, which has no type.
	pattern *regexp.Regexp
	// text replaces that error, which may quote secrets.
	text string
}

// isIn reports whether a version of Talos has the rule.
func (r laterRule) isIn(talos string) bool {
	return IsAtLeast(talos, r.since) || IsAtLeast(talos, r.backport) && MinorOf(talos) == MinorOf(r.backport)
}

// laterRules has the rules that the machinery has added after Talos 1.14.1.
var laterRules = []laterRule{
	{
		since: "v1.14.3", backport: "v1.13.11", pattern: regexp.MustCompile(`PTP device`),
		text: "a PTP device must be like /dev/ptp0, and in ptp.devices of a TimeSyncConfig",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`ExtensionServiceConfig.*: name ".*" is invalid$`),
		text: "the name of an ExtensionServiceConfig may have only a-z, 0-9, - and _",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`extension mount path ".*" is (invalid|duplicated|under)`),
		text: "each mountPath of an ExtensionServiceConfig must be like /a/b.conf, without .., // or a final /, " +
			"and neither equal to nor below another one",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`authentication-token-webhook-`),
		text: "KubeAPIServerConfig must have no flags authentication-token-webhook-*. " +
			"After the upgrade, use a KubeAuthenticationWebhookConfig",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`authorizer name is invalid`),
		text: "the name of a KubeAuthorizerConfig must be a DNS name in lower case",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`authorizer (kubeconfig is required|webhook connectionInfo type KubeConfigFile)`),
		text: "a KubeAuthorizerConfig cannot read a KubeConfigFile. After the upgrade, use its field kubeconfig",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`holdTime must be whole seconds`),
		text: "the holdTime of a BGP neighbor must be whole seconds, from 3 to 65535",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`dependsOn.containers lists .* more than once`),
		text: "dependsOn.containers of a ContainerConfig must list each container only once",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`container ".*": mounts\[\d+\]: no .* declares volume`),
		text: "a ContainerConfig can mount only a volume that the configuration declares",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`container ".*": mounts\[\d+\]: volume ".*" is configured read-only`),
		text: "a ContainerConfig must mount a read-only volume with the option ro",
	},
	{
		since: talos115, pattern: regexp.MustCompile(`kubelet enforces the .* reservation on the Talos-managed cgroup`),
		text: "the kubelet must not enforce a memory reservation on a cgroup that Talos manages. " +
			"In enforceNodeAllocatable, use system-reserved-compressible or kube-reserved-compressible",
	},
}

// validate checks a configuration with the machinery. A machine with an older Talos is exempt from later rules, because it may already
// run such a configuration.
func validate(provider config.Provider, talosVersion string) error {
	err := validateAsNewest(provider)
	if err == nil || !IsOlder(talosVersion, "v1.15") {
		return err
	}
	breaksOwnRule := func(line string) bool {
		isExempt := func(rule laterRule) bool { return !rule.isIn(talosVersion) && rule.pattern.MatchString(line) }
		return !strings.HasSuffix(line, ":") && !slices.ContainsFunc(laterRules, isExempt)
	}
	if slices.ContainsFunc(errorLines(err), breaksOwnRule) {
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
