package opcua

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// An editor of IOModules must not get another device's credentials by using them with an endpoint of their own, over policy None.
//
// Req: S-10
func TestCredentialsReachOnlyBoundEndpoints(t *testing.T) {
	const password = "of-the-press"
	for _, c := range []struct {
		name string
		// binding is the binding of "press". %s is the server's endpoint, and "-" means that there is no binding.
		binding string
		key     string
		want    driver.Reason
	}{
		{"no binding", "-", "press", driver.ReasonCredentialsNotBound},
		{"an empty binding", "", "press", driver.ReasonCredentialsNotBound},
		{"another endpoint", "opc.tcp://192.0.2.1:4840\n", "press", driver.ReasonCredentialsNotBound},
		{"another name of the endpoint", "opc.tcp://localhost:4840\n", "press", driver.ReasonCredentialsNotBound},
		{"the endpoint without its scheme", "%h", "press", driver.ReasonCredentialsNotBound},
		{"certificate with policy None", "sha256:" + strings.Repeat("ab", 32), "press", driver.ReasonCredentialsNotBound},
		{"the certificate of our own application", "%s", "opcua-application.pem", driver.ReasonCredentialsNotBound},
		{"the endpoint", "%s", "press", ""},
		{"the endpoint among others", "# press hall\r\nopc.tcp://192.0.2.1:4840\r\n%s/UA/Press\r\n", "press", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				var stolen atomic.Bool
				f.advertise = "opc.tcp://192.0.2.1:4840"
				f.override = func(request any) any {
					if r, ok := request.(*ua.ActivateSessionRequest); ok {
						stolen.Store(string(r.UserIdentityToken.Value.(*ua.UserNameIdentityToken).Password) == password)
					}
					return nil
				}
				f.serve()
				config := f.plain()
				config.Identity = UserName
				config.UserName = "u"
				config.CredentialsKey = c.key
				config.AllowInsecureAuth = true
				dev := opened(t, testDriver(Options{Credentials: func(key string) ([]byte, error) {
					switch {
					case key == "press.endpoints" && c.binding != "-":
						return []byte(strings.NewReplacer("%s", f.endpoint(), "%h", f.listener.Addr().String()).Replace(c.binding)), nil
					case strings.HasSuffix(key, BindingSuffix):
						return nil, fs.ErrNotExist
					}
					return []byte(password), nil
				}}), config)
				_, err := dev.Check(t.Context())
				for deadline := time.Now().Add(20 * time.Second); err != nil && driver.ReasonOf(err) == driver.ReasonTimeout &&
					time.Now().Before(deadline); {
					_, err = dev.Check(t.Context())
				}
				if c.want == "" {
					require.NoError(t, err, "password sent")
					require.True(t, stolen.Load(), "password sent")
					return
				}
				require.Equal(t, c.want, driver.ReasonOf(err))
				require.False(t, stolen.Load())
				require.Zero(t, f.accepted.Load())
				assert.NotContains(t, err.Error(), password)
				assert.ErrorContains(t, err, f.endpoint())
				assert.ErrorContains(t, err, c.key+BindingSuffix)
			})
		})
	}
}

// Req: S-10
func TestBindingIsNotCredential(t *testing.T) {
	_, err := testDriver(Options{}).Open(Config{
		Endpoint: "opc.tcp://192.0.2.1", Identity: UserName, UserName: "u", CredentialsKey: "press.endpoints",
	})
	require.Error(t, err)
	assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err))
}

// Req: P-13
func TestBrokenTokenPoliciesCountAsClearText(t *testing.T) {
	server, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	for _, tc := range []struct {
		mode                 SecurityMode
		allowed, bound, sent bool
	}{
		{mode: ModeSignAndEncrypt, sent: true},
		{mode: ModeSign, bound: true},
		{mode: ModeSign, allowed: true},
		{mode: ModeSign, allowed: true, bound: true, sent: true},
	} {
		for _, policy := range append(brokenPolicies[:], PolicyNone) {
			o := opener{config: Config{Identity: UserName, AllowInsecureAuth: tc.allowed}}
			accepted := &ua.UserTokenPolicy{TokenType: tokenTypes[UserName], SecurityPolicyURI: policy.uri()}
			offer := &ua.EndpointDescription{UserIdentityTokens: []*ua.UserTokenPolicy{accepted}}
			secured := security{policy: PolicyBasic256Sha256, mode: tc.mode}
			_, _, err := o.identity(secured, offer, server.certificate, nil, secrets{binding: binding{endpoint: tc.bound}})
			assert.Equal(t, tc.sent, err == nil, "%s, %+v: %v", policy, tc, err)
		}
	}
}
