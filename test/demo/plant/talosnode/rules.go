package talosnode

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
)

// The library validates like the newest Talos. This file has the rules in which older releases differ.

// refusalOf115 matches the library's errors for documents that are valid before Talos 1.15.
var refusalOf115 = regexp.MustCompile(`extension mount path "|^name ".*" is invalid|token-webhook-|name is invalid|KubeConfigFile`)

// errorOf115 returns why only Talos 1.15 and later refuse a document, or nil.
func errorOf115(document talosconfig.Document) error {
	validator, ok := document.(talosconfig.Validator)
	if !ok || !slices.Contains([]string{"ExtensionServiceConfig", "KubeAPIServerConfig", "KubeAuthorizerConfig"}, document.Kind()) {
		return nil
	}

	if _, err := validator.Validate(metal{installed: true}, validation.WithLocal()); err != nil && refusalOf115.MatchString(err.Error()) {
		return err
	}

	return nil
}

// forLibrary returns a configuration without the documents that the library refuses, but the release accepts.
func (r release) forLibrary(provider config.Provider) (config.Provider, error) {
	isRefused := func(document talosconfig.Document) bool { return errorOf115(document) != nil }
	if r.since(15) || !slices.ContainsFunc(provider.Documents(), isRefused) {
		return provider, nil
	}

	return container.New(slices.DeleteFunc(provider.Documents(), isRefused)...)
}

// checkRules returns an error for a configuration that only other releases accept. Talos checks that at each boot too.
func (r release) checkRules(provider config.Provider) error {
	for _, file := range provider.EtcFileConfigs() {
		if directory, _, _ := strings.Cut(file.Name(), "/"); (directory == "iscsi" || directory == "nvme") && !r.sincePatch(14, 8) {
			return fmt.Errorf("user etc file %q is managed by Talos", file.Name())
		}
	}

	for _, document := range provider.Documents() {
		if err := errorOf115(document); err != nil && r.since(15) {
			return err
		}
	}

	return nil
}
