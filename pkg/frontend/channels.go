package frontend

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// maxTags is the maximum number of entries in spec.tags of a ControlModule. tagsFrom can add more.
const maxTags = 1024

// Channels returns the channels of a device that match a filter. If values is true, it returns only the first page, with values.
func Channels(ctx context.Context, t Target, module, filter string, values bool) (*physical.IOModuleChannels, error) {
	all, err := readChannelPages(ctx, t, module, filter, values)
	// Start again once if the device's channels have changed between two pages.
	if apierrors.IsResourceExpired(err) {
		return readChannelPages(ctx, t, module, filter, values)
	}
	return all, err
}

// ExplainChannels explains an error of Channels.
func ExplainChannels(err error, namespace, module string) error {
	return ExplainModule(err, namespace, module,
		"list the channels", "Listing channels needs get on iomodules/channels, as in the ClusterRole fieldplane-view.")
}

func readChannelPages(ctx context.Context, t Target, module, filter string, values bool) (*physical.IOModuleChannels, error) {
	var all *physical.IOModuleChannels
	for next := ""; ; {
		page, err := t.ReadChannels(ctx, t.Namespace, module, physical.ChannelListOptions{
			Continue: next, Filter: filter, Values: values,
		})
		if err != nil {
			return nil, err
		}
		if all == nil {
			all = page
		} else {
			all.Items = append(all.Items, page.Items...)
			all.Truncated = all.Truncated || page.Truncated
		}
		if values {
			// Stop after one page, because reading more values would keep the device busy for a long time.
			return all, nil
		}
		if next = page.Continue; next == "" || len(page.Items) == 0 {
			all.Continue = ""
			all.RemainingItemCount = nil
			return all, nil
		}
	}
}

// NewControlModule returns a ControlModule with the name of an IOModule. channels is the number from which the tags were chosen.
func NewControlModule(namespace, module, unit string, tags []physical.Tag, channels int) (*physical.ControlModule, error) {
	switch n := len(tags); {
	case unit != "" && len(validation.IsDNS1123Subdomain(unit)) > 0:
		return nil, NewError(
			fmt.Sprintf("%q is not the name of a Unit: use only lower-case letters, digits, hyphens and dots", unit),
			"Correct --unit.",
		)
	case n == 0:
		return nil, NewError(fmt.Sprintf("none of the %d channels can be a tag", channels),
			"List them with: kubectl fieldplane device channels "+Clean(module)+" -o wide")
	case n > maxTags:
		return nil, NewError(fmt.Sprintf("%d channels are too many: a ControlModule lists at most %d tags", n, maxTags),
			"Select channels with --filter, for example --filter 'Pump/*'. For declared channels, you can use spec.tagsFrom instead.")
	}
	return &physical.ControlModule{
		TypeMeta:   TypeMeta("ControlModule"),
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: module},
		Spec:       physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: unit}, Tags: tags},
	}, nil
}

// UnusedName returns a name that no ControlModule has, so that a manifest replaces none: the given name, or NAME-2, NAME-3 and so on.
func UnusedName(ctx context.Context, t Target, name string) (string, error) {
	for n, candidate := 2, name; ; n++ {
		_, err := t.Client.PhysicalV1alpha1().ControlModules(t.Namespace).Get(ctx, candidate, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return candidate, nil
		}
		if err != nil {
			return "", Explain(err, "check that the manifest replaces nothing", "get on controlmodules, as in the ClusterRole "+ViewRole)
		}
		candidate = fmt.Sprintf("%s-%d", name, n)
	}
}

// MissingUnit returns an empty Unit if none has this name. Applying it to an existing Unit would remove its settings.
func MissingUnit(ctx context.Context, t Target, name string) ([]runtime.Object, error) {
	_, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).Get(ctx, name, metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		return nil, err
	}
	return []runtime.Object{
		&physical.Unit{TypeMeta: TypeMeta("Unit"), ObjectMeta: metav1.ObjectMeta{Namespace: t.Namespace, Name: name}},
	}, nil
}

// TagOf returns a read-only tag for a channel.
func TagOf(module string, channel physical.ModuleChannel) physical.Tag {
	tag := physical.Tag{Name: channel.Name, IOModuleRef: physical.IOModuleReference{Name: module}}
	if channel.Source == physical.ChannelFromDevice {
		tag.Address = channel.Address
	} else {
		tag.Channel = channel.Name
	}
	return tag
}

// IsReadable reports whether a tag can read a channel.
func IsReadable(channel physical.ModuleChannel) bool {
	return IsSingleValue(channel) && channel.Access != physical.AccessWrite
}

// IsSingleValue reports whether a channel is one value that the device does not refuse.
func IsSingleValue(channel physical.ModuleChannel) bool {
	array := channel.Count > 1 && channel.DataType != physical.DataTypeString
	structure := channel.DataType == "" && channel.DeviceType != ""
	scalar := !array && !structure
	return scalar && channel.Problem == ""
}
