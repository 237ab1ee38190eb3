package ioprobe

import (
	"cmp"
	"slices"
	"unicode"
	"unicode/utf8"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// This file prepares the channels and texts that a device reports for clients. A device can send any bytes, of any length.

const (
	// maxText and maxAddress limit one text. OPC UA allows 4,096 characters in a NodeId.
	maxText    = 512
	maxAddress = 4 * 4096
)

// prepareForClients adds the settings of declared channels. It also makes all texts from the device safe to store, send and show.
func prepareForClients(list *driver.ChannelList, declared []v1alpha1.Channel) {
	byName := make(map[string]*v1alpha1.Channel, len(declared))
	for i := range declared {
		byName[declared[i].Name] = &declared[i]
	}
	// kept has its own memory, so that the slice from the driver stays unchanged.
	kept := slices.Grow(list.Items[:0:0], len(list.Items))
	for _, item := range list.Items {
		if len(item.Address) > maxAddress || !utf8.ValidString(item.Address) {
			// Drop the channel, because a shortened or repaired address would not work.
			list.Truncated = true
			continue
		}
		if d := byName[item.Name]; item.Declared && d != nil {
			applyDeclaration(&item, d)
		}
		if r := ptr.Deref(item.Range, driver.Range{}); !driver.Finite(r.Low) || !driver.Finite(r.High) {
			// Drop the range, because JSON cannot encode NaN or infinity.
			item.Range = nil
		}
		item.Name = printable(item.Name)
		item.DeviceType = printable(item.DeviceType)
		item.Unit = printable(item.Unit)
		item.Message = printable(item.Message)
		kept = append(kept, item)
	}
	list.Items = kept
}

// applyDeclaration replaces what the device reports about a channel with the settings that the IOModule declares.
func applyDeclaration(item *driver.ChannelInfo, d *v1alpha1.Channel) {
	item.Unit = cmp.Or(d.EngineeringUnit, item.Unit)
	if d.Access != "" {
		item.Access = driver.Access(d.Access)
	}
	switch hasKnownLength := item.Dimensions() != nil && item.Count > 0; {
	case d.Count != nil && hasKnownLength:
		// An element must exist both in the declaration and on the device.
		item.Count = min(item.Count, int(*d.Count))
	case d.Count != nil:
		item.Count = int(*d.Count)
	}
	if r := ptr.Deref(d.Range, v1alpha1.ValueRange{}); r.Low != nil && r.High != nil {
		item.Range = &driver.Range{Low: *r.Low, High: *r.High}
	}
}

// printable returns a text without control characters, with at most maxText bytes.
func printable(text string) string {
	return texts.CutBytes(texts.FilterRunes(text, maxText, unicode.IsGraphic), maxText)
}
