package taloscluster

import (
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Users rotate the cluster's CAs and keys on the machines, and then store the new bundle. While a machine has other secrets than the
// bundle, the server sends it no configuration, because that would replace its keys.

// recordBundle accepts the current bundle for a machine that runs with its secrets, as it does after talosctl rotate-ca.
func (d *decision) recordBundle(m *member) {
	// A worker has only a part of the secrets. So its match does not count while a control plane has other secrets than the bundle.
	refuted := !m.controlPlane() && slices.ContainsFunc(d.controlPlanes(), d.hasOtherBundle)
	if m.running.fromBundle && !refuted {
		m.Status.Configuration.BundleHash = d.bundleHash
	}
}

// hasOtherBundle reports whether a machine is known to have other secrets than the current bundle. If the server cannot read its
// configuration, the last accepted bundle counts.
func (s *observedState) hasOtherBundle(m *member) bool {
	if m.running.hash != "" {
		return !m.running.fromBundle
	}
	last := m.Status.Configuration.BundleHash
	return last != "" && last != s.bundleHash
}

// checkCurrentBundle is a changeCheck: it returns why the machine gets no configuration, or "".
func checkCurrentBundle(s *observedState, m *member) string {
	return unless(!s.hasOtherBundle(m),
		"the machine has other secrets than Secret %s, so it gets nothing. Store the bundle that the machine has",
		s.cluster.Spec.SecretsRef.Name)
}

// rotation describes the machines that have another bundle, or returns "".
func (s *observedState) rotation() string {
	configured := s.where(func(m *member) bool { return v1alpha1.IsConfigured(m.TalosMachine) })
	others := len(xslices.Filter(configured, s.hasOtherBundle))
	return unless(others == 0, "%d of %d machines have other secrets than Secret %s, and get no changes. Store the bundle that they have",
		others, len(configured), s.cluster.Spec.SecretsRef.Name)
}
