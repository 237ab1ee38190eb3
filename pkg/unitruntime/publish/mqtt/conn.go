// Package mqtt is one connection to a broker by MQTT 5 or 3.1.1, with limits for time and memory (requirement R-03).
//
// The libraries of Eclipse Paho encode and decode the packets. See docs/architecture/libraries/paho.md.
package mqtt

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

const (
	// timeout is how long the broker may take to accept a connection, to take some bytes, or to send the next response.
	timeout = 10 * time.Second
	// pingPeriod is the longest time without a response after which the connection is checked.
	pingPeriod = 5 * time.Second
	// connectPause is the time between two connections. Some brokers accept only one in a second.
	connectPause = time.Second
	// keepAlive is in seconds. The broker publishes the will after 1.5 times this idle time.
	keepAlive = 15
	// chunk is the number of bytes that are written at once, and after which a response is requested.
	chunk = 32 << 10
	// maxPending is the maximum number of requests without a response, in each direction.
	maxPending = 32
	// MinPacket is the smallest limit of a broker's packets at which each value fits.
	MinPacket = 8 << 10
	// publishOverhead is the size of a PUBLISH without its topic and payload.
	publishOverhead = 10
	// barrierFilter is never subscribed. The response to its UNSUBSCRIBE shows that the broker has all earlier messages.
	barrierFilter = "fieldplane/barrier"
)

// Message is an application message.
type Message struct {
	Topic   string
	Payload []byte
	QoS     byte
	Retain  bool
}

// Options describe a connection.
type Options struct {
	Broker   protocol.Broker
	Version  v1alpha1.MQTTVersion
	ClientID string
	// CredentialsKey may be empty. Credentials returns the value of a key.
	CredentialsKey string
	Credentials    func(key string) ([]byte, error)
	Dial           func(ctx context.Context, network, address string) (net.Conn, error)
	// Chosen has the names that the Unit sets. The credentials must allow them.
	Chosen Names
	// SmallPackets limits data to MinPacket if the broker announces no limit. MQTT 3.1.1 always does that.
	SmallPackets bool
	// Will is called immediately before each CONNECT is sent. A message without a topic means no will.
	Will func() Message
	// Receive gets the messages of subscriptions, during calls of the Conn. Its error ends the call.
	Receive func(Message) error
}

// Conn is a connection with a clean session. It is not safe for concurrent use, and must be closed after an error.
//
// The caller publishes a batch of messages, and then calls Confirm to learn that the broker has all of them. A goroutine reads packets into
// a channel, but the packets are handled only during calls of the Conn's methods.
//
// Some brokers limit the packet size without announcing the limit, and just close the connection after a larger packet. Conn tracks
// such packets, so that the caller can connect again with Options.SmallPackets.
type Conn struct {
	version v1alpha1.MQTTVersion
	codec   codec
	receive func(Message) error
	writer  *bufio.Writer
	close   context.CancelFunc
	reading sync.WaitGroup
	// incoming has the packets from the broker. When reading fails, readErr is set and the channel is closed, so that it yields nil.
	incoming chan *packets.ControlPacket
	readErr  error

	// accepted is true after the CONNACK. retains is false if the broker takes no retained messages.
	accepted, retains bool
	// maxPacket is the broker's size limit in bytes. window is how many requests may wait for their responses at the same time.
	maxPacket, window int
	// ping is the time without a response after which Confirm sends a PINGREQ.
	ping time.Duration
	// hidesLimit is true if the broker has announced no size limit. smallPackets then limits data to MinPacket.
	hidesLimit, smallPackets bool

	// pending are the expected responses.
	pending     []response
	lastID      uint16
	respondedAt time.Time
	// unconfirmed counts the bytes with QoS 0 for which no confirmation has been requested yet. See barrier.
	unconfirmed int
	// largeTopic is the topic of the first message since the last Confirm that may exceed a hidden limit, or empty.
	largeTopic string
}

type response struct {
	packetType byte
	id         uint16
}

// Subscribe subscribes to a topic with QoS 1. Only the message that the broker has retained for it arrives with Retain.
func (c *Conn) Subscribe(topic string) error {
	options := packets.SubOptions{Topic: topic, QoS: 1}
	id := c.nextID()
	subscribe := &packets.Subscribe{PacketID: id, Subscriptions: []packets.SubOptions{options}, Properties: &packets.Properties{}}
	if err := c.request(packets.SUBACK, id, subscribe); err != nil {
		return err
	}
	return c.awaitAll()
}

// MaxPayload returns the size of the largest payload that the broker is expected to accept for a topic.
func (c *Conn) MaxPayload(topic string) int {
	limit := c.maxPacket
	if c.hidesLimit && c.smallPackets {
		// Stay at the safe size, because a message above the unknown limit would end the connection at each replay.
		limit = MinPacket
	}
	return limit - len(topic) - publishOverhead
}

// MayExceedLimit reports whether an unconfirmed message may be too large for a broker that has announced no limit.
func (c *Conn) MayExceedLimit() bool { return c.largeTopic != "" }

// Publish sends a message with QoS 0 or 1. It may stay in a buffer until Confirm. The caller may use the payload again.
func (c *Conn) Publish(m Message) error {
	size := len(m.Topic) + len(m.Payload) + publishOverhead
	if size > c.maxPacket {
		return Errorf(v1alpha1.ReasonBrokerRefused, "%s exceeds the broker's limit of %d bytes. Raise it, or select fewer tags",
			m.Topic, c.maxPacket)
	}
	mayBeTooLarge := c.hidesLimit && size > MinPacket
	if mayBeTooLarge && c.largeTopic == "" {
		c.largeTopic = m.Topic
	}
	retain := m.Retain && c.retains
	packet := &packets.Publish{Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: retain, Properties: &packets.Properties{}}
	if m.QoS > 0 {
		packet.PacketID = c.nextID()
		return c.request(packets.PUBACK, packet.PacketID, packet)
	}
	if err := c.write(packet); err != nil {
		return err
	}
	// Request a response after each chunk, to distinguish a slow link from a dead one.
	c.unconfirmed += len(m.Topic) + len(m.Payload)
	if c.unconfirmed >= chunk {
		return c.barrier()
	}
	return nil
}

// barrier requests a response that confirms all earlier messages. Messages with QoS 0 get no response of their own.
func (c *Conn) barrier() error {
	c.unconfirmed = 0
	id := c.nextID()
	return c.request(packets.UNSUBACK, id, &packets.Unsubscribe{
		PacketID: id, Topics: []string{barrierFilter}, Properties: &packets.Properties{},
	})
}

// Confirm returns when the broker has all messages. Call it at least twice a second: it also keeps the connection alive.
func (c *Conn) Confirm() error {
	var err error
	switch {
	case c.unconfirmed > 0:
		err = c.barrier()
	case len(c.pending) == 0 && time.Since(c.respondedAt) >= c.ping:
		err = c.request(packets.PINGRESP, 0, &packets.Pingreq{})
	}
	if err != nil {
		return err
	}
	if err := c.awaitAll(); err != nil {
		return err
	}
	c.largeTopic = ""
	return nil
}

// Wait receives messages for some time, or until wake has an element. wake may be nil.
func (c *Conn) Wait(duration time.Duration, wake <-chan struct{}) (woken bool, err error) {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	for {
		select {
		case packet := <-c.incoming:
			if err := c.handle(packet); err != nil {
				return false, err
			}
		case <-wake:
			return true, nil
		case <-timer.C:
			return false, nil
		}
	}
}

// Disconnect ends the session, and asks the broker to publish the will.
func (c *Conn) Disconnect() { c.disconnect(packets.DisconnectDisconnectWithWillMessage) }

func (c *Conn) disconnect(reason byte) {
	if c.write(&packets.Disconnect{ReasonCode: reason, Properties: &packets.Properties{}}) == nil {
		_ = c.writer.Flush()
	}
}

// Close closes the connection at once.
func (c *Conn) Close() {
	c.close()
	c.reading.Wait()
}

// nextID returns the next packet ID. IDs wrap from 65535 to 1, because MQTT forbids 0.
func (c *Conn) nextID() uint16 {
	c.lastID = c.lastID%math.MaxUint16 + 1
	return c.lastID
}

// request sends a packet that gets a response.
func (c *Conn) request(responseType byte, id uint16, packet packets.Packet) error {
	if len(c.pending) >= c.window {
		// Wait until half of the window is free, and not only one place, so that the next requests share one write to the socket.
		if err := c.await(c.window / 2); err != nil {
			return err
		}
	}
	c.pending = append(c.pending, response{responseType, id})
	return c.write(packet)
}

func (c *Conn) write(packet packets.Packet) error {
	if err := c.codec.encode(c.writer, packet); err != nil {
		return c.writeError(err)
	}
	return nil
}

// writeError returns the best explanation for a failed write. The broker may have sent a DISCONNECT with a reason before it closed the
// connection, so writeError waits up to a second for that packet.
func (c *Conn) writeError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errNoResponse
	}
	timer := time.NewTimer(time.Second)
	defer timer.Stop()
	for {
		select {
		case packet := <-c.incoming:
			if packet == nil || packet.Type == packets.DISCONNECT {
				return c.handle(packet)
			}
		case <-timer.C:
			return c.explain(linkError(err))
		}
	}
}

// explain names the likely causes of a closed connection. In MQTT 3.1.1, closing is the broker's only way to refuse a message.
func (c *Conn) explain(err error) error {
	switch {
	case !errors.Is(err, errClosed) || !c.accepted:
		return err
	case c.smallPackets && c.MayExceedLimit():
		return Errorf(v1alpha1.ReasonBrokerRefused,
			"the connection was closed after %s, which may exceed the broker's limit. Raise it, or select fewer tags", c.largeTopic)
	case c.version == v1alpha1.MQTTVersion311:
		return errClosed311
	default:
		return err
	}
}

// awaitAll sends the buffer, and waits for all pending responses.
func (c *Conn) awaitAll() error { return c.await(0) }

// await sends the buffer, and waits until no more than remaining responses are pending.
func (c *Conn) await(remaining int) error {
	if err := c.writer.Flush(); err != nil {
		return c.writeError(err)
	}
	if len(c.pending) <= remaining {
		return nil
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for len(c.pending) > remaining {
		select {
		case packet := <-c.incoming:
			if err := c.handle(packet); err != nil {
				return err
			}
			// Only a response extends the wait. Messages of subscriptions do not show that the broker works on the requests.
			if packet.Type != packets.PUBLISH {
				timer.Reset(timeout)
			}
		case <-timer.C:
			return errNoResponse
		}
	}
	return nil
}

// handle handles an element of incoming.
func (c *Conn) handle(packet *packets.ControlPacket) error {
	if packet == nil {
		return c.explain(c.readErr)
	}
	switch p := packet.Content.(type) {
	case *packets.Publish:
		return c.deliver(p)
	case *packets.Disconnect:
		return refusal("ends the connection", p.ReasonCode, p.Reason())
	default:
		return c.handleResponse(packet)
	}
}

// handleResponse ends the pending request that a packet answers. It returns an error if the broker has refused the request.
func (c *Conn) handleResponse(packet *packets.ControlPacket) error {
	i := slices.Index(c.pending, response{packet.Type, packet.PacketID()})
	if i < 0 {
		return errGarbage
	}
	c.pending = slices.Delete(c.pending, i, i+1)
	c.respondedAt = time.Now()
	switch p := packet.Content.(type) {
	case *packets.Connack:
		return c.accept(p)
	case *packets.Puback:
		if p.ReasonCode == packets.PubackNotAuthorized {
			return errTopic
		}
		if p.ReasonCode >= packets.PubackUnspecifiedError {
			return refusal("refuses a message", p.ReasonCode, (&packets.Disconnect{ReasonCode: p.ReasonCode}).Reason())
		}
	case *packets.Suback:
		if len(p.Reasons) != 1 {
			return errGarbage
		}
		if p.Reasons[0] >= packets.SubackUnspecifiederror {
			return refusal("refuses a subscription", p.Reasons[0], p.Reason(0))
		}
	}
	return nil
}

func (c *Conn) deliver(p *packets.Publish) error {
	if p.QoS > 1 {
		return errGarbage
	}
	if p.QoS == 1 {
		if err := c.write(&packets.Puback{PacketID: p.PacketID, Properties: &packets.Properties{}}); err != nil {
			return err
		}
	}
	return c.receive(Message{Topic: p.Topic, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain})
}

// deadlineWriter gives each chunk its own deadline.
type deadlineWriter struct{ socket net.Conn }

func (w deadlineWriter) Write(data []byte) (written int, err error) {
	for part := range slices.Chunk(data, chunk) {
		if err := w.socket.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return written, err
		}
		n, err := w.socket.Write(part)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
