package machineconfiguration

import (
	"context"
	"fmt"
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	talosmachine "github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// adopt accepts a machine that already runs in its cluster, because its object was restored without the status. The machine must have a
// certificate of the cluster's bundle and the approved UUID. It gets no configuration; differences are reported as drift. adopt returns nil
// if there is no such machine.
func (c *Controller) adopt(ctx context.Context, a attempt, reason string) *attemptResult {
	otherFailure := reason != v1alpha1.ReasonNotInMaintenance && reason != v1alpha1.ReasonUnreachable
	if otherFailure || perhapsSent(a.machine) {
		return nil
	}
	for _, addr := range addresses.Of(a.machine) {
		// Do not try this address again.
		failedHere := reason == v1alpha1.ReasonUnreachable && addr.String() == a.intent.Endpoint
		if failedHere || !c.isMember(ctx, a, addr) {
			continue
		}
		now := metav1.NewTime(c.Clock.Now())
		out := a.result(v1alpha1.ReasonAdopted,
			fmt.Sprintf("%s already runs with a certificate of this cluster. The server adopted it and sent no configuration", addr))
		out.configuration = a.intent.DeepCopy()
		out.configuration.AppliedAt = &now
		return &out
	}
	return nil
}

// isMember reports whether the approved machine answers at an address with a certificate of the cluster.
func (c *Controller) isMember(ctx context.Context, a attempt, addr netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	session, err := talosmachine.Connect(ctx, c.DialConfigured, machines.Target(addr), a.machine.Spec.Identity.UUID,
		talosmachine.Access{Bundle: a.bundle, Role: talosmachine.RoleReader})
	if err != nil {
		return false
	}
	session.Close()
	return true
}
