package devices

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file compares the readings of a device with their declared ranges. A reading outside its range often shows a wrong scaling or a
// broken wire.

// maxRangePages limits the reads of channels, because each page keeps the device busy for up to 10 s.
const maxRangePages = 3

// rangedReading is the value of a read-only tag or channel that has a range.
type rangedReading struct {
	name, value string
	settings    plantconfig.Resolved
}

// checkRanges returns a hint for each reading outside its range. The check fails if a reading is implausible. There is no check if no
// reading has a range.
func checkRanges(ctx context.Context, target frontend.Target, module *v1alpha1.IOModule) ([]reportedCheck, []v1alpha1.DeviceQuirk) {
	channels := plantconfig.ChannelsOf(&module.Spec)
	readings := tagReadings(ctx, target, module, channels)
	readings = append(readings, channelReadings(ctx, target, module, channels, readings)...)
	if len(readings) == 0 {
		return nil, nil
	}
	var hints []v1alpha1.DeviceQuirk
	implausible := 0
	for _, r := range readings {
		declared, _ := r.settings.MeasuringRange()
		if !declared.Excludes(r.value) {
			continue
		}
		shown := strings.TrimSpace(terminal.ShortValue(&r.value, "") + " " + r.settings.EngineeringUnit)
		hint := v1alpha1.DeviceQuirk{
			Evidence: fmt.Sprintf("%s reads %s, outside its range, %s", r.name, shown, declared),
			Remedy:   "Compare it with the real value.",
		}
		if number, _ := strconv.ParseFloat(r.value, 64); r.settings.Plausibility().Excludes(number) {
			implausible++
			hint.Remedy = "It is implausible, so a condition on it can hold its Unit."
		}
		hints = append(hints, hint)
	}
	check := reportedCheck{Name: "ranges", Result: resultOK}
	check.Found = fmt.Sprintf("%d of %d readings are within their range", len(readings)-len(hints), len(readings))
	if implausible > 0 {
		check.Result = resultFailed
		check.Found = fmt.Sprintf("%d of %d readings are far outside their range", implausible, len(readings))
		check.Advice = "Check the sensor and its wiring, then dataType and scaling. If the value is real, correct the range."
	}
	return []reportedCheck{check}, hints
}

func hasRange(r *plantconfig.Resolved) bool {
	_, exists := r.MeasuringRange()
	return exists && !r.Access.Writable()
}

// tagReadings returns the readings of the device's tags. It ignores errors, because checkRuntimes reports them.
func tagReadings(ctx context.Context, target frontend.Target, module *v1alpha1.IOModule, channels plantconfig.Channels) []rangedReading {
	client := target.Client.PhysicalV1alpha1()
	list, err := client.ControlModules(target.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	byUnit := map[string]map[string]plantconfig.Resolved{}
	for i := range list.Items {
		unit := list.Items[i].Spec.UnitRef.Name
		config := plantconfig.Of(plantconfig.Objects{
			Unit: &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: unit}}, ControlModules: []*v1alpha1.ControlModule{&list.Items[i]},
		})
		for tag := range config.AllTags(map[string]*v1alpha1.IOModuleSpec{module.Name: &module.Spec}) {
			r, problem := channels.Resolve(&tag)
			if tag.IOModule != module.Name || problem != nil || !hasRange(&r) {
				continue
			}
			if byUnit[unit] == nil {
				byUnit[unit] = map[string]plantconfig.Resolved{}
			}
			byUnit[unit][tag.Path()] = r
		}
	}
	var readings []rangedReading
	for _, unit := range slices.Sorted(maps.Keys(byUnit)) {
		tags, err := client.Units(target.Namespace).GetTags(ctx, unit, metav1.GetOptions{})
		if err != nil {
			continue
		}
		for _, tag := range tags.Items {
			if r, ranged := byUnit[unit][tag.Tag]; ranged && tag.Value != nil && tag.Quality != v1alpha1.QualityBad {
				readings = append(readings, rangedReading{"tag " + tag.Tag, *tag.Value, r})
			}
		}
	}
	return readings
}

// channelReadings returns the readings of the declared channels that none of the tags has. It ignores errors, because the check of the
// first value reports them.
func channelReadings(
	ctx context.Context, target frontend.Target, module *v1alpha1.IOModule, channels plantconfig.Channels, tags []rangedReading,
) (readings []rangedReading) {
	hasTag := map[string]bool{}
	for _, tag := range tags {
		hasTag[tag.settings.Address] = true
	}
	wanted := map[string]plantconfig.Resolved{}
	for _, channel := range module.Spec.Channels {
		r, problem := channels.Resolve(&plantconfig.Tag{Channel: channel.Name})
		if problem == nil && !channel.Access.Writable() && hasRange(&r) && !hasTag[r.Address] {
			wanted[channel.Name] = r
		}
	}
	options := v1alpha1.ChannelListOptions{Values: true}
	for n := 0; n < maxRangePages && len(wanted) > 0; n++ {
		page, err := target.ReadChannels(ctx, target.Namespace, module.Name, options)
		if err != nil {
			break
		}
		for _, channel := range page.Items {
			if r, ranged := wanted[channel.Name]; ranged && channel.Value != nil {
				readings = append(readings, rangedReading{"channel " + channel.Name, *channel.Value, r})
			}
			delete(wanted, channel.Name)
		}
		if options.Continue = page.Continue; page.Continue == "" {
			break
		}
	}
	return readings
}
