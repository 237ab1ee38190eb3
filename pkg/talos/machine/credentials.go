package machine

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/role"
)

// credentials contains the client certificate of one session, and the CA to verify the node.
type credentials struct {
	roots       *x509.CertPool
	authority   *x509.Certificate
	certificate tls.Certificate
	now         func() time.Time
}

var (
	errNoBundle   = errors.New("there is no secrets bundle with an OS CA")
	errNoRole     = errors.New("the role is not reader, operator or admin")
	errCannotSign = errors.New("the secrets bundle's OS CA cannot sign a client certificate")
)

// newCredentials issues a client certificate. Its errors contain no part of the bundle.
func newCredentials(access Access) (*credentials, error) {
	hasCertificates := access.Bundle != nil && access.Bundle.Certs != nil
	if !hasCertificates || access.Bundle.Certs.OS == nil {
		return nil, errNoBundle
	}
	if access.Role.rank() == 0 {
		return nil, errNoRole
	}
	clock := access.Bundle.Clock
	if clock == nil {
		clock = secrets.NewClock()
	}

	ca := access.Bundle.Certs.OS
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca.Crt) {
		return nil, errCannotSign
	}
	roles := role.MakeSet(role.Role(access.Role))
	// The machinery backdates the certificate by another minute.
	const backdating = clockSkew - time.Minute
	pair, err := secrets.NewAdminCertificateAndKey(clock.Now().Add(-backdating), ca, roles, backdating+certificateLife)
	if err != nil {
		return nil, errCannotSign
	}

	certificate, err := tls.X509KeyPair(pair.Crt, pair.Key)
	if err != nil {
		return nil, errCannotSign
	}
	authority, err := ca.GetCert()
	if err != nil {
		return nil, errCannotSign
	}
	return &credentials{roots: roots, authority: authority, certificate: certificate, now: clock.Now}, nil
}

// issuedToServer reports whether the cluster's CA has signed a certificate for a server, regardless of its dates.
func (c *credentials) issuedToServer(leaf *x509.Certificate) bool {
	return leaf.CheckSignatureFrom(c.authority) == nil && slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
}

// verify accepts only server certificates of the cluster's OS CA.
func (c *credentials) verify(cs tls.ConnectionState) error {
	if len(cs.PeerCertificates) == 0 {
		return errNoLeaf
	}
	leaf := cs.PeerCertificates[0]
	at := c.now()
	// Allow for a node whose clock is a little ahead: verify its certificate as of the start of its validity.
	if lead := leaf.NotBefore.Sub(at); lead > 0 && lead <= clockSkew {
		at = leaf.NotBefore
	}

	intermediates := x509.NewCertPool()
	for _, certificate := range cs.PeerCertificates[1:] {
		intermediates.AddCert(certificate)
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:         c.roots,
		Intermediates: intermediates,
		CurrentTime:   at,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})

	// If the verification has failed, find out why, because callers react differently to maintenance mode and to a wrong clock.
	outsideValidity := at.Before(leaf.NotBefore) || at.After(leaf.NotAfter)
	switch {
	case err == nil:
		return nil
	case leaf.Subject.CommonName == constants.MaintenanceServiceCommonName:
		return maintenanceError{fingerprint: talosx509.SPKIFingerprint(leaf).String()}
	case outsideValidity && c.issuedToServer(leaf):
		return clockError{notBefore: leaf.NotBefore, notAfter: leaf.NotAfter, now: at}
	default:
		return untrustedError{cause: err}
	}
}
