package mqtt

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// entry is a value in the Secret fieldplane-device-credentials. Users who write Units choose the broker, so the entry decides where it may
// be sent. The credentials of devices have another form, so they are never sent to a broker.
type entry struct {
	Brokers  []string `yaml:"brokers"`
	Username string   `yaml:"username"`
	Password string   `yaml:"password"`
	// CA, Certificate and Key are in PEM.
	CA          string `yaml:"ca"`
	Certificate string `yaml:"certificate"`
	Key         string `yaml:"key"`
	// AllowInsecureAuth allows the user and the password without TLS.
	AllowInsecureAuth bool `yaml:"allowInsecureAuth"`
	// Topics and ClientIDs are those that a Unit may set. Otherwise its editor could command or displace other clients of the broker.
	Topics    []string `yaml:"topics"`
	ClientIDs []string `yaml:"clientIDs"`
}

// Names are a topic and a client ID. Each may be empty.
type Names struct{ Topic, ClientID string }

// credentials are what one broker gets.
type credentials struct {
	username, password string
	tls                *tls.Config
}

// readCredentials returns the credentials of a key for a broker. Without a key they are anonymous, and trust the CAs of the system.
func readCredentials(read func(key string) ([]byte, error), key string, broker protocol.Broker, chosen Names) (credentials, error) {
	host, _, _ := net.SplitHostPort(broker.HostPort)
	c := credentials{tls: &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}}
	if key == "" {
		return c, nil
	}
	fail := func(problem string) (credentials, error) {
		return credentials{}, Errorf(v1alpha1.ReasonBrokerCredentialsInvalid,
			"key %q of Secret fieldplane-device-credentials %s", key, problem)
	}
	data, err := read(key)
	if err != nil {
		return fail("is missing. A new key reaches the pod within about a minute")
	}
	var e entry
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	// Do not pass on the decoder's error, because it quotes the text, which has secrets.
	if panics.Catch(func() error { return decoder.Decode(&e) }) != nil {
		return fail("must be YAML with the lists brokers, topics and clientIDs, and the fields username, password, ca, certificate, key " +
			"and allowInsecureAuth")
	}
	if !e.allowsBroker(broker) {
		return fail("is not for this broker. If you trust it, add its URL to brokers")
	}
	if chosen.Topic != "" && !slices.Contains(e.Topics, chosen.Topic) {
		return fail("is not for spec.publish.topic. To allow it, add it to the list topics in the key")
	}
	if chosen.ClientID != "" && !slices.Contains(e.ClientIDs, chosen.ClientID) {
		return fail("is not for spec.publish.clientID. To allow it, add it to the list clientIDs in the key")
	}
	exposesLogin := !broker.TLS && e.Username+e.Password != ""
	if exposesLogin && !e.AllowInsecureAuth {
		return fail("is not sent without TLS. Use mqtts://, or set allowInsecureAuth in it")
	}
	if e.CA != "" {
		c.tls.RootCAs = x509.NewCertPool()
		if !c.tls.RootCAs.AppendCertsFromPEM([]byte(e.CA)) {
			return fail("must have PEM certificates in ca")
		}
	}
	if e.Certificate+e.Key != "" {
		pair, err := tls.X509KeyPair([]byte(e.Certificate), []byte(e.Key))
		if err != nil {
			return fail("must have a PEM certificate in certificate, and its PEM key in key")
		}
		c.tls.Certificates = []tls.Certificate{pair}
	}
	c.username = e.Username
	c.password = e.Password
	return c, nil
}

func (e *entry) allowsBroker(broker protocol.Broker) bool {
	return slices.ContainsFunc(e.Brokers, func(url string) bool {
		named, err := protocol.ParseBroker(url)
		return err == nil && named == broker
	})
}
