package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// printControlModule prints a ControlModule with a tag for each channel that a tag can read or that has a safe value. It also prints the
// Unit, unless that exists: applying an empty Unit would remove its settings.
func (c channelsCommand) printControlModule(ctx context.Context, all *v1alpha1.IOModuleChannels) error {
	tags, skipped, err := c.tagsOf(all.Items)
	if err != nil {
		return err
	}
	controlModule, err := frontend.NewControlModule(c.Namespace, c.module, c.unit, tags, len(all.Items))
	if err != nil {
		return err
	}
	if err := c.checkReplacement(ctx, tags); err != nil {
		return err
	}
	if err := printManifests(c.Out, c.output, append(c.missingUnit(ctx), controlModule)...); err != nil {
		return err
	}
	if len(skipped) > 0 {
		fmt.Fprintf(c.ErrOut, "Without a tag, because they are refused, write-only or not single values: %s\n", strings.Join(skipped, ", "))
	}
	if len(c.safeValues) == 0 {
		fmt.Fprintln(c.ErrOut, "All tags are read-only, so HOLD writes nothing. For each output, add --safe-value CHANNEL=VALUE.")
	}
	return nil
}

// checkReplacement refuses tags that would remove safe values of the existing ControlModule, or take it from another Unit.
// A manifest without a Unit cannot be applied, so it replaces nothing.
func (c channelsCommand) checkReplacement(ctx context.Context, tags []v1alpha1.Tag) error {
	if c.unit == "" {
		return nil
	}
	const rename = "For a second ControlModule, leave out --unit, and edit the name and the Unit in the manifest."
	existing, err := c.Client.PhysicalV1alpha1().ControlModules(c.Namespace).Get(ctx, c.module, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		fmt.Fprintf(c.ErrOut, "The manifest may replace an existing ControlModule: %s\n", frontend.Clean(err.Error()))
		return nil
	case existing.Spec.UnitRef.Name != c.unit:
		return frontend.NewError(fmt.Sprintf("ControlModule %s belongs to Unit %s", existing.Name, existing.Spec.UnitRef.Name), rename)
	}
	for _, previous := range existing.Spec.Tags {
		kept := slices.ContainsFunc(tags, func(tag v1alpha1.Tag) bool { return tag.Name == previous.Name && tag.SafeValue != nil })
		if previous.SafeValue != nil && !kept {
			return frontend.NewError(
				fmt.Sprintf("the manifest would remove the safe value of %s/%s", existing.Name, frontend.Clean(previous.Name)),
				"Repeat each --safe-value. "+rename)
		}
	}
	return nil
}

// missingUnit returns the Unit of the tags if it does not exist.
func (c channelsCommand) missingUnit(ctx context.Context) []runtime.Object {
	if c.unit == "" {
		fmt.Fprintln(c.ErrOut, "Before you apply it, set spec.unitRef.name to the Unit, or add --unit UNIT.")
		return nil
	}
	_, err := c.Client.PhysicalV1alpha1().Units(c.Namespace).Get(ctx, c.unit, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return []runtime.Object{
			&v1alpha1.Unit{TypeMeta: frontend.TypeMeta("Unit"), ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, Name: c.unit}},
		}
	case err != nil:
		fmt.Fprintf(c.ErrOut, "The Unit is not printed, because it may exist: %s\n", frontend.Clean(err.Error()))
	}
	return nil
}

// tagsOf returns the tags for channels, and the names of channels without one. The outputs come first, in the order of the safe values,
// because HOLD writes them in the declared order.
func (c channelsCommand) tagsOf(channels []v1alpha1.ModuleChannel) (tags []v1alpha1.Tag, skipped []string, err error) {
	outputs := map[string]bool{}
	for _, text := range c.safeValues {
		tag, err := c.outputOf(channels, text)
		if err != nil {
			return nil, nil, err
		}
		if outputs[tag.Name] {
			return nil, nil, frontend.NewError(frontend.Clean(tag.Name)+" has two safe values", "Remove one --safe-value.")
		}
		outputs[tag.Name] = true
		tags = append(tags, tag)
	}
	for _, channel := range channels {
		switch {
		case outputs[channel.Name]:
		case frontend.IsReadable(channel):
			tags = append(tags, frontend.TagOf(c.module, channel))
		default:
			skipped = append(skipped, frontend.Clean(channel.Name))
		}
	}
	return tags, skipped, nil
}

// outputOf returns the writable tag for a text such as "speed=0". The server checks the value.
func (c channelsCommand) outputOf(channels []v1alpha1.ModuleChannel, text string) (v1alpha1.Tag, error) {
	refuse := func(problem, advice string) (v1alpha1.Tag, error) {
		return v1alpha1.Tag{}, frontend.NewError(fmt.Sprintf("--safe-value %s: %s", frontend.Clean(text), problem), advice)
	}
	list := "List the channels with: kubectl fieldplane device channels " + frontend.Clean(c.module) + " -o wide"
	name, value, hasValue := strings.Cut(text, "=")
	i := slices.IndexFunc(channels, func(channel v1alpha1.ModuleChannel) bool { return channel.Name == name })
	switch {
	case !hasValue:
		return refuse("the value is missing", "Example: --safe-value speed=0")
	case i < 0 && c.filter != "":
		return refuse("--filter selects no such channel", list)
	case i < 0:
		return refuse("there is no such channel", list)
	case channels[i].Access == v1alpha1.AccessRead:
		return refuse("the channel is read-only", list)
	case !frontend.IsSingleValue(channels[i]):
		return refuse("the channel cannot be written as one value", list)
	}
	channel := channels[i]
	tag := frontend.TagOf(c.module, channel)
	tag.Access = cmp.Or(channel.Access, v1alpha1.AccessReadWrite)
	tag.SafeValue = &value
	if channel.Source == v1alpha1.ChannelFromDevice {
		// With the type, the server can check the safe value, and HOLD needs no read.
		tag.DataType = channel.DataType
	}
	return tag, nil
}
