package machine

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Req: T-18a, T-19
func TestDialClassifiesPeers(t *testing.T) {
	bundle := theCluster()
	other := otherCluster()
	shows := func(certificate tls.Certificate) func(*tls.Config) {
		return func(config *tls.Config) { config.Certificates = []tls.Certificate{certificate} }
	}
	ownCA, err := talosx509.NewSelfSignedCertificateAuthority(talosx509.ECDSA(true))
	require.NoError(t, err)

	maintenance := signBy(t, ownCA, talosx509.CommonName(constants.MaintenanceServiceCommonName))
	for _, tc := range []struct {
		name      string
		configure []func(*tls.Config)
		want      nodeerror.Class // empty: a session opens
	}{
		{"node of the cluster", nil, ""},
		{"certificate with another address",
			[]func(*tls.Config){shows(sign(t, bundle, talosx509.IPAddresses([]net.IP{net.IPv4(198, 51, 100, 7)})))}, ""},
		{"clock 4 minutes ahead", []func(*tls.Config){shows(sign(t, bundle, talosx509.NotBefore(time.Now().Add(4*time.Minute))))}, ""},
		{"clock 55 minutes ahead", []func(*tls.Config){shows(sign(t, bundle, talosx509.NotBefore(time.Now().Add(55*time.Minute))))},
			nodeerror.ClockSkew},
		{"node of another cluster", []func(*tls.Config){shows(sign(t, other))}, nodeerror.Untrusted},
		{
			"expired certificate",
			[]func(*tls.Config){
				shows(sign(t, bundle, talosx509.NotBefore(time.Now().Add(-time.Hour)), talosx509.NotAfter(time.Now().Add(-time.Minute)))),
			}, nodeerror.ClockSkew,
		},
		{
			"certificate from 1970",
			[]func(*tls.Config){shows(sign(t, bundle, talosx509.NotBefore(time.Unix(0, 0)), talosx509.NotAfter(time.Unix(86400, 0))))},
			nodeerror.ClockSkew,
		},
		{
			"certificate of another cluster from 1970",
			[]func(*tls.Config){shows(sign(t, other, talosx509.NotBefore(time.Unix(0, 0)), talosx509.NotAfter(time.Unix(86400, 0))))},
			nodeerror.Untrusted,
		},
		{
			"client certificate of the cluster",
			[]func(*tls.Config){shows(sign(t, bundle, talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth})))},
			nodeerror.Untrusted,
		},
		{"self-signed certificate", []func(*tls.Config){shows(signBy(t, ownCA))}, nodeerror.Untrusted},
		{
			"certificate of maintenance mode",
			[]func(*tls.Config){shows(maintenance), func(config *tls.Config) { config.ClientAuth = tls.NoClientCert }},
			nodeerror.InMaintenance,
		},
		{"node that is being configured", []func(*tls.Config){func(config *tls.Config) { config.ClientAuth = tls.NoClientCert }},
			nodeerror.Busy},
		{"node that trusts another cluster's clients", []func(*tls.Config){func(config *tls.Config) { config.ClientCAs = pool(t, other) }},
			nodeerror.Denied},
		{"node with a clock far behind", []func(*tls.Config){func(config *tls.Config) {
			config.Time = func() time.Time { return time.Now().Add(-time.Hour) }
		}}, nodeerror.ClockSkew},
		{"node with a clock far ahead", []func(*tls.Config){func(config *tls.Config) {
			config.Time = func() time.Time { return time.Now().Add(time.Hour) }
		}}, nodeerror.ClockSkew},
		{"node with a clock slightly behind", []func(*tls.Config){func(config *tls.Config) {
			config.Time = func() time.Time { return time.Now().Add(-4 * time.Minute) }
		}}, ""},
		{"TLS 1.2", []func(*tls.Config){func(config *tls.Config) {
			config.MinVersion = tls.VersionTLS12
			config.MaxVersion = tls.VersionTLS12
		}}, nodeerror.NotTalos},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			client, err := newNode(t, bundle, tc.configure...).dial(ctx, Access{Bundle: bundle, Role: RoleReader})
			require.Equal(t, tc.want, nodeerror.ClassOf(err))
			require.Equal(t, tc.want == "", err == nil)
			if err != nil {
				assert.ErrorContains(t, err, address, "the error does not name the address")
				noSecrets(t, err.Error(), bundle)
				var failure *nodeerror.Error
				errors.As(err, &failure)
				assert.Equal(t, tc.want == nodeerror.InMaintenance, failure.Fingerprint != "")
				return
			}
			client.Close()
		})
	}
}

// Req: T-15
func noSecrets(t *testing.T, text string, bundle *secrets.Bundle) {
	t.Helper()
	for _, value := range render.BundleMaterial(bundle) {
		assert.NotContains(t, text, value)
	}
}

func TestDialClassifiesServersWithoutTLS(t *testing.T) {
	bundle := theCluster()
	for _, tc := range []struct {
		name  string
		serve func(net.Conn)
		want  nodeerror.Class
	}{
		{"plain text", func(conn net.Conn) {
			go io.WriteString(conn, "SSH-2.0-OpenSSH_9.9\r\n")
			io.Copy(io.Discard, conn)
		}, nodeerror.NotTalos},
		{"no response", func(conn net.Conn) { io.Copy(io.Discard, conn) }, nodeerror.Unreachable},
		{"connection closed in the handshake", func(conn net.Conn) { conn.Read(make([]byte, 1<<14)); conn.Close() }, nodeerror.Unreachable},
		{"no response after the handshake", func(conn net.Conn) {
			server := tls.Server(conn, &tls.Config{
				Certificates: []tls.Certificate{sign(t, bundle)}, ClientAuth: tls.RequireAnyClientCert, NextProtos: []string{"h2"},
			})
			if server.Handshake() == nil {
				io.Copy(io.Discard, server)
			}
		}, nodeerror.Unreachable},
		{"another protocol after the handshake", func(conn net.Conn) {
			server := tls.Server(conn, &tls.Config{
				Certificates: []tls.Certificate{sign(t, bundle)}, ClientAuth: tls.RequireAnyClientCert,
			})
			if server.Handshake() == nil {
				io.Copy(io.Discard, server)
			}
		}, nodeerror.NotTalos},
	} {
		t.Run(tc.name, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			defer far.Close()
			go tc.serve(far)
			limit := 30 * time.Second
			if strings.HasPrefix(tc.name, "no response") {
				limit = 500 * time.Millisecond
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			creds, err := newCredentials(Access{Bundle: bundle, Role: RoleReader})
			require.NoError(t, err)
			_, err = open(ctx, address, creds, near)
			assert.Equal(t, tc.want, nodeerror.ClassOf(err))
			if strings.HasPrefix(tc.name, "no response") {
				assert.ErrorIs(t, err, context.DeadlineExceeded)
			}
		})
	}
}

// Req: T-18a
func TestCertificateIsShortLivedAndHasRole(t *testing.T) {
	bundle := theCluster()
	now := time.Now().Truncate(time.Second)
	for _, role := range []Role{RoleReader, RoleOperator, RoleAdmin} {
		fixed := *bundle
		fixed.Clock = secrets.NewFixedClock(now)
		creds, err := newCredentials(Access{Bundle: &fixed, Role: role})
		require.NoError(t, err)

		leaf, err := x509.ParseCertificate(creds.certificate.Certificate[0])
		require.NoError(t, err)
		want := now.Add(15 * time.Minute)
		assert.True(t, leaf.NotAfter.Equal(want), "%s: good until %s, want %s", role, leaf.NotAfter, want)
		want = now.Add(-5 * time.Minute)
		assert.True(t, leaf.NotBefore.Equal(want), "%s: good from %s, want %s", role, leaf.NotBefore, want)

		assert.Equal(t, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, leaf.ExtKeyUsage, role)
		n := newNode(t, bundle)
		n.session(t, Access{Bundle: bundle, Role: role})
		require.Len(t, n.clients, 1, role)
		assert.Equal(t, []string{string(role)}, n.clients[0].Organization, role)
	}
}

func TestDialNeedsBundleRoleAndAddress(t *testing.T) {
	bundle := theCluster()
	broken := *bundle
	certs := *bundle.Certs
	certs.OS = &talosx509.PEMEncodedCertificateAndKey{
		Crt: bundle.Certs.OS.Crt, Key: []byte("-----BEGIN ED25519 PRIVATE KEY-----\nbm90IGEga2V5\n-----END ED25519 PRIVATE KEY-----\n"),
	}
	broken.Certs = &certs
	for _, tc := range []struct {
		name    string
		address string
		access  Access
		want    nodeerror.Class
	}{
		{"bundle missing", address, Access{Role: RoleReader}, nodeerror.InvalidAccess},
		{"empty bundle", address, Access{Bundle: &secrets.Bundle{}, Role: RoleReader}, nodeerror.InvalidAccess},
		{"role missing", address, Access{Bundle: bundle}, nodeerror.InvalidAccess},
		{"unsupported role", address, Access{Bundle: bundle, Role: "os:impersonator"}, nodeerror.InvalidAccess},
		{"CA that cannot sign", address, Access{Bundle: &broken, Role: RoleReader}, nodeerror.InvalidAccess},
		{"name instead of an address", "node.example", Access{Bundle: bundle, Role: RoleReader}, nodeerror.Unreachable},
	} {
		_, err := Dial(t.Context(), tc.address, tc.access)
		assert.Equal(t, tc.want, nodeerror.ClassOf(err), tc.name)

		if err != nil {
			noSecrets(t, err.Error(), bundle)
			assert.NotContains(t, err.Error(), "bm90", tc.name)
		}
	}
}

func TestRolesCoverEachOther(t *testing.T) {
	order := []Role{RoleReader, RoleOperator, RoleAdmin}
	for i, a := range order {
		for j, b := range order {
			assert.Equal(t, i >= j, a.Covers(b), "%s covers %s", a, b)
		}
		assert.False(t, Role("").Covers(a), "no role covers %s", a)
	}
	for op, want := range map[Op]Role{
		OpDial: RoleReader, OpIdentity: RoleReader, OpStatus: RoleReader, OpEtcdMembers: RoleReader, OpReboot: RoleOperator,
		OpConfiguration: RoleAdmin, OpTry: RoleAdmin, OpApply: RoleAdmin, OpBootstrap: RoleAdmin,
	} {
		assert.Equal(t, want, op.Role(), op)
	}
}
