package console

import (
	"context"
	"fmt"
	goruntime "runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: R-01, U-02
func TestPagesShowExcerptOfLargeUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		part := partOf("mixing")
		all := &physical.UnitTags{}
		for i := range 2 * snapshot.MaxTagRows {
			part.Spec.Tags = append(part.Spec.Tags, tagOf(fmt.Sprintf("t%05d", i), "io"))
			all.Items = append(all.Items, physical.TagValue{Tag: "mixing/" + part.Spec.Tags[i].Name})
		}
		part.Spec.Tags[9999].SafeValue = new("0")
		unit := mixer("mixing", func(u *physical.Unit) { u.Spec.KeyValues = []string{"mixing/t09000"} })
		user := operatorOf(t.Context(), fake.NewSimpleClientset(unit, part, device("io", physical.ModuleOnline)))
		current := siteOf(user)

		s := &session{cluster: user, streams: map[string]*stream{}, visibleUnits: []string{"mixing"}}
		requested := make(chan []string, 2)
		s.WatchTags = func(_ context.Context, _, _ string, patterns ...string) (watch.Interface, error) {
			requested <- patterns
			events := watch.NewFakeWithChanSize(1, false)
			events.Add(all)
			return events, nil
		}
		show := func(place Place) view.View {
			s.place = place
			s.followTags(current)
			synctest.Wait()
			return s.view(current, now)
		}

		plant := show(Place{Site: "site-a", View: view.PagePlant})
		followed := []string{"mixing/t00000", "mixing/t00001", "mixing/t00002", "mixing/t00003", "mixing/t09000", "mixing/t09999"}
		assert.Equal(t, followed, <-requested, "the default key values, the declared one, and the Output")
		require.Len(t, plant.Rows[0].Value.(view.UnitRow).Values, 1)

		page := show(Place{Site: "site-a", View: view.PageUnit, Item: "mixing"})
		require.Len(t, page.Rows, snapshot.MaxTagRows+1)
		assert.Equal(t, "mixing/t09000", page.Rows[snapshot.MaxTagRows-1].Key, "the key value")
		assert.Equal(t, "mixing/t09999", page.Rows[snapshot.MaxTagRows].Key, "the tag with a safe value")
		assert.Contains(t, page.Head.(view.UnitHead).TagsProblem, "only 5001 of 10000 tags")
	})
}

// Req: R-01
func TestTileWithManyOutputsSelectsItsTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		part := partOf("mixing")
		for i := range 2 * runtimeapi.MaxPatterns {
			tag := tagOf(fmt.Sprintf("t%03d", i), "io")
			tag.SafeValue = new("0")
			part.Spec.Tags = append(part.Spec.Tags, tag)
		}
		unit := mixer("mixing", func(u *physical.Unit) {
			u.Spec.SafeWhen = []physical.TagCondition{{Tag: "mixing/t127", Below: new(1.0)}}
		})
		site := siteOf(operatorOf(t.Context(), fake.NewSimpleClientset(unit, part, device("io", physical.ModuleOnline))))
		tags := site.Excerpt(unit, snapshot.KeyValues)
		assert.Len(t, tags, runtimeapi.MaxPatterns)
		assert.Contains(t, tags, physical.TagReference{Tag: "mixing/t127"})
	})
}

// Req: U-06
func TestPageKeepsNoOldCopyOfTheSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := fake.NewSimpleClientset(mixer("mixing"))
		page := showOnce(t, operatorOf(t.Context(), server), view.PagePlant)
		synctest.Wait()
		old := weak.Make(siteOf(page.cluster))
		require.NoError(t, server.Tracker().Add(mixer("drying")))
		synctest.Wait()
		require.Len(t, siteOf(page.cluster).Units, 2)
		goruntime.GC()
		assert.Nil(t, old.Value())
		goruntime.KeepAlive(page)
	})
}

// BenchmarkCostFailedDevices measures the memory of 40 pages of a site in which 2,000 devices have failed. The pages show the plant, the
// alarms and the devices in turn.
//
// Req: U-06
func BenchmarkCostFailedDevices(b *testing.B) {
	var objects []runtime.Object
	for i := range 2000 {
		name := fmt.Sprint("device-", i)
		source := physical.AlarmSpec{Kind: isa18.KindIOModule, Name: name}
		objects = append(objects, device(name, physical.ModuleFault),
			plugintest.TagAlarm("", "", physical.AlarmMedium, func(a *physical.Alarm) { a.Spec = source }))
		if i%2 == 0 {
			unit := fmt.Sprint("unit-", i)
			alarm := plugintest.TagAlarm(unit, unit+"/a", physical.AlarmHigh)
			alarm.Status.Consequences = []physical.AlarmConsequence{{Source: source, Summary: name}}
			objects = append(objects, mixer(unit), partOf(unit, tagOf("a", name), tagOf("b", fmt.Sprint("device-", i+1))), alarm)
		}
	}
	server := fake.NewSimpleClientset(objects...)
	ctx, cancel := context.WithCancel(b.Context())
	before := testkit.LiveHeap()
	var feeds feed.Feeds
	var pages []*session
	for i := range 40 {
		user := operatorOf(ctx, server)
		user.shared = &feeds
		pages = append(pages, showOnce(b, user, []view.Page{view.PagePlant, view.PageAlarms, view.PageDevices}[i%3]))
	}
	testkit.Report(b, (testkit.LiveHeap()-before)/(1<<20), 40, "MiB")
	cancel()
	for _, page := range pages {
		page.reading.Wait()
	}
}

// showOnce returns a session that has sent a view to its page.
func showOnce(t testing.TB, user *cluster, page view.Page) *session {
	current := siteOf(user)
	s := &session{cluster: user, place: Place{View: page}}
	_, err := s.sent.advance(s.annunciator.Update(current), func() view.View { return s.view(current, now) })
	require.NoError(t, err)
	return s
}
