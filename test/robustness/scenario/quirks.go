package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// QuirkOnSlowLine returns a scenario in which two Units run at a slow device with one connection. The first output of the second Unit
// gets a quirk, or all points do. Then that Unit is stopped.
func QuirkOnSlowLine(protocol v1alpha1.Protocol, quirk history.FaultKind, allPoints bool) Scenario {
	device := Device{Delay: 120 * time.Millisecond, Declared: InTags}
	device.Options = devices.Options{Protocol: protocol, OneConnection: true}
	device.Points = slices.Repeat([]v1alpha1.DataType{v1alpha1.DataTypeInt16}, 2*pointsPerUnit)
	g := generator{Scenario: Scenario{Plant: Plant{Devices: []Device{device}}}}
	for i := range 2 {
		unit := Unit{Namespace: "north", Name: fmt.Sprint("unit", i)}
		for point := i * pointsPerUnit; point < (i+1)*pointsPerUnit; point++ {
			output := Tag{Name: channelName(point), Point: point, Access: v1alpha1.AccessReadWrite, Period: time.Second}
			unit.Tags = append(unit.Tags, output)
		}
		g.Plant.Units = append(g.Plant.Units, unit)
	}
	healthy, stopped := &g.Plant.Units[0], &g.Plant.Units[1]
	g.Plant.addLogicTags(healthy, 0, 0)
	for _, name := range []string{levelTag, stateTag} {
		high := v1alpha1.TagCondition{Tag: healthy.path(healthy.logicTag(name)), Above: new(0.0)}
		healthy.Interlocks = append(healthy.Interlocks, Interlock{Interlock: v1alpha1.Interlock{Name: name, TagCondition: high}})
	}
	fault := history.Fault{Kind: quirk, Point: stopped.Tags[0].Point}
	if allPoints {
		fault.Point = history.AllPoints
	}
	g.startAll()
	g.now += sequenceTime
	g.write(*stopped)
	g.now += sequenceTime
	g.add(fault, long)
	g.now += time.Second
	g.add(history.Command{Unit: stopped.Name, Name: v1alpha1.CommandStop}, 0)
	g.settle(long / 2)
	return g.finish()
}
