package publish

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const (
	brokerAddress = "127.0.0.1:1883"
	commandTopic  = "spBv1.0/site-a/NCMD/mixing"
)

// site is a network in virtual time with a runtime and a consumer.
type site struct {
	*node
	t        testing.TB
	version  v1alpha1.MQTTVersion
	network  testnet.Network
	broker   *mqtttest.Broker
	consumer *mqtttest.Consumer
	history  mqtttest.History
}

// node is a publisher whose values and Unit the test sets.
type node struct {
	*Publisher
	t        testing.TB
	settings v1alpha1.UnitPublish
	changes  notify.Broadcaster

	// current has the last change of each tag. indexes and handle belong to the subscription.
	current map[string]values.Change
	indexes map[string]int
	handle  func([]values.Change)

	mu      sync.Mutex
	unit    outputs.UnitStatus
	secret  map[string]string
	sockets []net.Conn
}

// bubble runs a test in both versions of MQTT.
func bubble(t *testing.T, test func(t *testing.T, s *site)) {
	t.Helper()
	for _, version := range []v1alpha1.MQTTVersion{v1alpha1.MQTTVersion5, v1alpha1.MQTTVersion311} {
		t.Run(string(version), func(t *testing.T) { bubbleIn(t, version, test) })
	}
}

// inVersion returns the argument for the version of the settings.
func inVersion[T any](s *site, in5, in311 T) T {
	if s.settings.ProtocolVersion == v1alpha1.MQTTVersion311 {
		return in311
	}
	return in5
}

func bubbleIn(t *testing.T, version v1alpha1.MQTTVersion, test func(t *testing.T, s *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, version: version}
		s.consumer = mqtttest.NewConsumer(t, s.history.Add)
		s.node = s.newNode()
		test(t, s)
	})
}

func inBothFormats(t *testing.T, test func(t *testing.T, s *site)) {
	t.Helper()
	t.Parallel()
	for _, format := range []v1alpha1.PublishFormat{v1alpha1.PublishSparkplugB, v1alpha1.PublishJSON} {
		t.Run(string(format), func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T, s *site) {
				s.settings.Format = format
				test(t, s)
			})
		})
	}
}

func after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *site) listen() net.Listener {
	listener, err := s.network.Listen("tcp", brokerAddress)
	require.NoError(s.t, err)
	return listener
}

func (s *site) serve(o mqtttest.Options) {
	o.Receive = s.consumer.Receive
	s.broker = mqtttest.Serve(s.t, s.listen(), o)
}

// start starts a broker, and publishes tags with the value 0.
func (s *site) start(tags ...string) {
	s.serve(mqtttest.Options{})
	s.apply(tags...)
	after(time.Second)
}

func (s *site) newNode() *node {
	n := &node{
		t: s.t, settings: v1alpha1.UnitPublish{Broker: "mqtt://" + brokerAddress, ProtocolVersion: s.version, Tags: []string{"*"}},
		current: map[string]values.Change{},
		unit:    outputs.UnitStatus{State: isa88.Running, InContact: true, IsActiveRuntime: true, HasSafeWhen: true},
	}
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		socket, err := s.network.Dial(ctx, network, brokerAddress)
		n.with(func() { n.sockets = append(n.sockets, socket) })
		return socket, err
	}
	n.Publisher = New(Options{
		Network: Network{Dial: dial, Credentials: n.readSecret}, Namespace: "site-a", Subscribe: n.subscribe, Changes: &n.changes,
		Clock: clock.RealClock{}, Registry: prometheus.NewRegistry(),
		Unit: func() (u outputs.UnitStatus) {
			n.with(func() { u = n.unit })
			return u
		},
	})
	s.t.Cleanup(n.Stop)
	return n
}

func (n *node) with(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *node) dials() (count int) {
	n.with(func() { count = len(n.sockets) })
	return count
}

func (n *node) readSecret(key string) (data []byte, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if text, exists := n.secret[key]; exists {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

func (n *node) setUnit(change func(*outputs.UnitStatus)) {
	n.with(func() { change(&n.unit) })
	n.changes.Notify()
	synctest.Wait()
}

func (n *node) subscribe(tags []*config.Tag, handle func([]values.Change)) func() {
	n.handle = handle
	n.indexes = map[string]int{}
	for i, t := range tags {
		n.indexes[t.Path()] = i
		if _, exists := n.current[t.Path()]; !exists {
			n.current[t.Path()] = values.Change{Value: valueOf(n.t, int16(0))}
		}
		n.change(t.Path(), func(*values.Change) {})
	}
	return func() {}
}

// apply activates the settings and a config with tags of the type int16.
func (n *node) apply(tags ...string) {
	var entries []string
	for _, tag := range tags {
		controlModule, name, _ := strings.Cut(tag, "/")
		entries = append(entries,
			fmt.Sprintf(`{"controlModule":%q,"name":%q,"ioModule":"io","address":"holding:0","dataType":"int16"}`, controlModule, name))
	}
	c, err := config.Parse(fmt.Appendf(nil, `{"unit":{"name":"mixing","uid":"1"},"modules":[],"tags":[%s]}`, strings.Join(entries, ",")))
	require.NoError(n.t, err)
	if n.settings.Broker != "" {
		c.Unit.Publish, err = json.Marshal(n.settings)
		require.NoError(n.t, err)
	}
	n.Apply(Select(c.Unit, c.Tags))
}

func valueOf(t testing.TB, raw any) reading.Value {
	value, invalid := reading.ValueOf(raw, driver.Scaling{})
	if invalid != nil {
		t.Fatal(invalid.Message)
	}
	return value
}

func (n *node) change(tag string, edit func(*values.Change)) {
	c := n.current[tag]
	edit(&c)
	c.At = time.Now()
	n.current[tag] = c
	if index, selected := n.indexes[tag]; selected {
		c.Index = index
		n.handle([]values.Change{c})
	}
}

func (n *node) set(tag string, raw any) { n.setWithTime(tag, raw, time.Time{}) }

func (n *node) setWithTime(tag string, raw any, sourceTime time.Time) {
	n.change(tag, func(c *values.Change) {
		c.Value = valueOf(n.t, raw)
		c.Status = driver.StatusGood
		c.SourceTime = sourceTime
	})
}

func (n *node) setStatus(tag string, status driver.StatusCode) {
	n.change(tag, func(c *values.Change) { c.Status = status })
}

// count sets all tags to each number from first to last, with a pause after each.
func (n *node) count(tags []string, first, last int, pause time.Duration) {
	changes := make([]values.Change, len(tags))
	for i, tag := range tags {
		changes[i].Index = n.indexes[tag]
	}
	for number := first; number <= last; number++ {
		for i := range changes {
			changes[i].Value = valueOf(n.t, int64(number))
			changes[i].At = time.Now()
		}
		n.handle(changes)
		time.Sleep(pause)
	}
	for i, tag := range tags {
		n.current[tag] = changes[i]
	}
}

func (n *node) reason() string {
	if status := n.Status(); status != nil {
		return status.Reason
	}
	return ""
}

func manyTags(controlModules, each int) []string {
	var tags []string
	for i := range controlModules * each {
		tags = append(tags, fmt.Sprintf("module-%d/tag-%d", i/each, i%each))
	}
	return tags
}

// texts returns the values of a tag in the order of their times, without repetitions.
func (s *site) texts(tag string) []string {
	all := s.history.Of(tag)
	slices.SortStableFunc(all, func(a, b mqtttest.Value) int { return int(a.Time - b.Time) })
	var texts []string
	for _, v := range all {
		texts = append(texts, fmt.Sprint(v.Value))
	}
	return slices.Compact(texts)
}

func numbers(first, last int) []string {
	var texts []string
	for i := first; i <= last; i++ {
		texts = append(texts, fmt.Sprint(i))
	}
	return texts
}
