package properties

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// fault is what the proxy does with one request and its reply.
type fault string

const (
	noFault     fault = ""
	dropRequest fault = "drop request"
	dropReply   fault = "drop reply"
	// stall delays a reply and all later ones. Later replies overtake one that is only late.
	stall fault = "stall"
	late  fault = "late"
	// disconnect resets the connection instead of the reply. The next connection gets the reply.
	disconnect fault = "disconnect"
	repeat     fault = "repeat"
	split      fault = "split"
	cut        fault = "cut"
	// surround puts other bytes before and after a reply. corrupt changes or inserts a byte inside it.
	surround fault = "surround"
	corrupt  fault = "corrupt"
)

// habits are the lasting properties of a serial server.
type habits struct {
	// banner follows each connect, such as a MAC address or a registration packet.
	banner      []byte
	bannerDelay time.Duration
	heartbeat   []byte
	// echo returns each request to its sender, like some RS-485 adapters.
	echo bool
}

// proxy is between a driver and a device.
type proxy struct {
	habits
	// checksummed is true for Modbus RTU. It can detect changes inside a frame, but has no numbers to detect a repetition that comes later.
	checksummed       bool
	latency, maxDelay time.Duration
	// Until carryUntil, a reply whose client has gone is given to the newest client.
	carryUntil time.Time
	// choose returns the fault for a request or a reply. It runs under mu.
	choose func(frame []byte) fault

	network *testnet.Network
	ctx     context.Context
	running sync.WaitGroup
	// sending has one element while a reply is on its way, so that the parts of two replies do not mix.
	sending chan struct{}

	mu     sync.Mutex
	random *rand.Rand
	newest *client
	// stalledUntil is the time before which no new reply is delivered.
	stalledUntil time.Time
}

// client is the connection of a driver. proxy.mu guards its state.
type client struct {
	net.Conn
	gone bool
	// muted is true after a cut. Without a checksum, later bytes would complete the frame.
	muted bool
}

// start listens, and returns the address for the driver. The proxy runs until its context ends.
func (p *proxy) start(device string) (string, error) {
	listener, err := p.network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	p.sending = make(chan struct{}, 1)
	context.AfterFunc(p.ctx, func() { _ = listener.Close() })
	p.running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			c := &client{Conn: conn}
			p.mu.Lock()
			p.newest = c
			p.mu.Unlock()
			p.running.Go(func() { p.serve(c, device) })
		}
	})
	return listener.Addr().String(), nil
}

func (p *proxy) serve(c *client, device string) {
	defer p.hangUp(c)
	upstream, err := p.network.Dial(p.ctx, "tcp", device)
	if err != nil {
		return
	}
	defer p.after(p.maxDelay, func() { _ = upstream.Close() })
	p.running.Go(func() {
		defer p.hangUp(c)
		forEachFrame(upstream, func(reply []byte) { p.forwardReply(c, reply) })
	})
	p.after(p.bannerDelay, func() { p.deliver(c, p.banner) })
	if p.heartbeat != nil {
		p.running.Go(func() {
			for sleep(p.ctx, 1700*time.Millisecond) && p.receiver(c) == c {
				p.deliver(c, p.heartbeat)
			}
		})
	}
	forEachFrame(c, func(request []byte) {
		if p.echo {
			p.deliver(c, request)
		}
		p.mu.Lock()
		dropped := p.choose(request) == dropRequest
		p.mu.Unlock()
		if !dropped {
			_, _ = upstream.Write(request)
		}
	})
}

// forEachFrame reads until the connection ends. Both ends write whole frames, so a read never ends inside one.
func forEachFrame(conn net.Conn, handle func([]byte)) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		handle(bytes.Clone(buffer[:n]))
	}
}

func (p *proxy) forwardReply(c *client, reply []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	chosen := p.choose(reply)
	delay := p.latency
	longDelay := time.Duration(p.random.Int64N(int64(p.maxDelay)))
	inside := 1 + p.random.IntN(len(reply)-1)
	parts := [][]byte{reply}
	switch chosen {
	case dropReply:
		return
	case late:
		p.after(longDelay, func() { p.deliver(c, reply) })
		return
	case stall:
		delay = longDelay
	case disconnect:
		c.gone = true
		testnet.Reset(c.Conn)
		delay = longDelay
	case repeat:
		if p.checksummed {
			parts[0] = slices.Concat(reply, reply)
		} else {
			p.after(longDelay, func() { p.deliver(c, reply) })
		}
	case split:
		parts = [][]byte{reply[:1], reply[1:inside], reply[inside:]}
	case cut:
		parts[0] = reply[:inside]
	case surround:
		parts[0] = slices.Concat(noise(p.random), reply, noise(p.random))
	case corrupt:
		parts[0] = slices.Concat(reply[:inside], []byte{^reply[inside]}, reply[inside+p.random.IntN(2):])
	}
	delay = max(delay, time.Until(p.stalledUntil)+time.Microsecond)
	p.stalledUntil = time.Now().Add(delay)
	p.after(delay, func() { p.send(c, parts, chosen == cut && !p.checksummed) })
}

// noise returns some bytes that are no frame.
func noise(random *rand.Rand) []byte {
	data := make([]byte, 1+random.IntN(20))
	for i := range data {
		data[i] = byte(random.Uint32())
	}
	return data
}

func (p *proxy) deliver(c *client, data []byte) { p.send(c, [][]byte{data}, false) }

// send sends the parts of a reply with pauses between them.
func (p *proxy) send(c *client, parts [][]byte, thenMute bool) {
	p.sending <- struct{}{}
	defer func() { <-p.sending }()
	for i, part := range parts {
		if i > 0 {
			time.Sleep(5 * time.Millisecond)
		}
		to := p.receiver(c)
		p.mu.Lock()
		if !to.muted && len(part) > 0 {
			_, _ = to.Write(part)
		}
		to.muted = to.muted || thenMute
		p.mu.Unlock()
	}
}

// receiver returns the client that gets the replies to the requests of c.
func (p *proxy) receiver(c *client) *client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.gone && time.Now().Before(p.carryUntil) {
		return p.newest
	}
	return c
}

func (p *proxy) hangUp(c *client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.gone = true
	_ = c.Close()
}

// after calls f after a delay, or when the proxy ends.
func (p *proxy) after(delay time.Duration, f func()) {
	p.running.Go(func() {
		sleep(p.ctx, delay)
		f()
	})
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}
