package render

import (
	"bytes"
	"slices"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/multidoc"
)

// IsFromBundle reports whether each secret and each CA of a configuration is that of a complete bundle. A worker has only some of them.
func IsFromBundle(text []byte, bundle *secrets.Bundle) bool {
	provider, _, _, err := multidoc.Load(text)
	if err != nil {
		return false
	}
	raw := rawOf(provider)
	hasCA := raw.MachineConfig != nil && raw.MachineConfig.MachineCA != nil
	if !hasCA || raw.ClusterConfig == nil {
		return false
	}
	own, err := secrets.NewBundleFromConfig(bundle.Clock, provider)
	if err != nil {
		return false
	}

	// Compare only the values that the configuration has.
	same := true
	compare := func(own, ofBundle []byte) {
		if len(own) > 0 && !bytes.Equal(own, ofBundle) {
			same = false
		}
	}
	compareText := func(own, ofBundle string) { compare([]byte(own), []byte(ofBundle)) }
	compareCA := func(own, ofBundle *x509.PEMEncodedCertificateAndKey) {
		if own != nil {
			compare(own.Crt, ofBundle.Crt)
			compare(own.Key, ofBundle.Key)
		}
	}
	compareText(own.TrustdInfo.Token, bundle.TrustdInfo.Token)
	compareText(own.Cluster.ID, bundle.Cluster.ID)
	compareText(own.Cluster.Secret, bundle.Cluster.Secret)
	compareText(raw.ClusterConfig.BootstrapToken, bundle.Secrets.BootstrapToken)
	compareText(own.Secrets.AESCBCEncryptionSecret, bundle.Secrets.AESCBCEncryptionSecret)
	compareText(own.Secrets.SecretboxEncryptionSecret, bundle.Secrets.SecretboxEncryptionSecret)
	compareCA(own.Certs.OS, bundle.Certs.OS)
	compareCA(own.Certs.K8s, bundle.Certs.K8s)
	compareCA(own.Certs.K8sAggregator, bundle.Certs.K8sAggregator)
	compareCA(own.Certs.Etcd, bundle.Certs.Etcd)
	if own.Certs.K8sServiceAccount != nil {
		compare(own.Certs.K8sServiceAccount.Key, bundle.Certs.K8sServiceAccount.Key)
	}
	// Also search the accepted CAs, because a worker has the CA of Kubernetes only there.
	if ca := provider.K8sAPIServerCAConfig(); ca != nil {
		isOfBundle := func(accepted *x509.PEMEncodedCertificate) bool {
			return accepted != nil && bytes.Equal(accepted.Crt, bundle.Certs.K8s.Crt)
		}
		same = same && slices.ContainsFunc(ca.AcceptedCAs(), isOfBundle)
	}
	return same
}

// keepAESCBC keeps the Secrets of an old cluster readable. The machinery leaves out its AES-CBC key since Talos 1.3, and declares it as a
// key for secretbox since 1.14.
func keepAESCBC(generated config.Provider, bundle *secrets.Bundle) {
	if bundle.Secrets.AESCBCEncryptionSecret == "" || !generated.Machine().Type().IsControlPlane() {
		return
	}
	encryption := generated.K8sEtcdEncryptionConfig()
	if encryption == nil {
		generated.RawV1Alpha1().ClusterConfig.ClusterAESCBCEncryptionSecret = bundle.Secrets.AESCBCEncryptionSecret
		return
	}
	// Write the same providers and key name that Talos derives from the older format, so that existing data stay readable.
	key := document{"name": "key1", "secret": bundle.Secrets.AESCBCEncryptionSecret}
	providers := []any{document{"aescbc": document{"keys": []any{key}}}, document{"identity": document{}}}
	encryption.EtcdEncryptionConfig()["resources"] = []any{document{"providers": providers, "resources": []any{"secrets"}}}
}
