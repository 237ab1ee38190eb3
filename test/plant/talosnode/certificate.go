package talosnode

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// newLeafLocked creates a new key for maintenance mode. A real node does this at each boot, at a change of its
// addresses, and every twelve hours.
func (n *Node) newLeafLocked() error {
	ca, err := talosx509.NewSelfSignedCertificateAuthority(talosx509.ECDSA(true))
	if err != nil {
		return err
	}

	pair, err := talosx509.NewKeyPair(ca,
		talosx509.CommonName(constants.MaintenanceServiceCommonName),
		talosx509.IPAddresses([]net.IP{n.address.IP}),
		talosx509.NotAfter(time.Now().Add(24*time.Hour)),
		talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}),
	)
	if err != nil {
		return err
	}

	n.leaf = pair.Certificate
	n.logf("server certificate issued: fingerprint %s", talosx509.SPKIFingerprint(pair.Certificate.Leaf))

	return nil
}

// RotateKey creates a new key for maintenance mode. Open connections keep the old key.
func (n *Node) RotateKey() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.newLeafLocked()
}

// Fingerprint returns the fingerprint of the maintenance certificate, as the node's console shows it.
func (n *Node) Fingerprint() string {
	leaf, err := x509.ParseCertificate(n.currentLeaf().Certificate[0])
	if err != nil {
		return ""
	}

	return talosx509.SPKIFingerprint(leaf).String()
}

func (n *Node) currentLeaf() *tls.Certificate {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.leaf
}

// Trustd simulates the services that control planes provide to other nodes. They sign the apid certificates of workers
// that have the machine token of the cluster, and they form its etcd. Nodes also find each other through it.
// The zero value is ready to use.
type Trustd struct {
	mu        sync.Mutex
	signers   map[*Node]signer
	etcds     map[string]*etcd
	members   map[*Node]*etcd
	lastID    uint64
	announced map[*Node]announcement
	// changed is closed when an etcd or its members change.
	changed chan struct{}
}

type signer struct {
	token string
	ca    *talosx509.PEMEncodedCertificateAndKey
}

// join registers a running control plane as a signer.
func (t *Trustd) join(n *Node, token string, ca *talosx509.PEMEncodedCertificateAndKey) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.signers == nil {
		t.signers = make(map[*Node]signer)
	}

	t.signers[n] = signer{token: token, ca: ca}
}

func (t *Trustd) leave(n *Node) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.signers, n)
}

// sign returns a certificate from a control plane of the same cluster, or errNoCertificate if none runs.
func (t *Trustd) sign(token string, ip net.IP) (*tls.Certificate, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, s := range t.signers {
		if s.token == token {
			return signLeaf(s.ca, ip)
		}
	}

	return nil, errNoCertificate
}

// signLeaf creates an apid certificate that the cluster's OS CA signs.
func signLeaf(pair *talosx509.PEMEncodedCertificateAndKey, ip net.IP) (*tls.Certificate, error) {
	ca, err := talosx509.NewCertificateAuthorityFromCertificateAndKey(pair)
	if err != nil {
		return nil, err
	}

	leaf, err := talosx509.NewKeyPair(ca,
		talosx509.IPAddresses([]net.IP{ip}),
		talosx509.NotAfter(time.Now().Add(24*time.Hour)),
		talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}),
	)
	if err != nil {
		return nil, err
	}

	return leaf.Certificate, nil
}
