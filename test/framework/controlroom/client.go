package controlroom

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/console"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Client is a browser without a screen. It has its own cookies.
type Client struct {
	*http.Client
	console *Console
}

// NewClient returns a Client without cookies.
func (c *Console) NewClient() *Client {
	// This fails only with options.
	jar, _ := cookiejar.New(nil)
	transport := &http.Transport{TLSClientConfig: c.certificate.Trust, DisableKeepAlives: true}
	return &Client{Client: &http.Client{Jar: jar, Transport: transport, Timeout: Limit}, console: c}
}

// NewStation returns a Client that has opened the link of a new station.
func (c *Console) NewStation(t testing.TB, site, name string) *Client {
	t.Helper()
	client := c.NewClient()
	require.Empty(t, client.OpenLink(t, c.Enrol(t, site, name)))
	return client
}

// Send sends a request as the page does, and returns the response with its body.
func (c *Client) Send(t testing.TB, method, address, body string, edits ...func(*http.Request)) (*http.Response, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	require.NoError(t, err)
	if method == http.MethodPost {
		request.Header.Set("Origin", "https://"+request.Host)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for _, edit := range edits {
		edit(request)
	}
	response, err := c.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response, string(text)
}

// OpenLink opens the link of a station, and returns the refusal.
func (c *Client) OpenLink(t testing.TB, link string) string {
	t.Helper()
	_, token, _ := strings.Cut(link, "#station=")
	return c.askAccount(t, http.MethodPost, token)
}

// Refusal returns why the client may not connect, or "".
func (c *Client) Refusal(t testing.TB) string {
	t.Helper()
	return c.askAccount(t, http.MethodGet, "")
}

func (c *Client) askAccount(t testing.TB, method, body string) string {
	t.Helper()
	_, text := c.Send(t, method, c.console.URL+"/account", body)
	var admission console.Admission
	require.NoError(t, json.Unmarshal([]byte(text), &admission), text)
	return admission.Refusal
}

// Dial opens the WebSocket with these headers.
func (c *Client) Dial(t testing.TB, header http.Header) (*websocket.Conn, error) {
	dialer := websocket.Dialer{Jar: c.Jar, TLSClientConfig: c.console.certificate.Trust, HandshakeTimeout: Limit}
	socket, _, err := dialer.DialContext(t.Context(), strings.Replace(c.console.URL, "https", "wss", 1)+"/live", header)
	if err == nil {
		t.Cleanup(func() { socket.Close() })
	}
	return socket, err
}

// Screen is what a page has received.
type Screen struct {
	Frame view.Frame
	Units map[string]view.UnitRow
	// HoldingAt has the time at which each Unit was first shown as Holding.
	HoldingAt map[string]time.Time
	Closed    bool
}

// Page is an open page that shows the plant.
type Page struct {
	socket  *websocket.Conn
	replies chan console.Reply

	mu     sync.Mutex
	screen Screen
}

// Open opens a page of a site, and waits until it has read the site. Without a site, the console chooses one.
func (c *Client) Open(t testing.TB, site string, header ...string) *Page {
	t.Helper()
	sent := http.Header{"Origin": {c.console.URL}}
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		sent.Add(name, value)
	}
	socket, err := c.Dial(t, sent)
	require.NoError(t, err)
	p := &Page{
		socket: socket, replies: make(chan console.Reply, 1),
		screen: Screen{Units: map[string]view.UnitRow{}, HoldingAt: map[string]time.Time{}},
	}
	go p.receive()
	p.Send(t, console.Request{Show: &console.Place{Site: site, View: view.PagePlant}})
	p.Until(t, "the site is read", func(s Screen) bool { return s.Frame.Ready })
	return p
}

func (p *Page) receive() {
	for closed := false; !closed; {
		var update struct {
			Frame *view.Frame
			Rows  map[string]view.UnitRow
			Order *[]string
			Reply *console.Reply
		}
		closed = p.socket.ReadJSON(&update) != nil
		p.mu.Lock()
		p.screen.Closed = closed
		if update.Frame != nil {
			p.screen.Frame = *update.Frame
		}
		for name, row := range update.Rows {
			p.screen.Units[name] = row
			if row.State == "Holding" && p.screen.HoldingAt[name].IsZero() {
				p.screen.HoldingAt[name] = time.Now()
			}
		}
		if update.Order != nil {
			maps.DeleteFunc(p.screen.Units, func(name string, _ view.UnitRow) bool { return !slices.Contains(*update.Order, name) })
		}
		p.mu.Unlock()
		if update.Reply != nil {
			p.replies <- *update.Reply
		}
	}
	close(p.replies)
}

// Send sends a message.
func (p *Page) Send(t testing.TB, message any) {
	t.Helper()
	require.NoError(t, p.socket.WriteJSON(message))
}

// Until waits until the screen passes a check. The check must not keep the maps.
func (p *Page) Until(t testing.TB, what string, check func(Screen) bool) {
	t.Helper()
	harness.Within(Limit).For(t, what, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return check(p.screen)
	})
}

// Command sends a command to a Unit, and returns the error that the page shows, or "".
func (p *Page) Command(t testing.TB, name, unit string) string {
	t.Helper()
	return p.Do(t, fmt.Sprintf(`{"command": {"name": %q, "unit": %q}}`, name, unit))
}

// Do sends a console.Action in JSON, and returns the error that the page shows, or "".
func (p *Page) Do(t testing.TB, action string) string {
	t.Helper()
	p.Send(t, map[string]json.RawMessage{"do": json.RawMessage(action)})
	reply, open := <-p.replies
	require.True(t, open, "the page is closed")
	return reply.Error
}
