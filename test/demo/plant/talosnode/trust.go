package talosnode

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
)

// trustRetry is the delay before a worker asks for a certificate again.
const trustRetry = 200 * time.Millisecond

// Trustd simulates the services that control planes provide to other nodes. They sign the apid certificates of workers
// that have the machine token of the cluster, and they form its etcd. Nodes also find each other through it.
// The zero value is ready to use.
type Trustd struct {
	mu        sync.Mutex
	signers   map[*Node]authority
	etcds     map[string]*etcd
	members   map[*Node]*etcd
	lastID    uint64
	announced map[*Node]announcement
	// changed is closed when an etcd or its members change.
	changed chan struct{}
}

// authority is the part of a configuration that decides whom apid trusts.
type authority struct {
	token string
	// issuing has no key on a worker.
	issuing *talosx509.PEMEncodedCertificateAndKey
	// accepted includes the issuing CA.
	accepted []*talosx509.PEMEncodedCertificate
}

func authorityOf(cfg configuration) authority {
	security := cfg.Machine().Security()

	a := authority{token: security.Token(), issuing: security.IssuingCA(), accepted: security.AcceptedCAs()}
	if a.issuing != nil {
		a.accepted = append(a.accepted, &talosx509.PEMEncodedCertificate{Crt: a.issuing.Crt})
	}

	return a
}

func (a authority) signs() bool { return a.issuing != nil && len(a.issuing.Key) > 0 }

func (a authority) accepts(crt []byte) bool {
	return slices.ContainsFunc(a.accepted, func(ca *talosx509.PEMEncodedCertificate) bool { return bytes.Equal(ca.Crt, crt) })
}

func (a authority) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, ca := range a.accepted {
		pool.AppendCertsFromPEM(ca.Crt)
	}

	return pool
}

func (a authority) resource() *secrets.OSRoot {
	root := secrets.NewOSRoot(secrets.OSRootID)
	root.TypedSpec().Token = a.token
	root.TypedSpec().AcceptedCAs = a.accepted

	if a.signs() {
		root.TypedSpec().IssuingCA = a.issuing
	}

	return root
}

// apidIdentity is what apid shows to its clients and requires of them.
type apidIdentity struct {
	// own and clockOffset are the node's at the time of issue.
	own         authority
	clockOffset int64
	leaf        *tls.Certificate
	// clientCAs are those that the signer accepts. So a worker follows its control plane.
	clientCAs *x509.CertPool
}

// issueLocked returns errNoCertificate if the node is a worker and no control plane signs its certificate.
func (n *Node) issueLocked(cfg configuration) (*apidIdentity, error) {
	own := authorityOf(cfg)
	signer := own
	now := n.localTime()

	if !own.signs() {
		var found bool
		if signer, found = n.options.Trustd.signerFor(own); !found {
			return nil, errNoCertificate
		}

		now = time.Now()
	}

	ca, err := talosx509.NewCertificateAuthorityFromCertificateAndKey(signer.issuing)
	if err != nil {
		return nil, err
	}

	leaf, err := talosx509.NewKeyPair(ca,
		talosx509.IPAddresses([]net.IP{n.address.IP}),
		talosx509.NotBefore(now),
		talosx509.NotAfter(now.Add(24*time.Hour)),
		talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}),
	)
	if err != nil {
		return nil, err
	}

	return &apidIdentity{own: own, clockOffset: n.clockOffset.Load(), leaf: leaf.Certificate, clientCAs: signer.pool()}, nil
}

// apidTLS returns the settings for a new connection. Open connections do not notice a change of the CAs.
func (n *Node) apidTLS(*tls.ClientHelloInfo) (*tls.Config, error) {
	identity := n.identity.Load()

	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{"h2"},
		SessionTicketsDisabled: true,
		Certificates:           []tls.Certificate{*identity.leaf},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              identity.clientCAs,
		Time:                   n.localTime,
	}, nil
}

// advanceTrustLocked runs trustd, and gives apid a new certificate after a change of the CAs or of the clock.
func (n *Node) advanceTrustLocked() {
	own := authorityOf(n.active)
	if own.signs() && n.trustdStateLocked().runs() {
		n.options.Trustd.join(n, own)
	}

	previous := n.identity.Load()
	outdated := previous.clockOffset != n.clockOffset.Load() || !reflect.DeepEqual(previous.own, own)

	if !outdated || !n.reachedLocked(n.system.trustRetriesAt) {
		return
	}

	if identity, err := n.issueLocked(n.active); err == nil {
		n.identity.Store(identity)
	} else {
		n.system.trustRetriesAt = n.wakeAfterLocked(trustRetry)
	}
}

func (n *Node) trustdStateLocked() serviceState {
	switch {
	case !n.system.booted:
		return serviceState{}
	case !n.system.clock.synced():
		return serviceWithoutTime()
	default:
		return runningService()
	}
}

// join registers a running control plane as a signer.
func (t *Trustd) join(n *Node, own authority) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.signers == nil {
		t.signers = make(map[*Node]authority)
	}

	t.signers[n] = own
}

func (t *Trustd) leave(n *Node) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.signers, n)
}

// signerFor returns a running control plane that has the token of a worker, and that the worker trusts.
func (t *Trustd) signerFor(worker authority) (authority, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, signer := range t.signers {
		if signer.token == worker.token && worker.accepts(signer.issuing.Crt) {
			return signer, true
		}
	}

	return authority{}, false
}

// RotateCAs replaces the CA of Talos and then that of Kubernetes on all running nodes of a cluster, like talosctl rotate-ca. A CA that is
// nil stays. List the control planes first. A Kubelet does not follow, because the local cluster keeps its CA.
func RotateCAs(talos, kubernetes *talosx509.PEMEncodedCertificateAndKey, nodes ...*Node) error {
	err := rotate(talos, nodes, func(c *v1alpha1.Config) trustFields {
		return trustFields{issuing: &c.MachineConfig.MachineCA, accepted: &c.MachineConfig.MachineAcceptedCAs}
	})
	if err != nil {
		return err
	}

	if kubernetes != nil && len(nodes) > 0 && nodes[0].hasCADocument() {
		return rotateInDocument(kubernetes, nodes)
	}

	return rotate(kubernetes, nodes, func(c *v1alpha1.Config) trustFields {
		return trustFields{issuing: &c.ClusterConfig.ClusterCA, accepted: &c.ClusterConfig.ClusterAcceptedCAs}
	})
}

func (n *Node) hasCADocument() bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.active.Provider != nil && caDocumentOf(n.active.Provider) != nil
}

func caDocumentOf(provider config.Provider) *k8s.KubeAPIServerCAConfigV1Alpha1 {
	document, _ := provider.K8sAPIServerCAConfig().(*k8s.KubeAPIServerCAConfigV1Alpha1)

	return document
}

// rotateInDocument replaces the CA of Kubernetes in the format of Talos 1.14, where a worker has only accepted CAs.
func rotateInDocument(next *talosx509.PEMEncodedCertificateAndKey, nodes []*Node) error {
	for _, n := range nodes {
		err := n.changeConfiguration(func(running config.Provider) (config.Provider, error) {
			changed := running.Clone()

			if document := caDocumentOf(changed); document.APIIssuingCA != nil {
				document.APIIssuingCA = &meta.CertificateAndKey{Cert: string(next.Crt), Key: string(next.Key)}
			} else {
				document.APIAcceptedCAs = []string{string(next.Crt)}
			}

			return changed, nil
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// trustFields points to the fields of one CA in a configuration.
type trustFields struct {
	issuing  **talosx509.PEMEncodedCertificateAndKey
	accepted *[]*talosx509.PEMEncodedCertificate
}

// rotate takes three steps, each on all nodes: accept the new CA, issue with it, and no longer accept the previous one.
func rotate(next *talosx509.PEMEncodedCertificateAndKey, nodes []*Node, fieldsOf func(*v1alpha1.Config) trustFields) error {
	if next == nil {
		return nil
	}

	accept := func(f trustFields) {
		*f.accepted = append(*f.accepted, &talosx509.PEMEncodedCertificate{Crt: next.Crt})
	}
	issue := func(f trustFields) {
		previous := *f.issuing
		(*f.accepted)[len(*f.accepted)-1] = &talosx509.PEMEncodedCertificate{Crt: previous.Crt}

		*f.issuing = &talosx509.PEMEncodedCertificateAndKey{Crt: next.Crt}
		if len(previous.Key) > 0 {
			*f.issuing = next
		}
	}
	drop := func(f trustFields) { *f.accepted = (*f.accepted)[:len(*f.accepted)-1] }

	for _, step := range []func(trustFields){accept, issue, drop} {
		for _, n := range nodes {
			if err := n.editConfiguration(func(c *v1alpha1.Config) { step(fieldsOf(c)) }); err != nil {
				return err
			}
		}
	}

	return nil
}
