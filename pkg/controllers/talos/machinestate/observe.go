package machinestate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

func endpoint(m *v1alpha1.TalosMachine) (netip.Addr, error) {
	addr, err := netip.ParseAddr(m.Spec.Endpoint)
	if err == nil && !addr.Is4() {
		err = errors.New("not IPv4")
	}
	return addr, err
}

// connect opens a session with a machine. It returns either the session or the problem.
func (c *Controller) connect(
	ctx context.Context, m *v1alpha1.TalosMachine, addr netip.Addr, access machine.Access,
) (machine.Client, *problem) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	session, err := machine.Connect(ctx, c.Dial, machines.Target(addr), m.Spec.Identity.UUID, access)
	if err != nil {
		if c.stillInstalling(m, err) {
			return nil, &problem{v1alpha1.ReasonLeavingMaintenance, stillLeaving}
		}
		return nil, explain(addr, err, access.Bundle)
	}
	return session, nil
}

// stillInstalling reports whether an error means that the machine has not restarted since it got its configuration.
// It has the same certificate of maintenance mode then. Without this, a short loss of the network would look like a restart.
func (c *Controller) stillInstalling(m *v1alpha1.TalosMachine, err error) bool {
	var failure *nodeerror.Error
	return errors.As(err, &failure) && maintenance.SameFingerprint(failure.Fingerprint, m.Status.Configuration.Fingerprint) &&
		c.Clock.Since(m.Status.Configuration.AppliedAt.Time) <= installTime
}

// observe finds the machine and reads its state.
func (c *Controller) observe(ctx context.Context, m *v1alpha1.TalosMachine, bundle *secrets.Bundle) observedState {
	var absent *problem
	for i, addr := range addresses.Of(m) {
		expected, err := endpoint(m)
		atEndpoint := err == nil && expected == addr
		out, problem := c.read(ctx, m, addr, bundle)
		if problem == nil {
			out.atEndpoint = atEndpoint
			return out
		}
		if problem.reason == v1alpha1.ReasonBackInMaintenance { // as far as is known yet
			problem = c.inMaintenance(m, addr, atEndpoint)
		}
		// An answer matters more than no answer at another address.
		if i == 0 || absent.reason == v1alpha1.ReasonUnreachable {
			absent = problem
		}
	}
	if absent == nil {
		absent = &problem{
			v1alpha1.ReasonEndpointNotSet,
			fmt.Sprintf("spec.endpoint %q is not an IPv4 address. Set it to the machine's address", m.Spec.Endpoint),
		}
	}
	return observedState{contactProblem: absent}
}

// read reads the state at one address.
func (c *Controller) read(
	ctx context.Context, m *v1alpha1.TalosMachine, addr netip.Addr, bundle *secrets.Bundle,
) (observedState, *problem) {
	session, absent := c.connect(ctx, m, addr, machine.Access{Bundle: bundle, Role: machine.RoleReader})
	if absent != nil {
		return observedState{}, absent
	}
	defer session.Close()
	out := observedState{address: addr.String()}
	readCtx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	status, err := session.Status(readCtx)
	if err != nil {
		out.statusProblem = explain(addr, err, bundle)
		return out, nil
	}
	status.Stage = notice.Redacted(status.Stage, bundle)
	status.TalosVersion = notice.Redacted(status.TalosVersion, bundle)
	for i, text := range status.Unmet {
		status.Unmet[i] = notice.Redacted(text, bundle)
	}

	out.status = status
	if out.steady() {
		out.configurations, out.configProblem = c.readConfiguration(ctx, m, addr, bundle)
	}
	if out.config != nil {
		out.configHash = render.HashOf(out.config)
		out.summary = render.Summarize(out.config)
	}
	return out, nil
}

// readConfiguration reads the running configuration in another session, because only this needs an administrator's certificate.
func (c *Controller) readConfiguration(
	ctx context.Context, m *v1alpha1.TalosMachine, addr netip.Addr, bundle *secrets.Bundle,
) (configurations, *problem) {
	session, absent := c.connect(ctx, m, addr, machine.Access{Bundle: bundle, Role: machine.RoleAdmin})
	if absent != nil {
		return configurations{}, absent
	}
	defer session.Close()
	return configurationsOf(ctx, session, addr, bundle)
}

func configurationsOf(ctx context.Context, session machine.Client, addr netip.Addr, bundle *secrets.Bundle) (configurations, *problem) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	running, err := session.Configuration(ctx)
	if err != nil {
		return configurations{}, explain(addr, err, bundle)
	}
	next, err := session.NextConfiguration(ctx)
	if err != nil {
		return configurations{}, explain(addr, err, bundle)
	}

	var out configurations
	out.config, out.unknownDocuments, err = render.Normalise(running)
	if err == nil && next != nil && !bytes.Equal(next, running) {
		out.staged, _, err = render.Normalise(next)
	}
	if err != nil {
		return configurations{}, &problem{v1alpha1.ReasonUnreadable, err.Error()}
	}
	return out, nil
}

// inMaintenance returns the problem of a machine in maintenance mode. Such a machine cannot prove its identity.
func (c *Controller) inMaintenance(m *v1alpha1.TalosMachine, addr netip.Addr, atEndpoint bool) *problem {
	since := c.Clock.Since(m.Status.Configuration.AppliedAt.Time)
	if since <= maintenanceGrace {
		return &problem{v1alpha1.ReasonLeavingMaintenance, stillLeaving}
	}
	if other := c.observedAt(m, addr); other != "" {
		return &problem{v1alpha1.ReasonAnotherMachine, fmt.Sprintf("TalosMachine %s answers at %s, in maintenance mode", other, addr)}
	}

	if !atEndpoint {
		return &problem{
			v1alpha1.ReasonAnotherMachine,
			fmt.Sprintf("another machine answers at %s, in maintenance mode. Set spec.endpoint to the machine's address", addr),
		}
	}
	switch {
	case hasRun(m) || reasonOf(&m.Status, v1alpha1.ConditionReady) == v1alpha1.ReasonBackInMaintenance:
	case since <= installTime && !hadLeftMaintenance(m):
		return &problem{v1alpha1.ReasonLeavingMaintenance, stillLeaving}
	default:
		return &problem{v1alpha1.ReasonInstallationFailed, fmt.Sprintf(
			"the installation failed: %s is in maintenance mode again. Read its console. "+
				"Often the machine cannot pull the installer image%s "+
				"(name, registry, proxy, DNS) or write the install disk. Fix it, then approve the machine again", addr, c.installImage(m))}
	}
	return &problem{v1alpha1.ReasonBackInMaintenance, fmt.Sprintf(
		"%s is in maintenance mode again: the machine was wiped or reinstalled. Approve it again to configure it",
		addr)}
}

const stillLeaving = "the machine has its configuration and pulls the installer image. It is still in maintenance mode"

// installImage returns the installer image of the cluster for a message, if it is set.
func (c *Controller) installImage(m *v1alpha1.TalosMachine) string {
	cluster := c.Clusters.Get(m.Namespace, m.Spec.ClusterRef.Name)
	if cluster == nil || cluster.Spec.InstallImage == "" {
		return ""
	}
	return " " + cluster.Spec.InstallImage
}

// observedAt returns the machine without a configuration that discovery found at an address, if any. It is probably the one that answers.
func (c *Controller) observedAt(m *v1alpha1.TalosMachine, addr netip.Addr) string {
	// Discovery identified the machine.
	if meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionBackInMaintenance) {
		return ""
	}
	for _, other := range c.Machines.In(m.Namespace) {
		if other.Name != m.Name && other.Status.Configuration == nil && other.Status.ObservedEndpoint == addr.String() {
			return other.Name
		}
	}
	return ""
}

// askPeers asks the other machines of the cluster for their state, control planes first.
func (c *Controller) askPeers(ctx context.Context, in input, bundle *secrets.Bundle) *peerHealth {
	out := &peerHealth{}
	if in.machine.Spec.Role == v1alpha1.RoleControlPlane && hasRun(in.machine) {
		_, view := c.askPeer(ctx, in.machine, bundle)
		view.Exempt = view.Problem != "" && !in.observed.healthy() && machines.Bootstrapped(in.cluster)
		out.etcd = append(out.etcd, *view)
	}
	for _, controlPlanes := range []bool{true, false} {
		for _, peer := range in.peers {
			m := peer.machine
			if !hasRun(m) || (m.Spec.Role == v1alpha1.RoleControlPlane) != controlPlanes {
				continue
			}
			unready, view := c.askPeer(ctx, m, bundle)
			if view != nil {
				out.etcd = append(out.etcd, *view)
			}
			if unready != "" && out.unready == "" {
				out.unready = unready
			}
			// One problem is enough.
			etcdFails := view != nil && view.Problem != ""
			notReady := view == nil && unready != ""
			if etcdFails || notReady {
				return out
			}
		}
	}
	return out
}

// askPeer asks a machine whether it is ready, and a control plane also for etcd.
func (c *Controller) askPeer(
	ctx context.Context,
	m *v1alpha1.TalosMachine,
	bundle *secrets.Bundle,
) (unready string, view *machines.EtcdView) {
	if m.Spec.Role == v1alpha1.RoleControlPlane {
		view = new(machines.SilentEtcd(m.Name))
	}
	unready = "TalosMachine " + m.Name + " does not answer"
	for _, addr := range addresses.Of(m) {
		session, problem := c.connect(ctx, m, addr, machine.Access{Bundle: bundle, Role: machine.RoleReader})
		if problem != nil {
			continue
		}
		defer session.Close()
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		if status, err := session.Status(ctx); err == nil {
			unready = ""
			if !(observedState{status: status}).healthy() {
				unready = "TalosMachine " + m.Name + " is not ready"
			}
		}
		if view == nil {
			return unready, nil
		}
		return unready, new(machines.AskEtcd(ctx, session, m.Name))
	}
	return unready, view
}

// explain returns the problem for an error of a session. It leaves out details that change with every attempt, and the text of unknown
// errors, which may have secrets.
func explain(addr netip.Addr, err error, bundle *secrets.Bundle) *problem {
	var other *machine.OtherMachineError
	if errors.As(err, &other) {
		return &problem{
			v1alpha1.ReasonIdentityMismatch, fmt.Sprintf("another machine of the cluster answers at %s, with UUID %q", addr, other.UUID),
		}
	}
	reason := readReason(nodeerror.ClassOf(err))
	switch reason {
	case v1alpha1.ReasonUnreachable:
		return &problem{reason, fmt.Sprintf("no machine answers at %s", addr)}
	case v1alpha1.ReasonNotTalos:
		return &problem{reason, fmt.Sprintf("the response from %s is not from a Talos machine", addr)}
	case v1alpha1.ReasonUntrusted:
		return &problem{
			reason,
			fmt.Sprintf(
				"the machine at %s has no certificate of the cluster's bundle. It belongs to another cluster, or the bundle was replaced",
				addr),
		}
	case v1alpha1.ReasonClockWrong:
		var failure *nodeerror.Error
		if errors.As(err, &failure) {
			return &problem{reason, notice.Redacted(fmt.Sprintf("the machine at %s: %s", addr, failure.Detail), bundle)}
		}
	case v1alpha1.ReasonIdentityAbsent:
		return &problem{reason, fmt.Sprintf("the machine at %s does not report its UUID yet", addr)}
	}
	return &problem{reason, machines.Explain(err, bundle)}
}
