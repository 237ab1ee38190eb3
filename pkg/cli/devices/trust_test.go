package devices

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// plc returns an OPC UA server that presents a certificate.
func plc(trusted, reason string) *v1alpha1.IOModule {
	return &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "plc-1"},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolOPCUA,
			OPCUA:    &v1alpha1.OPCUAConnection{Endpoint: "opc.tcp://192.0.2.30", TrustedThumbprint: trusted},
		},
		Status: v1alpha1.IOModuleStatus{Reason: reason, ServerCertificate: &v1alpha1.ServerCertificate{
			Thumbprint: strings.Repeat("ab", 32),
			Subject:    "CN=PLC 1,O=Acme",
			ExpiresAt:  new(metav1.Date(2031, 2, 3, 0, 0, 0, 0, metav1.Now().UTC().Location())),
		}},
	}
}

// Req: F-07
func TestTrustPinsPresentedCertificate(t *testing.T) {
	for _, test := range []struct {
		name, trusted, reason string
	}{
		{"nothing trusted", "", "CertificateUntrusted"},
		{"other SHA-256", strings.Repeat("CD:", 31) + "CD", "CertificateUntrusted"},
		{"other SHA-1", strings.Repeat("cd", 20), "CertificateUntrusted"},
		{"same certificate by its SHA-1", strings.Repeat("cd", 20), "Connected"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plc(test.trusted, test.reason))
			s.Input = "y\n"
			s.Run(t, "device", "trust", "plc-1").WantOK(t)
			stored, err := s.Client.PhysicalV1alpha1().IOModules("site-a").Get(t.Context(), "plc-1", metav1.GetOptions{})
			require.NoError(t, err)
			assert.Equal(t, strings.Repeat("ab", 32), stored.Spec.OPCUA.TrustedThumbprint)
			assert.Equal(t, "opc.tcp://192.0.2.30", stored.Spec.OPCUA.Endpoint)
		})
	}

	s := newSession(plc(strings.Repeat("AB", 32), "Connected"))
	s.Run(t, "device", "trust", "plc-1").WantOK(t)
	assert.Empty(t, s.Writes())
}

// Req: F-07
func TestTrustChangesNothingWithoutYes(t *testing.T) {
	s := newSession(plc("", "CertificateUntrusted"))
	s.Input = "n\n"
	s.Run(t, "device", "trust", "plc-1").WantRefused(t)

	// The server presents another certificate while the user compares the first one.
	s = newSession(plc("", "CertificateUntrusted"))
	reads := 0
	s.Client.PrependReactor("get", "iomodules", func(clienttesting.Action) (bool, runtime.Object, error) {
		module := plc("", "CertificateUntrusted")
		if reads++; reads > 1 {
			module.Status.ServerCertificate.Thumbprint = strings.Repeat("ef", 32)
		}
		return true, module, nil
	})
	s.Run(t, "device", "trust", "plc-1", "--yes").WantRefused(t)

	none := plc("", "Refused")
	none.Status.ServerCertificate = nil
	newSession(none).Run(t, "device", "trust", "plc-1").WantRefused(t)
	newSession(meter()).Run(t, "device", "trust", "meter").WantRefused(t)
}
