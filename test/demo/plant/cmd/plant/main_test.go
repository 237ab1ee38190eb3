package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVerbsControlPlant(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "plant.sock")
	file := filepath.Join(dir, "plant.yaml")

	err := os.WriteFile(file, []byte("talos: [{name: board, address: 127.0.58.1, uuid: x}]\n"+
		"modbus: [{name: pump, address: '127.0.58.2:5020', units: [{id: 1}]}]\nopcua: [{name: press, address: '127.0.58.3:4840'}]\n"+
		"ethernetip: [{name: packer, address: '127.0.58.4:44818'}]\n"), 0o600)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)

	go func() {
		ended <- run(ctx, []string{"--control", socket, "--file", file, "run"}, io.Discard, io.Discard)
	}()

	verb := func(args ...string) (string, error) {
		var out bytes.Buffer

		err := run(t.Context(), append([]string{"--control", socket}, args...), &out, io.Discard)

		return out.String(), err
	}

	for range 200 {
		if _, err := verb("list"); err == nil {
			break
		}

		time.Sleep(10 * time.Millisecond)
	}

	for _, step := range []struct {
		args string
		want string // expected in the output; "!" means an error
	}{
		{"list", "board"},
		{"list", "maintenance"},
		{"look board", "=\n"},
		{"look pump", "!"},
		{"look", "!"},
		{"fault board silent", ""},
		{"list", "silent"},
		{"heal board", ""},
		{"wipe board", ""},
		{"power board", ""},
		{"uuid board y", ""},
		{"list", "y"},
		{"uuid board", ""},
		{"fault board early-boot", ""},
		{"fault board lost-unanswered", ""},
		{"heal board", ""},
		{"patch board {}", "!"}, // the node has no configuration
		{"swap board board", "!"},
		{"swap board pump", "!"},
		{"power pump", "!"},
		{"power", "!"},
		{"uuid", "!"},
		{"patch board", "!"},
		{"swap board", "!"},
		{"fault pump closed", ""},
		{"heal pump", ""},
		{"fault press silent", ""},
		{"fault press exception", "!"},
		{"heal press", ""},
		{"fault packer slow", ""},
		{"list", "slow"},
		{"heal packer", ""},
		{"configs", "board"},
		{"configs board", "board"},
		{"--json configs", "\"board\""},
		{"--json list", "\"127.0.58.1:50000\""},
		{"fault board", "!"},
		{"fault nobody silent", "!"},
		{"heal", "!"},
		{"do tank", "!"},
		{"do tank drain", "!"}, // only the example plant has a process
		{"simulate", "!"},
		{"simulate --end", "!"}, // this plant has no cluster
		{"set bath/level", "!"},
		{"set bath/level=1", "!"},
		{"get bath/level", "!"},
		{"dance", "!"},
		{"", "!"},
		{"run", "!"}, // a plant already runs
	} {
		out, err := verb(strings.Fields(step.args)...)
		assert.Equal(t, step.want == "!", err != nil, "plant %s", step.args)
		if err == nil {
			assert.Contains(t, out, step.want, "plant %s", step.args)
		}
	}

	cancel()

	assert.NoError(t, <-ended)

	_, err = verb("list")
	assert.Error(t, err, "the plant is still there")
}
