//go:build extended

package console

import (
	"fmt"
	"testing"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// meters is a plant with long names and long numbers, up to those of int64 and float64. Every second Unit has no key values.
func meters(t testing.TB, count int) *site {
	numbers := []string{
		"1315720", "-1234567.891", "123456789.125", "987654321012345", "-9223372036854775808", "-1.2345678901234567e+300", "4294967295",
	}
	units := []string{"s", "kWh", "Nm³/h (dry air)", "", "°C"}
	s := newSite()
	values := map[string]string{}
	for i := range count {
		name := fmt.Sprint("compressed-air-station-of-the-northern-building-", i)
		added := unit(name, physical.UnitRunning, time.Hour)
		var tags []declared
		for j, tag := range []string{"accumulated-operating-time", "DischargePressureAfterCooler_PV", "energy", "setpoint"} {
			number := numbers[(i+j)%len(numbers)]
			tags = append(tags, declared{
				name: tag, value: number, unit: units[(i+2*j)%len(units)], high: float64(j%2) * 1600000, writable: tag == "setpoint",
			})
			values[name+"/"+tag] = number
			if i%2 == 0 {
				added.Spec.KeyValues = append(added.Spec.KeyValues, name+"/"+tag)
			}
		}
		added.Spec.Interlocks = []physical.Interlock{{
			Name:         "discharge-pressure-much-too-high",
			TagCondition: physical.TagCondition{Tag: name + "/DischargePressureAfterCooler_PV", Above: new(1250000.0)},
		}}
		added.Status.Interlocks = []physical.TrippedInterlock{{Name: added.Spec.Interlocks[0].Name}}
		added.Spec.Parameters = []physical.UnitParameter{{Name: "service-interval", Default: new(144000000000000.0), EngineeringUnit: "s"}}
		s.add(t, added, s.equip(name, "plc", tags...))
	}
	// The site would move and shorten the numbers that have a fraction.
	s.change.Store(new(func(tag *physical.TagValue) { tag.Value = new(values[tag.Tag]) }))
	return s
}

// A few Units and many Units get tiles of other sizes.
//
// Req: U-02, U-05
func TestLongNumbersAreNeverSplit(t *testing.T) {
	for _, count := range []int{6, 14} {
		t.Run(fmt.Sprint(count, " Units"), func(t *testing.T) { browser.Run(t, "numbers.mjs", meters(t, count).serve(t), nil) })
	}
}

// Req: U-02, U-07
func TestPhoneShowsFourUnitsWithButtons(t *testing.T) {
	s, _ := dairy(t, 4)
	browser.Run(t, "phone.mjs", s.serve(t), nil)
}

// Req: U-02
func TestCaptionsClaimOnlyWhatWasRecorded(t *testing.T) {
	five := physical.TagInterval{Min: 5, Max: 5, Last: 5}
	s := newSite()
	s.add(t, unit("sparse", physical.UnitRunning, time.Hour), s.equip("sparse", "plc",
		declared{name: "single", value: "5", unit: "bar", past: []physical.TagInterval{five}, quality: physical.QualityBad},
		declared{name: "steady", value: "5", unit: "bar", past: []physical.TagInterval{five, five, five}},
		declared{name: "nearly", value: "5", unit: "bar", past: []physical.TagInterval{five, {Min: 5, Max: 5.0001, Last: 5}, five}},
		declared{name: "wave", value: "5", unit: "m"}))
	browser.Run(t, "captions.mjs", s.serve(t), map[string]func() error{
		"lose": func() error {
			s.change.Store(new(func(tag *physical.TagValue) { tag.Quality = physical.QualityBad }))
			return nil
		},
		"regain": func() error { s.change.Store(nil); return nil },
	})
}
