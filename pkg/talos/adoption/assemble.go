package adoption

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// This file writes the changes that adopted machines need into the patches of a plan.

// assembleWithSharedPatches returns a plan in which the changes that machines have in common are patches of the cluster. New machines get
// only those patches. So if they are not valid without the machines' own patches, each machine gets its own copy instead.
func (p *planner) assembleWithSharedPatches() (Plan, error) {
	plan, err := p.assemble(func(c change, m *member) scope { return scopeOf(c, m, p.members, p.cluster.Spec.KubernetesVersion) })
	if err == nil && !suitsNewMachines(plan) {
		plan, err = p.assemble(func(_ change, m *member) scope { return scope{machine: m.object} })
		plan.Notes = append(plan.Notes,
			"The shared settings are not valid by themselves. Each machine has a copy, and new machines get none.")
	}
	return plan, err
}

// assemble returns a plan with at most two patches for each scope: one with public values, and one in a Secret.
func (p *planner) assemble(chooseScope func(change, *member) scope) (Plan, error) {
	plan := Plan{Cluster: p.cluster.DeepCopy(), Notes: p.notes()}
	plan.addSecret(p.SecretNamespace, p.cluster.Spec.SecretsRef.Name, bundle.Key, p.bundleText)
	byScope := p.groupByScope(chooseScope)
	// The patches of the cluster come first. The empty role stands for all machines.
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

// groupByScope sorts the changes of all machines into scopes. A change that several machines have appears once in its scope.
func (p *planner) groupByScope(chooseScope func(change, *member) scope) map[scope][]change {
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

	return byScope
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

// suitsNewMachines reports whether the patches of the cluster give a valid configuration to a new machine of each role. It checks both
// without and with the patches from Secrets, because admission does the same check, and may run before the Secrets exist.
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
