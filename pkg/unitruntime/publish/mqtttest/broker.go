// Package mqtttest has a broker for MQTT 5 and 3.1.1 that tests can cut off, and a consumer that checks the rules of Sparkplug.
// Unlike a real broker, it runs in virtual time. test/interop/mqtt uses Mosquitto.
package mqtttest

import (
	"bufio"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/eclipse/paho.golang/packets"
)

// Options describe a broker.
type Options struct {
	// Password is required if it is set.
	Password string
	// Limits are the properties of the CONNACK. A larger packet ends its connection also in MQTT 3.1.1.
	Limits packets.Properties
	// HidesLimits sends a CONNACK without properties.
	HidesLimits bool
	// NoRetain ends a connection with a retained will or message. RetainCode is the reason code for such a will, or 0 for no CONNACK.
	NoRetain   bool
	RetainCode byte
	// Allow may refuse a message, which ends its connection.
	Allow func(*packets.Publish) bool
	// Receive gets all messages of clients in order, including wills.
	Receive func(*packets.Publish)
}

// Broker passes the messages of its clients to a function. Subscribers get only the messages of Publish.
type Broker struct {
	options Options

	mu       sync.Mutex
	clients  []*client
	connects []*packets.Connect
	retained map[string]*packets.Publish
	cut      bool
}

type client struct {
	net.Conn
	level   byte
	connect *packets.Connect
	topics  []string
	cut     bool
}

// Serve runs a broker until the test ends.
func Serve(t testing.TB, listener net.Listener, o Options) *Broker {
	b := &Broker{options: o, retained: map[string]*packets.Publish{}}
	var accepting, serving sync.WaitGroup
	accepting.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			b.locked(func() {
				c := &client{Conn: conn, cut: b.cut}
				b.clients = append(b.clients, c)
				serving.Go(func() { b.serve(c) })
			})
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		accepting.Wait()
		b.DropClients()
		serving.Wait()
	})
	return b
}

func (b *Broker) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// Cut begins or ends a time in which all packets are lost. Connections of that time never recover.
func (b *Broker) Cut(cut bool) {
	b.locked(func() {
		b.cut = cut
		for _, c := range b.clients {
			c.cut = c.cut || cut
		}
	})
}

// DropClients closes all connections.
func (b *Broker) DropClients() {
	b.locked(func() {
		for len(b.clients) > 0 {
			b.end(b.clients[0])
		}
	})
}

// Connects returns all CONNECT packets that have arrived.
func (b *Broker) Connects() (all []*packets.Connect) {
	b.locked(func() { all = slices.Clone(b.connects) })
	return all
}

// Publish sends a message with QoS 1 to the subscribers of its topic.
func (b *Broker) Publish(topic string, payload []byte, retain bool) {
	message := &packets.Publish{Topic: topic, Payload: payload, QoS: 1, PacketID: 1, Properties: &packets.Properties{}}
	b.locked(func() {
		if retain {
			retained := *message
			retained.Retain = true
			b.retained[topic] = &retained
		}
		for _, c := range b.clients {
			if slices.Contains(c.topics, topic) {
				c.send(message)
			}
		}
	})
}

func (c *client) send(packet packets.Packet) {
	if c.cut {
		return
	}
	w := bufio.NewWriterSize(c, 64)
	if c.level == Level311 {
		_ = write311(w, packet)
	} else {
		_, _ = packet.WriteTo(w)
	}
	_ = w.Flush()
}

func (c *client) read(r io.Reader) (packets.Packet, error) {
	if c.level == Level311 {
		return read311(r)
	}
	packet, err := packets.ReadPacket(r)
	if err != nil {
		return nil, err
	}
	return packet.Content, nil
}

func (b *Broker) serve(c *client) {
	defer b.locked(func() { b.end(c) })
	r := bufio.NewReader(c)
	level := ProtocolLevel(r)
	b.locked(func() { c.level = level })
	for packet, err := c.read(r); err == nil; packet, err = c.read(r) {
		b.locked(func() {
			if !c.cut && slices.Contains(b.clients, c) {
				b.handle(c, packet)
			}
		})
	}
}

// end closes a connection and publishes its will.
func (b *Broker) end(c *client) {
	_ = c.Close()
	b.clients = slices.DeleteFunc(b.clients, func(other *client) bool { return other == c })
	if p := c.connect; p != nil && p.WillFlag {
		b.options.Receive(&packets.Publish{Topic: p.WillTopic, Payload: p.WillMessage, QoS: p.WillQOS, Retain: p.WillRetain})
	}
	c.connect = nil
}

func (b *Broker) handle(c *client, packet packets.Packet) {
	none := &packets.Properties{}
	switch p := packet.(type) {
	case *packets.Connect:
		b.accept(c, p)
	case *packets.Publish:
		size, _ := p.WriteTo(io.Discard)
		if limit := b.options.Limits.MaximumPacketSize; limit != nil && size > int64(*limit) {
			b.end(c)
			return
		}
		if (p.Retain && b.options.NoRetain) || (b.options.Allow != nil && !b.options.Allow(p)) {
			b.end(c)
			return
		}
		b.options.Receive(p)
		if p.QoS > 0 {
			c.send(&packets.Puback{PacketID: p.PacketID, Properties: none})
		}
	case *packets.Subscribe:
		c.send(&packets.Suback{PacketID: p.PacketID, Reasons: []byte{1}, Properties: none})
		s := p.Subscriptions[0]
		c.topics = append(c.topics, s.Topic)
		if message := b.retained[s.Topic]; message != nil {
			c.send(message)
		}
	case *packets.Unsubscribe:
		c.send(&packets.Unsuback{PacketID: p.PacketID, Reasons: []byte{packets.UnsubackNoSubscriptionFound}, Properties: none})
	case *packets.Pingreq:
		c.send(&packets.Pingresp{})
	case *packets.Disconnect:
		if p.ReasonCode == packets.DisconnectNormalDisconnection {
			c.connect = nil
		}
		b.end(c)
	}
}

func (b *Broker) accept(c *client, p *packets.Connect) {
	b.connects = append(b.connects, p)
	if string(p.Password) != b.options.Password {
		c.send(&packets.Connack{ReasonCode: packets.ConnackBadUsernameOrPassword, Properties: &packets.Properties{}})
		b.end(c)
		return
	}
	if p.WillRetain && b.options.NoRetain {
		if code := b.options.RetainCode; code != 0 {
			c.send(&packets.Connack{ReasonCode: code, Properties: &packets.Properties{}})
		}
		b.end(c)
		return
	}
	for _, previous := range slices.Clone(b.clients) {
		if previous.connect != nil && previous.connect.ClientID == p.ClientID {
			previous.send(&packets.Disconnect{ReasonCode: packets.DisconnectSessionTakenOver, Properties: &packets.Properties{}})
			b.end(previous)
		}
	}
	c.connect = p
	announced := b.options.Limits
	if b.options.HidesLimits {
		announced = packets.Properties{}
	}
	c.send(&packets.Connack{Properties: &announced})
}
