//go:build extended

package mqtt

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// refuseVersion5 puts a front before Mosquitto that passes only MQTT 3.1.1. It sends refusal to other clients, and closes.
func (s *site) refuseVersion5(refusal string) {
	issued := s.ca.Issue(s.t, "localhost", "test:front", time.Hour)
	pair, err := tls.X509KeyPair(issued.Certificate, issued.Key)
	require.NoError(s.t, err)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(s.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.ca.CA)
	var running sync.WaitGroup
	serve := func(client net.Conn) {
		defer client.Close()
		requests := bufio.NewReader(client)
		if mqtttest.ProtocolLevel(requests) != mqtttest.Level311 {
			_, _ = io.WriteString(client, refusal)
			return
		}
		broker, err := tls.Dial("tcp", "127.0.0.1:"+s.port, &tls.Config{RootCAs: roots, ServerName: "localhost"})
		if err != nil {
			return
		}
		running.Go(func() {
			defer broker.Close()
			_, _ = io.Copy(broker, requests)
		})
		_, _ = io.Copy(client, broker)
	}
	running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			running.Go(func() { serve(client) })
		}
	})
	s.t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	s.settings.Broker = fmt.Sprint("mqtts://localhost:", listener.Addr().(*net.TCPAddr).Port)
	s.setPassword(password)
}

// readStamped returns 7 for each channel, from a device whose clock says 1970.
func readStamped(channels []driver.Channel) []driver.Sample {
	samples := make([]driver.Sample, len(channels))
	for i := range samples {
		samples[i] = driver.Sample{Value: int16(7), SourceTime: time.UnixMilli(1234)}
	}
	return samples
}

// Req: R-02
func TestBrokerWithoutVersion5GetsSourceTimes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		refusal string
		format  v1alpha1.PublishFormat
	}{
		"return code 1": {"\x20\x02\x00\x01", v1alpha1.PublishSparkplugB},
		"only closes":   {"", v1alpha1.PublishJSON},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "", c.format)
			s.refuseVersion5(c.refusal)
			s.settings.IncludeSourceTime = true
			speed := tag("pump", "speed", `,"dataType":"int16"`)
			r := s.startRuntime(readStamped, speed)
			patiently.For(t, "a failure", func() bool {
				status := r.ReportedState().Publishing
				return status != nil && status.Reason != v1alpha1.ReasonBrokerConnecting
			})
			assert.Contains(t, r.ReportedState().Publishing.Message, "spec.publish.protocolVersion to v3.1.1")

			s.settings.ProtocolVersion = v1alpha1.MQTTVersion311
			r.Apply(s.config(speed))
			waitForReason(t, r, v1alpha1.ReasonBrokerConnected)
			s.waitFor("pump/speed", "7")
			assert.EqualValues(t, 1234, s.get("pump/speed").SourceTime)
		})
	}
}

// Req: R-02
func TestUnannouncedLimitOfMosquittoIsMetOrNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t, v1alpha1.MQTTVersion311, v1alpha1.PublishSparkplugB, "max_packet_size 8192")
	var tags []string
	for i := range 1000 {
		tags = append(tags, tag("m", strconv.Itoa(i), `,"dataType":"int16"`))
	}
	r := s.startRuntime(readStamped, tags...)
	waitForReason(t, r, v1alpha1.ReasonBrokerRefused)

	s.settings.Format = v1alpha1.PublishJSON
	r.Apply(s.config(tags...))
	waitForReason(t, r, v1alpha1.ReasonBrokerConnected)
	s.waitFor("values m/999", "7")
}
