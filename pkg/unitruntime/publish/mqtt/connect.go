package mqtt

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"math"
	"net"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file opens a connection. The will is the message that the broker publishes when the connection ends. A retained message is one that
// the broker keeps for later subscribers. Some brokers refuse a retained will, so connecting can take a second attempt.

// Connect opens a connection, which is closed when ctx ends. If the broker has no retained messages, the connection ignores Message.Retain.
// All errors of this package are *Error.
func Connect(ctx context.Context, o Options) (*Conn, error) {
	secrets, err := readCredentials(o.Credentials, o.CredentialsKey, o.Broker, o.Chosen)
	if err != nil {
		return nil, err
	}
	c, err := open(ctx, o, secrets)
	if err != nil {
		return nil, err
	}
	will := o.Will()
	if err = c.connect(o.ClientID, will, secrets); err == nil {
		return c, nil
	}
	c.Close()
	// Some brokers close the connection because the will is retained. Try without Retain only in MQTT 5, where the CONNACK then shows
	// whether that was the cause.
	closedByVersion5 := errors.Is(err, errClosed) && o.Version != v1alpha1.MQTTVersion311
	mayLackRetain := errors.Is(err, errNoRetain) || closedByVersion5
	if will.Retain && mayLackRetain {
		return connectWithoutRetain(ctx, o, secrets, err)
	}
	return nil, suggestVersion(err, o.Version)
}

// connectWithoutRetain follows a CONNECT with a retained will that has failed with cause.
func connectWithoutRetain(ctx context.Context, o Options, secrets credentials, cause error) (*Conn, error) {
	if !wakeup.Sleep(ctx, connectPause) {
		return nil, cause
	}
	c, err := open(ctx, o, secrets)
	if err != nil {
		return nil, err
	}
	will := o.Will()
	will.Retain = false
	if err := c.connect(o.ClientID, will, secrets); err != nil {
		c.Close()
		return nil, suggestVersion(err, o.Version)
	}
	if c.retains && errors.Is(cause, errClosed) {
		// The broker supports retained messages, so the first connection was closed for another reason. Give up this connection, so that
		// the caller's next attempt has a retained will again.
		c.disconnect(packets.DisconnectNormalDisconnection)
		c.Close()
		return nil, cause
	}
	// Retain no messages on this connection. Its will, which reports "offline", is not retained. So a retained "online" would stay at the
	// broker after the connection has ended.
	c.retains = false
	return c, nil
}

// open returns a connection that is ready for its CONNECT.
func open(ctx context.Context, o Options, secrets credentials) (*Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	c := &Conn{
		version: o.Version, codec: codecOf(o.Version), receive: o.Receive, close: cancel,
		incoming: make(chan *packets.ControlPacket, maxPending), window: 1,
		smallPackets: o.SmallPackets || o.Version == v1alpha1.MQTTVersion311,
	}
	socket, err := c.dial(ctx, o, secrets.tls)
	if err != nil {
		c.Close()
		return nil, linkError(err)
	}
	c.writer = bufio.NewWriterSize(deadlineWriter{socket}, chunk)
	c.reading.Go(func() {
		defer close(c.incoming)
		c.readErr = read(ctx, bufio.NewReaderSize(socket, maxIncoming), c.codec, c.incoming)
	})
	return c, nil
}

func (c *Conn) dial(ctx context.Context, o Options, config *tls.Config) (net.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	socket, err := o.Dial(limited, "tcp", o.Broker.HostPort)
	if err != nil {
		return nil, err
	}
	// Close the socket and not TLS, which would wait for a broker that does not read.
	c.reading.Go(func() {
		<-ctx.Done()
		_ = socket.Close()
	})
	if !o.Broker.TLS {
		return socket, nil
	}
	secure := tls.Client(socket, config)
	return secure, secure.HandshakeContext(limited)
}

func (c *Conn) connect(clientID string, will Message, secrets credentials) error {
	err := c.request(packets.CONNACK, 0, &packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: clientID, CleanStart: true, KeepAlive: keepAlive,
		Properties: &packets.Properties{
			SessionExpiryInterval: new(uint32(0)), MaximumPacketSize: new(uint32(maxIncoming)), ReceiveMaximum: new(uint16(maxPending)),
		},
		UsernameFlag: secrets.username != "", Username: secrets.username,
		PasswordFlag: secrets.password != "", Password: []byte(secrets.password),
		WillFlag: will.Topic != "", WillTopic: will.Topic, WillMessage: will.Payload, WillQOS: will.QoS, WillRetain: will.Retain,
		WillProperties: &packets.Properties{},
	})
	if err != nil {
		return err
	}
	return c.awaitAll()
}

// accept takes the limits of the broker.
func (c *Conn) accept(ack *packets.Connack) error {
	if ack.ReasonCode != packets.ConnackSuccess {
		return refusal("refuses the connection", ack.ReasonCode, ack.Reason())
	}
	c.accepted = true
	c.retains = ptr.Deref(ack.Properties.RetainAvailable, 1) != 0
	const protocolLimit = 256 << 20 // MQTT cannot encode a larger length.
	c.maxPacket = int(min(ptr.Deref(ack.Properties.MaximumPacketSize, math.MaxUint32), protocolLimit))
	c.hidesLimit = ack.Properties.MaximumPacketSize == nil
	c.window = max(1, min(maxPending, int(ptr.Deref(ack.Properties.ReceiveMaximum, maxPending))))
	c.ping = pingPeriod
	if seconds := ptr.Deref(ack.Properties.ServerKeepAlive, 0); seconds > 0 {
		c.ping = min(pingPeriod, time.Duration(seconds)*time.Second/2)
	}
	if c.maxPacket < MinPacket {
		return Errorf(v1alpha1.ReasonBrokerRefused, "the broker limits packets to %d bytes. Allow at least %d", c.maxPacket, MinPacket)
	}
	return nil
}
