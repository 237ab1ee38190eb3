package taloscluster_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

// The virtual address of the cluster is unavailable while it moves (talos#7859, talos#6796).
func TestKubernetesAPIFallsBackToControlPlanes(t *testing.T) {
	const virtual, unresponsive, responding = "127.0.213.1", "127.0.213.2", "127.0.213.3"
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	authority, err := talosx509.NewCertificateAuthorityFromCertificateAndKey(bundle.Certs.K8s)
	require.NoError(t, err)
	pair, err := talosx509.NewKeyPair(authority,
		talosx509.IPAddresses([]net.IP{net.ParseIP(responding)}), talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}))
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", responding+":6443")
	require.NoError(t, err)
	server := &httptest.Server{
		Listener: listener,
		Config:   &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute},
		TLS:      &tls.Config{Certificates: []tls.Certificate{*pair.Certificate}, MinVersion: tls.VersionTLS13},
	}
	server.StartTLS()
	defer server.Close()

	cluster := &v1alpha1.TalosCluster{Spec: v1alpha1.TalosClusterSpec{ControlPlaneEndpoint: "https://" + virtual + ":6443"}}
	members := []*v1alpha1.TalosMachine{
		{Spec: v1alpha1.TalosMachineSpec{Role: v1alpha1.RoleControlPlane, Endpoint: unresponsive}},
		{Spec: v1alpha1.TalosMachineSpec{Role: v1alpha1.RoleWorker, Endpoint: responding}},
	}
	_, err = machines.KubernetesAPI(t.Context(), cluster, members, bundle, time.Now())
	require.ErrorContains(t, err, "responds neither")

	members[1].Spec.Role = v1alpha1.RoleControlPlane
	config, err := machines.KubernetesAPI(t.Context(), cluster, members, bundle, time.Now())
	require.NoError(t, err)
	assert.Equal(t, "https://"+responding+":6443", config.Host)
}
