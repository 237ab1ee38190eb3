package scenario

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// addRefreshedTags gives each Unit a point that falls back, and a tag for it as the documentation advises. Some sequences write it.
func (p *Plant) addRefreshedTags(r *rand.Rand) {
	for i := range p.Units {
		unit := &p.Units[i]
		tag := Tag{
			Name: "refreshed", Device: r.IntN(len(p.Devices)), Access: v1alpha1.AccessReadWrite,
			Period: pick(r, time.Second, time.Minute), RefreshPeriod: pick(r, 2*time.Second, 3*time.Second),
		}
		device := &p.Devices[tag.Device]
		if device.Quirks.Blocks {
			// A write of a neighbour would also restart the time of the point.
			continue
		}
		if device.Quirks.RTU {
			// The period must allow for the wait after a lost reply.
			tag.RefreshPeriod = 3 * time.Second
		}
		switch r.IntN(6) {
		case 0:
			tag.Access = v1alpha1.AccessWrite
		case 1:
			tag.OnDifference = pick(r, v1alpha1.DifferenceReport, v1alpha1.DifferenceAccept)
		}
		tag.Point = len(device.Points)
		// The devices of a gateway begin with the same slice.
		device.Points = append(slices.Clone(device.Points), v1alpha1.DataTypeInt16)
		device.FallsBack = append(device.FallsBack, tag.Point)
		unit.Tags = append(unit.Tags, tag)
		for _, name := range v1alpha1.SequenceNames() {
			if name.Stops() || name == v1alpha1.SequenceReset {
				continue
			}
			if steps := unit.Sequences[name]; len(steps) > 0 && oneIn(r, 3) {
				index := r.IntN(len(steps))
				steps[index] = write(unit.path(tag), stepValue(i, name, index))
			}
		}
	}
}

// ChangedBetweenRefreshes returns a scenario in which someone changes a refreshed output at its device during a run. The tag is read so
// rarely that only its refresh can notice that.
func ChangedBetweenRefreshes() Scenario {
	device := Device{Delay: 2 * time.Millisecond, Declared: InTags}
	device.Protocol = v1alpha1.ProtocolModbus
	device.Points = []v1alpha1.DataType{v1alpha1.DataTypeInt16}
	device.FallsBack = []int{0}
	tag := Tag{Name: "refreshed", Access: v1alpha1.AccessReadWrite, Period: time.Minute, RefreshPeriod: 3 * time.Second}
	unit := Unit{Namespace: "north", Name: "unit0", Tags: []Tag{tag}}
	g := generator{Scenario: Scenario{Plant: Plant{Devices: []Device{device}, Units: []Unit{unit}}}}
	g.startAll()
	g.now += sequenceTime
	g.write(unit)
	// Just after a refresh: a later change could fall between the reading and the write of the next one.
	g.now += 5*tag.RefreshPeriod + 100*time.Millisecond
	g.add(LocalChange{Value: history.LocalValue}, 0)
	g.settle(long)
	return g.finish()
}
