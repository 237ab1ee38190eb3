package console

import (
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// page has the files of the page. hack/update-console.sh makes them from web/.
//
//go:embed page
var page embed.FS

const (
	pageHTML = "page/index.html"
	// contentPolicy lets the page load its own files and connect to the console, and nothing else. The hash is that of the script in
	// index.html.
	contentPolicy = "default-src 'none'; script-src 'self' 'sha256-DiBf4lBpHkdK4/1r4bWmNwNz5nEySp0Zby5niqeRheM='; " +
		"style-src 'self'; img-src 'self'; font-src 'self'; connect-src 'self' %s; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)

// server serves the page to one user on this computer. The files of the page are public. All data and actions use one WebSocket,
// which begins with a login.
//
// There is no cookie, because browsers send cookies to all ports of a host, and other users can listen on these.
type server struct {
	*clusters
	// address is HOST:PORT, as in the address bar.
	address string

	mu sync.Mutex
	// token is in the printed link and works once. It is empty after that.
	token string
	// secret is what the page gets for the token. It is valid until this process ends.
	secret string
}

// Login is the first message of a page. The response to it has only the secret.
type Login struct {
	Token  string `json:"token,omitempty"`
	Secret string `json:"secret,omitempty"`
}

func newServer(all *clusters, address string) *server {
	return &server{clusters: all, address: address, token: rand.Text(), secret: rand.Text()}
}

func (s *server) loginURL() string { return "http://" + s.address + "/?token=" + s.token }

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// ServeHTTP implements http.Handler.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case !Guard(w, r, "http://"+s.address):
		// Guard has sent the refusal.
	case r.URL.Path == "/live" && r.Method == http.MethodGet:
		s.serveLive(w, r)
	default:
		ServeFile(w, r)
	}
}

// Guard sets the headers of every response. It answers a request that is not for the origin of the console, or that comes from another
// one, and then returns false.
func Guard(w http.ResponseWriter, r *http.Request, origin string) bool {
	header := w.Header()
	header.Set("Content-Security-Policy", fmt.Sprintf(contentPolicy, strings.Replace(origin, "http", "ws", 1)))
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Cache-Control", "no-store")
	_, host, _ := strings.Cut(origin, "://")
	from := r.Header.Get("Origin")
	// Require the header Origin for a WebSocket, where browsers always send it. Check it for other requests only if it is present.
	needsOrigin := from != "" || websocket.IsWebSocketUpgrade(r)
	switch {
	// Refuse other host names: an attacker can let a name point to the console (DNS rebinding).
	case r.Host != host:
		http.Error(w, "Open the console at "+origin, http.StatusMisdirectedRequest)
	case needsOrigin && from != origin:
		http.Error(w, "Only the console itself may use this address.", http.StatusForbidden)
	default:
		return true
	}
	return false
}

// ServeFile serves a file of the page.
func ServeFile(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method != http.MethodGet:
		http.Error(w, "This address takes only GET.", http.StatusMethodNotAllowed)
	case r.URL.Path == "/":
		http.ServeFileFS(w, r, page, pageHTML)
	default:
		http.ServeFileFS(w, r, page, "page"+r.URL.Path) //nolint:gosec // The files are embedded and public, and ServeFileFS refuses "..".
	}
}

// upgrade begins a WebSocket. After an error, it has answered the request.
func upgrade(w http.ResponseWriter, r *http.Request) (*websocket.Conn, error) {
	socket, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
	if err == nil {
		socket.SetReadLimit(maxRequest)
	}
	return socket, err
}

// authenticate reports whether a login has the secret or the unused token. It uses up the token.
func (s *server) authenticate(given Login) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token != "" && equal(given.Token, s.token) {
		s.token = ""
		return true
	}
	return equal(given.Secret, s.secret)
}

// logIn answers the first message of a page, and reports whether the page may continue.
func (s *server) logIn(socket *websocket.Conn) bool {
	deadline := time.Now().Add(frontend.ReadTimeout)
	_ = socket.SetReadDeadline(deadline)
	var given Login
	if err := socket.ReadJSON(&given); err != nil {
		return false
	}
	if !s.authenticate(given) {
		_ = socket.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.ClosePolicyViolation, ""), deadline)
		return false
	}
	_ = socket.SetReadDeadline(time.Time{})
	return socket.WriteJSON(Login{Secret: s.secret}) == nil
}

func (s *server) serveLive(w http.ResponseWriter, r *http.Request) {
	socket, err := upgrade(w, r)
	if err != nil {
		return
	}
	if !s.logIn(socket) {
		socket.Close()
		return
	}
	// Ignore the error, because the connection on which it could be reported is closed.
	_ = (&session{cluster: s.selected, all: s.clusters, page: socket}).run(s.context)
}
