// Package controlroom runs the shared console for tests, and speaks its protocol like a browser.
package controlroom

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// The console and the provider have different hosts, so that a browser treats them as different sites.
const (
	ConsoleHost  = "127.0.141.1"
	ProviderHost = "127.0.141.2"
)

// Limit is the longest time that a test waits for the console.
const Limit = time.Minute

// Certificate is a certificate for both hosts. Its file also has its CA.
type Certificate struct {
	File, KeyFile string
	Trust         *tls.Config
}

// NewCertificate writes a Certificate into a directory.
func NewCertificate(dir string) (Certificate, error) {
	c := Certificate{File: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key")}
	chain, key, err := cert.GenerateSelfSignedCertKey(ConsoleHost, []net.IP{net.ParseIP(ProviderHost)}, nil)
	if err != nil {
		return c, err
	}
	c.Trust = &tls.Config{RootCAs: x509.NewCertPool()}
	c.Trust.RootCAs.AppendCertsFromPEM(chain)
	if err := os.WriteFile(c.File, chain, 0o600); err != nil {
		return c, err
	}
	return c, os.WriteFile(c.KeyFile, key, 0o600)
}

// Console is the replicas of fieldplane-console behind one address.
type Console struct {
	URL string
	// Replicas are the processes. New connections go to the one with the index Active.
	Replicas []*os.Process
	Active   atomic.Int32

	env         *harness.Env
	certificate Certificate
	addresses   []string
}

// At returns a console that already runs. It can only create clients.
func At(url string, roots *x509.CertPool) *Console {
	return &Console{URL: url, certificate: Certificate{Trust: &tls.Config{RootCAs: roots}}}
}

// Start runs a console until the test ends. args are more flags.
func Start(t testing.TB, env *harness.Env, certificate Certificate, replicas int, args ...string) *Console {
	t.Helper()
	front, err := net.Listen("tcp", ConsoleHost+":0")
	require.NoError(t, err)
	t.Cleanup(func() { front.Close() })
	c := &Console{URL: "https://" + front.Addr().String(), env: env, certificate: certificate}
	for range replicas {
		c.startReplica(t, args)
	}
	go func() {
		for {
			client, err := front.Accept()
			if err != nil {
				return
			}
			go forward(client, c.addresses[c.Active.Load()])
		}
	}()
	return c
}

func (c *Console) startReplica(t testing.TB, args []string) {
	port, err := c.env.Cluster.ReservePort()
	require.NoError(t, err)
	address := fmt.Sprint("127.0.0.1:", port)
	ca, _ := c.env.Cluster.CAFiles()
	command := exec.CommandContext(t.Context(), filepath.Join(c.env.BinDir, "fieldplane-console"), append([]string{
		"--listen=" + address, "--url=" + c.URL, "--api-server=" + c.env.Cluster.URL(), "--api-server-ca-file=" + ca,
		"--tls-cert-file=" + c.certificate.File, "--tls-private-key-file=" + c.certificate.KeyFile,
	}, args...)...)
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var output strings.Builder
	command.Stderr = &output
	require.NoError(t, command.Start())
	t.Cleanup(func() {
		_ = command.Wait()
		if t.Failed() {
			t.Logf("fieldplane-console:\n%s", output.String())
		}
	})
	harness.Within(Limit).NoError(t, func() error {
		probe, err := net.Dial("tcp", address)
		if err == nil {
			probe.Close()
		}
		return err
	})
	c.Replicas = append(c.Replicas, command.Process)
	c.addresses = append(c.addresses, address)
}

func forward(client net.Conn, address string) {
	defer client.Close()
	replica, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(replica, client)
		replica.Close()
	}()
	_, _ = io.Copy(client, replica)
}

// Enrol creates a station, and returns its link when its role is in effect.
func (c *Console) Enrol(t testing.TB, site, name string) string {
	t.Helper()
	link, err := c.env.Plugin(t.Context(), site, "station", "enrol", name, "--console", c.URL).Output()
	require.NoError(t, err)
	AwaitPermission(t, c.env, site, fmt.Sprintf("system:serviceaccount:%s:station-%s", site, name))
	return strings.TrimSpace(string(link))
}

// AwaitPermission waits until a user may watch the Units of a site.
func AwaitPermission(t testing.TB, env *harness.Env, site, user string) {
	t.Helper()
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: user,
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Namespace: site, Verb: "watch", Group: v1alpha1.GroupName, Resource: "units",
		},
	}}
	harness.Within(Limit).For(t, user+" has a role", func() bool {
		result, err := env.Host().AuthorizationV1().SubjectAccessReviews().Create(t.Context(), review, metav1.CreateOptions{})
		return err == nil && result.Status.Allowed
	})
}
