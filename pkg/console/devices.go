package console

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ChannelList has the channels of a device that match a filter.
type ChannelList struct {
	Items []ChannelRow `json:"items,omitempty"`
	// More is true if further channels match.
	More bool `json:"more,omitempty"`
	// MaxTags is the number of tags that fit into one manifest.
	MaxTags int `json:"maxTags"`
}

// ChannelRow is a channel of a ChannelList.
type ChannelRow struct {
	// ID is short, and the same for each filter. Names are neither unique nor short.
	ID      string                 `json:"id"`
	Channel physical.ModuleChannel `json:"channel" tstype:"ModuleChannel"`
	// Type has the lengths of an array, such as int16[2,3]. Elements is an example of a selection, and is empty for a single value.
	Type     string `json:"type,omitempty"`
	Elements string `json:"elements,omitempty"`
	// Tags counts the values, and is 0 if the user must select elements. Obstacle is the reason why the channel can have no tag.
	Tags     int    `json:"tags"`
	Obstacle string `json:"obstacle,omitempty"`
}

// TagSelection describes a ControlModule for channels of a device.
type TagSelection struct {
	Module string `json:"module"`
	// Picks maps the ID of each selected channel to its selected elements. Without picks, the filter selects the channels.
	Picks  map[string]string `json:"picks,omitempty"`
	Filter string            `json:"filter,omitempty"`
	// Name is empty for the default.
	Name     string `json:"name,omitempty"`
	Unit     string `json:"unit"`
	OmitUnit bool   `json:"omitUnit,omitempty"`
}

// ScannedDevice names a device that a scan has found.
type ScannedDevice struct {
	Scan   string `json:"scan"`
	Device string `json:"device"`
}

func (d ScannedDevice) addition(t frontend.Target) frontend.Addition {
	return frontend.Addition{Target: t, Scan: d.Scan, Devices: []string{d.Device}}
}

// Manifest is YAML for Git, with sentences about it that come from the same reads.
type Manifest struct {
	Text  string   `json:"text"`
	Notes []string `json:"notes"`
	// Name is that of the last object.
	Name string `json:"name"`
}

func channelID(channel physical.ModuleChannel) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", channel.Name, channel.Address))
	return fmt.Sprintf("%x", sum[:8])
}

func listChannels(ctx context.Context, t frontend.Target, module, filter string, values bool) (ChannelList, error) {
	all, err := frontend.Channels(ctx, t, module, filter, values)
	if err != nil {
		return ChannelList{}, frontend.ExplainChannels(err, t.Namespace, module)
	}
	rows := make([]ChannelRow, len(all.Items))
	for i, channel := range all.Items {
		rows[i] = ChannelRow{
			ID: channelID(channel), Type: frontend.ChannelType(channel),
			Tags: frontend.TagCount(channel), Obstacle: frontend.Pick{Channel: channel}.Obstacle(),
		}
		if frontend.Dimensions(channel) != nil {
			rows[i].Elements = frontend.AllElements(channel)
			// A whole array has no value, and that is no fault.
			all.Items[i].Quality = ""
		}
	}
	view.ExplainChannels(all.Items)
	for i := range rows {
		rows[i].Channel = all.Items[i]
	}
	return ChannelList{Items: rows, More: all.Continue != "" || all.Truncated, MaxTags: frontend.MaxTags}, nil
}

// add creates the objects for a found device.
func add(ctx context.Context, addition frontend.Addition) error {
	objects, err := addition.Plan(ctx)
	if err != nil {
		return err
	}
	for _, object := range objects {
		if err := addition.Create(ctx, object); err != nil {
			return err
		}
	}
	return nil
}

// deviceManifest returns the objects that add would create.
func deviceManifest(ctx context.Context, addition frontend.Addition) (Manifest, error) {
	objects, err := addition.Plan(ctx)
	if err != nil {
		return Manifest{}, err
	}
	var notes []string
	for _, object := range objects {
		kind := object.GetObjectKind().GroupVersionKind().Kind
		notes = append(notes, fmt.Sprintf("%s %s is new.", kind, object.(metav1.Object).GetName()))
	}
	return manifestOf(objects, append(notes, frontend.GitNotChecked))
}

// tagManifest returns a ControlModule with read-only tags for the selected channels, and its Unit if that is new.
func tagManifest(ctx context.Context, t frontend.Target, selection TagSelection) (Manifest, error) {
	const withValues = false
	all, err := frontend.Channels(ctx, t, selection.Module, selection.Filter, withValues)
	if err != nil {
		return Manifest{}, frontend.ExplainChannels(err, t.Namespace, selection.Module)
	}
	request := frontend.TagRequest{
		Target: t, Module: selection.Module, Name: selection.Name, Unit: selection.Unit, OmitUnit: selection.OmitUnit,
	}
	for _, channel := range all.Items {
		if elements, picked := selection.Picks[channelID(channel)]; picked || len(selection.Picks) == 0 {
			request.Picks = append(request.Picks, frontend.Pick{Channel: channel, Elements: elements})
		}
	}
	plan, err := request.Plan(ctx)
	if err != nil {
		return Manifest{}, err
	}
	if gone := len(selection.Picks) - len(request.Picks); gone > 0 {
		plan.Notes = append(plan.Notes, "The device no longer lists "+prose.Count(gone, "selected channel")+".")
	}
	return manifestOf(plan.Objects, plan.Notes)
}

// manifestOf returns objects as documents in YAML.
func manifestOf(objects []runtime.Object, notes []string) (Manifest, error) {
	manifests, err := frontend.Manifests(objects...)
	if err != nil {
		return Manifest{}, err
	}
	var documents []string
	for _, manifest := range manifests {
		text, err := yaml.Marshal(manifest)
		if err != nil {
			return Manifest{}, err
		}
		documents = append(documents, string(text))
	}
	return Manifest{Text: strings.Join(documents, "---\n"), Notes: notes, Name: objects[len(objects)-1].(metav1.Object).GetName()}, nil
}
