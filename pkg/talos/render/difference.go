package render

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/textdiff"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// otherValue replaces a value that users must not see, and that the server does not render.
const otherValue = redacted + " (another value)"

// Redacted returns the result of Render for users. It has *** in place of all values from the bundle and from Secrets.
func Redacted(in Input) ([]byte, error) {
	view, err := newView(in)
	if err != nil {
		return nil, err
	}
	return setting.Replace(view.config, view.replacement)
}

// Difference returns the unified diff from a running configuration to Redacted. It is empty if the configurations are equal.
// It hides a value that only the machine has, unless that value is public.
func Difference(running []byte, in Input) (string, error) {
	view, err := newView(in)
	if err != nil {
		return "", err
	}
	running, _, err = Normalize(running)
	if err != nil {
		return "", err
	}
	before, err := setting.Replace(running, view.replacement)
	if err != nil {
		return "", err
	}
	after, err := setting.Replace(view.config, view.replacement)
	if err != nil {
		return "", err
	}
	text, err := textdiff.DiffWithCustomPaths(string(before), string(after), "running", "rendered")
	if err != nil {
		return "", errorf("the configurations cannot be compared") // The cause may contain secrets.
	}
	return Redact(text, in.Bundle), nil
}

// view decides which values of a machine's configurations users may see.
type view struct {
	config []byte
	// visible has all rendered settings. It is false for secret values, and for values from the bundle or from Secrets.
	visible map[setting.Setting]bool
	// hiddenPaths has the paths of the settings that are not visible.
	hiddenPaths map[string]bool
}

func newView(in Input) (*view, error) {
	result, err := render(in, PatchesOf(in.Cluster, in.Machine))
	if err != nil {
		return nil, err
	}
	rendered, err := setting.List(result.config)
	if err != nil {
		return nil, err
	}
	fromSecrets, err := result.fromSecrets()
	if err != nil {
		return nil, err
	}
	fromBundle := BundleMaterial(in.Bundle)
	v := &view{config: result.config, visible: map[setting.Setting]bool{}, hiddenPaths: map[string]bool{}}
	for _, s := range rendered {
		hasSecretSource := fromSecrets.Has(s) || slices.Contains(fromBundle, s.Value)
		v.visible[s] = !hasSecretSource && !s.IsSecret()
		if !v.visible[s] {
			v.hiddenPaths[s.Path] = true
		}
	}
	return v, nil
}

// replacement returns the text that replaces a value, or "" if users may see it.
func (v *view) replacement(s setting.Setting) string {
	visible, rendered := v.visible[s]
	revealsNothing := s.Value == "" || s.NamesDocument()
	switch {
	case visible || revealsNothing:
		return ""
	case rendered:
		return redacted
	// Only the machine has this value. Show it if it is public, unless the rendered value at the same path is hidden.
	case s.IsPublic() && !v.hiddenPaths[s.Path]:
		return ""
	}
	return otherValue
}

// fromSecrets returns the settings that patches from Secrets have added.
func (r *rendering) fromSecrets() (sets.Set[setting.Setting], error) {
	added := sets.New[setting.Setting]()
	for i, patch := range r.patches {
		if !patch.fromSecret() {
			continue
		}
		before, err := settingsOf(r.steps[i])
		if err != nil {
			return nil, err
		}
		after, err := settingsOf(r.steps[i+1])
		if err != nil {
			return nil, err
		}
		added = added.Union(after.Difference(before))
	}
	return added, nil
}

func settingsOf(text []byte) (sets.Set[setting.Setting], error) {
	settings, err := setting.List(text)
	return sets.New(settings...), err
}
