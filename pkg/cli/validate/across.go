package validate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	"github.com/fieldplane/fieldplane/pkg/talos/configcheck"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// checkAcrossObjects finds the problems that no single object shows, such as duplicates and missing references. It checks each namespace
// separately.
func (v *validation) checkAcrossObjects(ctx context.Context) {
	namespaces := map[string][]object{}
	for _, o := range v.valid {
		namespaces[o.decoded.GetNamespace()] = append(namespaces[o.decoded.GetNamespace()], o)
	}
	for namespace, objects := range namespaces {
		sets := [][]object{objects}
		if namespace == metav1.NamespaceDefault {
			// Without -n, manifests that name no namespace end up here. The user may apply different directories to different namespaces,
			// so the directories decide which objects belong together.
			sets = groupByDir(objects)
		}
		for _, set := range sets {
			set = v.reportAndDropDuplicates(set)
			v.lint(ctx, set)
			v.checkMachines(set)
		}
	}
}

func (v *validation) reportAndDropDuplicates(set []object) []object {
	seen := map[string]object{}
	return slices.DeleteFunc(set, func(o object) bool {
		first, isDuplicate := seen[o.key()]
		// Objects without a name use generateName, so they are never duplicates.
		if !isDuplicate || o.Metadata.Name == "" {
			seen[o.key()] = o
			return false
		}
		err := field.Duplicate(field.NewPath("metadata", "name"), o.Metadata.Name)
		line := first.document.linesBefore + first.document.find(first.prefix+err.Field).Line
		err.Detail = fmt.Sprintf("also declared at %s:%d; rename or remove one", first.document.file.name, line)
		v.add(o, lint.Error, err)
		return true
	})
}

func (v *validation) lint(ctx context.Context, set []object) {
	var decoded []metav1.Object
	origin := map[metav1.Object]object{}
	for _, o := range set {
		decoded = append(decoded, o.decoded)
		origin[o.decoded] = o
	}
	for _, found := range lint.All(ctx, decoded) {
		if v.mayBeCausedByInvalidObject(found.Err) {
			continue
		}
		if found.Err.Type == field.ErrorTypeNotFound {
			// A missing reference is only a warning, because the object may already exist in the cluster.
			found.Severity = lint.Warning
			name := fmt.Sprint(found.Err.BadValue)
			if _, err := frontend.IncludedProfile(name); err == nil && found.Err.Field == "spec.profileRef.name" {
				found.Err.Detail = fmt.Sprintf("add the included profile: kubectl fieldplane profile show %s > %[1]s.yaml", name)
			}
		}
		v.add(origin[found.Object], found.Severity, found.Err)
	}
}

// mayBeCausedByInvalidObject reports whether a finding may be a false alarm. Invalid objects are left out of the checks in this file, so
// a correct reference to one of them looks like a reference to a missing object. v.broken has their names, and has unknownName if a
// document is so damaged that it could have any name.
func (v *validation) mayBeCausedByInvalidObject(err *field.Error) bool {
	if err.Type == field.ErrorTypeNotFound {
		return v.broken[fmt.Sprint(err.BadValue)] || v.broken[unknownName]
	}
	// These two fields select tags by patterns instead of names. Any invalid object may be the one that a pattern should match.
	isPattern := strings.HasPrefix(err.Field, "spec.publish.") || strings.HasPrefix(err.Field, "spec.metrics.")
	return isPattern && len(v.broken) > 0
}

// checkMachines runs the server's checks of Talos configurations. It simulates an apply that creates all clusters first, and then the
// machines one by one. The two maps take the place of the server's store. The nil arguments mean that there is no old object.
func (v *validation) checkMachines(set []object) {
	clusters := map[string]*talos.TalosCluster{}
	approved := map[string][]*talos.TalosMachine{}
	// These functions never fail, so the code below can ignore the checker's error result.
	checker := configcheck.Checker{
		Cluster:          func(name string) (*talos.TalosCluster, error) { return clusters[name], nil },
		ApprovedMachines: func(cluster *talos.TalosCluster) ([]*talos.TalosMachine, error) { return approved[cluster.Name], nil },
		Secrets:          func(*talos.TalosCluster, ...*talos.TalosMachine) (render.SecretPatches, error) { return nil, nil },
		Warn:             func(string) {},
	}
	for _, o := range set {
		if cluster, ok := o.decoded.(*talos.TalosCluster); ok {
			errs, _ := checker.CheckCluster(nil, cluster)
			v.add(o, lint.Error, errs...)
			if len(errs) == 0 {
				clusters[cluster.Name] = cluster
			}
		}
	}
	for _, o := range set {
		if machine, ok := o.decoded.(*talos.TalosMachine); ok {
			errs, _ := checker.CheckMachine(nil, machine)
			v.add(o, lint.Error, errs...)
			if name := machine.Spec.ClusterRef.Name; talos.IsApproved(machine) {
				approved[name] = append(approved[name], machine)
			}
		}
	}
}
