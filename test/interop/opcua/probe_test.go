//go:build extended

package opcua

import (
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// site is a probe for one IOModule, with the same configuration as in io-probe and a directory for credentials.
type site struct {
	*testing.T
	*ioprobe.Probe
	credentials string
}

func supervise(t *testing.T, spec string) *site {
	t.Helper()
	s := &site{T: t, credentials: t.TempDir()}
	devices := device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), s.credentials, 1)
	s.Probe = ioprobe.New(ioprobe.Options{
		Open: devices.Open, Clock: clock.RealClock{}, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	t.Cleanup(s.Stop)
	c, err := ioprobe.ParseConfig(
		[]byte(`{"modules":[{"name":"plant","uid":"u","generation":1,"spec":{"protocol":"opcua","opcua":` + spec + `}}]}`))
	require.NoError(t, err)
	s.Apply(c)
	return s
}

// put replaces a credential atomically, as the kubelet does.
func (s *site) put(key, value string) {
	s.Helper()
	temporary := filepath.Join(s.credentials, "..new")
	require.NoError(s, os.WriteFile(temporary, []byte(value), 0o600))
	require.NoError(s, os.Rename(temporary, filepath.Join(s.credentials, key)))
}

// within waits until the condition is true for the device.
func (s *site) within(what string, limit time.Duration, condition func(probeapi.ModuleState) bool) {
	s.Helper()
	testkit.Within(limit).Every(20*time.Millisecond).Until(s, func() string {
		m := s.List().Modules[0]
		return testkit.Unless(condition(m), "not %s: %+v", what, m)
	})
}

func online(m probeapi.ModuleState) bool {
	return m.Found && m.Connected && m.Reason == probeapi.ReasonConnected
}

func faultOf(reason driver.Reason) func(probeapi.ModuleState) bool {
	return func(m probeapi.ModuleState) bool { return m.Found && !m.Connected && m.Reason == string(reason) }
}

// patience covers a loaded machine and the longest delay after a refused connection.
const patience = 30 * time.Second

// Req: P-13, P-06 (a changed credential is used by the running probe, in both directions)
func TestProbeReloadsChangedCredentials(t *testing.T) {
	t.Parallel()
	server := start(t, settings{Variables: 100})
	s := supervise(t, fmt.Sprintf(`{"endpoint":%q,"securityPolicy":"Basic256Sha256","trustedThumbprint":%q,"identity":"UserName",`+
		`"userName":"operator","credentialsKey":"password"}`,
		server.endpoint(), server.Thumbprint))
	s.within("missing password reported", patience, faultOf(driver.ReasonConfigurationError))
	s.put("password", "wrong")
	s.within("unbound password reported", patience, faultOf(driver.ReasonCredentialsNotBound))
	s.put("password.endpoints", "sha256:"+server.Thumbprint+"\n")
	s.within("wrong password reported", patience, faultOf(driver.ReasonCredentialsRejected))
	s.put("password", "secret\n")
	s.within("online", patience, online)
	s.within("discovered", patience, func(m probeapi.ModuleState) bool { return m.Channels.Count >= 100 && m.Channels.Reason == "" })
	s.put("password", "wrong")
	s.within("wrong password reported again", patience, faultOf(driver.ReasonCredentialsRejected))
}

// Req: P-13 (who we are to a server may be changed while the probe runs)
func TestProbeReloadsItsOwnCertificate(t *testing.T) {
	t.Parallel()
	keyPair, err := protocol.NewClientKeyPair("site-a", time.Now())
	require.NoError(t, err)
	certificate, err := protocol.ClientCertificate(keyPair)
	require.NoError(t, err)
	dir := t.TempDir()
	no := false
	trusted := filepath.Join(dir, "pki", "trusted", "certs")
	require.NoError(t, os.MkdirAll(trusted, 0o700))
	block, _ := pem.Decode([]byte(certificate))
	require.NoError(t, os.WriteFile(filepath.Join(trusted, "io-probe.der"), block.Bytes, 0o600))
	server := start(t, settings{Variables: 10, TrustClients: &no, Dir: dir})
	s := supervise(t,
		fmt.Sprintf(`{"endpoint":%q,"securityPolicy":"Basic256Sha256","trustedThumbprint":%q}`, server.endpoint(), server.Thumbprint))
	s.within("refused by a server that does not know it", patience, faultOf(driver.ReasonClientCertificateRejected))
	s.put(protocol.ClientKeyPairKey, string(keyPair))
	s.within("online", patience, online)
}
