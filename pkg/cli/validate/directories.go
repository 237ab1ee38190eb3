package validate

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// Manifests often have no namespace, because the user chooses it when applying them. A repository may look like this:
//
//	line-1/unit.yaml      Unit mixer
//	line-2/unit.yaml      Unit mixer
//	profiles/drive.yaml   DeviceProfile drive
//
// The two Units are not duplicates: line-1/ and line-2/ must be meant for different namespaces. Such folders are called conflicting
// here. Each of them is checked separately, together with the objects outside all conflicting folders. The example has two sets: line-1/
// with profiles/, and line-2/ with profiles/.

// groupByDir returns the sets of objects that are probably applied to the same namespace. An object can be in several sets.
func groupByDir(objects []object) [][]object {
	dirs := conflictingDirs(objects)
	if len(dirs) == 0 {
		return [][]object{objects}
	}
	var sets [][]object
	all := slices.Sorted(maps.Keys(dirs))
	for _, dir := range all {
		hasSubdir := slices.ContainsFunc(all, func(other string) bool { return other != dir && within(other, dir) })
		if hasSubdir {
			// This folder needs no set of its own, because the sets of its subfolders include its objects.
			continue
		}
		var set []object
		for _, o := range objects {
			// An object applies to the conflicting folder that contains it, and to the subfolders of that folder. An object outside all
			// conflicting folders, like those in profiles/, has the root as its scope and so joins every set.
			if scope := nearestDir(o.document.file.path, dirs); within(dir, scope) {
				set = append(set, o)
			}
		}
		sets = append(sets, set)
	}
	return sets
}

// conflictingDirs returns the folders that declare an object with the same kind and name as another folder does.
func conflictingDirs(objects []object) map[string]bool {
	dirs := map[string]bool{}
	lastFile := map[string]string{}
	for _, o := range objects {
		path := o.document.file.path
		if other, seen := lastFile[o.key()]; seen {
			dir := divergingDir(path, other)
			otherDir := divergingDir(other, path)
			// Two declarations in the same folder are a mistake, which reportAndDropDuplicates reports.
			if dir != otherDir {
				dirs[dir] = true
				dirs[otherDir] = true
			}
		}
		lastFile[o.key()] = path
	}
	return dirs
}

// nearestDir returns the innermost of the folders that contains a file, or else the root of the file system.
func nearestDir(path string, dirs map[string]bool) string {
	for !dirs[path] && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
}

// divergingDir returns the first folder in the path of a file that does not contain the other file. For a/b/c/x.yaml and a/d/y.yaml,
// it returns a/b. If there is no such folder, it returns the folder of the file.
func divergingDir(path, other string) string {
	dir := filepath.Dir(path)
	// Go up until the parent folder contains the other file too. Only the root is its own parent.
	for !within(filepath.Dir(other), filepath.Dir(dir)) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

// within reports whether path is the folder itself or is below it.
func within(path, dir string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(path+separator, strings.TrimSuffix(dir, separator)+separator)
}
