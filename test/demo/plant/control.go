package plant

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/test/demo/plant/sandbox"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// requestLimit limits a request to the control API.
const requestLimit = 30 * time.Second

type command struct {
	Name string `json:"name"`
	// Mode is the fault to inject.
	Mode string `json:"mode,omitempty"`
	// With is an additional argument: an action, a patch, a UUID, a value or the name of another member.
	With string `json:"with,omitempty"`
	// Sites are the manifests to simulate.
	Sites []*sandbox.Site `json:"sites,omitempty"`
}

// Handler returns the plant's control API.
func (p *Plant) Handler() http.Handler {
	mux := http.NewServeMux()

	get := func(path string, value func() any) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(value())
		})
	}

	call := func(path string, do func(command) (any, error)) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			var c command
			var result any

			err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<20)).Decode(&c)
			if err == nil {
				result, err = do(c)
			}

			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
			} else {
				json.NewEncoder(w).Encode(result)
			}
		})
	}

	post := func(path string, do func(command) error) {
		call(path, func(c command) (any, error) { return nil, do(c) })
	}

	call("/v1/simulate", func(c command) (any, error) { return p.simulation.replace(c.Sites) })
	call("/v1/get", func(c command) (any, error) { return p.simulation.get(c.Name) })
	post("/v1/set", func(c command) error { return p.simulation.set(c.Name, c.With) })
	get("/v1/list", func() any { return p.List() })
	get("/v1/configs", func() any { return p.Configurations() })
	post("/v1/fault", func(c command) error { return p.Fault(c.Name, c.Mode) })
	post("/v1/heal", func(c command) error { return p.Heal(c.Name) })
	post("/v1/do", func(c command) error {
		ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
		defer cancel()

		return p.Do(ctx, c.Name, c.With)
	})
	post("/v1/wipe", func(c command) error { return p.Wipe(c.Name) })
	post("/v1/power", func(c command) error { return p.PowerCycle(c.Name) })
	post("/v1/patch", func(c command) error { return p.Patch(c.Name, c.With) })
	post("/v1/uuid", func(c command) error { return p.SetUUID(c.Name, c.With) })
	post("/v1/swap", func(c command) error { return p.Swap(c.Name, c.With) })

	return mux
}

// Serve serves the control API until ctx ends, and closes the listener.
func (p *Plant) Serve(ctx context.Context, listener net.Listener) error {
	server := &http.Server{Handler: p.Handler(), ReadHeaderTimeout: 5 * time.Second}
	stopped := make(chan struct{})

	go func() {
		defer close(stopped)

		<-ctx.Done()

		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()

		server.Shutdown(grace)
	}()

	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}

	<-stopped

	return nil
}

// Listen opens the address of a control API: a unix socket if the address contains a slash, otherwise a loopback
// address with port. It fails if a plant already uses the address.
func Listen(address string) (net.Listener, error) {
	if !isSocket(address) {
		address, err := loopback(address, 0)
		if err != nil {
			return nil, err
		}

		return net.Listen("tcp", address)
	}

	// The socket file remains after a plant was killed. If a connection succeeds, a plant still runs.
	if conn, err := net.Dial("unix", address); err == nil {
		conn.Close()

		return nil, fmt.Errorf("a plant is already running at %s", address)
	}

	if err := os.Remove(address); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	if err := os.MkdirAll(filepath.Dir(address), 0o700); err != nil {
		return nil, err
	}

	listener, err := net.Listen("unix", address)
	if err != nil {
		return nil, err
	}

	return listener, os.Chmod(address, 0o600)
}

func isSocket(address string) bool { return strings.Contains(address, "/") }

// Remote is a plant in another process.
type Remote struct {
	address string
	client  *http.Client
}

// Connect returns the plant with a control API at this address.
func Connect(address string) *Remote {
	network := "tcp"
	if isSocket(address) {
		network = "unix"
	}

	return &Remote{address: address, client: &http.Client{
		Timeout: requestLimit,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return (&net.Dialer{}).DialContext(ctx, network, address)
			},
		},
	}}
}

// List calls Plant.List.
func (r *Remote) List(ctx context.Context) ([]Status, error) {
	var out []Status

	err := r.do(ctx, http.MethodGet, "/v1/list", nil, &out)

	return out, err
}

// Configurations calls Plant.Configurations.
func (r *Remote) Configurations(ctx context.Context) (map[string][]talosnode.Received, error) {
	var out map[string][]talosnode.Received

	err := r.do(ctx, http.MethodGet, "/v1/configs", nil, &out)

	return out, err
}

// Simulate replaces the simulated devices with those of the sites. It returns the objects for the cluster.
func (r *Remote) Simulate(ctx context.Context, sites []*sandbox.Site) ([]*sandbox.Site, error) {
	var out []*sandbox.Site

	err := r.do(ctx, http.MethodPost, "/v1/simulate", command{Sites: sites}, &out)

	return out, err
}

// Get calls Sandbox.Get.
func (r *Remote) Get(ctx context.Context, name string) (string, error) {
	var out string

	err := r.do(ctx, http.MethodPost, "/v1/get", command{Name: name}, &out)

	return out, err
}

// Set calls Sandbox.Set.
func (r *Remote) Set(ctx context.Context, name, value string) error {
	return r.do(ctx, http.MethodPost, "/v1/set", command{Name: name, With: value}, nil)
}

// Fault calls Plant.Fault.
func (r *Remote) Fault(ctx context.Context, name, mode string) error {
	return r.do(ctx, http.MethodPost, "/v1/fault", command{Name: name, Mode: mode}, nil)
}

// Heal calls Plant.Heal.
func (r *Remote) Heal(ctx context.Context, name string) error {
	return r.do(ctx, http.MethodPost, "/v1/heal", command{Name: name}, nil)
}

// Do calls Plant.Do.
func (r *Remote) Do(ctx context.Context, name, action string) error {
	return r.do(ctx, http.MethodPost, "/v1/do", command{Name: name, With: action}, nil)
}

// Wipe calls Plant.Wipe.
func (r *Remote) Wipe(ctx context.Context, name string) error {
	return r.do(ctx, http.MethodPost, "/v1/wipe", command{Name: name}, nil)
}

// PowerCycle calls Plant.PowerCycle.
func (r *Remote) PowerCycle(ctx context.Context, name string) error {
	return r.do(ctx, http.MethodPost, "/v1/power", command{Name: name}, nil)
}

// Patch calls Plant.Patch.
func (r *Remote) Patch(ctx context.Context, name, patch string) error {
	return r.do(ctx, http.MethodPost, "/v1/patch", command{Name: name, With: patch}, nil)
}

// SetUUID calls Plant.SetUUID.
func (r *Remote) SetUUID(ctx context.Context, name, text string) error {
	return r.do(ctx, http.MethodPost, "/v1/uuid", command{Name: name, With: text}, nil)
}

// Swap calls Plant.Swap.
func (r *Remote) Swap(ctx context.Context, name, other string) error {
	return r.do(ctx, http.MethodPost, "/v1/swap", command{Name: name, With: other}, nil)
}

func (r *Remote) do(ctx context.Context, method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}

	req, err := http.NewRequestWithContext(ctx, method, "http://plant"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}

	resp, err := r.client.Do(req)
	if err != nil {
		return fmt.Errorf("no plant at %s: %w", r.address, err)
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<16))

		return errors.New(strings.TrimSpace(string(text)))
	}

	if out == nil {
		return nil
	}

	return json.NewDecoder(resp.Body).Decode(out)
}
