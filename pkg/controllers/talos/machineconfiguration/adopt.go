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

// adopt handles a machine that looks new to the server, but already runs in its cluster. That happens if its TalosMachine was restored
// from a backup without the status. If the machine has a certificate of the cluster and the approved UUID, adopt returns a result that
// marks it as configured, without sending anything. Otherwise it returns nil.
//
// The caller has just failed to reach the machine in maintenance mode. reason describes that failure.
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
		installer, isMember := c.runningInstaller(ctx, a, addr)
		if !isMember {
			continue
		}
		// Fill in a.intent as if the server had configured the machine now. The boot medium was lost with the status, so derive it from the
		// installer image. Otherwise the server would expect the default installer, and report the machine as changed manually.
		a.intent.AppliedAt = new(metav1.NewTime(c.Clock.Now()))
		if err := a.render(render.MediumOfInstaller(installer)); err != nil {
			continue
		}
		out := a.result(v1alpha1.ReasonAdopted,
			fmt.Sprintf("%s already runs with a certificate of this cluster. The server adopted it and sent no configuration", addr))
		out.configuration = a.intent.DeepCopy()
		return &out
	}
	return nil
}

// runningInstaller returns the installer in a machine's configuration. It returns false unless the approved machine responds at the address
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
