package opcua

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uapolicy"
	"github.com/gopcua/opcua/uasc"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// bufferSize is the chunk size that we offer for both directions. It is small, because buffers of 64 KiB would need 130 MB more in a
	// probe with 500 servers.
	bufferSize = 8192
	// minBufferSize is the smallest size that a peer may offer (OPC 10000-6, 7.1.2.4).
	minBufferSize = 8192
	// maxChunk limits a received chunk, because some servers ignore the offered size.
	maxChunk = 1 << 16
	// maxMessage limits a whole reply and is offered to the server. Larger data is requested in parts.
	maxMessage = 4 << 20
	// maxUnexpected limits the bytes that a server sends between two expected replies. A few late replies are normal. A server that sends
	// without end could use up a core of the probe.
	maxUnexpected = 2 * maxMessage
	// unexpectedChunk is added to the count of unexpected bytes for each chunk, so that a flood of empty chunks reaches the limit too.
	unexpectedChunk = 1 << 10

	// A chunk begins with a prefix: its kind, whether it is final, and its size. The header is the prefix and the channel ID.
	prefixSize = 8
	headerSize = 12
	// sequenceSize is the size of the sequence number and the request ID.
	sequenceSize = 8
	// Sequence numbers begin again at 1 after lastSequence.
	lastSequence = math.MaxUint32 - 1024
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

var errClosed = fmt.Errorf("the connection was closed: %w", net.ErrClosed)

// security is the security of a channel. With policy None, remote is nil. local is our own certificate with its key.
type security struct {
	policy SecurityPolicy
	mode   SecurityMode
	// remote is the server's certificate. Only its owner can read requests and sign replies.
	remote *x509.Certificate
	local  *Application
}

// asymmetric returns the algorithm for opening the channel.
func (s security) asymmetric() (*uapolicy.EncryptionAlgorithm, error) {
	if s.policy == PolicyNone {
		return uapolicy.Asymmetric(s.policy.uri(), nil, nil)
	}
	return asymmetric(s.policy, s.local.key, s.remote)
}

// asymmetric returns the policy's algorithm for a private key and a certificate. Both must be RSA.
func asymmetric(policy SecurityPolicy, local *rsa.PrivateKey, remote *x509.Certificate) (*uapolicy.EncryptionAlgorithm, error) {
	key, ok := remote.PublicKey.(*rsa.PublicKey)
	if !ok || !isValidKey(key) {
		return nil, unusable(remote.Raw, "the server's certificate has no valid RSA key")
	}
	if _, err := uapolicy.Asymmetric(policy.uri(), nil, key); err != nil {
		return nil, unusable(remote.Raw, fmt.Sprintf("the server's key has %d bits, which %s does not allow", key.N.BitLen(), policy))
	}
	algorithm, err := uapolicy.Asymmetric(policy.uri(), local, key)
	if err != nil {
		return nil, driver.ConfigurationError("our key in the credentials has a size that %s does not allow: %w", policy, err)
	}
	return algorithm, nil
}

// isValidKey reports whether crypto/rsa accepts a key.
func isValidKey(key *rsa.PublicKey) bool {
	odd := key.N.Bit(0) == 1 && key.E%2 == 1
	exponentInRange := key.E > 1 && key.E <= math.MaxInt32
	return odd && exponentInRange
}

// channel is a secure channel of OPC UA with its own TCP connection. It is not related to driver.Channel.
//
// openChannel exchanges Hello (HEL) and Acknowledge (ACK), and gets a security token (OPN), which has the keys for all ordinary messages
// (MSG). Then one goroutine receives, and another renews the token. The channel ends with close (CLO), with an error message of the server
// (ERR), or with any other failure. It is never opened again.
//
// A message travels in one or more chunks (chunk.go). Requests may be sent concurrently. Replies are matched by their request ID, and late
// replies are ignored.
type channel struct {
	conn     net.Conn
	security security
	// lifetime is the lifetime that we request for each security token.
	lifetime time.Duration
	// opening is the algorithm for OpenSecureChannel messages.
	opening *uapolicy.EncryptionAlgorithm
	// authentication is the token of the session, or nil.
	authentication *ua.NodeID
	// acknowledgedAt is when the server has responded to the Hello.
	acknowledgedAt time.Time

	// Limits of the server.
	chunkSize   int
	messageSize int

	sendMu   sync.Mutex // guards sending, so that sequence numbers are in order
	sequence uint32

	// renewal is the request for a new security token that is in progress, or nil.
	renewal atomic.Pointer[renewal]
	renewer sync.WaitGroup

	id        atomic.Uint32
	requestID atomic.Uint32
	// withinChunk is true while only a part of a chunk has arrived.
	withinChunk atomic.Bool

	mu sync.Mutex
	// current is the newest security token. previous is kept, because replies may still use it after a renewal.
	current  *token
	previous *token
	// pending has the requests that wait for a reply, and parts the chunks of their replies so far. Both are by request ID.
	pending    map[uint32]chan reply
	parts      map[uint32][]byte
	partBytes  int // bytes in parts
	unexpected int // unexpected bytes since the last expected reply
	received   int // bytes in all replies
	// err is the first failure, which has closed the channel. It is nil while the channel works.
	err error
	// unresponsiveSince is when the first request since the server's last response was sent. Each response resets it to zero.
	unresponsiveSince time.Time
	// publishID is the ID of the last Publish request, which fetches the notifications of a subscription. Such requests do not affect
	// unresponsiveSince: the server delays them on purpose, and their responses do not show that it handles other requests.
	publishID uint32

	done chan struct{} // closed when the reader has ended
}

// reply is a whole message or an error.
type reply struct {
	body []byte
	err  error
}

// openChannel dials and opens a secure channel. The Hello must succeed within the timeout, everything within ctx.
func (o opener) openChannel(ctx context.Context, s security) (*channel, error) {
	helloCtx, cancel := context.WithTimeout(ctx, o.config.Timeout)
	defer cancel()
	conn, err := o.dial(helloCtx, "tcp", o.hostPort)
	if err != nil {
		return nil, dialError(err, o.hostPort)
	}
	c := &channel{
		conn:     conn,
		security: s,
		lifetime: o.driver.options.TokenLifetime,
		pending:  map[uint32]chan reply{},
		parts:    map[uint32][]byte{},
		done:     make(chan struct{}),
	}
	if err := c.hello(helloCtx, o.config.Endpoint); err != nil {
		_ = conn.Close()
		return nil, atStep(err, o.hostPort, "hello")
	}
	if c.opening, err = s.asymmetric(); err != nil {
		_ = conn.Close()
		return nil, err
	}
	c.acknowledgedAt = time.Now()
	if o.acknowledged != nil {
		o.acknowledged()
	}
	go c.read()
	if err := c.requestToken(ctx, ua.SecurityTokenRequestTypeIssue, o.stepTimeout()); err != nil {
		c.abort(errClosed)
		return nil, atStep(err, o.hostPort, "opening the secure channel")
	}
	c.renewer.Go(func() { c.keepRenewing(max(o.stepTimeout(), slowHandshake)) })
	return c, nil
}

// hello exchanges Hello and Acknowledge.
func (c *channel) hello(ctx context.Context, endpoint string) error {
	deadline, _ := ctx.Deadline()
	if err := c.conn.SetDeadline(deadline); err != nil {
		return err
	}
	// If ctx is canceled, a deadline in the past interrupts the blocked read or write.
	stop := context.AfterFunc(ctx, func() { _ = c.conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()

	hello := uacp.Hello{ReceiveBufSize: bufferSize, SendBufSize: bufferSize, MaxMessageSize: maxMessage, EndpointURL: endpoint}
	body, err := hello.Encode()
	if err != nil {
		return err
	}
	if _, err := c.conn.Write(append(appendPrefix(nil, "HEL", chunkFinal, prefixSize+len(body)), body...)); err != nil {
		return err
	}
	kind, _, message, err := readChunk(c.conn)
	if err != nil {
		return err
	}
	switch kind {
	case "ACK":
		var ack uacp.Acknowledge
		if _, err := ack.Decode(message); err != nil || ack.ReceiveBufSize < minBufferSize {
			return fmt.Errorf("%w: Acknowledge", errMalformed)
		}
		c.chunkSize = int(min(ack.ReceiveBufSize, bufferSize))
		// A MaxMessageSize of 0 means that the server has no limit.
		c.messageSize = int(min(cmp.Or(ack.MaxMessageSize, math.MaxInt32), math.MaxInt32))
		return c.conn.SetDeadline(time.Time{})
	case "ERR":
		return serverError(message)
	default:
		return fmt.Errorf("%w: no Acknowledge", errMalformed)
	}
}

// serverError returns the error in an Error message. It never returns nil.
func serverError(message []byte) error {
	d := decoder{b: message}
	status := d.status()
	if d.err == nil && !isBad(status) {
		// An Error message must begin with a Bad status, so these four bytes were something else. Older versions of the server node-opcua
		// send a channel ID there, then the headers of an OPN message, and then a response with the real status. Skip the headers, and
		// return that status.
		d.decode(new(uasc.AsymmetricSecurityHeader))
		d.decode(new(uasc.SequenceHeader))
		// A response without a Bad status is malformed, whatever its type.
		const noExpectedType = 0
		return cmp.Or(d.response(noExpectedType), errMalformed)
	}
	return cmp.Or(d.err, error(status))
}

// chunkReader sets withinChunk after each read from the connection. channel.read clears it when the chunk is complete.
type chunkReader struct{ channel *channel }

// Read implements io.Reader.
func (r chunkReader) Read(data []byte) (int, error) {
	defer r.channel.withinChunk.Store(true)
	return r.channel.conn.Read(data)
}

// read is the goroutine that receives messages. It ends with the connection.
func (c *channel) read() {
	defer close(c.done)
	defer c.failOnPanic()
	var sequence uint32
	for {
		kind, final, message, err := readChunk(chunkReader{c})
		c.withinChunk.Store(false)
		if err == nil {
			err = c.receive(kind, final, message, &sequence)
		}
		if err != nil {
			c.fail(err)
			return
		}
	}
}

// failOnPanic is deferred by the goroutines of the channel. The cryptography may panic on unexpected bytes.
func (c *channel) failOnPanic() {
	if p := recover(); p != nil {
		c.fail(fmt.Errorf("%w: %v", errMalformed, p))
	}
}

// receive verifies one chunk, and passes a complete reply to the request that waits for it. final is chunkFinal, chunkContinued or
// chunkAborted. last is the sequence number of the previous chunk, which receive updates. An error closes the channel.
func (c *channel) receive(kind string, final byte, message []byte, last *uint32) error {
	var plain []byte
	var err error
	switch kind {
	case "ERR":
		return serverError(message)
	case "CLO":
		return io.EOF
	case "OPN":
		plain, err = c.unsealOPN(message)
	case "MSG":
		plain, err = c.unsealMSG(message, final)
	default:
		err = fmt.Errorf("%w: unexpected %s", errMalformed, kind)
	}
	if err != nil {
		return err
	}
	d := decoder{b: plain}
	sequence := d.u32()
	id := d.u32()
	if d.err != nil {
		return d.err
	}
	// Any number is valid in the first chunk (last is 0), and when the numbers are about to wrap around.
	mustIncrease := *last != 0 && *last < lastSequence
	replayed := mustIncrease && sequence <= *last
	if replayed && c.security.policy != PolicyNone {
		// This is a replay: the server signed the message, but not for this request.
		return fmt.Errorf("%w: a sequence number was used before", errMalformed)
	}
	*last = sequence
	return c.assemble(id, final, d.b)
}

// assemble adds the data of a chunk to the reply for a request ID, and delivers the reply with its last chunk.
func (c *channel) assemble(id uint32, final byte, data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Even a late reply shows that the server responds.
	if id != c.publishID {
		c.unresponsiveSince = time.Time{}
	}
	if c.pending[id] == nil {
		// The reply is late or was never requested.
		c.unexpected += len(data) + unexpectedChunk
		if c.unexpected > maxUnexpected {
			return fmt.Errorf("%w: more than %d MiB of unexpected data", errMalformed, maxUnexpected>>20)
		}
		return nil
	}
	c.received += len(data)
	switch final {
	case chunkContinued:
		// Count each part against the limit, so that a server cannot send empty parts without end.
		c.unexpected += unexpectedChunk
		if c.unexpected > maxUnexpected {
			return fmt.Errorf("%w: too many parts", errMalformed)
		}
		c.partBytes += len(data)
		if c.partBytes > maxMessage {
			return fmt.Errorf("%w: more than %d bytes", errMalformed, maxMessage)
		}
		c.parts[id] = append(c.parts[id], data...)
		return nil
	case chunkAborted:
		c.deliver(id, reply{err: serverError(data)})
	case chunkFinal:
		body := data
		if parts := c.parts[id]; parts != nil {
			body = append(parts, body...)
		}
		c.deliver(id, reply{body: body})
	default:
		return fmt.Errorf("%w: chunk type %q", errMalformed, final)
	}
	return nil
}

// deliver passes a reply to its request, which must be pending. The caller holds mu.
func (c *channel) deliver(id uint32, r reply) {
	c.pending[id] <- r
	c.unexpected = 0
	c.forget(id)
}

// forget removes a request. The caller holds mu.
func (c *channel) forget(id uint32) {
	delete(c.pending, id)
	c.partBytes -= len(c.parts[id])
	delete(c.parts, id)
}

// fail closes the channel and returns err to all waiting requests.
func (c *channel) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = cmp.Or(c.err, err)
	_ = c.conn.Close()
	for id := range c.pending {
		c.deliver(id, reply{err: c.err})
	}
}

// failure returns why the channel was closed, or nil.
func (c *channel) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// receivedBytes returns the total size of all replies.
func (c *channel) receivedBytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.received
}

// unresponsiveFor returns how long the server has not responded to requests.
func (c *channel) unresponsiveFor() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unresponsiveSince.IsZero() {
		return 0
	}
	return time.Since(c.unresponsiveSince)
}

// abort closes the connection and waits for its goroutines.
func (c *channel) abort(err error) {
	c.fail(err)
	<-c.done
	c.renewer.Wait()
}

// close sends a CloseSecureChannel request and closes the connection.
func (c *channel) close() {
	if c.failure() == nil {
		// This request gets no reply.
		const noHandle, noTimeout = 0, 0
		if body, err := encode(&ua.CloseSecureChannelRequest{}, nil /* no session */, noHandle, noTimeout); err == nil {
			_ = c.send("CLO", c.requestID.Add(1), body, time.Now().Add(minSendTimeout))
		}
	}
	c.abort(errClosed)
}

// request sends a request and returns its reply after the header. The error is a ua.StatusCode if the server returned one, and otherwise an
// error of the link.
func (c *channel) request(ctx context.Context, request any, timeout time.Duration) (*decoder, error) {
	return c.exchange(ctx, "MSG", request, c.authentication, driver.RequestTimeout(ctx, timeout))
}

// exchange sends any kind of message, and waits at most timeout for its reply. session is the authentication token, or nil.
func (c *channel) exchange(ctx context.Context, kind string, request any, session *ua.NodeID, timeout time.Duration) (*decoder, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	if !time.Now().Before(deadline) {
		// Do not send after the deadline, because a failed send closes the channel for all other calls.
		return nil, context.DeadlineExceeded
	}

	id := c.requestID.Add(1)
	body, err := encode(request, session, id, timeout)
	if err != nil {
		return nil, &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: err}
	}
	if len(body) > c.messageSize {
		return nil, ua.StatusBadRequestTooLarge
	}
	waiting := make(chan reply, 1)
	if err := c.addPending(id, request, waiting); err != nil {
		return nil, err
	}
	if err := c.send(kind, id, body, deadline); err != nil {
		// Close the channel: a part of the message may have been sent, so the peer could not understand later ones.
		c.fail(err)
		return nil, err
	}
	select {
	case r := <-waiting:
		if r.err != nil {
			return nil, r.err
		}
		d := &decoder{b: r.body}
		if err := d.response(responseTo(request)); err != nil {
			if !isStatus(err) {
				// Encryption and framing were valid, but the content is not. Later messages cannot be trusted either.
				c.fail(err)
			}
			return nil, err
		}
		return d, nil
	case <-ctx.Done():
		c.mu.Lock()
		c.forget(id)
		c.mu.Unlock()
		return nil, ctx.Err()
	}
}

// addPending registers a request, so that its reply is passed to waiting. It fails if the channel is closed.
func (c *channel) addPending(id uint32, request any, waiting chan reply) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	c.pending[id] = waiting
	if _, isPublish := request.(*ua.PublishRequest); isPublish {
		c.publishID = id
	} else if c.unresponsiveSince.IsZero() {
		c.unresponsiveSince = time.Now()
	}
	return nil
}

// minSendTimeout is the least time for sending a request, even if its call is about to end. A failed send would close the channel.
const minSendTimeout = 100 * time.Millisecond

// send sends a message in one or more chunks.
func (c *channel) send(kind string, id uint32, body []byte, deadline time.Time) error {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if err := c.conn.SetWriteDeadline(time.Now().Add(max(time.Until(deadline), minSendTimeout))); err != nil {
		return err
	}
	if kind == "OPN" {
		chunk, err := c.sealOPN(id, body)
		if err != nil {
			return err
		}
		_, err = c.conn.Write(chunk)
		return err
	}
	used := c.currentToken()
	if used == nil {
		return errClosed
	}
	maxBodySize := c.maxBodySize(used.algorithm)
	for len(body) > 0 {
		part := body[:min(len(body), maxBodySize)]
		final := byte(chunkFinal)
		body = body[len(part):]
		if len(body) > 0 {
			final = chunkContinued
		}
		chunk, err := c.sealMSG(kind, final, used, id, part)
		if err != nil {
			return err
		}
		if _, err := c.conn.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

func isStatus(err error) bool {
	_, ok := errors.AsType[ua.StatusCode](err)
	return ok
}
