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

// loginOf returns the login of a request, or nil.
func (s *Server) loginOf(r *http.Request) *login {
	found, _ := s.logins.Load(cookie(r, loginCookie))
	if current, ok := found.(*login); ok && current.ctx.Err() == nil {
		return current
	}
	return nil
}

// serveLogin sends the browser to the provider.
func (s *Server) serveLogin(w http.ResponseWriter, r *http.Request) {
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
	setCookie(w, attemptCookie, string(a), attemptAge)
	http.Redirect(w, r, address, http.StatusFound)
}

// serveCallback begins a login when the provider has sent the browser back.
func (s *Server) serveCallback(w http.ResponseWriter, r *http.Request) {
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
	issued, err := s.Provider.exchange(r.Context(), a, query.Get("code"))
	if errors.Is(err, errPreviousSession) {
		a.fail(w, http.StatusForbidden, "The identity provider has used an earlier login. Log in again.")
		return
	}
	if errors.Is(err, errNoAuthTime) {
		a.fail(w, http.StatusForbidden, "The token has no auth_time, so it may belong to the previous user of this screen. "+
			"An administrator must add that claim at the identity provider. If the provider prompts at every login, they can set "+
			"--oidc-always-prompts instead (chart value console.oidc.alwaysPrompts).")
		return
	}
	if err != nil {
		a.fail(w, http.StatusBadGateway, "The console gets no valid token from %s: %s. If that happens again, an administrator must "+
			"check the client %q and its secret.", s.Provider.Issuer, frontend.FirstLine(err), s.Provider.ClientID)
		return
	}
	person, err := s.reviewer.userOf(r, issued.id)
	switch {
	case apierrors.IsUnauthorized(err):
		a.fail(w, http.StatusForbidden, "The cluster does not accept your token. An administrator must give the kube-apiserver "+
			"--oidc-issuer-url=%s and --oidc-client-id=%s. If it has them, its log has the cause.",
			s.Provider.Issuer, s.Provider.ClientID)
	case err != nil:
		a.fail(w, http.StatusBadGateway, "The cluster does not respond. Log in again later.")
	default:
		if previous := s.loginOf(r); previous != nil {
			previous.End()
		}
		// Without an age, the cookie ends with the browser.
		setCookie(w, loginCookie, s.logIn(context.WithoutCancel(r.Context()), person, issued), 0)
		http.Redirect(w, r, a.home(), http.StatusFound) //nolint:gosec // home returns a constant.
	}
}

// logIn begins a login, and returns the value of its cookie.
func (s *Server) logIn(ctx context.Context, person string, issued tokens) string {
	id := rand.Text()
	begun := newLogin(ctx, person, issued.id, s.IdleTimeout)
	s.logins.Store(id, begun)
	leave := s.loginsOfPersons.join(person, begun.End)
	klog.FromContext(ctx).Info("A login has begun", "person", person, "renewable", issued.refresh != "")
	go func() {
		begun.run(issued, s.Provider.renew)
		s.logins.Delete(id)
		leave()
		klog.FromContext(ctx).Info("A login has ended", "person", person)
	}()
	return id
}
