package clusterinit

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// maxPatchMiB is the limit for a Secret, which a patch may go into.
const maxPatchMiB = 1

// ReadPatches returns the bytes of patch files, and remembers their paths for errors. It refuses a file that is no patch.
func (r *Request) ReadPatches(paths []string) ([][]byte, error) {
	if r.patchPaths == nil {
		r.patchPaths = map[string]string{}
	}
	var patches [][]byte
	for _, path := range paths {
		// Also accept @FILE, which is the notation of talosctl.
		path = strings.TrimPrefix(path, "@")
		patch, err := terminal.ReadFile(path, nil, maxPatchMiB)
		if err != nil {
			return nil, frontend.NewError("cannot read a patch: "+err.Error(), "Name a file with a part of a Talos configuration.")
		}
		text, err := terminal.DecodeText(patch, nil)
		if err == nil {
			err = checkPatch(text)
		}
		if err != nil {
			return nil, frontend.NewError(frontend.Clean(fmt.Sprintf("patch %s: %v", path, err)), "Correct the file. Nothing was sent.")
		}
		r.patchPaths[string(text)] = path
		patches = append(patches, patch)
	}
	return patches, nil
}

func checkPatch(text []byte) (err error) {
	invalid := render.ValidatePatch(text)
	if invalid == nil {
		return nil
	}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); err == nil; {
		err = decoder.Decode(&yaml.Node{})
	}
	if syntax, ok := errors.AsType[*yaml.LoadError](err); ok && syntax.Mark.Line > 0 {
		return fmt.Errorf("line %d: %s: check quotes and brackets, and indent with spaces, not tabs", syntax.Mark.Line, syntax.Message)
	}
	return invalid
}

// patchField matches the place of a patch in an error of package render.
var patchField = regexp.MustCompile(`^\w+ spec\.configPatches\[\d+\]: `)

// blamePatches rewrites an error of rendering for the user who has the files. Package render knows no paths, and hides the cause if a
// patch goes into a Secret. It blames the first file with which the error appears.
func (p plan) blamePatches(machine *v1alpha1.TalosMachine, hidden error) error {
	in := render.Input{Cluster: p.cluster.DeepCopy(), Machine: machine.DeepCopy()}
	var files []*v1alpha1.ConfigPatch
	for _, patches := range [][]v1alpha1.ConfigPatch{in.Cluster.Spec.ConfigPatches, in.Machine.Spec.ConfigPatches} {
		for i, patch := range patches {
			if patch.SecretRef != nil {
				patches[i] = v1alpha1.ConfigPatch{Inline: string(p.secretPatches[patch.SecretRef.Key]), Role: patch.Role}
			}
			if p.patchPaths[patches[i].Inline] != "" {
				files = append(files, &patches[i])
			}
		}
	}
	_, cause := render.Preview(in)
	if cause == nil {
		return hidden
	}
	message := patchField.ReplaceAllString(render.Explain(cause), "")
	for _, file := range files {
		message = render.HideValues(message, []byte(file.Inline))
		// Preview skips a patch whose Secret is missing.
		file.SecretRef = &v1alpha1.SecretKeyReference{}
	}
	failsAlike := func() bool {
		_, err := render.Preview(in)
		return err != nil && err.Error() == cause.Error()
	}
	if failsAlike() {
		return hidden // A flag is the cause.
	}
	for _, file := range files {
		file.SecretRef = nil
		if failsAlike() {
			return fmt.Errorf("patch %s: %s", p.patchPaths[file.Inline], message)
		}
	}
	return hidden
}
