package render

import (
	"bytes"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/multidoc"
)

// IsFromBundle reports whether each secret and each CA of a configuration is that of a complete bundle. A worker has only some of them.
func IsFromBundle(config []byte, bundle *secrets.Bundle) bool {
	provider, _, _, err := multidoc.Load(config)
	if err != nil {
		return false
	}
	machine := rawOf(provider).MachineConfig
	cluster := rawOf(provider).ClusterConfig
	if machine == nil || machine.MachineCA == nil || cluster == nil {
		return false
	}

	same := true
	compare := func(own, ofBundle []byte) { same = same && (len(own) == 0 || bytes.Equal(own, ofBundle)) }
	compareText := func(own, ofBundle string) { compare([]byte(own), []byte(ofBundle)) }
	compareCA := func(own, ofBundle *x509.PEMEncodedCertificateAndKey) {
		if own != nil {
			compare(own.Crt, ofBundle.Crt)
			compare(own.Key, ofBundle.Key)
		}
	}
	compareText(machine.MachineToken, bundle.TrustdInfo.Token)
	compareText(cluster.ClusterID, bundle.Cluster.ID)
	compareText(cluster.ClusterSecret, bundle.Cluster.Secret)
	compareText(cluster.BootstrapToken, bundle.Secrets.BootstrapToken)
	compareText(cluster.ClusterAESCBCEncryptionSecret, bundle.Secrets.AESCBCEncryptionSecret)
	compareText(cluster.ClusterSecretboxEncryptionSecret, bundle.Secrets.SecretboxEncryptionSecret)
	compareCA(machine.MachineCA, bundle.Certs.OS)
	compareCA(cluster.ClusterCA, bundle.Certs.K8s)
	compareCA(cluster.ClusterAggregatorCA, bundle.Certs.K8sAggregator)
	if cluster.EtcdConfig != nil {
		compareCA(cluster.EtcdConfig.RootCA, bundle.Certs.Etcd)
	}
	if cluster.ClusterServiceAccount != nil {
		compare(cluster.ClusterServiceAccount.Key, bundle.Certs.K8sServiceAccount.Key)
	}
	return same
}
