package console

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// startServer serves the console for a site with these objects.
func startServer(t *testing.T, objects ...runtime.Object) (*server, *fake.Clientset) {
	t.Helper()
	api := fake.NewSimpleClientset(objects...)
	c := newClusters(t.Context(), Local{Timers: frontend.RealTimers(), Target: frontend.Target{
		Client: api, Namespace: "site-a",
		WatchTags: func(ctx context.Context, _, _ string, _ ...string) (watch.Interface, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
		Live: frontend.Live{
			Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
				return authorizationv1.SubjectRulesReviewStatus{}, nil
			},
			UserName: func(context.Context) (string, error) { return "alice", nil },
			Ping:     func(context.Context) error { return nil },
		},
	}})
	s := newServer(c, "")
	listening := httptest.NewServer(s)
	t.Cleanup(listening.Close)
	s.address = listening.Listener.Addr().String()
	return s, api
}

// Req: U-01
func TestOnlyThePageReachesTheConsole(t *testing.T) {
	s, _ := startServer(t)
	address := "http://" + s.address
	request := func(url string, edit func(*http.Request)) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		require.NoError(t, err)
		if edit != nil {
			edit(r)
		}
		answer, err := http.DefaultTransport.RoundTrip(r)
		require.NoError(t, err)
		answer.Body.Close()
		return answer
	}
	for _, url := range []string{s.loginURL(), address + "/", address + "/main.js", address + "/live"} {
		header := request(url, nil).Header
		assert.Empty(t, header.Get("Set-Cookie"), "%s lets the browser send something to other servers", url)
		assert.Equal(t, "no-referrer", header.Get("Referrer-Policy"), "%s lets the browser send something to other servers", url)
		policy := header.Get("Content-Security-Policy")
		assert.Contains(t, policy, "default-src 'none'", url)
		assert.NotContains(t, policy, "unsafe", url)
		for want, edit := range map[int]func(*http.Request){
			http.StatusMisdirectedRequest: func(r *http.Request) { r.Host = "attacker.example:80" },
			http.StatusForbidden:          func(r *http.Request) { r.Header.Set("Origin", "http://127.0.0.1:1") },
			http.StatusMethodNotAllowed:   func(r *http.Request) { r.Method = http.MethodPost },
		} {
			answer := request(url, edit)
			assert.Equal(t, want, answer.StatusCode, "%s: %s", url, answer.Status)
		}
	}
	answer := request(s.loginURL(), nil)
	assert.Equal(t, http.StatusOK, answer.StatusCode, "the link gives %s", answer.Status)
	for _, origin := range [][]string{nil, {"null"}, {"http://attacker.example"}, {"http://127.0.0.1:1"}} {
		connected, _, err := websocket.DefaultDialer.DialContext(t.Context(), "ws://"+s.address+"/live", http.Header{"Origin": origin})
		if err == nil {
			connected.Close()
			t.Errorf("a connection from %q is accepted", origin)
		}
	}
}

// Req: U-01
func TestLoginNeedsUnusedLinkOrSecret(t *testing.T) {
	s, _ := startServer(t)
	previous := newServer(s.clusters, s.address)
	for _, step := range []struct {
		name     string
		first    any
		accepted bool
	}{
		{"nothing", Login{}, false},
		{"a request", Request{Show: &Place{Site: "site-a", View: view.PagePlant}}, false},
		{"login of a previous console at this port", Login{Token: previous.token, Secret: previous.secret}, false},
		{"the token as secret", Login{Secret: s.token}, false},
		{"the link", Login{Token: s.token, Secret: previous.secret}, true},
		{"the link again", Login{Token: s.token}, false},
		{"nothing, after the link was used", Login{}, false},
		{"the link again, in the same browser", Login{Token: s.token, Secret: s.secret}, true},
		{"a new tab", Login{Secret: s.secret}, true},
	} {
		var response Login
		err := s.dial(t, step.first).ReadJSON(&response)
		if step.accepted {
			assert.Equal(t, s.secret, response.Secret, step.name)
		}
		if !step.accepted {
			assert.True(t, websocket.IsCloseError(err, websocket.ClosePolicyViolation), "%s: %v", step.name, err)
		}
	}
}

// dial opens a connection and sends its first message.
func (s *server) dial(t *testing.T, first any) *websocket.Conn {
	t.Helper()
	connected, _, err := websocket.DefaultDialer.DialContext(t.Context(), "ws://"+s.address+"/live",
		http.Header{"Origin": {"http://" + s.address}})
	require.NoError(t, err)
	t.Cleanup(func() { connected.Close() })
	require.NoError(t, connected.WriteJSON(first))
	return connected
}

// connect opens the page's connection and logs in.
func (s *server) connect(t *testing.T) *websocket.Conn {
	t.Helper()
	connected := s.dial(t, Login{Secret: s.secret})
	require.NoError(t, connected.ReadJSON(&Login{}))
	return connected
}

// Req: U-04
func TestPageGetsOnlyChanges(t *testing.T) {
	s, api := startServer(t, mixer("mixing"), mixer("drying"))
	page := s.connect(t)
	require.NoError(t, page.WriteJSON(Request{Show: &Place{Site: "site-a", View: view.PagePlant}}))
	rows := map[string]view.UnitRow{}
	var last Update
	until := func(what string, done func() bool) {
		t.Helper()
		_ = page.SetReadDeadline(time.Now().Add(time.Minute))
		for !done() {
			last = Update{}
			require.NoError(t, page.ReadJSON(&last), what)
			for name, text := range last.Rows {
				var row view.UnitRow
				require.NoError(t, json.Unmarshal(text, &row))
				rows[name] = row
			}
		}
	}
	until("the plant", func() bool { return len(rows) == 2 })
	held := mixer("mixing", plugintest.HeldByFault("plc"))
	_, err := api.PhysicalV1alpha1().Units("site-a").Update(t.Context(), held, metav1.UpdateOptions{})
	require.NoError(t, err)
	until("the held Unit", func() bool { return rows["mixing"].State == "Held" })
	assert.Len(t, last.Rows, 1)
	err = page.WriteJSON(map[string]any{"do": map[string]any{"id": 7, "reject": map[string]any{"machine": "none", "reason": "scrap"}}})
	require.NoError(t, err)
	until("the reply", func() bool { return last.Reply != nil })
	assert.EqualValues(t, 7, last.Reply.ID)
	assert.Contains(t, last.Reply.Error, "no machine none")
}

func TestChangesAreSentOnce(t *testing.T) {
	rows := func(values ...string) view.View {
		shown := view.View{Head: "head"}
		for _, value := range values {
			shown.Rows = append(shown.Rows, view.Row{Key: value[:1], Value: value})
		}
		return shown
	}
	s := pageState{frame: `"frame"`}
	for _, test := range []struct {
		view view.View
		want string
	}{
		{rows("a1", "b1"), `{"head":"head","rows":{"a":"a1","b":"b1"},"order":["a","b"]}`},
		{rows("a1", "b1"), `{}`},
		{rows("a1", "b2"), `{"rows":{"b":"b2"}}`},
		{rows("b2", "a1"), `{"order":["b","a"]}`},
		{
			view.View{Head: "new", Rows: []view.Row{{Key: "a", Value: math.NaN()}}},
			`{"head":{"failure":"json: unsupported value: NaN"},"order":[]}`,
		},
		{rows("a1"), `{"head":"head","rows":{"a":"a1"},"order":["a"]}`},
		{rows(), `{"order":[]}`},
	} {
		news, err := s.advance("frame", func() view.View { return test.view })
		require.NoError(t, err)
		text, _ := json.Marshal(news)
		assert.Equal(t, test.want, string(text))
	}
	news, err := s.advance("alarms", func() view.View { panic("a bug") })
	require.NoError(t, err)
	assert.JSONEq(t, `"alarms"`, string(news.Frame))
	assert.Contains(t, string(news.Head), "internal error")
}

func TestPageIsSmallAndComplete(t *testing.T) {
	const limit = 92_000
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	require.NoError(t, fs.WalkDir(page, "page", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(page, path)
		external := regexp.MustCompile(`https?://[a-z0-9.]+`).FindAllString(strings.ReplaceAll(string(text), "http://www.w3.org", ""), -1)
		if len(external) > 0 {
			t.Errorf("%s names %q", path, external)
		}
		_, _ = compressor.Write(text)
		return err
	}))
	_ = compressor.Close()
	assert.LessOrEqual(t, packed.Len(), limit)
}

func TestErrorsAreExplainedForThePage(t *testing.T) {
	unit := schema.GroupResource{Group: physical.GroupName, Resource: "units"}
	invalid := &apierrors.StatusError{
		ErrStatus: metav1.Status{Reason: metav1.StatusReasonInvalid, Code: 422, Message: "long", Details: &metav1.StatusDetails{
			Causes: []metav1.StatusCause{{Message: `Invalid value: "5000": must be in the range of the tag: 0 to 1500`}},
		}},
	}
	refused := &url.Error{Op: "Get", URL: "https://192.0.2.1/apis", Err: errors.New("connection refused")}
	for want, err := range map[string]error{
		`"5000" must be in the range of the tag: 0 to 1500.`: &frontend.Error{Problem: "the server refuses: long", Cause: invalid},
		"RESTART is refused: pump is Fault.": apierrors.NewConflict(unit, "mixing",
			errors.New("RESTART is refused: pump is Fault")),
		"The cluster does not respond.":                     context.DeadlineExceeded,
		"The cluster does not respond: connection refused.": frontend.Explain(refused, "read the Unit", ""),
		"The fieldplane server does not respond.":           apierrors.NewGenericServerResponse(503, "get", unit, "mixing", "", 0, true),
		"The Unit has no runtime.":                          apierrors.NewServiceUnavailable("the Unit has no runtime"),
		"The role is missing.":                              frontend.NewError("the role is missing", "Add --role worker"),
	} {
		assert.Equal(t, want, snapshot.ExplainError(err))
	}
}
