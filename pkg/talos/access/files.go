package access

import (
	"encoding/base64"

	talosconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Credentials are a client's certificate and key, and the CA of the cluster, all in PEM.
type Credentials struct {
	CA          []byte
	Certificate []byte
	Key         []byte
}

// Kubeconfig returns a file for kubectl with the context USER@CLUSTER.
func (c Credentials) Kubeconfig(cluster, user, server string) ([]byte, error) {
	context := user + "@" + cluster
	return clientcmd.Write(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{cluster: {Server: server, CertificateAuthorityData: c.CA}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{context: {ClientCertificateData: c.Certificate, ClientKeyData: c.Key}},
		Contexts:       map[string]*clientcmdapi.Context{context: {Cluster: cluster, AuthInfo: context}},
		CurrentContext: context,
	})
}

// Talosconfig returns a file for talosctl with the context CLUSTER.
func (c Credentials) Talosconfig(cluster string, endpoints []string) ([]byte, error) {
	encode := base64.StdEncoding.EncodeToString
	config := talosconfig.Config{
		Context: cluster,
		Contexts: map[string]*talosconfig.Context{
			cluster: {Endpoints: endpoints, CA: encode(c.CA), Crt: encode(c.Certificate), Key: encode(c.Key)},
		},
	}
	return config.Bytes()
}
