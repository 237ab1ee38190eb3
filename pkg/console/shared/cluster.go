package shared

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// maxTrust is the longest time for which the check of a token is not repeated.
	maxTrust = 10 * time.Second
	// maxReviewsOfHost is the number of tokens that the cluster checks for one address at one time.
	maxReviewsOfHost = 8
	// maxReviewsOfIssuer is the same limit for the tokens of one issuer from one address. Behind a proxy, all browsers have the same
	// address. Without this limit, checks that wait for a hanging identity provider could use all slots, and block the stations.
	maxReviewsOfIssuer = 2
)

// Cluster is the kube-apiserver. The console has no credentials for it.
type Cluster struct {
	URL string
	// CAFile may change.
	CAFile string
}

// link is a connection to the cluster that has no credentials.
type link struct {
	*frontend.Link
	url string
}

func (c Cluster) newLink() (*link, error) {
	direct := func(*http.Request) (*url.URL, error) { return nil, nil }
	opened, err := frontend.NewLink(&rest.Config{Host: c.URL, TLSClientConfig: rest.TLSClientConfig{CAFile: c.CAFile}, Proxy: direct})
	if err != nil {
		return nil, err
	}
	return &link{Link: opened, url: c.URL}, nil
}

// as returns clients that send a token, and nothing that a browser has sent.
func (l *link) as(token oauth2.TokenSource, namespace string) (frontend.Target, error) {
	config := &rest.Config{Host: l.url, WarningHandler: rest.NoWarnings{}}
	config.Wrap(func(base http.RoundTripper) http.RoundTripper { return &oauth2.Transport{Source: token, Base: base} })
	return frontend.NewTarget(config, namespace, l.Link)
}

// reviewer asks the cluster which user owns a token. Anyone who reaches the console can cause such a request without logging in. To
// protect the cluster, all requests share one set of connections, and each client address has a concurrency limit.
type reviewer struct {
	cluster        Cluster
	hosts, issuers *semaphores
	link           atomic.Pointer[link]
	// recent has the user of each token that the cluster has just accepted.
	recent sync.Map
}

func newReviewer(cluster Cluster) *reviewer {
	return &reviewer{cluster: cluster, hosts: newSemaphores(maxReviewsOfHost), issuers: newSemaphores(maxReviewsOfIssuer)}
}

// userOf returns the name that the cluster gives to the owner of a token, which came with a request.
func (r *reviewer) userOf(request *http.Request, token string) (user string, err error) {
	if known, found := r.recent.Load(token); found {
		return known.(string), nil
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(request.Context(), frontend.RequestTimeout)
	defer cancel()
	host := hostOf(request.RemoteAddr)
	// Wait for a slot of the issuer first, so that requests that queue for one issuer occupy no slots of the host.
	err = r.issuers.run(ctx, host+" "+claimedIssuer(token), func() error {
		return r.hosts.run(ctx, host, func() (err error) {
			user, err = r.ask(ctx, token)
			return err
		})
	})
	// A page needs two checks to connect, and waits only seconds for the second. So trust a slow check for as long as it has taken.
	if took := time.Since(began); err == nil && took > time.Second {
		r.recent.Store(token, user)
		time.AfterFunc(min(took, maxTrust), func() { r.recent.Delete(token) })
	}
	return user, err
}

// claimedIssuer returns the issuer that a JWT names, or "". It does not verify the token.
func claimedIssuer(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(encoded)
	var claims struct {
		Issuer string `json:"iss"`
	}
	// Ignore errors. The issuer only selects a concurrency limit, and the cluster refuses a malformed token.
	_ = json.Unmarshal(payload, &claims)
	return claims.Issuer
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// ask sends a SelfSubjectReview with the token. It creates the shared link on first use.
func (r *reviewer) ask(ctx context.Context, token string) (string, error) {
	current := r.link.Load()
	if current == nil {
		var err error
		if current, err = r.cluster.newLink(); err != nil {
			return "", err
		}
		if !r.link.CompareAndSwap(nil, current) {
			// Another request has stored its link first. Use this one only once.
			defer current.Close()
		}
	}
	target, err := current.as(fixed(token), "")
	if err != nil {
		return "", err
	}
	user, err := target.Live.UserName(ctx)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		// The CA may have been rotated. Drop the link, so that the next request reads the CA file again.
		r.link.CompareAndSwap(current, nil)
	}
	return user, err
}

func fixed(token string) oauth2.TokenSource {
	return oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token})
}

// transportWith returns a transport that trusts the certificates in a file. Without a file, it trusts those of the system.
func transportWith(caFile string) (*http.Transport, error) {
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSHandshakeTimeout: frontend.ReadTimeout}
	if caFile == "" {
		return transport, nil
	}
	text, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", caFile)
	}
	return transport, nil
}
