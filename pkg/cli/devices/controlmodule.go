package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// printControlModule prints a ControlModule with a tag for each channel that a tag can read or that has a safe value. It also prints the
// Unit, unless that exists.
func (c channelsCommand) printControlModule(ctx context.Context, all *v1alpha1.IOModuleChannels) error {
	tags, skipped, err := c.tagsOf(all.Items)
	if err != nil {
		return err
	}
	controlModule, err := frontend.NewControlModule(c.Namespace, c.module, c.unit, tags, len(all.Items))
	if err != nil {
		return err
	}
	if controlModule.Name, err = c.nameFor(ctx, controlModule); err != nil {
		return err
	}
	if err := printManifests(c.Out, c.output, append(c.missingUnit(ctx), controlModule)...); err != nil {
		return err
	}
	if controlModule.Name != c.module {
		fmt.Fprintf(c.ErrOut, "ControlModule %s exists and keeps its tags, so this one is %s.\n", c.module, controlModule.Name)
	}
	if len(skipped) > 0 {
		fmt.Fprintf(c.ErrOut, "Without a tag, because they are refused, write-only or not single values: %s\n", strings.Join(skipped, ", "))
	}
	if len(c.safeValues) == 0 {
		fmt.Fprintln(c.ErrOut, "All tags are read-only, so HOLD writes nothing. For each output, add --safe-value CHANNEL=VALUE.")
	}
	return nil
}

// nameFor returns the name for a new ControlModule. It is that of the IOModule, unless an existing ControlModule would lose something.
func (c channelsCommand) nameFor(ctx context.Context, printed *v1alpha1.ControlModule) (string, error) {
	existing, err := c.Client.PhysicalV1alpha1().ControlModules(c.Namespace).Get(ctx, c.module, metav1.GetOptions{})
	switch {
	case err != nil:
	case extends(printed, existing):
		return c.module, nil
	case c.unit != "" && len(c.safeValues) > 0:
		// A second ControlModule could give an output two safe values.
		return "", frontend.NewError(
			fmt.Sprintf("the manifest would remove settings of ControlModule %s of Unit %s", existing.Name, existing.Spec.UnitRef.Name),
			"Repeat each --safe-value, or edit that ControlModule. For a second one, leave out --unit, and set the Unit in the manifest.")
	}
	return frontend.UnusedName(ctx, c.Target, c.module)
}

// extends reports whether a ControlModule has all settings of an existing one, apart from the safe values that it sets.
func extends(printed, existing *v1alpha1.ControlModule) bool {
	printed, existing = printed.DeepCopy(), existing.DeepCopy()
	v1alpha1.SetObjectDefaults_ControlModule(printed)
	v1alpha1.SetObjectDefaults_ControlModule(existing)
	for _, previous := range existing.Spec.Tags {
		keeps := func(tag v1alpha1.Tag) bool {
			previous := previous
			if tag.SafeValue != nil {
				previous.SafeValue, previous.Access, previous.DataType = tag.SafeValue, tag.Access, cmp.Or(previous.DataType, tag.DataType)
			}
			return equality.Semantic.DeepEqual(tag, previous)
		}
		if !slices.ContainsFunc(printed.Spec.Tags, keeps) {
			return false
		}
	}
	existing.Spec.Tags = printed.Spec.Tags
	return equality.Semantic.DeepEqual(printed.Spec, existing.Spec)
}

// missingUnit returns the Unit of the tags if it does not exist.
func (c channelsCommand) missingUnit(ctx context.Context) []runtime.Object {
	if c.unit == "" {
		fmt.Fprintln(c.ErrOut, "Before you apply it, set spec.unitRef.name to the Unit, or add --unit UNIT.")
		return nil
	}
	missing, err := frontend.MissingUnit(ctx, c.Target, c.unit)
	if err != nil {
		fmt.Fprintf(c.ErrOut, "The Unit is not printed, because it may exist: %s\n", frontend.Clean(err.Error()))
	}
	return missing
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
