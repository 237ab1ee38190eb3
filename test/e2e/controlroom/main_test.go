//go:build extended

// Package controlroom tests the shared console with a real kube-apiserver, a real OpenID provider and a real browser.
package controlroom

import (
	"bufio"
	"context"
	"fmt"
	"html"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/controlroom"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// What all tests of this package share.
var (
	env                *harness.Env
	certificate        controlroom.Certificate
	issuer, secretFile string
)

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "start the provider:", err)
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	dir, err := os.MkdirTemp("", "provider")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)
	secretFile = filepath.Join(dir, "secret")
	if err := os.WriteFile(secretFile, []byte("secret\n"), 0o600); err != nil {
		return 1, err
	}
	if certificate, err = controlroom.NewCertificate(dir); err != nil {
		return 1, err
	}
	stop, err := startProvider()
	if err != nil {
		return 1, err
	}
	defer stop()
	return harness.Run(m, harness.Options{ComponentArgs: map[string][]string{"kube-apiserver": {
		"--oidc-issuer-url=" + issuer, "--oidc-client-id=console", "--oidc-ca-file=" + certificate.File,
		"--oidc-username-prefix=oidc:", "--oidc-groups-claim=groups", "--oidc-groups-prefix=oidc:",
	}}}, func(started *harness.Env) { env = started }), nil
}

// startProvider starts the provider and sets issuer.
func startProvider() (stop func(), err error) {
	command, err := browser.Script(context.Background(), "provider.mjs")
	if err != nil {
		return nil, err
	}
	command.Args = append(command.Args, controlroom.ProviderHost, certificate.File, certificate.KeyFile)
	command.Stderr = os.Stderr
	// These fail only after Start.
	input, _ := command.StdinPipe()
	output, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		return nil, err
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var found bool
		if issuer, found = strings.CutPrefix(lines.Text(), "issuer "); found {
			return func() {
				input.Close()
				_ = command.Wait()
			}, nil
		}
	}
	return nil, fmt.Errorf("it prints no issuer: %w", command.Wait())
}

// room is a site with the Unit mixing and a console.
type room struct {
	*controlroom.Console
	site string
}

// newRoom returns a room whose Unit has no runtime. args are more flags of the console.
func newRoom(t *testing.T, args ...string) room {
	t.Helper()
	return newRoomWith(t, v1alpha1.UnitSpec{NodeSelector: map[string]string{"zone": "none"}}, 1, args...)
}

func newRoomWith(t *testing.T, spec v1alpha1.UnitSpec, replicas int, args ...string) room {
	t.Helper()
	site := env.Namespace(t)
	unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}, Spec: spec}
	_, err := env.Admin(t).PhysicalV1alpha1().Units(site).Create(t.Context(), unit, metav1.CreateOptions{})
	require.NoError(t, err)
	return room{site: site, Console: controlroom.Start(t, env, certificate, replicas, append([]string{
		"--site=" + site, "--oidc-issuer-url=" + issuer, "--oidc-client-id=console", "--oidc-client-secret-file=" + secretFile,
		"--oidc-ca-file=" + certificate.File,
	}, args...)...)}
}

// employ gives a person the role of an operator. The RoleBinding has the person's name.
func (r room) employ(t *testing.T, person string) {
	t.Helper()
	_, err := env.Host().RbacV1().RoleBindings(r.site).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: person},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "fieldplane-unit-operator"},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: "oidc:" + person}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	controlroom.AwaitPermission(t, env, r.site, "oidc:"+person)
}

// station returns the user name of a station.
func (r room) station(name string) string {
	return "system:serviceaccount:" + r.site + ":station-" + name
}

// lastActor returns who has sent the last command to the Unit.
func (r room) lastActor(t *testing.T) string {
	t.Helper()
	unit, err := env.Admin(t).PhysicalV1alpha1().Units(r.site).Get(t.Context(), "mixing", metav1.GetOptions{})
	require.NoError(t, err)
	if unit.Status.LastCommand == nil {
		return ""
	}
	return unit.Status.LastCommand.Actor
}

// tryLogin enters a name at the provider, and returns the last page.
func (r room) tryLogin(t *testing.T, client *controlroom.Client, person string) (*http.Response, string) {
	t.Helper()
	form, text := client.Send(t, http.MethodGet, r.URL+"/login", "")
	require.Contains(t, text, `name="name"`)
	response, text := client.Send(t, http.MethodPost, form.Request.URL.String(), "name="+person)
	return response, html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(text, " "))
}

func (r room) logIn(t *testing.T, client *controlroom.Client, person string) *controlroom.Client {
	t.Helper()
	response, text := r.tryLogin(t, client, person)
	require.Equal(t, http.StatusOK, response.StatusCode, text)
	return client
}

// operator returns a new browser in which a new operator has logged in.
func (r room) operator(t *testing.T, person string) *controlroom.Client {
	t.Helper()
	r.employ(t, person)
	return r.logIn(t, r.NewClient(), person)
}

func isClosed(s controlroom.Screen) bool { return s.Closed }

func showsMixing(s controlroom.Screen) bool { return s.Units["mixing"].Name != "" }
