package machineconfiguration

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	bundlestore "github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// A new Talos machine waits in maintenance mode, in which it accepts a configuration from anyone. The first configuration installs Talos
// and contains cluster secrets, so it must be sent only once, and only to an approved machine.
//
// The server stores status.configuration.intendedAt before it sends, and appliedAt afterwards. If only the first is set, the process or the
// connection has ended in between, and the configuration may have been sent.

// configurable reports whether a machine is approved and has no configuration yet. The controller does not change any other machine, nor
// its status.
func configurable(machine *v1alpha1.TalosMachine) bool {
	return machines.Approved(machine) && !v1alpha1.IsConfigured(machine)
}

// perhapsSent reports whether an attempt has no recorded result: the process or the connection ended.
func perhapsSent(machine *v1alpha1.TalosMachine) bool {
	intended := machine.Status.Configuration != nil && machine.Status.Configuration.IntendedAt != nil
	return intended && !v1alpha1.IsConfigured(machine)
}

// attemptProblem is a reason with its message, without secrets.
type attemptProblem struct {
	reason  string
	message string
}

// attemptResult is the result of an attempt.
type attemptResult struct {
	attemptProblem
	// machine is the version that the result is for.
	machine *v1alpha1.TalosMachine
	// configuration replaces status.configuration, unless it is nil.
	configuration *v1alpha1.MachineConfiguration
	// hardware replaces status.hardware, unless it is nil.
	hardware *v1alpha1.MachineHardware
}

// reconcile configures a machine if all conditions are met. Its errors come from API calls and have no secrets.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cached := c.Machines.ByKey(key)
	if cached == nil || !configurable(cached) {
		return work.Again{}, nil // It does not exist, or needs no configuration.
	}
	// Read the machine live: a configuration cannot be undone.
	machine, err := c.LiveMachine(ctx, key.Namespace, key.Name)
	if machine == nil || !configurable(machine) {
		return work.Again{}, err
	}

	result, err := c.advance(ctx, machine)
	if err != nil {
		return work.Again{}, err
	}
	if err := c.record(ctx, result); err != nil {
		return work.Again{}, err
	}
	return outcomes()[result.reason].retry, nil
}

// advance checks each step up to sending the configuration and stops at the first blocker.
func (c *Controller) advance(ctx context.Context, machine *v1alpha1.TalosMachine) (attemptResult, error) {
	cluster, err := c.LiveCluster(ctx, machine.Namespace, machine.Spec.ClusterRef.Name)
	switch {
	case err != nil:
		return attemptResult{}, err
	case cluster == nil:
		return blocked(machine, v1alpha1.ReasonClusterNotFound, "TalosCluster %s does not exist in this namespace",
			machine.Spec.ClusterRef.Name)
	case !cluster.DeletionTimestamp.IsZero():
		return blocked(machine, v1alpha1.ReasonClusterNotFound, "TalosCluster %s is being deleted", cluster.Name)
	case cluster.Spec.Paused:
		return blocked(machine, v1alpha1.ReasonPaused,
			"spec.paused is true in TalosCluster %s, so the server does not configure the machine", cluster.Name)
	}

	// An earlier attempt may have succeeded. Check that first, because a later problem with the bundle or the spec must not hide it.
	if perhapsSent(machine) && c.hasLeftMaintenance(ctx, machine.Status.Configuration.Endpoint) {
		return c.appliedEarlier(machine), nil
	}

	if sharing := c.unacceptedSharing(machine); len(sharing) > 0 {
		return blocked(machine, v1alpha1.ReasonSharedHardwareNotAccepted,
			"%s. Probably it is the same machine. If not, approve it with spec.acceptSharedHardware",
			machines.ExplainSharing(sharing))
	}

	if c.waitsForChange(cluster, machine) {
		changed := cluster.Status.UnverifiedChange.MachineName
		if other := c.Machines.Get(machine.Namespace, changed); other != nil {
			changed = machinename.Of(other)
		}
		return blocked(machine, v1alpha1.ReasonChangeUnverified,
			"the machine waits until TalosMachine %s is healthy with a change. If it has failed, correct the configuration. "+
				"After a rollback or its removal, you can also %s", changed, machinestate.HowToResume(cluster.Namespace, cluster.Name))
	}

	return c.renderAndSend(ctx, cluster, machine)
}

// appliedEarlier returns the result for a machine that has taken the configuration of an earlier attempt.
func (c *Controller) appliedEarlier(machine *v1alpha1.TalosMachine) attemptResult {
	now := metav1.NewTime(c.Clock.Now())
	configuration := machine.Status.Configuration.DeepCopy()
	configuration.AppliedAt = &now
	return attemptResult{
		attemptProblem: attemptProblem{v1alpha1.ReasonApplied, fmt.Sprintf(
			"%s took the configuration: it requests a certificate now", configuration.Endpoint)},
		machine:       machine,
		configuration: configuration,
	}
}

// blocked returns the result of an attempt that ends before anything is sent. Its error is always nil.
func blocked(machine *v1alpha1.TalosMachine, reason, format string, args ...any) (attemptResult, error) {
	message := machinestate.WithNextStep(machine, reason, fmt.Sprintf(format, args...))
	return attemptResult{attemptProblem: attemptProblem{reason, message}, machine: machine}, nil
}

// renderAndSend renders the configuration of a machine, checks the result and its destination, and sends it.
func (c *Controller) renderAndSend(
	ctx context.Context, cluster *v1alpha1.TalosCluster, machine *v1alpha1.TalosMachine,
) (attemptResult, error) {
	bundle, bundleProblem, err := c.Bundles.Load(ctx, cluster)
	if err != nil {
		return attemptResult{}, err
	}
	if bundleProblem != nil {
		return blocked(machine, bundleProblem.Reason, "%s", bundleProblem.Message)
	}
	in := render.Input{Cluster: cluster, Machine: machine, Bundle: bundle}
	// If two machines claim the same host name or address, the one that was approved first keeps it. The check for that below needs the
	// patches of the earlier machines too.
	approvedEarlier := slices.DeleteFunc(c.Machines.In(machine.Namespace), func(other *v1alpha1.TalosMachine) bool {
		return !machines.Approved(other) || !approvedBefore(other, machine)
	})
	if in.Secrets, err = c.Bundles.Patches(ctx, cluster, append(approvedEarlier, machine)...); err != nil {
		return attemptResult{}, err
	}

	config, err := render.Render(in)
	if err != nil {
		return blocked(machine, v1alpha1.ReasonRenderFailed, "%s", notice.Redacted(err.Error(), bundle))
	}
	// Check for a host name or address that another machine has. Admission checks that too, but misses two approvals at the same time, and
	// later changes of Secrets.
	in.Machines = approvedEarlier
	if claim, other := render.Duplicate(render.ClaimsOf(config), nil, in); other != nil {
		// Both machines may have the same name, so only the UUID identifies the other one.
		return blocked(machine, v1alpha1.ReasonDuplicateValue, "%s: TalosMachine %s has the same %s %s. Give one of them another %s",
			claim.FieldIn(&machine.Spec), other.Name, claim.What, claim.Value, claim.What)
	}
	addr, err := netip.ParseAddr(machine.Spec.Endpoint)
	if err != nil || !addr.Is4() {
		return blocked(machine, v1alpha1.ReasonEndpointInvalid, "spec.endpoint %q is not an IPv4 address", machine.Spec.Endpoint)
	}

	if machine.Spec.Role == v1alpha1.RoleControlPlane && machine.Spec.Trust == nil {
		return blocked(machine, v1alpha1.ReasonFingerprintRequired,
			"a control plane gets the cluster's keys. "+
				"Approve it with spec.trust: the fingerprint that its console shows, or the mode Unverified")
	}
	bundleHash, err := bundlestore.HashOf(bundle)
	if err != nil {
		return attemptResult{}, err
	}

	prepared := attempt{
		machine: machine,
		cluster: cluster,
		bundle:  bundle,
		input:   in,
		target:  machines.Target(addr),
		intent:  v1alpha1.MachineConfiguration{Hash: render.HashOf(config), Endpoint: addr.String(), BundleHash: bundleHash},
	}

	if message, refused := refusedBefore(machine, prepared.intent); refused {
		// The stored message already has its next step.
		return attemptResult{attemptProblem: attemptProblem{v1alpha1.ReasonRefused, message}, machine: machine}, nil
	}
	return c.send(ctx, prepared)
}

// hasLeftMaintenance reports whether a machine has left maintenance mode: then it requests a client certificate.
func (c *Controller) hasLeftMaintenance(ctx context.Context, endpoint string) bool {
	addr, err := netip.ParseAddr(endpoint)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	session, err := c.Dial(ctx, machines.Target(addr))
	if err == nil {
		defer session.Close()
		// Send a request, because with TLS 1.3 the handshake succeeds even if the machine requires a client certificate.
		_, err = session.Identity(ctx)
	}
	return nodeerror.ClassOf(err) == nodeerror.NotInMaintenance
}
