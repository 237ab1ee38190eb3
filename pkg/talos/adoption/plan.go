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
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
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

func refuse(advice, format string, args ...any) error {
	return &Refusal{Problem: fmt.Sprintf(format, args...), Advice: advice}
}

// planner has the machines, the cluster and the secrets from which it assembles a plan.
type planner struct {
	Options
	// members begins with the control planes.
	members []*member
	// cluster has no patches.
	cluster    *v1alpha1.TalosCluster
	bundle     *secrets.Bundle
	bundleText []byte
}

// NewPlan returns the objects from which the server renders the running configuration of each machine. It is pure, and the order of the
// machines does not matter.
func NewPlan(machines []Machine, options Options) (Plan, error) {
	p := &planner{Options: options}
	if err := p.addMembers(machines); err != nil {
		return Plan{}, err
	}
	if err := p.takeCluster(p.members[0]); err != nil {
		return Plan{}, err
	}
	if err := p.chooseVersions(); err != nil {
		return Plan{}, err
	}
	for _, m := range p.members {
		var err error
		if m.changes, err = p.changesOf(m); err != nil {
			return Plan{}, err
		}
		if first := p.members[0]; m.object.Spec.Role == v1alpha1.RoleControlPlane && m.encryption() != first.encryption() {
			return Plan{}, refuse(adviceSameEncryption, "KubeEtcdEncryptionConfig differs between machines %s and %s", first, m)
		}
		m.takeLabels()
		m.takeInstall()
	}

	// First try to share patches between machines. If new machines could not use the shared ones, give each machine its own copy.
	plan, err := p.assemble(func(c change, m *member) scope { return scopeOf(c, m, p.members, p.cluster.Spec.KubernetesVersion) })
	if err == nil && !suitsNewMachines(plan) {
		plan, err = p.assemble(func(_ change, m *member) scope { return scope{machine: m.object} })
		plan.Notes = append(plan.Notes,
			"The shared settings are not valid by themselves. Each machine has a copy, and new machines get none.")
	}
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
		// Accept a common serial number or MAC address. Both machines have answered, so this is not one machine that is listed twice.
		m.object.Spec.AcceptSharedHardware = slices.ContainsFunc(p.members, m.sharesHardware)
	}
	return nil
}

// takeCluster takes the endpoint and the secrets from a control plane.
func (p *planner) takeCluster(from *member) (err error) {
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
		// If a patch deletes the document of a component, rendering sets its default image in the main document. That needs no patch.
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

// assemble returns a plan with at most two patches for each scope: one with public values, and one in a Secret.
func (p *planner) assemble(chooseScope func(change, *member) scope) (Plan, error) {
	plan := Plan{Cluster: p.cluster.DeepCopy(), Notes: p.notes()}
	plan.addSecret(p.SecretNamespace, p.cluster.Spec.SecretsRef.Name, bundle.Key, p.bundleText)
	byScope := map[scope][]change{}
	for _, m := range p.members {
		for _, c := range m.changes {
			s := chooseScope(c, m)
			if c.isEncryption() {
				// All control planes need the same encryption, or they could not read each other's data.
				s = scope{role: v1alpha1.RoleControlPlane}
			}
			if !slices.ContainsFunc(byScope[s], func(other change) bool { return other.text == c.text }) {
				byScope[s] = append(byScope[s], c)
			}
		}
	}

	for _, role := range []v1alpha1.MachineRole{"", v1alpha1.RoleControlPlane, v1alpha1.RoleWorker} {
		patches, err := p.patches(&plan, byScope[scope{role: role}], role, cmp.Or(string(role), "all"))
		if err != nil {
			return Plan{}, err
		}
		plan.Cluster.Spec.ConfigPatches = append(plan.Cluster.Spec.ConfigPatches, patches...)
	}
	for _, m := range p.members {
		patches, err := p.patches(&plan, byScope[scope{machine: m.object}], "", m.object.Name)
		if err != nil {
			return Plan{}, err
		}
		machine := m.object.DeepCopy()
		machine.Spec.ConfigPatches = append(machine.Spec.ConfigPatches, patches...)
		plan.Machines = append(plan.Machines, machine)
	}
	return plan, nil
}

// patches returns the patches of one scope, and adds their Secret to the plan.
func (p *planner) patches(plan *Plan, changes []change, role v1alpha1.MachineRole, scopeName string) ([]v1alpha1.ConfigPatch, error) {
	var out []v1alpha1.ConfigPatch
	for _, public := range []bool{true, false} {
		part := slices.DeleteFunc(slices.Clone(changes), func(c change) bool { return c.public() != public })
		if len(part) == 0 {
			continue
		}
		text, err := patchOf(part)
		if err != nil {
			return nil, err
		}
		if len(text) > render.MaxPatch {
			largest := slices.MaxFunc(part, func(a, b change) int { return cmp.Compare(len(a.text), len(b.text)) })
			return nil, refuse("Make it smaller with talosctl edit machineconfig. Manifests that Kubernetes already has can be removed.",
				"%s is too large: a patch may have %d KiB, but needs %d", largest.name(), render.MaxPatch>>10, len(text)>>10+1)
		}
		if public {
			out = append(out, v1alpha1.ConfigPatch{Role: role, Inline: string(text)})
			continue
		}
		name := p.secretName("patch-" + scopeName)
		plan.addSecret(p.SecretNamespace, name, patchKey, text)
		out = append(out, v1alpha1.ConfigPatch{Role: role, SecretRef: &v1alpha1.SecretKeyReference{Name: name, Key: patchKey}})
	}
	return out, nil
}

func (p *Plan) addSecret(namespace, name, key string, content []byte) {
	p.Secrets = append(p.Secrets, bundle.NewSecret(p.Cluster, namespace, name, map[string][]byte{key: content}))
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

// suitsNewMachines reports whether the patches of the cluster are valid by themselves. Admission checks the same, and may do so
// before the Secrets exist.
func suitsNewMachines(plan Plan) bool {
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker} {
		machine := render.ExampleMachine(role)
		for _, patches := range []render.SecretPatches{nil, plan.Patches()} {
			if _, err := render.Preview(render.Input{Cluster: plan.Cluster, Machine: machine, Secrets: patches}); err != nil {
				return false
			}
		}
	}
	return true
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
