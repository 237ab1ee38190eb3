package publish

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

const (
	connack5   = "\x20\x03\x00\x00\x00"
	suback5    = "\x90\x04\x00\x01\x00\x01"
	connack311 = "\x20\x02\x00\x00"
	suback311  = "\x90\x03\x00\x01\x01"
)

// script runs a broker that calls respond after each CONNECT. It keeps the connections open until the test ends.
func (s *site) script(respond func(net.Conn)) {
	listener := s.listen()
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() {
				<-s.t.Context().Done()
				_ = conn.Close()
			})
			running.Go(func() {
				if _, err := conn.Read(make([]byte, 1024)); err == nil {
					respond(conn)
				}
			})
		}
	})
	s.t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
}

// Req: R-03
func TestHostileBrokerOnlyFailsItsConnection(t *testing.T) {
	const unreachable, refused = v1alpha1.ReasonBrokerUnreachable, v1alpha1.ReasonBrokerRefused
	type hostility struct{ sends, reason string }
	common := func(connack, suback string) map[string]hostility {
		return map[string]hostility{
			"silence":        {"", unreachable},
			"never reads":    {connack + suback, unreachable},
			"half a packet":  {connack + "\x30\x7f\x00", unreachable},
			"HTTP":           {"HTTP/1.1 400 Bad Request\r\n" + strings.Repeat(" ", 100), refused},
			"256 MiB":        {connack + "\x30\xff\xff\xff\x7f", refused},
			"endless length": {"\x20" + strings.Repeat("\x80", 20), refused},
			"second CONNACK": {connack + connack, refused},
			"unknown ID":     {connack + "\x40\x02\x77\x77", refused},
			"QoS 2":          {connack + "\x34\x06\x00\x01x\x00\x01\x00", refused},
		}
	}
	in5 := common(connack5, suback5)
	in5["CONNACK of 3.1.1"] = hostility{connack311, refused}
	in5["SUBACK without reason"] = hostility{connack5 + "\x90\x03\x00\x01\x00", refused}
	in5["no subscription"] = hostility{connack5 + "\x90\x04\x00\x01\x00\x87", v1alpha1.ReasonBrokerNotAuthorized}
	in5["tiny packets"] = hostility{"\x20\x08\x00\x00\x05\x27\x00\x00\x00\x01", v1alpha1.ReasonBrokerRefused}
	in5["text in a refusal"] = hostility{"\x20\x0c\x00\x88\x09\x1f\x00\x06secret", refused}
	in311 := common(connack311, suback311)
	in311["CONNACK of 5"] = hostility{connack5, refused}
	in311["SUBACK without reason"] = hostility{connack311 + "\x90\x02\x00\x01", refused}
	in311["no subscription"] = hostility{connack311 + "\x90\x03\x00\x01\x80", refused}
	in311["not authorized"] = hostility{"\x20\x02\x00\x05", v1alpha1.ReasonBrokerNotAuthorized}
	in311["unknown code"] = hostility{"\x20\x02\x00\x77", refused}
	in311["DISCONNECT"] = hostility{connack311 + "\xe0\x00", refused}
	for version, cases := range map[v1alpha1.MQTTVersion]map[string]hostility{v1alpha1.MQTTVersion5: in5, v1alpha1.MQTTVersion311: in311} {
		for name, c := range cases {
			t.Run(string(version)+" "+name, func(t *testing.T) {
				bubbleIn(t, version, func(t *testing.T, s *site) {
					s.script(func(conn net.Conn) { _, _ = io.WriteString(conn, c.sends) })
					tags := manyTags(1, 100)
					s.apply(tags...)
					began := time.Now()
					s.count(tags, 1, 300, 100*time.Millisecond)
					assert.Equal(t, 30*time.Second, time.Since(began), "the store must not wait")
					assert.Equal(t, c.reason, s.reason())
					assert.NotContains(t, s.Status().Message, "secret")
					assert.Zero(t, s.recorder.counts().Published)
					s.Stop()
					assert.LessOrEqual(t, time.Since(began), 30*time.Second+flushTimeout)
				})
			})
		}
	}
}

// Req: R-03
//
//test:extended
func TestGeneratedGarbageLosesNoValue(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		var seed atomic.Uint64
		connack, suback := inVersion(s, connack5, connack311), inVersion(s, suback5, suback311)
		s.script(func(conn net.Conn) {
			r := rand.New(rand.NewPCG(seed.Add(1), 0))
			data := []byte([]string{"", connack, connack + suback}[r.IntN(3)])
			for range 1 + r.IntN(3) {
				size := r.IntN(12)
				data = append(data, byte(r.IntN(256)), byte(size))
				for range size {
					data = append(data, byte(r.IntN([]int{1, 8, 43, 256}[r.IntN(4)])))
				}
			}
			_, _ = conn.Write(data)
		})
		s.apply("pump/speed")
		minutes := testkit.Cases(24, 120)
		after(time.Duration(minutes) * time.Minute)
		assert.Greater(t, s.dials(), minutes*5/3)
		assert.NotContains(t, s.Status().Message, "internal error")
		assert.Zero(t, s.recorder.counts().Published)
	})
}

// Req: R-03
func TestFloodOfMessagesIsReadSlowly(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		var sent atomic.Int64
		const message = "\x30\x44\x00\x01x\x00" + "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
		s.script(func(conn net.Conn) {
			_, err := io.WriteString(conn, inVersion(s, connack5+suback5, connack311+suback311))
			for ; err == nil; sent.Add(100) {
				_, err = conn.Write(bytes.Repeat([]byte(message), 100))
			}
		})
		s.apply()
		after(12 * time.Second)
		assert.Less(t, sent.Load(), int64(25_000))
		assert.Equal(t, v1alpha1.ReasonBrokerUnreachable, s.reason(), "messages do not replace a response")
	})
}

// slowListener makes a broker read 8 KiB a second.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return slowConn{conn}, err
}

type slowConn struct{ net.Conn }

func (c slowConn) Read(data []byte) (int, error) {
	time.Sleep(time.Second / 8)
	return c.Conn.Read(data[:min(len(data), 1024)])
}

// Req: R-02
func TestSlowLinkIsNotMistakenForDead(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		mqtttest.Serve(t, slowListener{s.listen()}, mqtttest.Options{Receive: s.consumer.Receive})
		tags := manyTags(1, 100)
		s.apply(tags...)
		after(10 * time.Second)
		s.count(tags, 1, 150, time.Millisecond)
		after(3 * time.Minute)
		assert.Equal(t, numbers(0, 150), s.texts(tags[99]))
		assert.Equal(t, 1, s.dials())
	})
}

// Req: R-02
func TestCredentialsReachOnlyBoundBrokers(t *testing.T) {
	const login = "username: u\npassword: 0123\n"
	for name, c := range map[string]struct{ entry, reason string }{
		"bound":  {login + "brokers: [mqtt://127.0.0.1]\nallowInsecureAuth: true", v1alpha1.ReasonBrokerConnected},
		"no TLS": {login + "brokers: [mqtt://127.0.0.1]", v1alpha1.ReasonBrokerCredentialsInvalid},
		"bound with TLS": {login + "brokers: [mqtts://127.0.0.1:1883]\nallowInsecureAuth: true",
			v1alpha1.ReasonBrokerCredentialsInvalid},
		"other port": {login + "brokers: [mqtt://127.0.0.1:1884]\nallowInsecureAuth: true",
			v1alpha1.ReasonBrokerCredentialsInvalid},
		"other host":         {login + "brokers: [mqtt://127.0.0.2]\nallowInsecureAuth: true", v1alpha1.ReasonBrokerCredentialsInvalid},
		"no brokers":         {login + "allowInsecureAuth: true", v1alpha1.ReasonBrokerCredentialsInvalid},
		"password of OPC UA": {"0123", v1alpha1.ReasonBrokerCredentialsInvalid},
		"unknown field":      {"x0123: 0123", v1alpha1.ReasonBrokerCredentialsInvalid},
		"invalid key":        {"brokers: [mqtt://127.0.0.1]\nkey: 0123", v1alpha1.ReasonBrokerCredentialsInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.serve(mqtttest.Options{Password: "0123"})
				s.settings.CredentialsKey = "plant"
				s.apply()
				after(time.Minute)
				assert.Equal(t, v1alpha1.ReasonBrokerCredentialsInvalid, s.reason(), "without the key")
				// The binding of a device does not count.
				s.with(func() { s.secret = map[string]string{"plant": c.entry, "plant.endpoints": s.settings.Broker} })
				after(time.Minute)
				assert.Equal(t, c.reason, s.reason())
				assert.NotContains(t, s.Status().Message, "0123")
				assert.Equal(t, c.reason == v1alpha1.ReasonBrokerConnected, s.dials() > 0)
			})
		})
	}
}

// Req: R-02
func TestPasswordGoesOnlyToVerifiedBroker(t *testing.T) {
	for name, reason := range map[string]string{
		"valid": v1alpha1.ReasonBrokerConnected, "wrong password": v1alpha1.ReasonBrokerNotAuthorized,
		"other CA": v1alpha1.ReasonBrokerTLSFailed, "other host": v1alpha1.ReasonBrokerTLSFailed, "expired": v1alpha1.ReasonBrokerTLSFailed,
		"no client certificate": v1alpha1.ReasonBrokerTLSFailed, "only a CN": v1alpha1.ReasonBrokerTLSFailed,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				ca := probetest.NewAuthority(t)
				served := ca.Issue(t, "broker.example", "test:broker", time.Hour)
				client := ca.Issue(t, "", "test:client", time.Hour)
				password := "right"
				switch name {
				case "wrong password":
					password = "wrong"
				case "other CA":
					ca = probetest.NewAuthority(t)
				case "other host":
					served = ca.Issue(t, "other.example", "test:broker", time.Hour)
				case "only a CN":
					served = ca.Issue(t, "", "broker.example", time.Hour)
				case "expired":
					served = ca.Issue(t, "broker.example", "test:broker", -time.Minute)
				case "no client certificate":
					client = probetest.Pair{}
				}
				pair, err := tls.X509KeyPair(served.Certificate, served.Key)
				require.NoError(t, err)
				config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert}
				listener := tls.NewListener(s.listen(), config)
				s.broker = mqtttest.Serve(t, listener, mqtttest.Options{Password: "right", Receive: s.consumer.Receive})
				s.secret = map[string]string{"plant": fmt.Sprintf(
					"{brokers: [mqtts://broker.example], username: u, password: %s, ca: %q, certificate: %q, key: %q}",
					password, ca.CA, client.Certificate, client.Key)}
				s.settings.Broker = "mqtts://Broker.example:8883"
				s.settings.CredentialsKey = "plant"
				s.apply()
				after(10 * time.Second)
				assert.Equal(t, reason, s.reason(), s.Status().Message)
				assert.Equal(t, reason == v1alpha1.ReasonBrokerTLSFailed, len(s.broker.Connects()) == 0)
				assert.Equal(t, name == "only a CN" || name == "other host", strings.Contains(s.Status().Message, "subjectAltName"))
			})
		})
	}
}
