package render

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/multidoc"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Kubernetes encrypts Secrets in etcd, as the document KubeEtcdEncryptionConfig defines. The cluster's bundle decides the key, so patches
// must not change it. But they may change the name of the key, add older keys, and encrypt other resources. This file checks that.

// EncryptionKeyOf returns the key with which a KubeEtcdEncryptionConfig writes Secrets. Kubernetes writes with the first key of the first
// provider. A bundle can only hold a key for secretbox or aescbc, so both results are empty for any other provider.
func EncryptionKeyOf(provider config.Provider) (secretbox, aescbc string) {
	type cipher struct{ Keys []struct{ Secret string } }
	var rules []struct {
		Resources []string
		Providers []struct{ Secretbox, AESCBC cipher }
	}
	encryption := provider.K8sEtcdEncryptionConfig()
	// Accept only a configuration whose single key is "resources". It is an untyped map, so convert it to the rules through YAML.
	if encryption == nil || len(encryption.EtcdEncryptionConfig()) != 1 {
		return "", ""
	}
	text, err := yaml.Marshal(encryption.EtcdEncryptionConfig()["resources"])
	if err != nil || yaml.Unmarshal(text, &rules) != nil {
		return "", ""
	}
	firstKey := func(of cipher) string {
		if len(of.Keys) == 0 {
			return ""
		}
		return of.Keys[0].Secret
	}
	// In Kubernetes, "*." stands for all resources of the core group, and "*.*" for all resources. The first matching rule applies.
	coversSecrets := func(resource string) bool { return slices.Contains([]string{"secrets", "*.", "*.*"}, resource) }
	for _, rule := range rules {
		if slices.ContainsFunc(rule.Resources, coversSecrets) && len(rule.Providers) > 0 {
			return firstKey(rule.Providers[0].Secretbox), firstKey(rule.Providers[0].AESCBC)
		}
	}
	return "", ""
}

// encryptsWithBundle reports whether a configuration has a KubeEtcdEncryptionConfig that writes Secrets with the key of a bundle. A preview
// has only a placeholder for the bundle, so it accepts any key.
func encryptsWithBundle(text []byte, bundle *secrets.Bundle) bool {
	provider, _, _, err := multidoc.Load(text)
	if err != nil {
		return false
	}
	secretbox, aescbc := EncryptionKeyOf(provider)
	key := cmp.Or(secretbox, aescbc)
	isPreview := bundle.Secrets.BootstrapToken == placeholder
	matches := isPreview || key == cmp.Or(bundle.Secrets.SecretboxEncryptionSecret, bundle.Secrets.AESCBCEncryptionSecret)
	return key != "" && matches
}

// splitEncryption separates the settings of the encryption, in all spellings, from the other ones.
func splitEncryption(settings []setting.Located) (encryption, others []setting.Located) {
	for _, s := range settings {
		if s.Field().Kind == k8s.KubeEtcdEncryptionConfig {
			encryption = append(encryption, s)
		} else {
			others = append(others, s)
		}
	}
	return encryption, others
}

// checkProtectedStep checks that the given number of patches has changed no protected setting. generated are the settings before the
// patches, and settings those after them. The encryption may change if it keeps the key of the bundle, and if all control planes get the
// change. Otherwise they could not read each other's data.
func (r *rendering) checkProtectedStep(in Input, generated, settings []setting.Located, patches int) error {
	machine := &in.Machine.Spec

	violation := checkProtected(generated, settings, machine)
	if violation == nil {
		return nil
	}

	if !encryptsWithBundle(r.steps[patches], in.Bundle) {
		return violation
	}
	// A protected setting has changed, but the key is still that of the bundle. Check the encryption patch by patch, and then all other
	// protected settings without it.
	before, othersBefore := splitEncryption(generated)
	for i, patch := range r.patches[:patches] {
		step, err := setting.Locate(r.steps[i+1])
		if err != nil {
			return err
		}
		after, _ := splitEncryption(step)
		if !patch.forWholeRole && checkProtected(before, after, machine) != nil {
			return fmt.Errorf("must not change %s for only some control planes", k8s.KubeEtcdEncryptionConfig)
		}
		before = after
	}
	_, othersAfter := splitEncryption(settings)

	return checkProtected(othersBefore, othersAfter, machine)
}
