package plugintest

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// ClientKeyPair returns a new client certificate of site-a with its key.
func ClientKeyPair(t *testing.T) []byte {
	t.Helper()
	keyPair, err := protocol.NewClientKeyPair("site-a", Now())
	require.NoError(t, err)
	return keyPair
}

// PublishClientCertificate stores a text as the client certificate of the namespace.
func (s *Session) PublishClientCertificate(t *testing.T, text string) *Session {
	t.Helper()
	require.NoError(t, s.Core.Tracker().Add(&corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: protocol.ClientCertificateName},
		Data:       map[string]string{protocol.ClientCertificateKey: text},
	}))
	return s
}
