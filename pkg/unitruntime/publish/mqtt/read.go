package mqtt

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// maxIncoming is the maximum size of a packet from the broker whose content is used, in bytes.
	maxIncoming = 16 << 10
	// messagesPerSecond limits the processor time for a flood of messages. A large message counts once for each KiB.
	messagesPerSecond = 1000
)

// read passes the broker's packets to incoming, until one is invalid or ctx ends.
func read(ctx context.Context, r *bufio.Reader, c codec, incoming chan<- *packets.ControlPacket) error {
	budget := messagesPerSecond
	refillAt := time.Now().Add(time.Second)
	for {
		packet, size, err := readPacket(r, c)
		if err != nil {
			return err
		}
		select {
		case incoming <- packet:
		case <-ctx.Done():
			return linkError(ctx.Err())
		}
		// Count only PUBLISH. Other packets cannot flood, because they are responses or end the connection.
		if packet.Type == packets.PUBLISH {
			budget--
		}
		budget -= size >> 10
		if budget > 0 {
			continue
		}
		wakeup.Sleep(ctx, time.Until(refillAt))
		budget = messagesPerSecond
		refillAt = time.Now().Add(time.Second)
	}
}

// readPacket checks the size first, because the library for MQTT 5 has no limit: it allocates as much as the header says.
func readPacket(r *bufio.Reader, c codec) (packet *packets.ControlPacket, size int, err error) {
	if size, err = peekSize(r, c.maxSize()); err != nil {
		return nil, 0, err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return nil, 0, linkError(err)
	}
	err = panics.Catch(func() error {
		packet, err = c.decode(data)
		return err
	})
	if err != nil && !is[*Error](err) {
		err = errGarbage
	}
	return packet, size, err
}

// peekSize returns the size of the next packet with its header.
func peekSize(r *bufio.Reader, limit int) (int, error) {
	const maxHeader = 5
	for header := 2; header <= maxHeader; header++ {
		data, err := r.Peek(header)
		if err != nil {
			return 0, linkError(err)
		}
		length, n := binary.Uvarint(data[1:])
		switch size := header + int(length); {
		case n <= 0:
			// The length has another byte.
		case size <= limit:
			return size, nil
		case data[0]>>4 == packets.PUBLISH:
			return 0, errLargeMessage
		default:
			return 0, errGarbage
		}
	}
	return 0, errGarbage
}
