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
		s := newSession().PublishClientCertificate(t, string(keyPair)).RunUnrecorded("device", "client-certificate", "-o", format)
		require.Zero(t, s.Code, s.ErrOut)
		assert.Equal(t, string(want), s.Out)
		for _, fact := range []string{"urn:fieldplane:site-a", "2046-11-29", fmt.Sprintf("%x", sha256.Sum256(certificate.Bytes))} {
			assert.Contains(t, s.ErrOut, fact)
		}
	}
	newSession().PublishClientCertificate(t, "").Run(t, "device", "client-certificate").WantRefused(t)
	newSession().Run(t, "device", "client-certificate").WantRefused(t)
	newSession().Run(t, "device", "client-certificate", "-o", "p12").WantRefused(t)
}
