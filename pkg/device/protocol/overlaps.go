package protocol

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// extent is the memory that a value occupies in a device: count elements of size registers or bytes each, from the offset first.
type extent struct {
	area               string
	first, size, count int
	dataType           driver.DataType
	address            fmt.Stringer
}

func (e extent) end() int { return e.first + e.size*e.count }

// overlaps finds values that begin in the middle of another value or of a declared channel, such as in the second register of a float32.
// That is usually a wrong address or data type. The result has a warning by index in values. unit is "registers" or "bytes".
//
// values are the channels under review. declared are the IOModule's channels, which serve only for comparison and get no warnings. locate
// returns the memory of a channel, or false if the channel is to be ignored.
func overlaps(values, declared []v1alpha1.Channel, unit string, locate func(driver.Channel) (extent, bool)) map[int]string {
	type located struct {
		extent
		// index counts through values and then through declared. So an index from len(values) on is a declared channel.
		index int
		name  string
	}
	var all []located
	for i, channel := range slices.Concat(values, declared) {
		if e, ok := locate(DriverChannel(&channel)); ok {
			all = append(all, located{e, i, channel.Name})
		}
	}
	slices.SortStableFunc(all, func(a, b located) int { return cmp.Or(cmp.Compare(a.area, b.area), cmp.Compare(a.first, b.first)) })
	suspects := map[int]string{}
	// Walk through the channels by address, and compare each with enclosing. That is the earlier channel that reaches furthest. Channels
	// with elements of size 1 never become enclosing, because no value can begin in the middle of such an element.
	var enclosing located
	for _, v := range all {
		inside := v.area == enclosing.area && v.first < enclosing.end()
		// Only values get warnings. If v is a declared channel, the warning goes to the value around it.
		blamed := v.index
		if blamed >= len(values) {
			blamed = enclosing.index
		}
		// In an array of float32 at register 100, a value at 102 is simply the second element. A value at 101 splits the first one.
		splitsElement := inside && (v.first-enclosing.first)%enclosing.size != 0
		if splitsElement && blamed < len(values) {
			suspects[blamed] = fmt.Sprintf("%s begins inside %s (%s, %d %s at %s): correct an address or a dataType",
				v.name, enclosing.name, enclosing.dataType, enclosing.size, unit, enclosing.address)
		}
		endsLater := !inside || v.end() > enclosing.end()
		if v.size > 1 && endsLater {
			enclosing = v
		}
	}
	return suspects
}
