package mqtt

// Each test shows a limit of Eclipse Paho that is a reason for code of our own. If one fails after an update, use the library for that
// part, and update docs/architecture/libraries/paho.md.

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"
)

// bufferMeter records the size of the buffer of a read, and returns no data.
type bufferMeter struct{ size int }

func (m *bufferMeter) Read(buffer []byte) (int, error) {
	m.size = len(buffer)
	return 0, io.EOF
}

func TestLibraryAllocatesWhatTheHeaderSpecifies(t *testing.T) {
	const size = 16 << 20
	header := binary.AppendUvarint([]byte{packets.PUBLISH << 4}, size)
	var body bufferMeter
	_, err := packets.ReadPacket(io.MultiReader(bytes.NewReader(header), &body))
	assert.Error(t, err)
	assert.Equal(t, size, body.size)

	for _, version := range []codec{codec5{}, codec311{}} {
		_, _, err := readPacket(bufio.NewReader(bytes.NewReader(header)), version)
		assert.ErrorIs(t, err, errLargeMessage)
	}
}
