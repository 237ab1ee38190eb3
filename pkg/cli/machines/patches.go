package machines

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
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
	return errors.New(hideValues(invalid.Error(), text))
}

// hideValues masks the values of a patch in an error of Talos, because they may be passwords. Talos prints the values of unknown keys as
// YAML, and quotes the beginning of a value that has the wrong type.
func hideValues(message string, patch []byte) string {
	// Shorter words could also be a part of the explanation.
	const minWordLength, quotedLength = 6, 7
	var hidden []string
	settings, _ := setting.List(patch)
	for _, s := range settings {
		if s.IsPublic() || s.NamesDocument() || s.Value == "" {
			continue
		}
		hidden = append(hidden, "`"+s.Value+"`", "`"+s.Value[:min(len(s.Value), quotedLength)]+"...`")
		for line := range strings.FieldsFuncSeq(s.Value, func(r rune) bool { return r == '\n' }) {
			hidden = append(hidden, `"`+line+`"`, "'"+line+"'", " "+line+"\n")
		}
		hidden = append(hidden, slices.DeleteFunc(strings.Fields(s.Value), func(word string) bool { return len(word) < minWordLength })...)
	}
	// Mask longer texts first, because a password may begin with the user name.
	slices.SortFunc(hidden, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, text := range hidden {
		// Keep the white space around a value.
		pairs = append(pairs, text, strings.Replace(text, strings.TrimSpace(text), "***", 1))
	}
	return strings.TrimSpace(strings.NewReplacer(pairs...).Replace(message + "\n"))
}
