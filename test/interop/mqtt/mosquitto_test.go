//go:build extended

package mqtt

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

var cut = flag.Duration("cut", 25*time.Second, "the duration of the silent cut; at least 20s")

// Req: R-02 (eclipse-tahu/tahu#71: -1 became 4294967295)
func TestThirdPartyDecoderReadsTypeLimits(t *testing.T) {
	t.Parallel()
	cases := []struct {
		raw            any
		dataType, text string
	}{
		{int8(math.MinInt8), "Int64", "-128"},
		{int16(math.MinInt16), "Int64", "-32768"},
		{int32(-1), "Int64", "-1"},
		{int32(math.MinInt32), "Int64", "-2147483648"},
		{int64(math.MinInt64), "Int64", "-9223372036854775808"},
		{int64(math.MaxInt64), "Int64", "9223372036854775807"},
		{uint8(math.MaxUint8), "Int64", "255"},
		{uint16(math.MaxUint16), "Int64", "65535"},
		{uint32(math.MaxUint32), "Int64", "4294967295"},
		{uint64(math.MaxUint64), "UInt64", "18446744073709551615"},
		{float32(-math.MaxFloat32), "Float", "-3.4028234663852886e+38"},
		{math.MaxFloat64, "Double", "1.7976931348623157e+308"},
		{math.SmallestNonzeroFloat64, "Double", "5e-324"},
		{true, "Boolean", "true"},
		{"Störung", "String", "Störung"},
	}
	tags := []string{tag("m", "broken", `,"dataType":"float32"`)}
	for i, c := range cases {
		tags = append(tags, tag("m", strconv.Itoa(i), fmt.Sprintf(`,"unit":"°C","dataType":%q`, driver.TypeOf(c.raw))))
	}
	var started atomic.Bool
	s := newSite(t, v1alpha1.MQTTVersion5, v1alpha1.PublishSparkplugB)
	s.startRuntime(func(channels []driver.Channel) []driver.Sample {
		samples := make([]driver.Sample, len(channels))
		for i, channel := range channels {
			samples[i].Value = float32(math.NaN())
			if n, err := strconv.Atoi(channel.Address); err == nil && started.Load() {
				samples[i].Value = cases[n].raw
			}
		}
		return samples
	}, tags...)
	check := func(kind string) {
		for i, c := range cases {
			name := fmt.Sprint("m/", i)
			s.waitFor(kind+" "+name, c.text)
			assert.Equal(t, value{Kind: kind, Tag: name, Type: c.dataType, Value: c.text, Unit: "°C", Quality: "Good"}, s.get(name))
		}
	}
	s.waitFor("DBIRTH m/broken", "null")
	assert.Equal(t, "Bad", s.get("m/broken").Quality)
	started.Store(true)
	patiently.For(t, "data", func() bool { return s.get("m/9").Quality == "Good" })
	s.write("rebirth", string(mqtttest.Command("Node Control/Rebirth", true)))
	s.run(s.client("mosquitto_pub", "-t", "spBv1.0/site-a/NCMD/mixing", "-f", "rebirth"))
	for i, c := range cases {
		patiently.For(t, fmt.Sprint("DDATA with ", c.text), func() bool { return s.get(fmt.Sprint("DDATA m/", i)).Value == c.text })
	}
	check("DBIRTH")
}

// Req: R-05
func TestThirdPartyDecoderReadsAlarms(t *testing.T) {
	t.Parallel()
	for _, format := range []v1alpha1.PublishFormat{v1alpha1.PublishSparkplugB, v1alpha1.PublishJSON} {
		t.Run(string(format), func(t *testing.T) {
			t.Parallel()
			var level atomic.Int32
			s := newSite(t, v1alpha1.MQTTVersion5, format)
			s.startRuntime(func(channels []driver.Channel) []driver.Sample {
				return slices.Repeat([]driver.Sample{{Value: level.Load()}}, len(channels))
			}, tag("tank", "level", `,"dataType":"int32","alarm":{"high":80,"delay":"0s","instruction":"Close V7."}`))
			s.waitFor("AlarmCount", "0")
			for _, value := range []int32{90, 50} {
				level.Store(value)
				want := fmt.Sprintf(`"active":%t,"priority":"Low","summary":"tank/level is above 80",`, value > 80)
				patiently.For(t, want, func() bool { return strings.Contains(s.get("Alarm").Value, want) })
			}
		})
	}
}

// Req: R-02
func TestMosquittoChecksPasswordAndSendsWill(t *testing.T) {
	inBothVersions(t, v1alpha1.PublishSparkplugB, func(t *testing.T, s *site) {
		s.settings.PrimaryHost = "scada"
		s.setPassword("wrong")
		r := s.startRuntime(nil)
		waitForReason(t, r, v1alpha1.ReasonBrokerNotAuthorized)
		s.setPassword(password)
		waitForReason(t, r, v1alpha1.ReasonPrimaryHostOffline)
		s.run(s.client("mosquitto_pub", "-t", "spBv1.0/STATE/scada", "-r", "-q", "1", "-m", `{"online":true,"timestamp":1}`))
		s.waitFor("NBIRTH State", "Running")
		born := s.get("NBIRTH bdSeq").Value
		s.link.Refuse()
		s.link.Reset()
		s.waitFor("NDEATH bdSeq", born)
	})
}

// Req: R-02
func TestMosquittoRetainsStateAndItsWill(t *testing.T) {
	inBothVersions(t, v1alpha1.PublishJSON, func(t *testing.T, s *site) {
		r := s.startRuntime(nil)
		retained := func() string {
			output, _ := s.client("mosquitto_sub", "-t", "fieldplane/site-a/mixing/state", "-C", "1", "-W", "30").Output()
			return string(output)
		}
		s.waitFor("online", "true")
		assert.Contains(t, retained(), `"state":"Running"`)
		r.Stop()
		s.waitFor("online", "false")
		assert.JSONEq(t, `{"online":false}`, retained())
	})
}

// Req: R-02
func TestSilentCutOfMosquittoLosesNoValue(t *testing.T) {
	t.Parallel()
	for _, format := range []v1alpha1.PublishFormat{v1alpha1.PublishSparkplugB, v1alpha1.PublishJSON} {
		t.Run(string(format), func(t *testing.T) { inBothVersions(t, format, silentCut) })
	}
}

// silentCut cuts the link while 1,000 tags count their reads, one each second.
func silentCut(t *testing.T, s *site) {
	const count = 1000
	var tags []string
	places := map[string]int{}
	for i := range count {
		tags = append(tags, tag(fmt.Sprint("m", i/100), strconv.Itoa(i), `,"dataType":"int32"`))
		places[fmt.Sprintf("m%d/%d", i/100, i)] = i
	}
	// arrived has the number of tags that have delivered each value.
	arrived := make([]int, 1000+2*int(cut.Seconds()))
	seen := map[[2]int]bool{}
	var repeated, historical int
	s.mu.Lock()
	s.each = func(v value) {
		place, isTag := places[v.Tag]
		number, err := strconv.Atoi(v.Value)
		switch key := [2]int{place, number}; {
		case !isTag || err != nil:
		case seen[key]:
			repeated++
		default:
			seen[key] = true
			arrived[number]++
			if v.Historical {
				historical++
			}
		}
	}
	s.mu.Unlock()
	var reads [count]atomic.Int32
	r := s.startRuntime(func(channels []driver.Channel) []driver.Sample {
		samples := make([]driver.Sample, len(channels))
		for i, channel := range channels {
			if n, _ := strconv.Atoi(channel.Address); !channel.WithProperties {
				samples[i].Value = reads[n].Add(1)
			}
		}
		return samples
	}, tags...)
	waitForReason(t, r, v1alpha1.ReasonBrokerConnected)
	first := int(reads[0].Load()) + 1
	time.Sleep(2 * time.Second)

	s.link.HalfOpen()
	s.link.Blackhole(true)
	time.Sleep(*cut)
	waitForReason(t, r, v1alpha1.ReasonBrokerUnreachable)
	s.link.Blackhole(false)
	last := int(reads[0].Load()) + 2
	took := testkit.Within(3*time.Minute).Every(100*time.Millisecond).Until(t, func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		missing := slices.IndexFunc(arrived[first:last], func(n int) bool { return n < count })
		return testkit.Unless(missing < 0, "value %d of some tags is lost", first+missing)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	assert.Greater(t, historical, count*int(cut.Seconds())*8/10)
	t.Logf("cut for %s: all %d values arrived within %s, %d as historical; %d came twice",
		cut, count*(last-first), took.Round(time.Second), historical, repeated)
}

// Req: R-02
func TestMosquittoAllowsOnlyOneTopicAndClientID(t *testing.T) {
	t.Parallel()
	const topic = "devices/press-7/telemetry"
	for _, version := range []v1alpha1.MQTTVersion{v1alpha1.MQTTVersion5, v1alpha1.MQTTVersion311} {
		t.Run(string(version), func(t *testing.T) {
			t.Parallel()
			acl := filepath.Join(t.TempDir(), "acl")
			rules := "user plant\ntopic read #\ntopic write ready\npattern write devices/%c/telemetry\n"
			require.NoError(t, os.WriteFile(acl, []byte(rules), 0o600))
			s := newSite(t, version, v1alpha1.PublishJSON, "acl_file "+acl)
			s.settings.Topic = topic
			level := tag("tank", "level", `,"dataType":"int16"`)
			r := s.startRuntime(readStamped, level)
			waitForReason(t, r, v1alpha1.ReasonBrokerCredentialsInvalid)

			s.setPassword(password + "\ntopics: [" + topic + "]\nclientIDs: [press-7]")
			if version == v1alpha1.MQTTVersion5 {
				waitForReason(t, r, v1alpha1.ReasonBrokerNotAuthorized)
				assert.Contains(t, r.ReportedState().Publishing.Message, "spec.publish.topic and clientID")
			} else {
				// Mosquitto confirms the messages that it drops.
				waitForReason(t, r, v1alpha1.ReasonBrokerConnected)
			}
			assert.Empty(t, s.get("State"))

			s.settings.ClientID = "press-7"
			r.Apply(s.config(level))
			s.waitFor(topic+" tank/level", "7")
			s.waitFor(topic+" State", "Running")
			waitForReason(t, r, v1alpha1.ReasonBrokerConnected)
		})
	}
}
