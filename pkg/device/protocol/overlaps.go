package protocol

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// extent is the memory of a value with count elements of a size.
type extent struct {
	area               string
	first, size, count int
	dataType           driver.DataType
	address            fmt.Stringer
}

func (e extent) end() int { return e.first + e.size*e.count }

// overlaps returns, by index, the values that begin inside another value or channel, or contain the beginning of one.
func overlaps(values, declared []v1alpha1.Channel, unit string, locate func(driver.Channel) (extent, bool)) map[int]string {
	type located struct {
		extent
		index int
		name  string
	}
	var all []located
	for i, channel := range slices.Concat(values, declared) {
		if e, ok := locate(DriverChannel(&channel)); ok {
			all = append(all, located{e, i, channel.Name})
		}
	}
	slices.SortStableFunc(all, func(a, b located) int { return cmp.Or(cmp.Compare(a.area, b.area), a.first-b.first) })
	suspects := map[int]string{}
	// wide is the value with several addresses that ends last.
	var wide located
	for _, v := range all {
		inside := v.area == wide.area && v.first < wide.end()
		blamed := v.index
		if blamed >= len(values) {
			blamed = wide.index
		}
		if inside && (v.first-wide.first)%wide.size != 0 && blamed < len(values) {
			suspects[blamed] = fmt.Sprintf("%s begins inside %s (%s, %d %s at %s): correct an address or a dataType",
				v.name, wide.name, wide.dataType, wide.size, unit, wide.address)
		}
		if v.size > 1 && (!inside || v.end() > wide.end()) {
			wide = v
		}
	}
	return suspects
}
