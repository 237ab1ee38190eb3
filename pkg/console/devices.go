package console

import (
	"context"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// ChannelList has the channels of a device that match a filter.
type ChannelList struct {
	Items []physical.ModuleChannel `json:"items,omitempty" tstype:"ModuleChannel[]"`
	// Tags counts the items that can be tags. More is true if further channels match.
	Tags int  `json:"tags"`
	More bool `json:"more,omitempty"`
}

func listChannels(ctx context.Context, t frontend.Target, module, filter string, values bool) (ChannelList, error) {
	all, err := frontend.Channels(ctx, t, module, filter, values)
	if err != nil {
		return ChannelList{}, frontend.ExplainChannels(err, t.Namespace, module)
	}
	view.ExplainChannels(all.Items)
	return ChannelList{Items: all.Items, Tags: len(tagsOf(module, all.Items)), More: all.Continue != "" || all.Truncated}, nil
}

func tagsOf(module string, channels []physical.ModuleChannel) (tags []physical.Tag) {
	for _, channel := range channels {
		if frontend.IsReadable(channel) {
			tags = append(tags, frontend.TagOf(module, channel))
		}
	}
	return tags
}

// add creates the objects for a found device. Without create, it returns their manifests.
func add(ctx context.Context, addition frontend.Addition, create bool) (string, error) {
	objects, err := addition.Plan(ctx)
	if err != nil {
		return "", err
	}
	if !create {
		text, err := manifestsOf(objects...)
		return strings.TrimSpace(text), err
	}
	for _, object := range objects {
		if err := addition.Create(ctx, object); err != nil {
			return "", err
		}
	}
	return "", nil
}

// controlModule returns the manifest of a new ControlModule with a tag for each channel that matches a filter, and of its Unit if that is
// new too.
func controlModule(ctx context.Context, t frontend.Target, module, filter, unit string) (string, error) {
	const withValues = false
	channels, err := listChannels(ctx, t, module, filter, withValues)
	if err != nil {
		return "", err
	}
	part, err := frontend.NewControlModule(t.Namespace, module, unit, tagsOf(module, channels.Items), len(channels.Items))
	if err != nil {
		return "", err
	}
	if part.Name, err = frontend.UnusedName(ctx, t, module); err != nil {
		return "", err
	}
	objects, err := frontend.MissingUnit(ctx, t, unit)
	if err != nil {
		return "", err
	}
	return manifestsOf(append(objects, part)...)
}

// manifestsOf returns objects as documents in YAML.
func manifestsOf(objects ...runtime.Object) (string, error) {
	manifests, err := frontend.Manifests(objects...)
	if err != nil {
		return "", err
	}
	var documents []string
	for _, manifest := range manifests {
		text, err := yaml.Marshal(manifest)
		if err != nil {
			return "", err
		}
		documents = append(documents, string(text))
	}
	return strings.Join(documents, "---\n"), nil
}
