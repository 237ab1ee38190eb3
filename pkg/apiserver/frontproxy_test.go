package apiserver

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/authenticatorfactory"
	"k8s.io/apiserver/pkg/authentication/request/headerrequest"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/server/dynamiccertificates"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
)

// Req: S-09, A-03
func TestOnlyProxiedCommandsSkipTheReview(t *testing.T) {
	alice := &user.DefaultInfo{Name: "alice"}
	command := authorizer.AttributesRecord{
		Verb: "create", APIGroup: "physical.fieldplane.dev", Resource: "units", Subresource: "command", ResourceRequest: true,
	}
	for name, test := range map[string]struct {
		user   user.Info
		change func(*authorizer.AttributesRecord)
		want   authorizer.Decision
	}{
		"command through the front proxy": {proxiedUser{alice}, func(*authorizer.AttributesRecord) {}, authorizer.DecisionAllow},
		"command without the front proxy": {alice, func(*authorizer.AttributesRecord) {}, authorizer.DecisionNoOpinion},
		"another verb": {
			proxiedUser{alice}, func(a *authorizer.AttributesRecord) { a.Verb = "override" }, authorizer.DecisionNoOpinion,
		},
		"another subresource": {
			proxiedUser{alice}, func(a *authorizer.AttributesRecord) { a.Subresource = "tags" }, authorizer.DecisionNoOpinion,
		},
		"main resource": {
			proxiedUser{alice}, func(a *authorizer.AttributesRecord) { a.Subresource = "" }, authorizer.DecisionNoOpinion,
		},
		"another API group": {
			proxiedUser{alice}, func(a *authorizer.AttributesRecord) { a.APIGroup = "example.com" }, authorizer.DecisionNoOpinion,
		},
		"impersonation within a proxied command": {proxiedUser{alice}, func(a *authorizer.AttributesRecord) {
			a.Verb = "impersonate"
			a.APIGroup = ""
			a.Resource = "users"
			a.Subresource = ""
		}, authorizer.DecisionNoOpinion},
	} {
		t.Run(name, func(t *testing.T) {
			a := command
			a.User = test.user
			test.change(&a)
			have, _, err := allowProxiedCommands(t.Context(), a)
			assert.Equal(t, test.want, have)
			assert.NoError(t, err)
		})
	}
}

// Req: S-09, A-03
func TestOnlyFrontProxyMarksUsers(t *testing.T) {
	now := time.Now()
	trusted, err := authority.New(now)
	require.NoError(t, err)
	other, err := authority.New(now)
	require.NoError(t, err)
	certificates, err := dynamiccertificates.NewStaticCAContent("front proxy", trusted.CertificatePEM())
	require.NoError(t, err)
	next := authenticator.RequestFunc(func(*http.Request) (*authenticator.Response, bool, error) {
		return &authenticator.Response{User: &user.DefaultInfo{Name: "alice"}}, true, nil
	})
	recognize := markProxiedUsers(next, &authenticatorfactory.RequestHeaderConfig{
		CAContentProvider:   certificates,
		AllowedClientNames:  headerrequest.StaticStringSlice{},
		UsernameHeaders:     headerrequest.StaticStringSlice{"X-Remote-User"},
		UIDHeaders:          headerrequest.StaticStringSlice{"X-Remote-Uid"},
		GroupHeaders:        headerrequest.StaticStringSlice{"X-Remote-Group"},
		ExtraHeaderPrefixes: headerrequest.StaticStringSlice{"X-Remote-Extra-"},
	})
	for name, test := range map[string]struct {
		signer      *authority.Authority
		subresource string
		want        string
		marked      bool
	}{
		"front proxy sends a command":             {trusted, "command", "bob", true},
		"front proxy writes tags":                 {trusted, "tags", "alice", false},
		"client with a certificate of another CA": {other, "command", "alice", false},
		"client with only the headers":            {nil, "command", "alice", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequestWithContext(genericapirequest.WithRequestInfo(t.Context(), &genericapirequest.RequestInfo{
				IsResourceRequest: true,
				Verb:              "create",
				APIGroup:          "physical.fieldplane.dev",
				Resource:          "units",
				Subresource:       test.subresource,
			}), http.MethodPost, "/", nil)
			r.Header.Set("X-Remote-User", "bob")
			if test.signer != nil {
				pair, err := test.signer.Issue(now, authority.Controllers())
				require.NoError(t, err)
				loaded, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
				require.NoError(t, err)
				r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{loaded.Leaf}}
			}
			response, ok, err := recognize.AuthenticateRequest(r)
			require.NoError(t, err)
			require.True(t, ok)
			require.Equal(t, test.want, response.User.GetName())
			_, marked := response.User.(proxiedUser)
			assert.Equal(t, test.marked, marked, "marked")
		})
	}
}
