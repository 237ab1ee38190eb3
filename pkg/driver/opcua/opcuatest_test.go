package opcua_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

func started(t *testing.T, users map[string]string) *opcuatest.Server {
	t.Helper()
	s, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Name: "Press", Users: users, Variables: []opcuatest.Variable{
		{Path: "Line/Press/Pressure", Value: float32(4.2), Unit: "bar", High: 10},
		{Path: "Line/Press/Pressure/Limit", Value: float64(8), Unit: "bar", High: 10, Writable: true},
		{Path: "Line/Parts", Value: uint32(7)},
		{Path: "Running", Value: true},
	}})
	if err == nil {
		err = s.Start()
	}
	require.NoError(t, err)
	t.Cleanup(s.Stop)
	return s
}

func opened(t *testing.T, s *opcuatest.Server, change func(*opcua.Config)) driver.Device {
	t.Helper()
	var dialer net.Dialer
	d := opcua.New(dialer.DialContext, driver.NewConnectLimit(20), opcua.Options{
		Credentials: func(key string) ([]byte, error) {
			if key == "password"+opcua.BindingSuffix {
				return []byte(s.Endpoint()), nil
			}
			if key == "server.pem" {
				return opcuatest.Certificate(), nil
			}
			return []byte("secret\n"), nil
		},
	})
	c := opcua.Config{Endpoint: s.Endpoint(), SecurityPolicy: opcua.PolicyNone, Timeout: time.Minute}
	change(&c)
	device, err := d.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = device.Close() })
	return device
}

// Req: P-13
func TestEncryptedServers(t *testing.T) {
	users := map[string]string{"probe": "secret"}
	start := func(o opcuatest.Options) *opcuatest.Server {
		o.Address = "127.0.0.1:0"
		o.Users = users
		s, err := opcuatest.New(o)
		if err == nil {
			err = s.Start()
		}
		require.NoError(t, err)
		t.Cleanup(s.Stop)
		return s
	}
	passwords := start(opcuatest.Options{EncryptPasswords: true})
	everything := start(opcuatest.Options{WithoutNone: true})
	unencrypted := start(opcuatest.Options{})
	for _, c := range []struct {
		name        string
		server      *opcuatest.Server
		policy      opcua.SecurityPolicy
		thumbprint  string
		certificate string
		insecure    bool
		want        driver.Reason
		says        string
	}{
		{"an encrypted password for a pinned server", passwords, opcua.PolicyNone, opcuatest.Thumbprint, "", false, "", ""},
		{"an encrypted password for a trusted server", passwords, opcua.PolicyNone, "", "server.pem", false, "", ""},
		{"an encrypted password for any server", passwords, opcua.PolicyNone, "", "", true, "", ""},
		{"an encrypted password for another server", passwords, opcua.PolicyNone, strings.Repeat("0", 64), "", false,
			driver.ReasonCertificateUntrusted, "not the pinned one"},
		{"a password in clear text for a trusted server", unencrypted, opcua.PolicyNone, opcuatest.Thumbprint, "", false,
			driver.ReasonInsecureAuthentication, "clear text"},
		{"without policy None, the certificate known", everything, opcua.PolicyBasic256Sha256, "", "server.pem", false, "", ""},
		{"without policy None, the thumbprint known", everything, opcua.PolicyBasic256Sha256, opcuatest.Thumbprint, "", false,
			driver.ReasonCertificateMissing, "trustedCertificateKey"},
	} {
		t.Run(c.name, func(t *testing.T) {
			device := opened(t, c.server, func(config *opcua.Config) {
				config.SecurityPolicy = c.policy
				config.TrustedThumbprint = c.thumbprint
				config.TrustedCertificateKey = c.certificate
				config.AllowInsecureAuth = c.insecure
				config.Identity = opcua.UserName
				config.UserName = "probe"
				config.CredentialsKey = "password"
			})
			_, err := device.Check(t.Context())
			assert.Equal(t, c.want == "", err == nil)
			assert.False(t, err != nil && (driver.ReasonOf(err) != c.want || !strings.Contains(err.Error(), c.says)), "%v, %q", err, c.want)
		})
	}
}

func reasonOf(device driver.Device) driver.Reason {
	response, err := device.Check(context.Background())
	if err != nil {
		return driver.ReasonOf(err)
	}
	return response.Reason
}

// Req: P-13
func TestSecurityModes(t *testing.T) {
	s := started(t, nil)
	named := started(t, map[string]string{"probe": "secret"})
	for _, c := range []struct {
		name   string
		server *opcuatest.Server
		change func(*opcua.Config)
		want   driver.Reason
	}{
		{"without security", s, func(*opcua.Config) {}, ""},
		{"signed", s, func(c *opcua.Config) {
			c.SecurityPolicy = opcua.PolicyBasic256Sha256
			c.SecurityMode = opcua.ModeSign
			c.TrustedThumbprint = opcuatest.Thumbprint
		}, ""},
		{"encrypted", s, func(c *opcua.Config) {
			c.SecurityPolicy = opcua.PolicyBasic256Sha256
			c.SecurityMode = opcua.ModeSignAndEncrypt
			c.TrustedThumbprint = opcuatest.Thumbprint
		}, ""},
		{"encrypted, with a password", named, func(c *opcua.Config) {
			c.SecurityPolicy = opcua.PolicyBasic256Sha256
			c.SecurityMode = opcua.ModeSignAndEncrypt
			c.TrustedThumbprint = opcuatest.Thumbprint
			c.Identity = opcua.UserName
			c.UserName = "probe"
			c.CredentialsKey = "password"
		}, ""},
		{"with a password in clear text", named, func(c *opcua.Config) {
			c.Identity = opcua.UserName
			c.UserName = "probe"
			c.CredentialsKey = "password"
			c.AllowInsecureAuth = true
		}, ""},
		{"another user", named, func(c *opcua.Config) {
			c.Identity = opcua.UserName
			c.UserName = "somebody"
			c.CredentialsKey = "password"
			c.AllowInsecureAuth = true
		}, driver.ReasonCredentialsRejected},
		{"another certificate is pinned", s, func(c *opcua.Config) {
			c.SecurityPolicy = opcua.PolicyBasic256Sha256
			c.SecurityMode = opcua.ModeSignAndEncrypt
			c.TrustedThumbprint = strings.Repeat("0", 64)
		}, driver.ReasonCertificateUntrusted},
	} {
		t.Run(c.name, func(t *testing.T) {
			device := opened(t, c.server, c.change)
			if have := reasonOf(device); have != c.want {
				_, err := device.Check(t.Context())
				t.Fatalf("have %q, want %q: %v", have, c.want, err)
			}
			if c.want != "" {
				return
			}
			list, err := device.Channels(t.Context(), 100)
			require.NoError(t, err)
			var have []string
			for _, item := range list.Items {
				have = append(have, fmt.Sprintf("%s %s %s %s %v", item.Name, item.DataType, item.Access, item.Unit, item.Range != nil))
			}
			assert.Equal(t, fmt.Sprintf("%q", []string{
				"Line/Parts uint32 Read  false", "Line/Press/Pressure float32 Read bar true",
				"Line/Press/Pressure/Limit float64 ReadWrite bar true", "Running bool Read  false",
			}), fmt.Sprintf("%q", have))
		})
	}
}

// Req: S-10
func TestCredentialsReachOnlyBoundCertificates(t *testing.T) {
	s := started(t, map[string]string{"probe": "secret"})
	mine := "sha256:" + opcuatest.Thumbprint
	other := "sha256:" + strings.Repeat("ab", 32)
	for _, c := range []struct {
		name, binding string
		change        func(*opcua.Config)
		want          driver.Reason
	}{
		{"the certificate", other + "\n" + mine, func(*opcua.Config) {}, ""},
		{"the certificate as tools print it", "SHA256:" + strings.ToUpper(opcuatest.Thumbprint[:2]) + ":" + opcuatest.Thumbprint[2:],
			func(*opcua.Config) {}, ""},
		{"another certificate", other, func(*opcua.Config) {}, driver.ReasonCredentialsNotBound},
		{"the certificate, and policy None", mine, func(c *opcua.Config) {
			c.SecurityPolicy = opcua.PolicyNone
			c.SecurityMode = opcua.ModeNone
			c.AllowInsecureAuth = true
		}, driver.ReasonCredentialsNotBound},
	} {
		t.Run(c.name, func(t *testing.T) {
			var dialer net.Dialer
			device, err := opcua.New(dialer.DialContext, driver.NewConnectLimit(20), opcua.Options{
				Credentials: func(key string) ([]byte, error) {
					return []byte(map[string]string{"password": "secret", "password.endpoints": c.binding}[key]), nil
				},
			}).Open(changed(opcua.Config{
				Endpoint:          s.Endpoint(),
				SecurityPolicy:    opcua.PolicyBasic256Sha256,
				SecurityMode:      opcua.ModeSignAndEncrypt,
				TrustedThumbprint: opcuatest.Thumbprint,
				Identity:          opcua.UserName,
				UserName:          "probe",
				CredentialsKey:    "password",
				Timeout:           time.Minute,
			}, c.change))
			require.NoError(t, err)
			defer func() { _ = device.Close() }()
			if have := reasonOf(device); have != c.want {
				_, err := device.Check(t.Context())
				t.Errorf("have %q, want %q: %v", have, c.want, err)
			}
		})
	}
}

func changed(c opcua.Config, change func(*opcua.Config)) opcua.Config {
	change(&c)
	return c
}

// Req: S-06
func TestReadReturnsRangesAndUnitsOnRequest(t *testing.T) {
	device := opened(t, started(t, nil), func(*opcua.Config) {})
	for _, withProperties := range []bool{true, false} {
		var channels []driver.Channel
		for _, path := range []string{"Line/Press/Pressure/Limit", "Line/Parts", "Line/Nothing"} {
			channels = append(channels, driver.Channel{Name: path, Address: opcuatest.NodeID(path), WithProperties: withProperties})
		}
		samples, err := device.Read(t.Context(), channels)
		require.NoError(t, err)
		r := samples[0].Range
		assert.Equal(t, 8.0, samples[0].Value)
		assert.Equal(t, withProperties, samples[0].Unit != "")
		assert.Equal(t, withProperties, r != nil)
		assert.False(t, r != nil && *r != (driver.Range{Low: 0, High: 10}), r)
		assert.Equal(t, uint32(7), samples[1].Value)
		assert.Nil(t, samples[1].Range)
		assert.NotNil(t, samples[2].Err)
		assert.Nil(t, samples[2].Range)
	}
}

// Req: P-16
func TestFaults(t *testing.T) {
	t.Parallel()
	s := started(t, nil)
	device := opened(t, s, func(c *opcua.Config) { c.Timeout = time.Second })
	check := func(what string, want driver.Reason) {
		t.Helper()
		have := reasonOf(device)
		// A reset is reported only once, and a busy machine may be slow.
		for deadline := time.Now().Add(10 * time.Second); want == "" && have != "" && time.Now().Before(deadline); {
			have = reasonOf(device)
		}
		assert.Equal(t, want, have, what)
	}
	check("healthy", "")
	s.Blackhole(true)
	check("silent", driver.ReasonTimeout)
	check("silent, on a new connection", driver.ReasonTimeout)
	s.Blackhole(false)
	check("healthy again", "")
	s.Delay(3 * time.Second)
	check("slow", driver.ReasonTimeout)
	s.Delay(0)
	check("no longer slow", "")
	s.Reset()
	check("after a reset", "")
	s.Stop()
	check("stopped", driver.ReasonRefused)
	assert.Zero(t, s.Open())
	assert.False(t, s.Sessions() != 0 && s.Accepted() == 0)
	require.NoError(t, s.Start())
	check("started again", "")
	assert.Equal(t, 1, s.Sessions())
}

func TestThumbprint(t *testing.T) {
	s := started(t, nil)
	device := opened(t, s, func(c *opcua.Config) {
		c.SecurityPolicy = opcua.PolicyBasic256Sha256
		c.SecurityMode = opcua.ModeSignAndEncrypt
	})
	_, err := device.Check(t.Context())
	assert.ErrorContains(t, err, opcuatest.Thumbprint)
}

func TestInvalidServerDescriptions(t *testing.T) {
	for name, variables := range map[string][]opcuatest.Variable{
		"no path":             {{Value: true}},
		"duplicate path":      {{Path: "a", Value: true}, {Path: "a", Value: true}},
		"child before parent": {{Path: "a/b", Value: true}, {Path: "a", Value: true}},
		"no type":             {{Path: "a", Value: struct{}{}}},
	} {
		_, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Variables: variables})
		assert.Error(t, err, "%s: have a server, want an error", name)
	}
}
