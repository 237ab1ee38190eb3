package shared

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"html"
	"net/http"
	"strings"
	"time"

	"golang.org/x/oauth2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	loginCookie   = "__Host-login"
	attemptCookie = "__Host-attempt"
	attemptAge    = 10 * time.Minute
	// inWindow is the suffix of a login attempt that runs in a pop-up window. That window closes after the login.
	inWindow = ".window"
)

// failurePage shows why a login has failed.
const failurePage = `<!doctype html>
<html lang="en" data-theme="light">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Not logged in – fieldplane</title>
<link rel="icon" href="/icon.svg">
<link rel="stylesheet" href="/main.css">
<main class="gate"><h1>You are not logged in</h1><p>%s</p><a class="button" href="%s">Back to the console</a></main>
</html>
`

// home returns where the browser goes after an attempt.
func (a attempt) home() string {
	if strings.HasSuffix(string(a), inWindow) {
		return "/#close"
	}
	return "/"
}

func (a attempt) fail(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	//nolint:gosec // The message is escaped, and home returns a constant.
	fmt.Fprintf(w, failurePage, html.EscapeString(fmt.Sprintf(format, args...)), a.home())
}

// lastLoginOf returns the last login of a browser, or nil. A login that has ended stays until it has revoked its token.
func (s *Server) lastLoginOf(r *http.Request) *login {
	found, _ := s.logins.Load(cookie(r, loginCookie))
	last, _ := found.(*login)
	return last
}

// loginOf returns the active login of a request, or nil.
func (s *Server) loginOf(r *http.Request) *login {
	if last := s.lastLoginOf(r); last != nil && last.ctx.Err() == nil {
		return last
	}
	return nil
}

// serveLogin ends the previous login of the browser, and sends the browser to the provider.
func (s *Server) serveLogin(w http.ResponseWriter, r *http.Request) {
	// A link on another site must not log a person out.
	if from := r.Header.Get("Sec-Fetch-Site"); (from == "cross-site" || from == "same-site") && s.loginOf(r) != nil {
		http.Redirect(w, r, "/", http.StatusFound)
		return
	}
	a := attempt(oauth2.GenerateVerifier())
	if r.URL.Query().Has("window") {
		a += inWindow
	}
	address, err := s.Provider.loginURL(r.Context(), a)
	if err != nil {
		a.fail(w, http.StatusBadGateway, "The console cannot use the identity provider %s: %s. Stations work without it.",
			s.Provider.Issuer, frontend.FirstLine(err))
		return
	}
	// Revoke before the provider sees the browser. Keycloak would refuse another person. It would give the same person the previous
	// session again, and a later revocation would end the new login.
	if previous := s.lastLoginOf(r); previous != nil {
		releaseAll(r.Context(), previous)
	}
	setCookie(w, attemptCookie, string(a), attemptAge)
	http.Redirect(w, r, address, http.StatusFound)
}

// serveCallback begins a login when the provider has sent the browser back.
func (s *Server) serveCallback(w http.ResponseWriter, r *http.Request) {
	s.serving.RLock()
	defer s.serving.RUnlock()
	a := attempt(cookie(r, attemptCookie))
	query := r.URL.Query()
	if a == "" || query.Get("state") != a.state() {
		a.fail(w, http.StatusBadRequest, "This login did not begin in this browser, or it took too long. Log in again.")
		return
	}
	setCookie(w, attemptCookie, "", -time.Second)
	if query.Has("error") {
		a.fail(w, http.StatusForbidden, "The identity provider refuses the login: %s %s", query.Get("error"),
			query.Get("error_description"))
		return
	}
	issued, person, refused := s.authenticate(r, a)
	// A refused login also has a session at the provider. It ends at once, and revokes its token like any other.
	if refused == nil || issued.refresh != "" {
		if previous := s.lastLoginOf(r); previous != nil {
			previous.release()
		}
		begun := newLogin(context.WithoutCancel(r.Context()), person, issued.id, s.IdleTimeout)
		if refused != nil {
			begun.End()
		}
		// Without an age, the cookie ends with the browser.
		setCookie(w, loginCookie, s.keep(begun, issued), 0)
	}
	if refused != nil {
		a.fail(w, refused.status, "%s", refused.message)
		return
	}
	klog.FromContext(r.Context()).Info("A login has begun", "person", person, "renewable", issued.refresh != "")
	http.Redirect(w, r, a.home(), http.StatusFound) //nolint:gosec // home returns a constant.
}

// loginRefusal is the response to a login that the console does not accept.
type loginRefusal struct {
	status  int
	message string
}

func refuseLogin(status int, format string, args ...any) *loginRefusal {
	return &loginRefusal{status, fmt.Sprintf(format, args...)}
}

// authenticate returns the tokens for the code of a callback, and the name that the cluster gives to their owner or a refusal.
func (s *Server) authenticate(r *http.Request, a attempt) (issued tokens, person string, refused *loginRefusal) {
	issued, err := s.Provider.exchange(r.Context(), a, r.URL.Query().Get("code"))
	switch {
	case errors.Is(err, errPreviousSession):
		return issued, "", refuseLogin(http.StatusForbidden, "The identity provider has used an earlier login. Log in again. "+
			"If that happens again, log out at the identity provider first.")
	case errors.Is(err, errNoAuthTime):
		return issued, "", refuseLogin(http.StatusForbidden, "The token has no auth_time, so it may belong to the previous user of this "+
			"screen. An administrator must add that claim at the identity provider. If the provider prompts at every login, they can set "+
			"--oidc-always-prompts instead (chart value console.oidc.alwaysPrompts).")
	case err != nil:
		return issued, "", refuseLogin(http.StatusBadGateway, "The console gets no valid token from %s: %s. If that happens again, an "+
			"administrator must check the client %q and its secret.", s.Provider.Issuer, frontend.FirstLine(err), s.Provider.ClientID)
	}
	person, err = s.reviewer.userOf(r, issued.id)
	switch {
	case apierrors.IsUnauthorized(err):
		return issued, "", refuseLogin(http.StatusForbidden, "The cluster does not accept your token. An administrator must give the "+
			"kube-apiserver --oidc-issuer-url=%s and --oidc-client-id=%s. If it has them, its log has the cause.",
			s.Provider.Issuer, s.Provider.ClientID)
	case err != nil:
		return issued, "", refuseLogin(http.StatusBadGateway, "The cluster does not respond. Log in again later.")
	}
	return issued, person, nil
}

// keep runs a login until it has finished, and returns the value of its cookie.
func (s *Server) keep(begun *login, issued tokens) string {
	id := rand.Text()
	s.logins.Store(id, begun)
	leave := s.loginsOfPersons.join(begun.name, begun.release)
	go func() {
		begun.run(issued, s.Provider)
		s.logins.Delete(id)
		leave()
	}()
	return id
}

// releaseLogins ends all logins at shutdown. Their tokens are only in memory, so no other replica could revoke them.
func (s *Server) releaseLogins(ctx context.Context) {
	var all []*login
	for _, found := range s.logins.Range {
		all = append(all, found.(*login))
	}
	releaseAll(context.WithoutCancel(ctx), all...)
}
