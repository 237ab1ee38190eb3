package effect

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cluster"
	"github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
)

// keysOf returns the keys and CAs of a configuration, by the kind of their document. Talos accepts them in the main document or in
// separate ones. The result is equal for both, so a change of the format does not look like a change of keys.
func keysOf(provider config.Provider) map[string]any {
	keys := map[string]any{k8s.KubeEtcdEncryptionConfig: encryptionOf(provider)}
	if identity := provider.DiscoveryIdentityConfig(); identity != nil {
		keys[cluster.DiscoveryIdentityKind] = []string{identity.ClusterID(), identity.ClusterSecret()}
	}
	// Include the first accepted CA. A worker has no issuing CA, and has the cluster's CA only there.
	if ca := provider.K8sAPIServerCAConfig(); ca != nil && len(ca.AcceptedCAs()) > 0 {
		keys[k8s.KubeAPIServerCAConfig] = []any{ca.IssuingCA(), ca.AcceptedCAs()[0]}
	}
	if ca := provider.K8sAggregatorCAConfig(); ca != nil {
		keys[k8s.KubeAggregatorCAConfig] = ca.IssuingCA()
	}
	if accounts := provider.K8sServiceAccountConfig(); accounts != nil {
		keys[k8s.KubeServiceAccountConfig] = accounts.IssuingKey()
	}
	if ca := provider.EtcdCAConfig(); ca != nil {
		keys[etcd.EtcdCAConfig] = ca.IssuingCA()
	}
	return keys
}

// encryptionOf returns the EncryptionConfiguration of the API server as JSON, without a last provider that does not encrypt.
func encryptionOf(provider config.Provider) string {
	if document := provider.K8sEtcdEncryptionConfig(); document != nil {
		text, _ := json.Marshal(document.EtcdEncryptionConfig()) // Talos cannot use a configuration that is not JSON.
		return strings.ReplaceAll(string(text), `,{"identity":{}}]`, `]`)
	}
	// Without that document, build the same JSON that Talos derives from the main document. The names key1 and key2 matter, because
	// encrypted data refer to their key by its name.
	var providers []string
	add := func(cipher, name, secret string) {
		if secret != "" {
			quoted, _ := json.Marshal(secret) // It cannot fail for a string.
			providers = append(providers, fmt.Sprintf(`{%q:{"keys":[{"name":%q,"secret":%s}]}}`, cipher, name, quoted))
		}
	}
	add("secretbox", "key2", provider.Cluster().SecretboxEncryptionSecret())
	add("aescbc", "key1", provider.Cluster().AESCBCEncryptionSecret())
	return `{"resources":[{"providers":[` + strings.Join(providers, ",") + `],"resources":["secrets"]}]}`
}
