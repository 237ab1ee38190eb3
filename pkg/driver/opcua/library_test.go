//go:build !race

package opcua

// Each test shows a limit of gopcua that is a reason for code of our own. If one fails after an update, use the library for that part,
// and update docs/architecture/libraries/gopcua.md. The library renews its token without locks, so the race detector is left out.

import (
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	gopcua "github.com/gopcua/opcua"
	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// crashOutput runs the test again in a subprocess, and returns its output. There, crash must end the process despite a recover.
func crashOutput(t *testing.T, crash func()) string {
	t.Helper()
	const variable = "TEST_LIBRARY_CRASH"
	if os.Getenv(variable) != "" {
		func() {
			defer func() { _ = recover() }()
			crash()
		}()
		os.Exit(0)
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	command.Env = append(os.Environ(), variable+"=1")
	output, err := command.CombinedOutput()
	require.Error(t, err, "the process survived")
	return string(output)
}

// libraryClient returns a client with an open channel.
func libraryClient(t *testing.T, endpoint string, options ...gopcua.Option) *gopcua.Client {
	client, err := gopcua.NewClient(endpoint, append(options, gopcua.AutoReconnect(false), gopcua.RequestTimeout(time.Minute))...)
	require.NoError(t, err)
	require.NoError(t, client.Dial(t.Context()))
	t.Cleanup(func() { _ = client.Close(t.Context()) })
	return client
}

// encryptingClient returns a client that knows the server's certificate.
func encryptingClient(t *testing.T, hostPort string) *gopcua.Client {
	s := encrypted(t)
	return libraryClient(t, "opc.tcp://"+hostPort, gopcua.SecurityPolicy(s.policy.uri()), gopcua.SecurityModeString(string(s.mode)),
		gopcua.PrivateKey(s.local.key), gopcua.Certificate(s.local.Certificate()), gopcua.RemoteCertificate(s.remote.Raw))
}

// socketFixture returns a fixture that the library can reach.
func socketFixture(t *testing.T) *fixture {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := newFixture(t)
	require.NoError(t, server.listener.Close())
	server.listener = listener
	return server
}

func TestLibraryChannelCrashesOnEncryptedReply(t *testing.T) {
	output := crashOutput(t, func() {
		_, _ = encryptingClient(t, startAttacker(t, answerWithRequest)).GetEndpoints(t.Context())
		// The call can return while another goroutine panics.
		time.Sleep(30 * time.Second)
	})
	assert.Contains(t, output, "nil pointer dereference")
	assert.Contains(t, output, "uasc.(*SecureChannel).dispatcher")
}

func TestLibraryChannelLetsImpostorEndEncryption(t *testing.T) {
	hostPort, overheard := startImpostor(t)
	_ = encryptingClient(t, hostPort).Send(t.Context(), &ua.GetEndpointsRequest{EndpointURL: "a secret"}, nil)
	assert.Contains(t, <-overheard, "a secret")
}

func TestLibraryChannelBlocksWritesDuringRenewal(t *testing.T) {
	server := socketFixture(t)
	renewal := make(chan struct{})
	server.spoil = func(stage string, reply []byte) []byte {
		if stage == "OPN" && server.tokens.Load() == 2 {
			close(renewal)
			return nil
		}
		return reply
	}
	client := libraryClient(t, server.serve().endpoint(), gopcua.Lifetime(time.Second))
	<-renewal

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	hangUp := time.AfterFunc(200*time.Millisecond, func() {
		server.mu.Lock()
		defer server.mu.Unlock()
		for conn := range server.conns {
			_ = conn.Close()
		}
	})
	_, err := client.Write(ctx, &ua.WriteRequest{})
	require.Error(t, err)
	assert.False(t, hangUp.Stop(), "the write has ended at its deadline")
	assert.Equal(t, server.tokens.Load(), server.requests.Load(), "the write was sent")
}

func TestLibraryValueAllocatesClaimedLengths(t *testing.T) {
	nested := bytes.Repeat(arrayHeader(ua.TypeIDVariant, 0xFFFF), 5)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := new(ua.Variant).Decode(nested)
	runtime.ReadMemStats(&after)
	require.Error(t, err)
	assert.Greater(t, after.TotalAlloc-before.TotalAlloc, uint64(len(nested))*500_000)
}
