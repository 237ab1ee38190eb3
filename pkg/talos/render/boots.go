package render

import (
	"errors"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// CheckBoots checks that a configuration stays valid in an upgrade between two versions of Talos. Talos validates its saved configuration
// at each boot, and 1.15 has stricter rules. The error has no value of the configuration.
func CheckBoots(config []byte, from, to string) error {
	const stricter = "v1.15.0"
	if len(config) == 0 || !IsBefore(from, stricter) || !IsAtLeast(to, stricter) {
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
	return errors.New("the machine would not boot Talos 1.15: " + explainRefusal(err) +
		". Correct the patches, and reboot the machine if the change needs that")
}

// explainRefusal returns the rule that a configuration breaks. The machinery's errors have no types, and may quote secrets.
func explainRefusal(err error) string {
	for _, rule := range []struct{ part, text string }{
		{"extension mount path", "each mountPath of an ExtensionServiceConfig must be like /a/b.conf, without .., // or a final /, " +
			"and neither equal to nor below another one"},
		{"ExtensionServiceConfig", "the name of an ExtensionServiceConfig may have only a-z, 0-9, - and _"},
		{"authentication-token-webhook-", "KubeAPIServerConfig must have no flags authentication-token-webhook-*. " +
			"After the upgrade, use a KubeAuthenticationWebhookConfig"},
		{"authorizer name", "the name of a KubeAuthorizerConfig must be a DNS name in lower case"},
		{"authorizer ", "a KubeAuthorizerConfig cannot read a KubeConfigFile. After the upgrade, use its field kubeconfig"},
		{"PTP device", "a PTP device must be like /dev/ptp0, and in ptp.devices of a TimeSyncConfig"},
		{"holdTime", "the holdTime of a BGP neighbor must be whole seconds, from 3 to 65535"},
	} {
		if strings.Contains(err.Error(), rule.part) {
			return rule.text
		}
	}
	return "its configuration is not valid there. Find the cause with talosctl validate"
}
