package validate

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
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
// separately. Objects without a namespace may be meant for several namespaces, so their folders decide which ones belong together.
func (v *validation) checkAcrossObjects(ctx context.Context) {
	namespaces := map[string][]object{}
	for _, o := range v.valid {
		namespaces[o.decoded.GetNamespace()] = append(namespaces[o.decoded.GetNamespace()], o)
	}
	for namespace, objects := range namespaces {
		sets := [][]object{objects}
		if namespace == metav1.NamespaceDefault {
			sets = separate(objects)
		}
		for _, set := range sets {
			set = v.withoutDuplicates(set)
			v.lint(ctx, set)
			v.checkMachines(set)
		}
	}
}

// separate returns the sets of objects that are applied together. If two folders declare the same object, they must be meant for
// different namespaces. For example, if line-1/ and line-2/ both declare the Unit mixer, and profiles/ conflicts with neither, there
// are two sets: line-1/ with profiles/, and line-2/ with profiles/.
func separate(objects []object) [][]object {
	folders := conflictingFolders(objects)
	if len(folders) == 0 {
		return [][]object{objects}
	}
	var sets [][]object
	all := slices.Sorted(maps.Keys(folders))
	for _, folder := range all {
		hasSubfolder := slices.ContainsFunc(all, func(other string) bool { return other != folder && within(other, folder) })
		if hasSubfolder {
			// This folder needs no set of its own, because the sets of its subfolders include its objects.
			continue
		}
		var set []object
		for _, o := range objects {
			if scope := nearestFolder(o.document.file.path, folders); within(folder, scope) {
				set = append(set, o)
			}
		}
		sets = append(sets, set)
	}
	return sets
}

// conflictingFolders returns the folders that declare an object with the same kind and name as another folder does.
func conflictingFolders(objects []object) map[string]bool {
	folders := map[string]bool{}
	lastFile := map[string]string{}
	for _, o := range objects {
		path := o.document.file.path
		if other, seen := lastFile[o.key()]; seen {
			folder := branch(path, other)
			otherFolder := branch(other, path)
			// Two declarations in the same folder are a mistake, which withoutDuplicates reports.
			if folder != otherFolder {
				folders[folder] = true
				folders[otherFolder] = true
			}
		}
		lastFile[o.key()] = path
	}
	return folders
}

// nearestFolder returns the innermost of the folders that contains a file, or else the root of the file system.
func nearestFolder(path string, folders map[string]bool) string {
	for !folders[path] && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
}

// branch returns the folder at which the path of a file leaves the path of another file. For a/b/c/x.yaml and a/d/y.yaml, it returns a/b.
func branch(path, other string) string {
	folder := filepath.Dir(path)
	for !within(filepath.Dir(other), filepath.Dir(folder)) && folder != filepath.Dir(folder) {
		folder = filepath.Dir(folder)
	}
	return folder
}

func within(path, folder string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(path+separator, strings.TrimSuffix(folder, separator)+separator)
}

func (v *validation) withoutDuplicates(set []object) []object {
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
		if v.isFollowUp(found.Err) {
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

// isFollowUp reports whether a finding may exist only because an invalid object is left out.
func (v *validation) isFollowUp(err *field.Error) bool {
	if err.Type == field.ErrorTypeNotFound {
		return v.broken[fmt.Sprint(err.BadValue)] || v.broken[unknownName]
	}
	// A tag pattern can match any ControlModule, so any invalid object may be the one that it needs.
	isPattern := strings.HasPrefix(err.Field, "spec.publish.") || strings.HasPrefix(err.Field, "spec.metrics.")
	return isPattern && len(v.broken) > 0
}

// checkMachines checks the configurations of Talos as if the clusters were applied first, and then each machine.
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
