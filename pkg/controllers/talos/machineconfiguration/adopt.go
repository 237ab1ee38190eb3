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
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// adopt accepts a machine that already runs in its cluster, because its object was restored without the status. The machine must have a
// certificate of the cluster's bundle and the approved UUID. It gets no configuration; differences are reported as drift. adopt returns nil
// if there is no such machine. reason is why the connection in maintenance mode has failed.
func (c *Controller) adopt(ctx context.Context, a attempt, reason string) *attemptResult {
	// A running member either refuses the connection or has moved to another address. If the server may have sent a configuration itself,
	// this is no adoption.
	otherFailure := reason != v1alpha1.ReasonNotInMaintenance && reason != v1alpha1.ReasonUnreachable
	if otherFailure || perhapsSent(a.machine) {
		return nil
	}
	for _, addr := range addresses.Of(a.machine) {
		// Skip the address that the attempt has just found unreachable.
		if reason == v1alpha1.ReasonUnreachable && addr.String() == a.intent.Endpoint {
			continue
		}
		// The restored status lacks the boot medium, so derive it from the machine's installer image. Otherwise the server would render the
		// default installer, and report a drift.
		installer, isMember := c.runningInstaller(ctx, a, addr)
		a.intent.AppliedAt = new(metav1.NewTime(c.Clock.Now()))
		if !isMember || a.render(render.MediumOfInstaller(installer)) != nil {
			continue
		}
		out := a.result(v1alpha1.ReasonAdopted,
			fmt.Sprintf("%s already runs with a certificate of this cluster. The server adopted it and sent no configuration", addr))
		out.configuration = a.intent.DeepCopy()
		return &out
	}
	return nil
}

// runningInstaller returns the installer in a machine's configuration. It returns false unless the approved machine answers at the address
// with a certificate of the cluster.
func (c *Controller) runningInstaller(ctx context.Context, a attempt, addr netip.Addr) (string, bool) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	session, err := talosmachine.Connect(ctx, c.DialConfigured, machines.Target(addr), a.machine.Spec.Identity.UUID,
		talosmachine.Access{Bundle: a.bundle, Role: talosmachine.RoleAdmin})
	if err != nil {
		return "", false
	}
	defer session.Close()
	config, err := session.Configuration(ctx)
	return render.Summarize(config).InstallImage, err == nil
}
