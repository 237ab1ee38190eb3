package devices

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: P-13
func TestClientCertificateIsExportedWithoutKey(t *testing.T) {
	keyPair := plugintest.ClientKeyPair(t)
	certificate, _ := pem.Decode(keyPair)
	for format, want := range map[string][]byte{"pem": pem.EncodeToMemory(certificate), "der": certificate.Bytes} {
		s := newSession().PublishClientCertificate(t, string(keyPair)).Run(t, "device", "client-certificate", "-o", format)
		require.Zero(t, s.Code, s.ErrOut)
		assert.Equal(t, string(want), s.Out)
		plugintest.WantContains(t, s.ErrOut, "urn:fieldplane:site-a", "2046-11-29", fmt.Sprintf("%x", sha256.Sum256(certificate.Bytes)))
	}
	newSession().PublishClientCertificate(t, "").Run(t, "device", "client-certificate").WantRefused(t, "is invalid", "events")
	newSession().Run(t, "device", "client-certificate").WantRefused(t, "no client certificate yet", "Create an OPC UA module")
	newSession().Run(t, "device", "client-certificate", "-o", "p12").WantRefused(t, "use pem, der", "--help")
}
