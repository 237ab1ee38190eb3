package console

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: R-01, U-02
func TestPagesShowExcerptOfLargeUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tags []string
		all := &physical.UnitTags{}
		for i := range 2 * maxTagRows {
			tags = append(tags, fmt.Sprintf("t%05d", i))
			all.Items = append(all.Items, physical.TagValue{Tag: "mixing/" + tags[i]})
		}
		part := wire("mixing", tags...)
		for i := range part.Spec.Tags {
			part.Spec.Tags[i].IOModuleRef.Name = "io"
			part.Spec.Tags[i].Role = ""
		}
		part.Spec.Tags[9999].SafeValue = new("0")
		unit := mixer("mixing", func(u *physical.Unit) { u.Spec.KeyValues = []string{"mixing/t09000"} })
		current := plantOf(unit, part, device("io", "192.0.2.1:502", physical.ModuleOnline, ""))

		s := &session{cluster: &cluster{}, streams: map[string]*stream{}, visibleUnits: []string{"mixing"}}
		s.context = t.Context()
		s.Timers = frontend.RealTimers()
		requested := make(chan []string, 2)
		s.WatchTags = func(_ context.Context, _, _ string, patterns ...string) (watch.Interface, error) {
			requested <- patterns
			events := watch.NewFakeWithChanSize(1, false)
			events.Add(all)
			return events, nil
		}
		show := func(place Place) view {
			s.place = place
			s.followTags(current)
			synctest.Wait()
			return s.view(current, alarmsOf(current), now)
		}

		plant := show(Place{Site: "site-a", View: PagePlant})
		assert.Equal(t, []string{"mixing/t00000", "mixing/t00001", "mixing/t00002", "mixing/t00003", "mixing/t09000"}, <-requested)
		require.Len(t, plant.rows[0].value.(UnitRow).Values, 1)

		page := show(Place{Site: "site-a", View: PageUnit, Item: "mixing"})
		require.Len(t, page.rows, maxTagRows+1)
		assert.Equal(t, "mixing/t09000", page.rows[maxTagRows-1].key, "the key value")
		assert.Equal(t, "mixing/t09999", page.rows[maxTagRows].key, "the tag with a safe value")
		assert.Contains(t, page.head.(UnitHead).TagsProblem, "only 5001 of 10000 tags")
	})
}

// Req: U-07
func TestTileFollowsOnlyTheTagsThatItNeeds(t *testing.T) {
	part := wire("mixing", "a", "b", "c", "d", "e", "f", "g")
	for i := range part.Spec.Tags {
		part.Spec.Tags[i].IOModuleRef.Name = "io"
		part.Spec.Tags[i].Range = nil
	}
	part.Spec.Tags[6].EngineeringUnit = "l"
	unit := mixer("mixing")
	unit.Spec.Interlocks = []physical.Interlock{{Name: "overfill", TagCondition: physical.TagCondition{Tag: "mixing/g"}}}
	unit.Spec.Interlocks[0].AboveTag = "mixing/f"
	followed := plantOf(unit, part, device("io", "192.0.2.1:502", physical.ModuleOnline, "")).excerpt(unit, keyValues)
	assert.Equal(t, []string{"mixing/g", "mixing/a", "mixing/b", "mixing/c", "mixing/f"},
		names(followed, func(key physical.TagReference) string { return key.Tag }))
}
