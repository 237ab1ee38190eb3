package devices

import (
	"context"
	"fmt"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// printControlModule prints a ControlModule with tags for the selected channels. It also prints the Unit, unless that exists.
func (c channelsCommand) printControlModule(ctx context.Context, all *v1alpha1.IOModuleChannels) error {
	picks, err := c.picks(all.Items)
	if err != nil {
		return err
	}
	wholeDevice := strings.Trim(c.filter, "*") == "" && len(c.channels) == 0
	manifest, err := frontend.TagRequest{
		Target: c.Target, Module: c.module, Picks: picks, Unit: c.unit, OmitUnit: c.omitUnit,
		Name: c.name, WholeDevice: wholeDevice, MayExtend: true,
	}.Plan(ctx)
	if err != nil {
		return err
	}
	if err := printManifests(c.Out, c.output, manifest.Objects...); err != nil {
		return err
	}
	for _, note := range manifest.Notes {
		fmt.Fprintln(c.ErrOut, note)
	}
	if wholeDevice && c.name == "" {
		fmt.Fprintln(c.ErrOut, "A second manifest of this device needs --name. Otherwise it can replace this one.")
	}
	if len(c.safeValues) == 0 {
		fmt.Fprintln(c.ErrOut, "All tags are read-only, so HOLD writes nothing. For each output, add --safe-value CHANNEL=VALUE.")
	}
	return nil
}

// picks returns the outputs in the order of their flags, and then the channels that --channel names, or all others.
func (c channelsCommand) picks(channels []v1alpha1.ModuleChannel) (picks []frontend.Pick, err error) {
	isOutput := map[[2]string]bool{}
	for _, text := range c.safeValues {
		output, err := c.outputOf(channels, text)
		if err != nil {
			return nil, err
		}
		picks = append(picks, output)
		// The other elements of an array still get read-only tags, if it can be read.
		channel := output.Channel
		isOutput[[2]string{channel.Name, channel.Address}] = output.Elements == "" || channel.Access == v1alpha1.AccessWrite
	}
	var others []frontend.Pick
	for _, text := range c.channels {
		found := find(channels, text)
		if len(found) == 0 {
			return nil, c.refuse("--channel", text, c.noSuchChannel())
		}
		others = append(others, found...)
	}
	if len(c.channels) == 0 {
		for _, channel := range channels {
			others = append(others, frontend.Pick{Channel: channel})
		}
	}
	for _, pick := range others {
		if !isOutput[[2]string{pick.Channel.Name, pick.Channel.Address}] {
			picks = append(picks, pick)
		}
	}
	return picks, nil
}

// find returns the channels with a name, or else with an address. A text such as "Rejects[0-9]" selects elements.
func find(channels []v1alpha1.ModuleChannel, text string) []frontend.Pick {
	matching := func(wanted, elements string) (named []frontend.Pick) {
		var addressed []frontend.Pick
		for _, channel := range channels {
			pick := frontend.Pick{Channel: channel, Elements: elements}
			if channel.Name == wanted {
				named = append(named, pick)
			} else if channel.Address == wanted && (elements != "" || !isFirstElement(channel)) {
				addressed = append(addressed, pick)
			}
		}
		if len(named) == 0 {
			return addressed
		}
		return named
	}
	found := matching(text, "")
	if array, elements, ok := strings.CutLast(text, "["); len(found) == 0 && ok && strings.HasSuffix(elements, "]") {
		return matching(array, strings.TrimSuffix(elements, "]"))
	}
	return found
}

// isFirstElement reports whether an array is listed with the address of its first element. That address must not select the whole array.
func isFirstElement(channel v1alpha1.ModuleChannel) bool {
	return frontend.Dimensions(channel) != nil && strings.HasSuffix(channel.Address, "0]")
}

// outputOf returns the output for a text such as "speed=0". It checks the value only against a type that the device reports.
func (c channelsCommand) outputOf(channels []v1alpha1.ModuleChannel, text string) (frontend.Pick, error) {
	refuse := func(problem string) (frontend.Pick, error) {
		return frontend.Pick{}, c.refuse("--safe-value", text, problem)
	}
	name, value, hasValue := strings.Cut(text, "=")
	found := find(channels, name)
	switch {
	case !hasValue:
		return frontend.Pick{}, frontend.NewError(fmt.Sprintf("--safe-value %s: the value is missing", frontend.Clean(text)),
			"Example: --safe-value speed=0")
	case len(found) == 0:
		return refuse(c.noSuchChannel())
	case len(found) > 1:
		return refuse("several channels have this name: select one with --filter ADDRESS")
	}
	output := found[0]
	output.SafeValue = &value
	switch {
	case output.Channel.Access == v1alpha1.AccessRead:
		return refuse("the channel is read-only")
	case output.Obstacle() != "":
		return refuse(output.Obstacle())
	case frontend.Dimensions(output.Channel) != nil && output.Elements == "":
		return refuse(fmt.Sprintf("the channel is an array: name its elements, such as %s[%s]",
			frontend.Clean(output.Channel.Name), frontend.AllElements(output.Channel)))
	}
	// The list lacks the scaling of a declared channel, so only the server can check its value.
	if output.Channel.Source == v1alpha1.ChannelFromDevice {
		if errs := physicalrules.ValidateTagValue(nil, value, &v1alpha1.Tag{DataType: output.Channel.DataType}); len(errs) > 0 {
			return refuse("the value " + errs[0].Detail)
		}
	}
	return output, nil
}

func (c channelsCommand) noSuchChannel() string {
	if c.filter != "" {
		return "--filter selects no such channel"
	}
	return "there is no such channel"
}

func (c channelsCommand) refuse(flag, text, problem string) error {
	return frontend.NewError(fmt.Sprintf("%s %s: %s", flag, frontend.Clean(text), problem),
		"List the channels with: "+prose.PluginCommand(c.Namespace, "device channels", frontend.Clean(c.module), "-o wide"))
}
