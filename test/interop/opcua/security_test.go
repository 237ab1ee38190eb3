//go:build extended

package opcua

import (
	"context"
	"encoding/pem"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func TestSessionOpensWithEveryPolicyModeAndIdentity(t *testing.T) {
	s := shared(t)
	user := userCertificate(t)
	credentials := map[string]string{
		"password": "secret\n", "password.endpoints": s.endpoint(), "certificate": user, "certificate.endpoints": s.endpoint(),
	}
	for _, policy := range []opcua.SecurityPolicy{
		opcua.PolicyNone, opcua.PolicyBasic256Sha256, opcua.PolicyAes128Sha256RsaOaep, opcua.PolicyAes256Sha256RsaPss,
	} {
		modes := []opcua.SecurityMode{opcua.ModeSign, opcua.ModeSignAndEncrypt}
		if policy == opcua.PolicyNone {
			modes = []opcua.SecurityMode{opcua.ModeNone}
		}
		for _, mode := range modes {
			for _, identity := range []opcua.IdentityKind{opcua.Anonymous, opcua.UserName, opcua.Certificate} {
				t.Run(string(policy)+" "+string(mode)+" "+string(identity), func(t *testing.T) {
					c := opcua.Config{Endpoint: s.endpoint(), SecurityPolicy: policy, SecurityMode: mode, Identity: identity}
					if policy != opcua.PolicyNone {
						c.TrustedThumbprint = s.Thumbprint
					}
					switch identity {
					case opcua.UserName:
						c.UserName = "operator"
						c.CredentialsKey = "password"
						c.AllowInsecureAuth = policy == opcua.PolicyNone
					case opcua.Certificate:
						c.CredentialsKey = "certificate"
					}
					device := open(t, newDriver(credentials), c)
					assert.Empty(t, check(t, device).Reason)
					id, err := device.Identify(t.Context())
					require.NoError(t, err)
					assert.Equal(t,
						driver.Identity{Vendor: "Interop Works", Product: "Plant Server", Serial: "SN-4711", Revision: "7.1.2"}, id)
					value, err := drivertest.ReadOne(t.Context(), device, driver.Channel{
						Name: "v", Address: "nsu=urn:interop:plant%3Bv=1;s=Plant/Area0/Unit0.V0",
					})
					require.NoError(t, err)
					assert.Equal(t, float64(20), value)
				})
			}
		}
	}
}

// waitForRefusal checks until the device refuses the connection, and returns this error. It ignores timeouts.
func waitForRefusal(t *testing.T, device driver.Device) error {
	t.Helper()
	var err error
	testkit.Within(15*time.Second).Every(50*time.Millisecond).For(t, "another error than a timeout", func() bool {
		_, err = device.Check(context.Background())
		require.Error(t, err)
		reason := driver.ReasonOf(err)
		return reason != driver.ReasonTimeout && reason != driver.ReasonNotMeasured
	})
	return err
}

func TestRefusedConnectionsReportTheReason(t *testing.T) {
	no := false
	s := shared(t)
	strict := start(t, settings{Variables: 10, TrustClients: &no, Dir: t.TempDir()})
	credentials := map[string]string{
		"wrong": "guess", "wrong.endpoints": "sha256:" + s.Thumbprint, "ca": otherCertificate(t),
		"unbound": "guess", "elsewhere": "guess", "elsewhere.endpoints": strict.endpoint() + "\nsha256:" + strings.Repeat("ab", 32),
	}
	for _, c := range []struct {
		name   string
		change func(*opcua.Config)
		want   driver.Reason
		text   string
	}{
		{"no trusted certificate", func(c *opcua.Config) {}, driver.ReasonCertificateUntrusted, s.Thumbprint},
		{"another certificate is pinned", func(c *opcua.Config) { c.TrustedThumbprint = strings.Repeat("ab", 32) },
			driver.ReasonCertificateUntrusted, s.Thumbprint},
		{"another authority is trusted", func(c *opcua.Config) { c.TrustedCertificateKey = "ca" }, driver.ReasonCertificateUntrusted,
			s.Thumbprint},
		{"a wrong password", func(c *opcua.Config) {
			c.TrustedThumbprint = s.SHA1
			c.Identity = opcua.UserName
			c.UserName = "operator"
			c.CredentialsKey = "wrong"
		}, driver.ReasonCredentialsRejected, "BadUserAccessDenied"},
		{"a key that the Secret does not have", func(c *opcua.Config) {
			c.TrustedThumbprint = s.SHA1
			c.Identity = opcua.UserName
			c.UserName = "operator"
			c.CredentialsKey = "absent"
		}, driver.ReasonConfigurationError, `"absent"`},
		{"credentials without a binding", func(c *opcua.Config) {
			c.TrustedThumbprint = s.SHA1
			c.Identity = opcua.UserName
			c.UserName = "operator"
			c.CredentialsKey = "unbound"
		}, driver.ReasonCredentialsNotBound, `"unbound.endpoints"`},
		{"credentials of another server", func(c *opcua.Config) {
			c.TrustedThumbprint = s.SHA1
			c.Identity = opcua.UserName
			c.UserName = "operator"
			c.CredentialsKey = "elsewhere"
		}, driver.ReasonCredentialsNotBound, "sha256:" + s.Thumbprint},
		{"the server does not trust us", func(c *opcua.Config) {
			c.Endpoint = strict.endpoint()
			c.TrustedThumbprint = strict.Thumbprint
		}, driver.ReasonClientCertificateRejected, "our certificate's SHA-256 thumbprint is "},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := opcua.Config{Endpoint: s.endpoint()}
			c.change(&config)
			err := waitForRefusal(t, open(t, newDriver(credentials), config))
			assert.Equal(t, c.want, driver.ReasonOf(err))
			assert.ErrorContains(t, err, c.text)
			assert.NotContains(t, err.Error(), "guess", "the error contains the password")
		})
	}
}

// Keys with more than 2048 bits use another padding format. The server refuses the security policy None, so the driver
// already needs the server's certificate to request the endpoints.
//
// Req: P-13
func TestSessionOpensWithLongKeys(t *testing.T) {
	t.Parallel()
	s := start(t, settings{Variables: 10, KeySize: 4096, Dir: t.TempDir(), WithoutNone: true})
	file := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate})
	certificate, key := makeCertificate(t, "client", 4096)
	application, err := opcua.ParseApplication([]byte(certificate + key))
	require.NoError(t, err)
	var dialer net.Dialer
	for _, a := range []*opcua.Application{nil, application} {
		for _, policy := range []opcua.SecurityPolicy{opcua.PolicyBasic256Sha256, opcua.PolicyAes256Sha256RsaPss} {
			d := opcua.New(dialer.DialContext, driver.NewConnectLimit(20), opcua.Options{
				Application: a, Credentials: func(key string) ([]byte, error) {
					if key == "k.endpoints" {
						return []byte("sha256:" + s.Thumbprint), nil
					}
					if key == "server.pem" {
						return file, nil
					}
					return []byte("secret"), nil
				},
			})
			check(t, open(t, d, opcua.Config{
				Endpoint:              s.endpoint(),
				SecurityPolicy:        policy,
				TrustedCertificateKey: "server.pem",
				Identity:              opcua.UserName,
				UserName:              "operator",
				CredentialsKey:        "k",
			}))
		}
	}
	err = waitForRefusal(t, open(t, newDriver(nil), opcua.Config{Endpoint: s.endpoint(), TrustedThumbprint: s.Thumbprint}))
	assert.ErrorContains(t, err, "trustedCertificateKey", "with the thumbprint only")
}

// Req: P-13 (a trusted certificate is used, by itself or by its thumbprint)
func TestServerCertificateIsTrustedByFileOrThumbprint(t *testing.T) {
	s := shared(t)
	file := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate}))
	check(t, open(t, newDriver(map[string]string{"server.pem": file}), opcua.Config{
		Endpoint: s.endpoint(), TrustedCertificateKey: "server.pem",
	}))
	check(t, open(t, newDriver(nil), opcua.Config{Endpoint: s.endpoint(), TrustedThumbprint: strings.ToUpper(s.SHA1)}))
}
