package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// remoteCluster is an API server with TLS behind a network that can be slow or dead. It works in virtual time.
type remoteCluster struct {
	network testnet.Network
	config  *rest.Config
	// latency delays all that the server sends, also handshakes. thinking delays only its responses.
	latency, thinking atomic.Int64
	// The connections up to the number deadUpTo lose all data. During a blackout, all do.
	dialed, deadUpTo atomic.Int32
	blackout         atomic.Bool
	// mute makes the server execute writes without a response.
	mute atomic.Bool
	// stuckPing makes the next ping hang in the server.
	stuckPing atomic.Bool

	mu sync.Mutex
	// executed counts the writes, opened all watches, and watches the open ones.
	executed, opened, watches int
	command                   *physical.UnitCommandRecord
}

func newRemoteCluster(t *testing.T, http2 bool) *remoteCluster {
	r := &remoteCluster{}
	listener, err := r.network.Listen("tcp", "127.0.0.1:6443")
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, EnableHTTP2: http2}
	server.Config = &http.Server{Handler: r, ErrorLog: log.New(io.Discard, "", 0)}
	server.StartTLS()
	t.Cleanup(server.Close)
	r.config = &rest.Config{Host: server.URL, TLSClientConfig: rest.TLSClientConfig{Insecure: true}, Dial: r.dial}
	r.config.ContentType = "application/json"
	return r
}

// connect returns the clients of a user of site-a.
func (r *remoteCluster) connect(t *testing.T) frontend.Target {
	link, err := frontend.NewLink(r.config)
	require.NoError(t, err)
	t.Cleanup(func() {
		link.Close()
		time.Sleep(time.Minute) // Let the data in transit arrive.
	})
	target, err := frontend.NewTarget(r.config, "site-a", link)
	require.NoError(t, err)
	return target
}

// killConnections makes the open connections lose all data. New ones work.
func (r *remoteCluster) killConnections() { r.deadUpTo.Store(r.dialed.Load()) }

func (r *remoteCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	time.Sleep(time.Duration(r.latency.Load()))
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.ConnectDone != nil {
		trace.ConnectDone(network, address, nil)
	}
	far, err := r.network.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	number := r.dialed.Add(1)
	lost := false
	var mu sync.Mutex
	dead := func() bool {
		mu.Lock()
		defer mu.Unlock()
		lost = lost || r.blackout.Load() || number <= r.deadUpTo.Load()
		return lost
	}
	client, near := net.Pipe()
	go forward(far, near, dead, new(atomic.Int64))
	go forward(near, far, dead, &r.latency)
	return client, nil
}

// forward copies data after a delay, and then closes the destination.
func forward(to, from net.Conn, dead func() bool, delay *atomic.Int64) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 10000)
	defer close(packets)
	go func() {
		defer to.Close()
		for p := range packets {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data)
		}
	}()
	buffer := make([]byte, 4096)
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		if !dead() {
			packets <- packet{slices.Clone(buffer[:count]), time.Now().Add(time.Duration(delay.Load()))}
		}
	}
}

func (r *remoteCluster) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return
	}
	delay := time.Duration(r.thinking.Load())
	if path.Base(request.URL.Path) == "v1alpha1" && r.stuckPing.Swap(false) {
		delay = time.Hour
	}
	select {
	case <-time.After(delay):
	case <-request.Context().Done():
		return
	}
	w.Header().Set("Content-Type", "application/json")
	name := path.Base(request.URL.Path)
	query := request.URL.Query()
	switch {
	case query.Has("watch") || strings.Contains(request.URL.Path, "/watch/"):
		r.edit(func() { r.opened++; r.watches++ })
		w.(http.Flusher).Flush()
		<-request.Context().Done()
		r.edit(func() { r.watches-- })
		return
	case request.Method != http.MethodGet && !query.Has("dryRun") && !strings.HasSuffix(name, "reviews"):
		r.execute(name, body)
		if r.mute.Load() {
			<-request.Context().Done()
			return
		}
	}
	var record []byte
	r.edit(func() { record, _ = json.Marshal(r.command) })
	fmt.Fprint(w, cmp.Or(map[string]string{
		"command":                  fmt.Sprintf(`{"status": {"record": %s}}`, record),
		"oven":                     fmt.Sprintf(`{"status": {"state": "Running", "lastCommand": %s}}`, record),
		"approval":                 `{"status": {"review": {"hash": "seen"}}}`,
		"selfsubjectrulesreviews":  `{"status": {"incomplete": true}}`,
		"selfsubjectaccessreviews": `{"status": {"allowed": true}}`,
	}[name], `{"metadata": {"name": "m", "resourceVersion": "1"}}`))
}

// execute records a write, unless it repeats the last command.
func (r *remoteCluster) execute(name string, body []byte) {
	r.edit(func() {
		var command physical.UnitCommand
		if name == "command" && json.Unmarshal(body, &command) == nil {
			if r.command != nil && r.command.ID == command.Spec.ID {
				return
			}
			r.command = &physical.UnitCommandRecord{ID: command.Spec.ID, Outcome: physical.CommandDone}
		}
		r.executed++
	})
}

func (r *remoteCluster) edit(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *remoteCluster) counts() (executed, watches int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.executed, r.watches
}
