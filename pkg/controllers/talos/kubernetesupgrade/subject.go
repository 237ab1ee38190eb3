package kubernetesupgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// noMachine is the machine name in an Outcome that concerns no single machine.
const noMachine = ""

// maxListed is the number of items that a message names.
const maxListed = 4

// subject is what an upgrade works on: a cluster, its machines, and the version of Kubernetes that they should get.
type subject struct {
	Options
	cluster *v1alpha1.TalosCluster
	version string
	bundle  *secrets.Bundle
	// members are sorted by name. At least one is a control plane.
	members []Machine
}

// Machine is a machine of the cluster.
type Machine struct {
	*v1alpha1.TalosMachine
	// Target describes the configuration that it should get. It is empty if that cannot be rendered.
	Target render.Summary
}

// title returns the name of the machine for messages.
func (m Machine) title() string { return machinename.Of(m.TalosMachine) }

func (m Machine) isControlPlane() bool { return m.Spec.Role == v1alpha1.RoleControlPlane }

// gather reads a cluster's machines, but leaves their field Target empty. If a user must act first, the Outcome explains why. Otherwise it
// is empty, which counts as passed.
func (o Options) gather(ctx context.Context, cluster *v1alpha1.TalosCluster, version string) (*subject, Outcome, error) {
	bundle, problem, err := o.Bundles.Load(ctx, cluster)
	if err != nil {
		return nil, Outcome{}, err
	}
	if problem != nil {
		return nil, waiting(problem.Reason, noMachine, "%s", problem.Message), nil
	}
	// Read the machines live, because an old status in the cache could end a step too early.
	list, err := o.Client.TalosV1alpha1().TalosMachines(cluster.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, Outcome{}, fmt.Errorf("TalosMachines of %s: %w", cluster.Namespace, err)
	}
	var all []Machine
	for i := range list.Items {
		if m := &list.Items[i]; m.Spec.ClusterRef.Name == cluster.Name {
			all = append(all, Machine{TalosMachine: m})
		}
	}
	members, blocked := membersAmong(all, version)
	if !blocked.passed() {
		return nil, blocked, nil
	}
	return &subject{Options: o, cluster: cluster, version: version, bundle: bundle, members: members}, Outcome{}, nil
}

// renderTargets sets the Target of each member. If a user must act first, the Outcome explains why. Otherwise it is empty, which counts as
// passed.
func (s *subject) renderTargets(ctx context.Context) (Outcome, error) {
	secrets, err := s.Bundles.Patches(ctx, s.cluster, s.objects()...)
	if err != nil {
		return Outcome{}, err
	}
	in := render.Input{Cluster: render.AfterUpgrade(s.cluster, s.version), Bundle: s.bundle, Secrets: secrets}
	for i, m := range s.members {
		in.Machine = m.TalosMachine
		config, err := s.Render(in)
		if err != nil {
			return waiting(v1alpha1.ReasonRenderFailed, m.Name, "the configuration of TalosMachine %s cannot be rendered: %s",
				m.title(), notice.Redacted(render.Explain(err), s.bundle)), nil
		}
		s.members[i].Target = render.Summarize(config)
	}
	return Outcome{}, nil
}

// membersAmong returns the machines that take part in the upgrade to a version, sorted by name. If a user must act first, the Outcome
// explains why. Otherwise it is empty, which counts as passed.
func membersAmong(all []Machine, version string) ([]Machine, Outcome) {
	var members []Machine
	for _, m := range all {
		switch {
		case !v1alpha1.IsConfigured(m.TalosMachine):
			// The machine does not run Kubernetes yet.
		case machines.Approved(m.TalosMachine):
			members = append(members, m)
		// Wait for an unapproved control plane: its old API server keeps running, and no component may be newer than an API server.
		case m.isControlPlane() && render.MinorOf(m.Status.KubernetesVersion) < render.MinorOf(version):
			return nil, waiting(v1alpha1.ReasonAwaitingApproval, m.Name,
				"TalosMachine %s is not approved, so its API server gets no upgrade. Approve it, or delete it if it is gone", m.title())
		}
	}
	slices.SortFunc(members, func(a, b Machine) int { return strings.Compare(a.Name, b.Name) })
	if !slices.ContainsFunc(members, Machine.isControlPlane) {
		return nil, waiting(v1alpha1.ReasonNoControlPlane, noMachine, "the cluster has no control plane that is approved and configured")
	}
	return members, Outcome{}
}

func (s *subject) objects() []*v1alpha1.TalosMachine {
	return xslices.Map(s.members, func(m Machine) *v1alpha1.TalosMachine { return m.TalosMachine })
}

// controlPlane returns the first control plane.
func (s *subject) controlPlane() Machine {
	return s.members[slices.IndexFunc(s.members, Machine.isControlPlane)]
}

// pinnedImages returns the images that users have set in patches of the configuration, and that the upgrade therefore does not change.
func (s *subject) pinnedImages() []string {
	var images []string
	for _, m := range s.members {
		for component, image := range m.Target.Components {
			if image != component.Image(s.version) {
				images = append(images, image)
			}
		}
	}
	slices.Sort(images)
	return slices.Compact(images)
}

// complete returns the outcome that ends the upgrade.
func (s *subject) complete() Outcome {
	message := "the cluster runs Kubernetes " + s.version
	if pinned := s.pinnedImages(); len(pinned) > 0 {
		message += ". Patches set these images: " + shortlist.Join(pinned, maxListed)
	}
	return Outcome{phase: v1alpha1.UpgradeComplete, message: message}
}

// connect opens a session with a machine. The error has no secrets.
func (s *subject) connect(ctx context.Context, m Machine, role machine.Role) (machine.Client, error) {
	session, err := machines.Connect(ctx, s.Dial, m.TalosMachine, machine.Access{Bundle: s.bundle, Role: role})
	if err != nil {
		return nil, errors.New("TalosMachine " + m.title() + " does not respond. Repair it, or replace it")
	}
	return session, nil
}

// machineError returns the error of a session without secrets.
func (s *subject) machineError(m Machine, err error) error {
	return fmt.Errorf("TalosMachine %s: %s", m.title(), machines.Explain(err, s.bundle))
}

// kubernetes returns the access to the cluster's Kubernetes API. The error has no secrets.
func (s *subject) kubernetes(ctx context.Context) (*rest.Config, error) {
	return s.KubernetesAPI(ctx, s.cluster, s.objects(), s.bundle, s.Clock.Now())
}
