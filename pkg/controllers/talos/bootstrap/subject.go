package bootstrap

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// queryPolicy defines when the server queries a machine for its etcd, and whether the bootstrap waits for a response.
type queryPolicy int

const (
	// responseOptional is for a control plane that may have an etcd, but was deleted or has lost its approval. The server queries it in
	// every step, and goes on if it is unresponsive. So users can give up a lost machine by withdrawing its approval.
	responseOptional queryPolicy = iota
	// responseRequired is for an approved control plane that may have an etcd. The bootstrap waits for its response.
	responseRequired
	// queryOnce is for a machine that should have no etcd. The server still queries it once before the bootstrap, because a store that was
	// restored from a backup may not know that the machine was approved and configured.
	queryOnce
)

// policyForPossibleMember returns the policy for a machine that may have an etcd.
func policyForPossibleMember(m *v1alpha1.TalosMachine) queryPolicy {
	if machines.Approved(m) {
		return responseRequired
	}
	return responseOptional
}

// subject is a machine that the server queries for its etcd before a bootstrap. The server compares subjects to notice edits during that
// check, so a subject has no fields that change by themselves.
type subject struct {
	name string
	// title is the name of the machine for messages.
	title string
	uid   types.UID
	uuid  string
	// addresses are the possible addresses, the most probable one first.
	addresses []netip.Addr
	policy    queryPolicy
	// approved is true for an approved control plane.
	approved bool
	// adopted is true for an approved control plane that was taken over from a running cluster.
	adopted bool
	// configured is true if the machine has its configuration. Only such a machine can be bootstrapped.
	configured bool
	// recorded is true for the machine that status.bootstrap names: the server may have sent it a bootstrap request.
	recorded bool
	// installing is true if the machine is being configured or installed, so it cannot respond yet.
	installing bool
	// appliedAt is when the machine got its configuration, and bundleHash identifies the cluster secrets in that configuration.
	appliedAt  time.Time
	bundleHash string
}

// eligible reports whether a machine may be bootstrapped.
func (s subject) eligible() bool { return s.approved && s.configured }

// subjects returns the machines of a cluster that may have an etcd or get the first one, sorted by name.
func subjects(cluster *v1alpha1.TalosCluster, all []*v1alpha1.TalosMachine) []subject {
	var (
		out            []subject
		recorded       = cluster.Status.Bootstrap
		recordedExists bool
	)
	for _, m := range all {
		if m.Spec.ClusterRef.Name != cluster.Name {
			continue
		}
		s, mustQuery := subjectOf(m)
		// The recorded machine may have been bootstrapped, so query it whatever its role and state are now.
		if recorded != nil && recorded.MachineName == m.Name {
			recordedExists = true
			s.recorded = true
			s.policy = policyForPossibleMember(m)
			s.addresses = appendAddress(s.addresses, recorded.Endpoint)
		}
		if mustQuery || s.recorded {
			out = append(out, s)
		}
	}

	// Query the recorded machine even if its object was deleted, because it may still run an etcd. The object's name was its UUID.
	recordedIsDeleted := recorded != nil && !recordedExists
	if recordedIsDeleted && identity.ValidUUID(recorded.MachineName) {
		out = append(out, subject{
			name: recorded.MachineName, title: recorded.MachineName, uuid: recorded.MachineName,
			addresses: appendAddress(nil, recorded.Endpoint), recorded: true, policy: responseOptional,
		})
	}
	slices.SortFunc(out, func(a, b subject) int { return cmp.Compare(a.name, b.name) })
	return out
}

// subjectOf returns the subject for a machine. It returns false for an approved worker, which is not queried.
func subjectOf(m *v1alpha1.TalosMachine) (subject, bool) {
	configuration := ptr.Deref(m.Status.Configuration, v1alpha1.MachineConfiguration{})
	// IntendedAt is stored before the configuration is sent, so the machine may have received it even without AppliedAt.
	perhapsConfigured := configuration.IntendedAt != nil || configuration.AppliedAt != nil
	controlPlane := m.Spec.Role == v1alpha1.RoleControlPlane
	s := subject{
		name:       m.Name,
		title:      machinename.Of(m),
		uid:        m.UID,
		uuid:       strings.ToLower(m.Spec.Identity.UUID),
		addresses:  addresses.Of(m),
		approved:   machines.Approved(m) && controlPlane,
		configured: configuration.AppliedAt != nil,
		installing: m.Status.Phase == v1alpha1.MachineInstalling || m.Status.Phase == v1alpha1.MachineConfiguring,
		bundleHash: configuration.BundleHash,
	}
	s.adopted = s.approved && m.Spec.Trust.HasMode(v1alpha1.TrustAdopt)

	if configuration.AppliedAt != nil {
		s.appliedAt = configuration.AppliedAt.Time
	}
	switch {
	case controlPlane && perhapsConfigured:
		s.policy = policyForPossibleMember(m)
	case machines.Approved(m) && !controlPlane:
		return s, false // a worker has no etcd
	default:
		s.policy = queryOnce
	}
	return s, true
}

// recordedTitle returns the name of the machine of status.bootstrap for messages.
func recordedTitle(recorded *v1alpha1.ClusterBootstrap, all []subject) string {
	if i := slices.IndexFunc(all, func(s subject) bool { return s.recorded }); i >= 0 {
		return all[i].title
	}
	return recorded.MachineName
}

// appendAddress adds an address to a list, unless it is invalid, is already listed, or the list is full.
func appendAddress(known []netip.Addr, text string) []netip.Addr {
	addr, err := netip.ParseAddr(text)
	isNew := err == nil && !slices.Contains(known, addr)
	if !isNew || len(known) == addresses.Max {
		return known
	}
	return append(known, addr)
}
