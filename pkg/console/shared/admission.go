package shared

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/console"
	"github.com/fieldplane/fieldplane/pkg/stationname"
	"github.com/fieldplane/fieldplane/pkg/version"
)

const (
	stationCookie = "__Host-station"
	// stationCookieAge is the longest that browsers allow. Each connection renews it.
	stationCookieAge = 400 * 24 * time.Hour
	// maxToken is about the longest value of a cookie.
	maxToken = 4000
)

// The reasons why a page may not connect. Anyone can get them, so they have no details.
const (
	needsLogin    = "Log in to see the plant."
	needsStation  = "This screen is not a station. An administrator can enrol it: kubectl fieldplane station enrol"
	notAccepted   = "The cluster does not accept this station. If it is revoked or has expired, an administrator can enrol it again."
	clusterIsAway = "The cluster does not respond. The console keeps trying."
	enrolLater    = "The cluster does not respond. Try again later."
)

var errNoStation = errors.New("the cluster does not accept the token, or it is not that of a station")

// acceptedStation is a station whose token the cluster has accepted. Its browser keeps the token of the station's ServiceAccount in a
// cookie.
type acceptedStation struct{ namespace, name, token string }

// tokenForm matches a JWT, such as the token of a ServiceAccount: three base64url parts with dots between them.
var tokenForm = regexp.MustCompile(`^[\w-]+\.[\w-]+\.[\w-]+$`)

// stationOf asks the cluster which station owns a token. It returns errNoStation if none does, and another error if the check fails.
func (s *Server) stationOf(r *http.Request, token string) (*acceptedStation, error) {
	if len(token) > maxToken || !tokenForm.MatchString(token) {
		return nil, errNoStation
	}
	user, err := s.reviewer.userOf(r, token)
	if err != nil && !apierrors.IsUnauthorized(err) {
		klog.FromContext(r.Context()).V(1).Info("Cannot check the token of a station", "err", err)
		return nil, err
	}
	namespace, name, isStation := stationname.OfUser(user)
	if !isStation {
		return nil, errNoStation
	}
	return &acceptedStation{namespace, name, token}, nil
}

// admit returns the station and the login of a request. If it has neither, admit returns the reason for the refusal.
func (s *Server) admit(r *http.Request) (station *acceptedStation, person *login, refusal string) {
	token := cookie(r, stationCookie)
	station, err := s.stationOf(r, token)
	if err != nil && !errors.Is(err, errNoStation) {
		return nil, nil, clusterIsAway
	}
	person = s.loginOf(r)
	switch {
	case station != nil || person != nil:
		return station, person, ""
	case token != "":
		// Do not delete the cookie, because a kube-apiserver that has lost its etcd also refuses valid tokens.
		return nil, nil, notAccepted
	case s.Provider != nil:
		return nil, nil, needsLogin
	default:
		return nil, nil, needsStation
	}
}

// serveAccount reports whether a page may connect. A browser hides from the page why a WebSocket is refused.
func (s *Server) serveAccount(w http.ResponseWriter, r *http.Request) {
	station, _, refusal := s.admit(r)
	if station != nil {
		setCookie(w, stationCookie, station.token, stationCookieAge)
	}
	s.answer(w, refusal)
}

// serveEnrolment makes the browser the station whose token is the body.
func (s *Server) serveEnrolment(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Origin") == "" {
		http.Error(w, "Only the console itself may use this address.", http.StatusForbidden)
		return
	}
	// Ignore a read error. It leaves an incomplete token, which stationOf rejects.
	body, _ := io.ReadAll(io.LimitReader(r.Body, maxToken))
	token := string(body)
	enrolled, err := s.stationOf(r, token)
	switch {
	case errors.Is(err, errNoStation):
		s.answer(w, "This link is incomplete, revoked or expired. Ask an administrator for a new one.")
		return
	case err != nil:
		s.answer(w, enrolLater)
		return
	}
	switch previous, err := s.stationOf(r, cookie(r, stationCookie)); {
	case errors.Is(err, errNoStation):
	// The browser is not a station yet, so it may enrol.
	case err != nil:
		s.answer(w, enrolLater)
		return
	// A link from the administrator of another site must not take a screen away from its plant.
	case previous.namespace != enrolled.namespace || previous.name != enrolled.name:
		s.answer(w, "This browser is already another station. Revoke that station first.")
		return
	}
	klog.FromContext(r.Context()).Info("A browser has become a station", "station", klog.KRef(enrolled.namespace, enrolled.name))
	setCookie(w, stationCookie, token, stationCookieAge)
	s.answer(w, "")
}

func (s *Server) answer(w http.ResponseWriter, refusal string) {
	w.Header().Set("Content-Type", "application/json")
	if refusal == clusterIsAway {
		// With this status, the page keeps its content and does not treat the response as a refusal.
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	// Ignore the error, which means that the page has disconnected.
	_ = json.NewEncoder(w).Encode(console.Admission{Refusal: refusal, HasProvider: s.Provider != nil, Version: version.Version})
}
