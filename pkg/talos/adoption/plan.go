// Package adoption reads a running Talos cluster, and plans the objects with which the server renders exactly the configurations that the
// machines have (requirement L-05).
package adoption

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// patchKey is the key of a patch in its Secret.
	patchKey = "patch"
	// maxListed is the number of names in a message.
	maxListed = 8
)

// Plan has the objects that describe a running cluster. Each has its namespace.
type Plan struct {
	Cluster  *v1alpha1.TalosCluster
	Machines []*v1alpha1.TalosMachine
	Secrets  []*corev1.Secret
	// Notes are sentences that the user should read before the objects are stored.
	Notes []string
}

// Patches returns the patches in the Secrets.
func (p Plan) Patches() render.SecretPatches {
	out := render.SecretPatches{}
	for _, secret := range p.Secrets {
		if text, ok := secret.Data[patchKey]; ok {
			out[v1alpha1.SecretKeyReference{Name: secret.Name, Key: patchKey}] = render.SecretPatch{Text: text}
		}
	}
	return out
}

// Options name the objects of a plan.
type Options struct {
	// Namespace and Name are those of the TalosCluster.
	Namespace, Name string
	// SecretNamespace is the namespace of the server.
	SecretNamespace string
}

// Refusal is the reason why a cluster cannot be adopted. It contains no secrets.
type Refusal struct{ Problem, Advice string }

func (r *Refusal) Error() string { return r.Problem + ". " + r.Advice }

// refuse returns a Refusal. format and args describe the problem, which the user reads before the advice.
func refuse(advice, format string, args ...any) error {
	return &Refusal{Problem: fmt.Sprintf(format, args...), Advice: advice}
}

// planner has the machines, the cluster and the secrets from which it assembles a plan.
type planner struct {
	Options
	// members are the machines to adopt. Control planes come first, so members[0] is always a control plane.
	members []*member
	// cluster never gets patches, so that rendering with it shows what the server generates by default. The plan has a copy with patches.
	cluster    *v1alpha1.TalosCluster
	bundle     *secrets.Bundle
	bundleText []byte
}

// NewPlan returns the objects from which the server renders the running configuration of each machine. It is pure, and the order of the
// machines does not matter.
//
// It first creates a TalosCluster and TalosMachines without patches, and renders their configurations. Each difference from a running
// configuration becomes a part of a patch. Finally it renders again with the patches, and checks that no difference is left.
func NewPlan(machines []Machine, options Options) (Plan, error) {
	p := &planner{Options: options}
	if err := p.addMembers(machines); err != nil {
		return Plan{}, err
	}
	if err := p.initCluster(p.members[0]); err != nil {
		return Plan{}, err
	}
	if err := p.chooseVersions(); err != nil {
		return Plan{}, err
	}
	if err := p.findChanges(); err != nil {
		return Plan{}, err
	}
	plan, err := p.assembleWithSharedPatches()
	if err != nil {
		return Plan{}, err
	}
	for i, m := range p.members {
		if err := p.verify(plan, plan.Machines[i], m); err != nil {
			return Plan{}, err
		}
	}
	return plan, nil
}

func (p *planner) addMembers(machines []Machine) error {
	for _, machine := range machines {
		m, err := newMember(machine, p.Options)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(p.members, func(other *member) bool { return other.object.Name == m.object.Name }); i >= 0 {
			return refuse("Give one of them another UUID in its firmware or hypervisor.",
				"machines %s and %s have the same UUID %s", p.members[i], m, m.object.Name)
		}
		p.members = append(p.members, m)
	}
	// Control planes come first, because "controlplane" sorts before "worker".
	slices.SortFunc(p.members, func(a, b *member) int {
		return cmp.Or(cmp.Compare(a.object.Spec.Role, b.object.Spec.Role), a.Address.Compare(b.Address))
	})
	if len(p.members) == 0 || p.members[0].object.Spec.Role != v1alpha1.RoleControlPlane {
		return refuse("Add the control planes to --nodes.", "no machine is a control plane")
	}
	for _, m := range p.members {
		// Accept a common serial number or MAC address. Both machines have responded, so this is not one machine that is listed twice.
		m.object.Spec.AcceptSharedHardware = slices.ContainsFunc(p.members, m.sharesHardware)
	}
	return nil
}

// initCluster creates the TalosCluster and its secrets bundle from the configuration of a control plane.
func (p *planner) initCluster(from *member) (err error) {
	p.cluster = &v1alpha1.TalosCluster{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "TalosCluster"},
		ObjectMeta: metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Name},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: from.provider.K8sClusterConfig().ClusterEndpoint().String(),
			SecretsRef:           v1alpha1.SecretReference{Name: p.secretName("secrets")},
		},
	}
	found, err := secrets.NewBundleFromConfig(secrets.NewClock(), from.provider)
	if err != nil {
		// Leave out the cause, because it may quote a key.
		return refuse(adviceEncryption, "KubeEtcdEncryptionConfig of machine %s is not readable", from)
	}
	if from.provider.K8sEtcdEncryptionConfig() != nil {
		secretbox, aescbc := render.EncryptionKeyOf(from.provider)
		if secretbox == "" && aescbc == "" {
			return refuse(adviceEncryption, "machine %s does not encrypt Secrets with secretbox or aescbc", from)
		}
		found.Secrets.SecretboxEncryptionSecret = secretbox
		found.Secrets.AESCBCEncryptionSecret = aescbc
	}
	p.bundleText, _ = yaml.Marshal(found) // It cannot fail for strings and bytes.
	if p.bundle, err = render.ParseBundle(p.bundleText); err != nil {
		return refuse("The server needs the secrets that talosctl gen secrets creates, with exactly one encryption secret.",
			"the secrets of machine %s cannot be used: %s", from, render.Explain(err))
	}
	return nil
}

// secretName includes the namespace of the cluster, because the Secrets of all clusters are in one namespace.
func (p *planner) secretName(suffix string) string { return p.Namespace + "-" + p.Name + "-" + suffix }

// findChanges records for each machine what patches must change so that it keeps its configuration.
func (p *planner) findChanges() error {
	for _, m := range p.members {
		var err error
		if m.changes, err = p.changesOf(m); err != nil {
			return err
		}
		if first := p.members[0]; m.object.Spec.Role == v1alpha1.RoleControlPlane && m.encryption() != first.encryption() {
			return refuse(adviceSameEncryption, "KubeEtcdEncryptionConfig differs between machines %s and %s", first, m)
		}
		m.moveLabelsToSpec()
		m.moveInstallToOwnPatch()
	}
	return nil
}

// changesOf returns what patches must change so that a machine keeps its configuration.
func (p *planner) changesOf(m *member) ([]change, error) {
	generated, err := render.Render(render.Input{Cluster: p.cluster, Machine: m.object, Bundle: p.bundle})
	if err != nil {
		return nil, cannotRender(m, err)
	}
	changes, err := changesBetween(generated, m.running)
	if err != nil {
		return nil, cannotRender(m, err)
	}
	if m.hasNewFormat() {
		// If a machine lacks the document of a Kubernetes component, such as KubeletConfig, its patch deletes the generated document.
		// Rendering then puts the default image of that component into the main document by itself. So drop the changes that would only set
		// the same image there.
		for component := range render.Summarize(m.running).Components {
			changes = slices.DeleteFunc(changes, func(c change) bool {
				setsMainField := c.document == nil && c.value != nil
				return setsMainField && c.value.Value == component.Image(p.cluster.Spec.KubernetesVersion)
			})
		}
	}
	// Refuse changes of settings that no patch may change. A document for etcd's encryption is exempt, because patches may adapt it.
	for _, c := range changes {
		if c.isEncryption() && m.provider.K8sEtcdEncryptionConfig() != nil {
			continue
		}
		for _, s := range c.settings {
			if advice := adviceForProtected(s); advice != "" {
				return nil, refuse(advice, "%s of machine %s differs from what the server renders in the format of Talos %s",
					c.name(), m, p.cluster.Spec.VersionContract)
			}
		}
	}
	return changes, nil
}

func (p *planner) notes() []string {
	var notes []string
	versions := xslices.Map(p.members, func(m *member) string { return m.TalosVersion })
	if warning := render.NewerTalosWarning(versions...); warning != "" {
		notes = append(notes, warning+".")
	}
	for _, m := range p.members {
		var pinned []string
		for _, c := range m.changes {
			if image, ok := c.pinnedImage(); ok {
				pinned = append(pinned, image.Path)
			}
		}
		if len(pinned) > 0 {
			notes = append(notes, fmt.Sprintf("%s: patches pin %s. Remove them before an upgrade.", m, strings.Join(pinned, ", ")))
		}
		// Only moveInstallToOwnPatch adds a patch to m.object.
		if len(m.object.Spec.ConfigPatches) > 0 {
			notes = append(notes, fmt.Sprintf("%s has its install disk in its first patch. Remove that patch if you erase it.", m))
		}
		if !m.Identity.Strong() {
			notes = append(notes, fmt.Sprintf("%s has no serial number or no permanent MAC address. Only its UUID identifies it.", m))
		}
		if m.object.Spec.AcceptSharedHardware {
			notes = append(notes, fmt.Sprintf("%s has the serial number or a MAC address of another machine. Adoption accepts that.", m))
		}
	}
	return notes
}

// verify checks that the server renders the running configuration of a machine.
func (p *planner) verify(plan Plan, machine *v1alpha1.TalosMachine, m *member) error {
	rendered, err := render.Render(render.Input{Cluster: plan.Cluster, Machine: machine, Bundle: p.bundle, Secrets: plan.Patches()})
	if err != nil {
		return cannotRender(m, err)
	}
	if bytes.Equal(rendered, m.running) {
		return nil
	}
	paths, err := setting.ChangedPaths(rendered, m.running)
	if err != nil {
		return cannotRender(m, err)
	}
	return refuse("Use talosctl edit machineconfig to set each missing image, and to list each item, such as an interface, only once.",
		"no patch gives machine %s its configuration: it differs in %s", m, shortlist.Join(paths, maxListed))
}

func cannotRender(m *member, err error) error {
	return refuse("Correct its configuration with talosctl edit machineconfig.",
		"the server cannot render the configuration of machine %s: %s", m, render.Explain(err))
}
