//go:build extended

// Package mqtt tests publishing against Mosquitto, with TLS and a password. A third-party library decodes the messages.
package mqtt

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
	"github.com/fieldplane/fieldplane/test/interop/npm"
)

const password = "correct horse"

var (
	installDecoder = sync.OnceValue(func() error { return npm.Install("decoder") })
	patiently      = testkit.Within(2 * time.Minute).Every(50 * time.Millisecond)
)

// value is a line of decode.js.
type value struct {
	Kind, Tag, Type, Value, Unit, Quality string
	SourceTime                            int64
	Historical                            bool
}

// site is a Mosquitto with a subscriber. Runtimes reach it through link.
type site struct {
	t         *testing.T
	dir, port string
	ca        *probetest.Authority
	link      *faultproxy.Proxy
	settings  v1alpha1.UnitPublish
	// user is the account of the runtimes.
	user    string
	metrics *prometheus.Registry

	mu sync.Mutex
	// last has the last value of each tag that is not historical, and the last message of each kind by "KIND TAG".
	last map[string]value
	// each is called for each value, if it is set.
	each func(value)
}

func inBothVersions(t *testing.T, format v1alpha1.PublishFormat, test func(t *testing.T, s *site)) {
	t.Helper()
	t.Parallel()
	for _, version := range []v1alpha1.MQTTVersion{v1alpha1.MQTTVersion5, v1alpha1.MQTTVersion311} {
		t.Run(string(version), func(t *testing.T) {
			t.Parallel()
			// The setting of send-values-to-a-historian.md. With the default, a replay can overflow the subscriber's queue.
			test(t, newSite(t, version, format, "max_queued_messages 100000"))
		})
	}
}

// newSite starts a Mosquitto. options are further lines of its configuration.
func newSite(t *testing.T, version v1alpha1.MQTTVersion, format v1alpha1.PublishFormat, options ...string) *site {
	t.Helper()
	s := prepareSite(t, version, format)
	s.write("mosquitto.conf", fmt.Sprintf(
		"user root\nlistener %s 127.0.0.1\ncertfile certificate.pem\nkeyfile key.pem\npassword_file passwords\n%s\n",
		s.port, strings.Join(options, "\n")))
	s.setPassword(password)
	s.run(s.command("mosquitto_passwd", "-c", "-b", "passwords", "plant", password))
	s.start(s.command("/usr/sbin/mosquitto", "-c", "mosquitto.conf"))
	patiently.NoError(t, func() error { return s.client("mosquitto_pub", "-t", "ready", "-r", "-m", "1").Run() })
	s.subscribe(s.client("mosquitto_sub", "-t", "#", "-q", "1"))
	patiently.For(t, "the subscriber", func() bool { return s.get("ready ").Kind != "" })
	return s
}

// prepareSite creates the address and the certificates of a site, but starts no broker.
func prepareSite(t *testing.T, version v1alpha1.MQTTVersion, format v1alpha1.PublishFormat) *site {
	t.Helper()
	require.NoError(t, installDecoder())
	address, release, err := testnet.Reserve()
	require.NoError(t, err)
	t.Cleanup(release)
	s := &site{
		t: t, dir: t.TempDir(), ca: probetest.NewAuthority(t), link: faultproxy.Start(t, address), user: "plant", last: map[string]value{},
	}
	_, s.port, _ = net.SplitHostPort(address)
	_, linkPort, _ := net.SplitHostPort(s.link.Addr())
	s.settings = v1alpha1.UnitPublish{
		Broker: "mqtts://localhost:" + linkPort, ProtocolVersion: version, Format: format, Tags: []string{"*"}, CredentialsKey: "plant",
	}

	pair := s.ca.Issue(t, "localhost", "test:broker", time.Hour)
	s.write("ca.pem", string(s.ca.CA))
	s.write("certificate.pem", string(pair.Certificate))
	s.write("key.pem", string(pair.Key))
	return s
}

func (s *site) write(name, text string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s *site) setPassword(text string) {
	s.write("plant", fmt.Sprintf("brokers: [%s]\nusername: %s\npassword: %s\nca: %q\n", s.settings.Broker, s.user, text, s.ca.CA))
}

func (s *site) command(name string, args ...string) *exec.Cmd {
	command := exec.CommandContext(s.t.Context(), name, args...)
	command.Dir = s.dir
	return command
}

func (s *site) client(name string, args ...string) *exec.Cmd {
	return s.clientAs(s.user, name, args...)
}

func (s *site) clientAs(user, name string, args ...string) *exec.Cmd {
	return s.command(name, append(args, "-h", "localhost", "-p", s.port, "--cafile", "ca.pem", "-u", user, "-P", password)...)
}

func (s *site) run(command *exec.Cmd) {
	output, err := command.CombinedOutput()
	require.NoError(s.t, err, "%s", output)
}

func (s *site) start(command *exec.Cmd) {
	var log strings.Builder
	command.Stderr = &log
	require.NoError(s.t, command.Start())
	s.t.Cleanup(func() {
		_ = command.Wait()
		if s.t.Failed() {
			s.t.Logf("%s:\n%s", command.Path, log.String())
		}
	})
}

// subscribe starts a mosquitto_sub, and receives its messages.
func (s *site) subscribe(subscriber *exec.Cmd) {
	subscriber.Args = append(subscriber.Args, "-F", "%t %x")
	decoder := exec.CommandContext(s.t.Context(), "node", "decoder/decode.js")
	var err error
	decoder.Stdin, err = subscriber.StdoutPipe()
	require.NoError(s.t, err)
	lines, err := decoder.StdoutPipe()
	require.NoError(s.t, err)
	s.start(subscriber)
	s.start(decoder)
	var reading sync.WaitGroup
	s.t.Cleanup(reading.Wait)
	reading.Go(func() {
		for values := json.NewDecoder(lines); ; {
			var v value
			if values.Decode(&v) != nil {
				return
			}
			s.receive(v)
		}
	})
}

func (s *site) receive(v value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last[v.Kind+" "+v.Tag] = v
	if !v.Historical {
		s.last[v.Tag] = v
	}
	if s.each != nil {
		s.each(v)
	}
}

func (s *site) get(key string) value {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last[key]
}

func (s *site) waitFor(key, want string) {
	s.t.Helper()
	patiently.Until(s.t, func() string {
		return testkit.Unless(s.get(key).Value == want, "%s is %+v, want %s", key, s.get(key), want)
	})
}

// fakeDevice returns the samples of a function.
type fakeDevice struct {
	driver.Device
	read func([]driver.Channel) []driver.Sample
}

func (d fakeDevice) Read(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	return d.read(channels), nil
}

func (fakeDevice) Check(context.Context) (driver.CheckResult, error) {
	return driver.CheckResult{}, nil
}
func (fakeDevice) Identify(context.Context) (driver.Identity, error) { return driver.Identity{}, nil }
func (fakeDevice) Pace(period time.Duration, _ bool) driver.Pace     { return driver.Pace{Period: period} }
func (fakeDevice) Close() error                                      { return nil }

// tag returns the entry of CONTROLMODULE/NAME in a config file. Its address is its name.
func tag(controlModule, name, more string) string {
	return fmt.Sprintf(`{"controlModule":%q,"name":%q,"ioModule":"io","address":%[2]q%s}`, controlModule, name, more)
}

func (s *site) config(tags ...string) *config.Config {
	settings, err := json.Marshal(s.settings)
	require.NoError(s.t, err)
	c, err := config.Parse(fmt.Appendf(nil, `{"unit":{"name":"mixing","uid":"1","publish":%s},"tags":[%s],
		"modules":[{"name":"io","uid":"io","spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}}}]}`,
		settings, strings.Join(tags, ",")))
	require.NoError(s.t, err)
	return c
}

// startRuntime runs the active runtime of a running Unit. It gets only one desired state.
func (s *site) startRuntime(read func([]driver.Channel) []driver.Sample, tags ...string) *unitruntime.Runtime {
	s.metrics = prometheus.NewRegistry()
	r := unitruntime.New(unitruntime.Options{
		Open:  func(config.Module) (driver.Device, error) { return fakeDevice{read: read}, nil },
		Clock: clock.RealClock{}, NewID: func() string { return "id" }, StateFile: filepath.Join(s.t.TempDir(), "state.json"),
		Namespace: "site-a", Brokers: publish.Network{Dial: (&net.Dialer{}).DialContext, Credentials: device.CredentialFiles(s.dir).Read},
		Registry: s.metrics,
	})
	r.Apply(s.config(tags...))
	_, refusal := r.PutDesiredState(s.t.Context(), runtimeapi.DesiredState{UID: "1", Revision: 1, State: isa88.Running})
	require.Nil(s.t, refusal)
	var running sync.WaitGroup
	running.Go(func() { r.Run(s.t.Context()) })
	s.t.Cleanup(r.Stop)
	s.t.Cleanup(running.Wait)
	return r
}

func waitForReason(t *testing.T, r *unitruntime.Runtime, reason string) {
	t.Helper()
	patiently.Until(t, func() string {
		status := r.ReportedState().Publishing
		return testkit.Unless(status != nil && status.Reason == reason, "the status is %+v, want %s", status, reason)
	})
}
