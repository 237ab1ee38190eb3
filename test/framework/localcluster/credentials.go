package localcluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// tokenLifetimeSeconds is the lifetime of ServiceAccount tokens: one year, so that a
// token outlives any `make up`. The default is one hour.
const tokenLifetimeSeconds = 365 * 24 * 60 * 60

// AdminConfig returns a client configuration of group system:masters, without
// client-side rate limiting.
func (c *Cluster) AdminConfig() *rest.Config {
	return rest.CopyConfig(c.admin)
}

// CAFiles returns the paths of the certificate and the key of the cluster's CA.
func (c *Cluster) CAFiles() (certificate, key string) {
	return c.pki.path("ca.crt"), c.pki.path("ca.key")
}

// UserConfig returns a client configuration with a client certificate for user and
// groups, without client-side rate limiting.
func (c *Cluster) UserConfig(user string, groups ...string) (*rest.Config, error) {
	certPEM, keyPEM, err := c.pki.cluster.issue(leafRequest{commonName: user, organizations: groups})
	if err != nil {
		return nil, fmt.Errorf("client certificate of %q: %w", user, err)
	}
	return c.config(rest.TLSClientConfig{CertData: certPEM, KeyData: keyPEM}), nil
}

// ServiceAccountConfig returns a client configuration with a ServiceAccount token
// that is valid for a year.
func (c *Cluster) ServiceAccountConfig(ctx context.Context, namespace, name string) (*rest.Config, error) {
	seconds := int64(tokenLifetimeSeconds)
	request, err := c.client.CoreV1().ServiceAccounts(namespace).CreateToken(ctx, name, &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: &seconds},
	}, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("token of ServiceAccount %s/%s: %w", namespace, name, err)
	}
	cfg := c.config(rest.TLSClientConfig{})
	cfg.BearerToken = request.Status.Token
	return cfg, nil
}

// ServiceAccountKubeconfig writes a kubeconfig for an existing ServiceAccount and
// returns its path. The token is valid for a year, or until the ServiceAccount is
// deleted.
func (c *Cluster) ServiceAccountKubeconfig(ctx context.Context, namespace, name string) (string, error) {
	cfg, err := c.ServiceAccountConfig(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	path := filepath.Join(c.options.Dir, "kubeconfig", namespace+"."+name)
	return path, WriteKubeconfig(path, cfg)
}

func (c *Cluster) config(tls rest.TLSClientConfig) *rest.Config {
	tls.CAData = c.pki.cluster.certPEM
	return &rest.Config{Host: c.URL(), TLSClientConfig: tls, QPS: -1}
}

// WriteKubeconfig writes cfg as a kubeconfig file with inline credentials. Only the
// owner can read it.
func WriteKubeconfig(path string, cfg *rest.Config) error {
	const name = "fieldplane-local"
	kubeconfig := clientcmdapi.NewConfig()
	kubeconfig.Clusters[name] = &clientcmdapi.Cluster{
		Server: cfg.Host, CertificateAuthorityData: cfg.CAData, CertificateAuthority: cfg.CAFile, TLSServerName: cfg.ServerName,
	}
	kubeconfig.AuthInfos[name] = &clientcmdapi.AuthInfo{
		ClientCertificateData: cfg.CertData, ClientKeyData: cfg.KeyData,
		ClientCertificate: cfg.CertFile, ClientKey: cfg.KeyFile,
		Token: cfg.BearerToken,
	}
	kubeconfig.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name}
	kubeconfig.CurrentContext = name
	content, err := clientcmd.Write(*kubeconfig)
	if err != nil {
		return fmt.Errorf("kubeconfig: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("kubeconfig: %w", err)
	}
	// Write a new file and rename it: another process may be reading the old one.
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		return fmt.Errorf("kubeconfig: %w", err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		return fmt.Errorf("kubeconfig: %w", err)
	}
	return nil
}
