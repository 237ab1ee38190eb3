package talosnode

import (
	"crypto/tls"
	"crypto/x509"
	"net"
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
