package mqtt

import (
	"bufio"
	"context"
	"encoding/binary"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/fieldplane/fieldplane/pkg/panics"
)

const (
	// maxIncoming is the maximum size of a packet from the broker, in bytes.
	maxIncoming = 16 << 10
	// messagesPerSecond limits the processor time for a flood of messages. A large message counts once for each KiB.
	messagesPerSecond = 1000
)

// read passes the broker's packets to incoming, until one is invalid or ctx ends.
func read(ctx context.Context, r *bufio.Reader, incoming chan<- *packets.ControlPacket) error {
	budget := messagesPerSecond
	refillAt := time.Now().Add(time.Second)
	for {
		packet, size, err := readPacket(r)
		if err != nil {
			return err
		}
		select {
		case incoming <- packet:
		case <-ctx.Done():
			return linkError(ctx.Err())
		}
		// All other packets are responses, or end the connection.
		if packet.Type == packets.PUBLISH {
			budget--
		}
		budget -= size >> 10
		if budget > 0 {
			continue
		}
		select {
		case <-time.After(time.Until(refillAt)):
		case <-ctx.Done():
		}
		budget = messagesPerSecond
		refillAt = time.Now().Add(time.Second)
	}
}

// readPacket checks the size first, because the library allocates as much as the header says.
func readPacket(r *bufio.Reader) (packet *packets.ControlPacket, size int, err error) {
	for header := 2; size == 0; header++ {
		data, err := r.Peek(header)
		if err != nil {
			return nil, 0, linkError(err)
		}
		length, n := binary.Uvarint(data[1:])
		switch {
		case length > maxIncoming || header > 5:
			return nil, 0, errGarbage
		case n > 0:
			size = header + int(length)
		}
	}
	if size > maxIncoming {
		return nil, 0, errGarbage
	}
	if _, err := r.Peek(size); err != nil {
		return nil, 0, linkError(err)
	}
	err = panics.Catch(func() error {
		packet, err = packets.ReadPacket(r)
		return err
	})
	if err != nil {
		return nil, 0, errGarbage
	}
	return packet, size, nil
}
