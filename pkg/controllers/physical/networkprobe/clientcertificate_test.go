package networkprobe

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

func press() *v1alpha1.IOModule {
	module := modbus("press", nil)
	module.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA, OPCUA: &v1alpha1.OPCUAConnection{Endpoint: "opc.tcp://press"}}
	return module
}

func (p *plant) published() string {
	configMap, err := p.host.CoreV1().ConfigMaps(ns).Get(p.t.Context(), protocol.ClientCertificateName, metav1.GetOptions{})
	require.NoError(p.t, err)
	return configMap.Data[protocol.ClientCertificateKey]
}

// Req: P-13
func TestClientCertificateOutlastsPodsAndServers(t *testing.T) {
	p := newPlant(t)
	p.add(press())
	assert.Equal(t, "create secret "+protocol.ClientCertificateName, p.settle()[0], "before the pod")
	certificate := p.published()
	assert.Contains(t, certificate, "BEGIN CERTIFICATE")
	assert.NotContains(t, certificate, "PRIVATE KEY")
	p.remove(press())
	p.settle()
	secret, err := p.host.CoreV1().Secrets(ns).Get(t.Context(), protocol.ClientCertificateName, metav1.GetOptions{})
	require.NoError(t, err)

	outdated := &corev1.ConfigMap{ObjectMeta: secret.ObjectMeta}
	next := newPlant(t, secret, outdated)
	next.clock.Step(30 * 365 * 24 * time.Hour)
	next.add(press())
	next.settle()
	assert.Equal(t, certificate, next.published())
}

// Req: P-13
func TestProbeStartsWithoutClientCertificate(t *testing.T) {
	refused := newPlant(t)
	refused.host.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, errors.New("forbidden")
	})
	invalid := newPlant(t, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: protocol.ClientCertificateName}})
	for name, p := range map[string]*plant{"refused": refused, "invalid": invalid} {
		p.add(press())
		writes := p.settle()
		assert.Contains(t, writes, "create pod "+BaseName, name)
		assert.NotContains(t, writes, "update secret "+protocol.ClientCertificateName, name)
		assert.Contains(t, p.events(), "ClientCertificateUnavailable", name)
	}
}
