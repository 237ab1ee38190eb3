package machines

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// readPatches checks the files now, because later errors know no file names, and hide the cause if a patch goes into a Secret.
func readPatches(paths []string) ([][]byte, error) {
	var patches [][]byte
	for _, path := range paths {
		// Also accept @FILE, which is the notation of talosctl.
		path = strings.TrimPrefix(path, "@")
		patch, err := terminal.ReadFile(path, nil, maxSecretMiB)
		if err != nil {
			return nil, frontend.NewError("cannot read a patch: "+err.Error(), "Name a file with a part of a Talos configuration.")
		}
		if err := checkPatchFile(patch); err != nil {
			return nil, frontend.NewError(frontend.Clean(fmt.Sprintf("patch %s: %v", path, err)), "Correct the file. Nothing was sent.")
		}
		patches = append(patches, patch)
	}
	return patches, nil
}

func checkPatchFile(data []byte) error {
	text, err := terminal.DecodeText(data, nil)
	if err != nil {
		return err
	}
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
	// Talos quotes the values of unknown keys, which may be passwords. Shorter words could also be a part of the explanation.
	const minSecretLength = 6
	var hidden []string
	settings, _ := setting.List(text)
	for _, s := range settings {
		for word := range strings.FieldsSeq(s.Value) {
			if len(word) >= minSecretLength && !s.IsPublic() && !s.NamesDocument() {
				hidden = append(hidden, word, "***")
			}
		}
	}
	return errors.New(strings.NewReplacer(hidden...).Replace(invalid.Error()))
}
