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
// The two Units are not duplicates: line-1/ and line-2/ must be meant for different namespaces. Such directories are called conflicting
// here. Each of them is checked separately, together with the objects outside all conflicting directories. The example has two sets:
// line-1/ with profiles/, and line-2/ with profiles/.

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
			// This directory needs no set of its own, because the sets of its subdirectories include its objects.
			continue
		}
		var set []object
		for _, o := range objects {
			// An object applies to the conflicting directory that contains it, and to the subdirectories of that directory. An object
			// outside all conflicting directories, like those in profiles/, has the root as its scope and so joins every set.
			if scope := nearestDir(o.document.file.path, dirs); within(dir, scope) {
				set = append(set, o)
			}
		}
		sets = append(sets, set)
	}
	return sets
}

// conflictingDirs returns the directories that declare an object with the same kind and name as another directory does.
func conflictingDirs(objects []object) map[string]bool {
	dirs := map[string]bool{}
	lastFile := map[string]string{}
	for _, o := range objects {
		path := o.document.file.path
		if other, seen := lastFile[o.key()]; seen {
			dir := divergingDir(path, other)
			otherDir := divergingDir(other, path)
			// Two declarations in the same directory are a mistake, which reportAndDropDuplicates reports.
			if dir != otherDir {
				dirs[dir] = true
				dirs[otherDir] = true
			}
		}
		lastFile[o.key()] = path
	}
	return dirs
}

// nearestDir returns the innermost of the directories that contains a file, or else the root of the file system.
func nearestDir(path string, dirs map[string]bool) string {
	for !dirs[path] && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
}

// divergingDir returns the first directory in the path of a file that does not contain the other file. For a/b/c/x.yaml and a/d/y.yaml, it
// returns a/b. If there is no such directory, it returns the directory of the file.
func divergingDir(path, other string) string {
	dir := filepath.Dir(path)
	// Go up until the parent directory contains the other file too. Only the root is its own parent.
	for !within(filepath.Dir(other), filepath.Dir(dir)) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

// within reports whether path is the directory itself or is below it.
func within(path, dir string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(path+separator, strings.TrimSuffix(dir, separator)+separator)
}
