//go:build extended

package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1/fake"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// readTrends returns the tags of a Unit with their last hour, as the runtime does: the devices did not respond for six minutes, and tags
// named flow are recorded since ten minutes.
func (s *site) readTrends(action clienttesting.Action) (bool, runtime.Object, error) {
	list, ok := action.(physicalfake.ListTagsAction)
	if !ok {
		return false, nil, nil
	}
	options := list.Options
	unit := list.Name
	if len(options.Tags) == 0 || len(options.Tags) > 64 || options.Since != "1h" {
		return true, nil, fmt.Errorf("unexpected options %+v", options)
	}
	s.trendRequests.Add(int32(len(options.Tags)))
	read := &physical.UnitTags{}
	last := time.Now().Truncate(10 * time.Second)
	for _, tag := range s.tags[unit] {
		var value float64
		if _, err := fmt.Sscanf(*tag.Value, "%g", &value); err != nil || !slices.Contains(options.Tags, tag.Tag) {
			continue
		}
		if tag.Trend != nil {
			tag.Trend = slices.Clone(tag.Trend)
			for i := range tag.Trend {
				tag.Trend[i].StartedAt = metav1.NewTime(last.Add(time.Duration(i+1-len(tag.Trend)) * 10 * time.Second))
			}
			read.Items = append(read.Items, tag)
			continue
		}
		length := 360
		if strings.Contains(tag.Tag, "/flow") {
			length = 60
		}
		for i := length - 1; i >= 0; i-- {
			if (i > 150 && i < 186) || (i < 20 && tag.Quality != physical.QualityGood) {
				continue
			}
			now := value * (1 + 0.1*math.Sin(float64(i)/40) - float64(i)/3000)
			tag.Trend = append(tag.Trend, physical.TagInterval{
				StartedAt: metav1.NewTime(last.Add(-time.Duration(i) * 10 * time.Second)), Min: now * 0.98, Max: now * 1.03, Last: now,
			})
		}
		read.Items = append(read.Items, tag)
	}
	return true, read, nil
}

// addRisingLevels adds Units whose level rises steadily, and is recorded for 30 to 40 s. Each has the lead of its runtime's clock.
// Live values arrive later than the history.
func (s *site) addRisingLevels(t testing.TB, leads map[string]time.Duration) {
	const interval = 10 * time.Second
	began := time.Now().Add(-time.Hour)
	levelAt := func(at time.Time) float64 { return at.Sub(began).Seconds() }
	for name := range leads {
		s.add(t, unit(name, physical.UnitRunning, time.Hour), s.equip(name, "scale", declared{name: "level", value: "0", unit: "mm"}))
	}
	s.change.Store(new(func(tag *physical.TagValue) {
		if tag.EngineeringUnit == "mm" {
			tag.Value = new(fmt.Sprint(levelAt(time.Now().Add(-300 * time.Millisecond))))
		}
	}))
	s.client.PrependReactor("get", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		list, _ := action.(physicalfake.ListTagsAction)
		lead, rises := leads[list.Name]
		if !rises {
			return false, nil, nil
		}
		tag := physical.TagValue{Tag: list.Name + "/level"}
		now := time.Now()
		for from := now.Add(lead - 3*interval).Truncate(interval).Add(-lead); from.Before(now); from = from.Add(interval) {
			last := min(levelAt(from.Add(interval)), levelAt(now))
			tag.Trend = append(tag.Trend, physical.TagInterval{
				StartedAt: metav1.NewTime(from.Add(lead)), Min: levelAt(from), Max: last, Last: last,
			})
		}
		return true, &physical.UnitTags{Items: []physical.TagValue{tag}}, nil
	})
}

// Req: U-02, U-04, U-05
func TestTrendsShowTheLastHour(t *testing.T) { showTrends(t) }

// showTrends runs the scenario with the trends of a normal day and of a Unit with 1,000 tags. It returns what the scenario prints.
func showTrends(t testing.TB) string {
	s := dayShift(t)
	var many []declared
	for i := range 1000 {
		many = append(many, declared{name: fmt.Sprintf("value-%03d", i), value: "50.0", unit: "%", low: 0, high: 100})
	}
	s.add(t, unit("tank-farm", physical.UnitRunning, time.Hour), s.equip("tank-farm", "scale", many...))
	s.addRisingLevels(t, map[string]time.Duration{
		"agrees": 0, "behind": -15 * time.Second, "ahead": 17 * time.Second, "far-ahead": time.Hour,
	})
	return browser.Run(t, "trends.mjs", s.serve(t), map[string]func() error{
		"few": func() error {
			if count := s.trendRequests.Load(); count == 0 || count > 100 {
				return fmt.Errorf("the page asked for the trends of %d tags, most of them not on the screen", count)
			}
			return nil
		},
	})
}
