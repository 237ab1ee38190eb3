package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/fieldplane/fieldplane/pkg/cli/validate"
)

// readManifests is like validate.Read, but it builds each named kustomization, and passes the result as standard input.
func readManifests(ctx context.Context, paths []string, stdin io.Reader, out io.Writer) ([]metav1.Object, []string, error) {
	var files []string
	var inputs []io.Reader
	for _, path := range paths {
		switch {
		case path == "-":
			inputs = slices.Insert(inputs, 0, stdin)
		case hasKustomization(path):
			built, err := kustomize(path)
			if err != nil {
				return nil, nil, fmt.Errorf("build the kustomization %s: %w", path, err)
			}
			inputs = append(inputs, strings.NewReader("\n---\n"), bytes.NewReader(built))
		default:
			if err := refuseUnbuilt(path); err != nil {
				return nil, nil, err
			}
			files = append(files, path)
		}
	}
	return validate.Read(ctx, append(files, "-"), io.MultiReader(inputs...), out)
}

func hasKustomization(dir string) bool {
	return slices.ContainsFunc(konfig.RecognizedKustomizationFileNames(), func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	})
}

func kustomize(dir string) ([]byte, error) {
	objects, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		return nil, err
	}
	return objects.AsYaml()
}

// refuseUnbuilt fails if a chart or a kustomization is at or below a path. Without their objects and patches, a test could pass with
// limits that the plant does not have.
func refuseUnbuilt(root string) error {
	if info, err := os.Stat(root); err == nil && info.IsDir() {
		root += string(filepath.Separator) // WalkDir then follows a root that is a symbolic link.
	}
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		isHidden := path != root && strings.HasPrefix(filepath.Base(path), ".")
		switch {
		case err != nil:
			return err
		case isHidden && entry.IsDir():
			return fs.SkipDir
		case entry.Name() == "Chart.yaml":
			return fmt.Errorf("%s is a Helm chart. Run: helm template %[1]s -f VALUES | plant simulate -f -", filepath.Dir(path))
		case slices.Contains(konfig.RecognizedKustomizationFileNames(), entry.Name()):
			return fmt.Errorf("%s is a kustomization: use -f with its directory, or with the overlay that you deploy", path)
		}
		return nil
	})
}
