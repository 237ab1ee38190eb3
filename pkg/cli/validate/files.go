package validate

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// maxFileBytes limits a file, and also a document after its aliases are replaced.
const maxFileBytes = 64 << 20

// file is an input. Its path is absolute, and its name is as the user wrote it.
type file struct {
	name, path string
	text       []byte
}

// findFiles reads the named files, and the manifests in the named directories.
func (v *validation) findFiles(names []string) ([]file, error) {
	var files []file
	seen := map[string]bool{}
	for _, name := range names {
		found, err := v.read(name)
		if err != nil {
			return nil, err
		}
		for _, file := range found {
			file.path, _ = filepath.Abs(file.name)
			if !seen[file.path] {
				seen[file.path] = true
				files = append(files, file)
			}
		}
	}
	return files, nil
}

func (v *validation) read(name string) ([]file, error) {
	if name == "-" {
		text, err := v.readText(name)
		return []file{{name: "<stdin>", text: text}}, err
	}
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return v.readDir(name)
	}
	text, err := v.readText(name)
	return []file{{name: name, text: text}}, err
}

func (v *validation) readDir(root string) ([]file, error) {
	var files []file
	var patches []string
	// With a separator at its end, WalkDir follows a root that is a symbolic link.
	root += string(filepath.Separator)
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		isHidden := name != root && strings.HasPrefix(filepath.Base(name), ".")
		hasManifestName := !isHidden && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
		switch {
		case err != nil:
			return err
		case entry.IsDir() && isHidden:
			return filepath.SkipDir
		case entry.IsDir() && isFile(filepath.Join(name, "Chart.yaml")):
			v.note("chart", "helm template", name)
			return filepath.SkipDir
		case !hasManifestName || !isFile(name):
			return nil
		}
		text, err := v.readText(name)
		if strings.HasPrefix(entry.Name(), "kustomization.") {
			patches = append(patches, v.patchesOf(filepath.Dir(name), text)...)
		}
		// Skip files that do not look like manifests. They may have another syntax, such as JSON with comments, and cause false
		// errors.
		if bytes.Contains(text, []byte("apiVersion")) || bytes.Contains(text, []byte("kind")) {
			files = append(files, file{name: name, text: text})
		}
		return err
	})
	return slices.DeleteFunc(files, func(f file) bool { return slices.Contains(patches, f.name) }), err
}

// patchesOf returns the files that a kustomization uses as patches.
func (v *validation) patchesOf(dir string, text []byte) []string {
	var kustomization struct {
		Patches               []struct{ Path string }
		PatchesStrategicMerge []string
	}
	_ = yaml.Unmarshal(text, &kustomization) // kustomize reports its errors.
	var names []string
	for _, patch := range kustomization.Patches {
		names = append(names, filepath.Join(dir, patch.Path))
	}
	for _, patch := range kustomization.PatchesStrategicMerge {
		names = append(names, filepath.Join(dir, patch))
	}
	if len(names) > 0 {
		v.note("patches", "kubectl kustomize", dir)
	}
	return names
}

func (v *validation) note(skipped, command, dir string) {
	fmt.Fprintf(v.ErrOut, "note: skipped the %s. Run: %s %s | kubectl fieldplane validate -f -\n", skipped, command, frontend.Clean(dir))
}

func isFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

// readText reads a file like kubectl, which accepts a comment in another encoding. The checks of a spec find such characters in its texts.
func (v *validation) readText(name string) ([]byte, error) {
	text, err := terminal.ReadText(name, v.In, maxFileBytes>>20)
	if errors.Is(err, terminal.ErrEncoding) {
		return text, nil
	}
	return text, err
}
