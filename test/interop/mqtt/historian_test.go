//go:build extended

package mqtt

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// The broker has the guide's configuration. After its restart, the runtime connects before the historian.
//
// Req: R-02
func TestHistorianLosesNoValueInBrokerRestart(t *testing.T) {
	t.Parallel()
	page := docs.Open(t, "../../../docs/howto/send-values-to-a-historian.md")
	config := page.Block("^listener ")
	acl := page.Block("^user historian")
	telegraf := page.Block("inputs.mqtt_consumer")
	for _, format := range []v1alpha1.PublishFormat{v1alpha1.PublishJSON, v1alpha1.PublishSparkplugB} {
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			t.Run(fmt.Sprint(format, " ", signal), func(t *testing.T) {
				t.Parallel()
				h := historianSite{site: prepareSite(t, v1alpha1.MQTTVersion5, format), subscription: telegrafFlags(t, telegraf)}
				config := config
				if format == v1alpha1.PublishSparkplugB {
					config = strings.Replace(config, "persistence true", "persistence false", 1)
					h.settings.PrimaryHost = "historian"
					h.subscription = []string{
						"-t", "spBv1.0/#", "--will-topic", hostState, "--will-retain", "--will-payload", `{"online":false,"timestamp":1}`,
					}
				}
				h.configure(config, acl)
				h.restartBroker(signal)
			})
		}
	}
}

const hostState = "spBv1.0/STATE/historian"

// historianSite is a site whose historian is a mosquitto_sub with the flags subscription.
type historianSite struct {
	*site
	subscription []string
}

// telegrafFlags returns the flags with which mosquitto_sub subscribes like Telegraf. Both use MQTT 3.1.1.
func telegrafFlags(t *testing.T, config string) []string {
	setting := func(name string) string {
		found := regexp.MustCompile(`(?m)^ *` + name + ` = (.*)$`).FindStringSubmatch(config)
		require.NotNil(t, found, name)
		return strings.Trim(found[1], `"`)
	}
	flags := []string{"-V", "mqttv311", "-i", setting("client_id"), "-q", setting("qos")}
	if setting("persistent_session") == "true" {
		flags = append(flags, "--disable-clean-session")
	}
	var topics []string
	require.NoError(t, yaml.Unmarshal([]byte(setting("topics")), &topics))
	for _, topic := range topics {
		flags = append(flags, "-t", topic)
	}
	return flags
}

// configure writes the broker's files. It changes only paths and the address.
func (h historianSite) configure(config, acl string) {
	h.write("mosquitto.conf", "user root\n"+strings.NewReplacer(
		"listener 8883", "listener "+h.port+" 127.0.0.1",
		"/etc/mosquitto/certs/broker.pem", "certificate.pem",
		"/etc/mosquitto/certs/broker.key", "key.pem",
		"/etc/mosquitto", h.dir,
		"/var/lib/mosquitto", h.dir,
	).Replace(config))
	h.write("acl", acl)
	h.user = "site-a"
	h.setPassword(password)
	h.run(h.command("mosquitto_passwd", "-c", "-b", "passwords", h.user, password))
	h.run(h.command("mosquitto_passwd", "-b", "passwords", "historian", password))
}

func (h historianSite) startBroker() *exec.Cmd {
	broker := h.command("/usr/sbin/mosquitto", "-c", "mosquitto.conf")
	h.start(broker)
	patiently.NoError(h.t, func() error { return h.client("mosquitto_sub", "-t", hostState, "-E").Run() })
	return broker
}

func (h historianSite) startHistorian() *exec.Cmd {
	historian := h.clientAs("historian", "mosquitto_sub", slices.Clone(h.subscription)...)
	h.subscribe(historian)
	if h.settings.PrimaryHost == "" {
		return historian
	}
	// A host announces itself after it has subscribed.
	const probe = "spBv1.0/STATE/probe"
	h.receive(value{Kind: probe, Value: "absent"})
	patiently.For(h.t, "the subscription", func() bool {
		h.run(h.clientAs("historian", "mosquitto_pub", "-t", probe, "-m", "1"))
		return h.get(probe+" ").Value == ""
	})
	h.run(h.clientAs("historian", "mosquitto_pub", "-t", hostState, "-r", "-q", "1", "-m", `{"online":true,"timestamp":1}`))
	return historian
}

func (h historianSite) stop(process *exec.Cmd, signal syscall.Signal) {
	require.NoError(h.t, process.Process.Signal(signal))
	_, err := process.Process.Wait()
	require.NoError(h.t, err)
}

func (h historianSite) waitForQueue(what string, done func(values float64) bool) {
	patiently.For(h.t, what, func() bool {
		families, err := h.metrics.Gather()
		require.NoError(h.t, err)
		for _, family := range families {
			if family.GetName() == "fieldplane_runtime_mqtt_queued_values" {
				return done(family.GetMetric()[0].GetGauge().GetValue())
			}
		}
		return false
	})
}

// restartBroker ends the broker with a signal, and counts up a tag while it is down.
func (h historianSite) restartBroker(signal syscall.Signal) {
	const changes = 10
	var (
		level    atomic.Int32
		counting atomic.Bool
		arrived  [changes + 1]atomic.Bool
	)
	h.each = func(v value) {
		if number, err := strconv.Atoi(v.Value); err == nil && v.Tag == "tank/level" {
			arrived[number].Store(true)
		}
	}
	broker := h.startBroker()
	historian := h.startHistorian()
	r := h.startRuntime(func(channels []driver.Channel) []driver.Sample {
		if counting.Load() && level.Load() < changes && !channels[0].WithProperties {
			level.Add(1)
		}
		return slices.Repeat([]driver.Sample{{Value: level.Load()}}, len(channels))
	}, tag("tank", "level", `,"dataType":"int32"`))
	h.waitFor("tank/level", "0")

	isJSON := h.settings.Format == v1alpha1.PublishJSON
	if isJSON && signal == syscall.SIGKILL {
		subscribed := time.Now()
		patiently.For(h.t, "an automatic save", func() bool {
			saved, err := os.Stat(filepath.Join(h.dir, "mosquitto.db"))
			return err == nil && saved.ModTime().After(subscribed)
		})
	}
	h.stop(broker, signal)
	h.stop(historian, syscall.SIGKILL)
	waitForReason(h.t, r, v1alpha1.ReasonBrokerUnreachable)
	counting.Store(true)
	patiently.For(h.t, "the changes", func() bool { return level.Load() == changes })
	h.waitForQueue("queued values", func(values float64) bool { return values >= changes })

	h.startBroker()
	if isJSON {
		h.waitForQueue("the replay", func(values float64) bool { return values == 0 })
	} else {
		waitForReason(h.t, r, v1alpha1.ReasonPrimaryHostOffline)
	}
	h.startHistorian()
	patiently.Until(h.t, func() string {
		for number := range arrived {
			if !arrived[number].Load() {
				return fmt.Sprint("value ", number, " is lost")
			}
		}
		return ""
	})
}
