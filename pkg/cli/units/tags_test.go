package units

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: P-15
func TestTagsShowValueQualityStatusAndAge(t *testing.T) {
	for _, args := range []string{
		"", "-o wide", "--no-headers", "-o name", "pump-3 -o name", "pump-3/temp valve-1/open -o name", "-o yaml valve-1",
		"-o json pump-3/speed",
	} {
		s := newSession(plugintest.Mixer()).HandleUnits(nil, plugintest.MixerTags(), nil).Run(t, strings.Fields("tags mixer "+args)...)
		assert.NotRegexp(t, "[\x1b\x07]", s.WantOK(t).Out)
	}
}

func TestOnlyWideTagsHaveAllDigits(t *testing.T) {
	tags := &v1alpha1.UnitTags{Items: []v1alpha1.TagValue{{Tag: "pump-3/speed", Value: new("2687.736324101625")}}}
	for _, args := range []string{"tags mixer", "tags mixer -o wide"} {
		newSession(plugintest.Mixer()).HandleUnits(nil, tags, nil).Run(t, strings.Fields(args)...).WantOK(t)
	}
}

// Req: F-16
func TestImplausibleTagHasANote(t *testing.T) {
	level := plugintest.Tag("tank", "level", "-25", v1alpha1.QualityGood, func(tag *v1alpha1.TagValue) { tag.Implausible = true })
	tags := &v1alpha1.UnitTags{Items: []v1alpha1.TagValue{level}}
	assert.Contains(t, newSession(plugintest.Mixer()).HandleUnits(nil, tags, nil).Run(t, "tags", "mixer").WantOK(t).Out, "implausible")
}

func TestMissingTagsAreReported(t *testing.T) {
	newSession(plugintest.Mixer()).HandleUnits(nil, &v1alpha1.UnitTags{}, nil).Run(t, "tags", "mixer").WantOK(t)
	for _, args := range []string{"pump-4", "pump-3/sped pump-3/speed pump-4/speed", "pump-3/sped -o name", "pump-3/sped -o json"} {
		s := newSession(plugintest.Mixer()).HandleUnits(nil, plugintest.MixerTags(), nil).Run(t, strings.Fields("tags mixer "+args)...)
		assert.Equal(t, terminal.ExitFailed, s.Code, args)
	}
}

// Req
func TestTagsShowServerErrors(t *testing.T) {
	group := v1alpha1.Resource("units")
	for _, test := range []struct {
		name   string
		args   []string
		answer error
	}{
		{"no Unit", []string{"tags"}, nil},
		{"unsupported output", []string{"tags", "mixer", "-o", "table"}, nil},
		{"-o name with -w", []string{"tags", "mixer", "-w", "-o", "name"}, nil},
		{"trends with -w", []string{"tags", "mixer", "-w", "--since", "10m"}, nil},
		{"too long trends", []string{"tags", "mixer", "--since", "2h"}, nil},
		{"trends of too many tags", []string{"tags", "mixer", "--since", "1h"}, apierrors.NewBadRequest("since: 65 tags")},
		{"unknown Unit", []string{"tags", "mixer"}, apierrors.NewNotFound(group, "mixer")},
		{"missing permission", []string{"tags", "mixer"}, apierrors.NewForbidden(group, "mixer", errors.New("no"))},
		{"runtime not in contact", []string{"tags", "mixer"}, apierrors.NewServiceUnavailable("the runtime is not in contact")},
		{
			"older server", []string{"tags", "mixer"},
			apierrors.NewGenericServerResponse(404, "get", group, "mixer", "404 page not found", 0, true),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			newSession(plugintest.Mixer()).HandleUnits(nil, nil, test.answer).Run(t, test.args...).WantRefused(t)
		})
	}
}

func TestCompletionOffersTags(t *testing.T) {
	controlModule := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump-3"}, Spec: v1alpha1.ControlModuleSpec{
			UnitRef: v1alpha1.UnitReference{Name: "mixer"},
			Tags: []v1alpha1.Tag{
				{Name: "speed", Access: v1alpha1.AccessReadWrite, DataType: v1alpha1.DataTypeInt16, EngineeringUnit: "1/min"},
				{Name: "temp"},
			},
		},
	}
	another := controlModule.DeepCopy()
	another.Name = "pump-4"
	another.Spec.UnitRef.Name = "other"
	for _, args := range [][]string{{"tags", ""}, {"tags", "pump-3/t"}, {"write", ""}, {"write", "x"}} {
		newSession(plugintest.Mixer(), controlModule, another).Run(t, "__complete", args[0], "mixer", args[1]).WantOK(t)
	}
}

func changedTags(tags ...v1alpha1.TagValue) *v1alpha1.UnitTags {
	return &v1alpha1.UnitTags{Items: tags}
}

// Req: P-15
func TestTagsAreRedrawnOnTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		s.UseTerminal(90, 24)
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Until("Connecting.")
		w.Send(stream, watch.Added, plugintest.MixerTags())
		w.Tick(0).Show()
		drawn := w.Out.String()
		w.Tick(0)
		assert.Equal(t, drawn, w.Out.String(), "unchanged lines are drawn again")

		w.Send(stream, watch.Modified, &v1alpha1.UnitTags{
			Items:   []v1alpha1.TagValue{plugintest.Tag("pump-3", "temp", "62", v1alpha1.QualityGood)},
			Removed: []v1alpha1.TagReference{{Tag: "valve-1/batch"}, {Tag: "valve-1/open"}},
		})
		w.Tick(3 * time.Second).Show()

		w.End(terminal.ExitDone)
		before, after, ok := plugintest.CutLast(w.Out.String(), terminal.LeaveScreen)
		require.True(t, ok, "the terminal is not restored with the last values")
		assert.Equal(t, 1, strings.Count(before, terminal.EnterScreen), "the terminal is not restored with the last values")
		assert.NotContains(t, after, "\x1b", "the terminal is not restored with the last values")
	})
}

func TestSmallTerminalCountsHiddenTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		window := s.UseTerminal(60, 8)
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Until("Connecting.")
		tags := &v1alpha1.UnitTags{}
		for i := range 20 {
			quality := v1alpha1.QualityGood
			if i%10 == 9 {
				quality = v1alpha1.QualityBad
			}
			tags.Items = append(tags.Items, plugintest.Tag("cm", fmt.Sprintf("tag-%02d", i), "1", quality))
		}
		w.Send(stream, watch.Added, tags)
		w.Tick(0).Show()

		window.Resize(30, 24)
		w.Tick(0).Show()
		for line := range strings.SplitSeq(w.Picture(), "\n") {
			assert.LessOrEqual(t, terminal.TextWidth(line), 30, "wider than the terminal: %q", line)
		}
		for height := range 8 {
			window.Resize(30, height)
			lines := strings.Count(w.Tick(0).Picture(), "\n") + 1
			assert.LessOrEqual(t, lines, max(1, height), "%d lines on a terminal of %d", lines, height)
		}
		w.End(terminal.ExitDone)
	})
}

// Req: P-15
func TestLostStreamIsReconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		s.UseTerminal(120, 24)
		first := s.Streaming()
		s.Failing(apierrors.NewServiceUnavailable("the runtime is not in contact\x1b"))
		second := s.Streaming()
		third := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w", "pump-3/speed").Until("Connecting.")
		w.Send(first, watch.Added, plugintest.MixerTags())
		w.Tick(0)
		w.Send(first, watch.Error, &metav1.Status{Message: "the runtime fell silent", Code: 503})
		w.Until("the runtime is not in contact")
		w.Tick(0).Show()
		w.Tick(time.Second).Tick(0)
		// The new stream has sent no event, so the last values are not confirmed yet.
		w.Show()
		w.Send(second, watch.Added, changedTags(plugintest.Tag("pump-3", "speed", "7", v1alpha1.QualityGood)))
		w.Tick(0).Show()

		// Bookmarks show that the stream is alive. Without them, the plugin treats it as lost.
		w.Tick(frontend.StreamSilence)
		w.Send(second, watch.Bookmark, &v1alpha1.UnitTags{})
		w.Tick(frontend.StreamQuiet).Show()
		w.Tick(frontend.StreamSilence - frontend.StreamQuiet).Show()
		w.Tick(time.Second).Until("the server stopped sending").Show()
		w.Send(third, watch.Added, changedTags(plugintest.Tag("pump-3", "speed", "8", v1alpha1.QualityGood)))
		w.Tick(0).Show()
		w.End(terminal.ExitDone)
	})
}

func TestRefusedStreamEndsWatch(t *testing.T) {
	group := v1alpha1.Resource("units")
	for name, answer := range map[string]error{
		"unknown Unit":       apierrors.NewNotFound(group, "mixer"),
		"missing permission": apierrors.NewForbidden(group, "mixer", errors.New("no")),
		"older server":       apierrors.NewGenericServerResponse(404, "get", group, "mixer", "404 page not found", 0, true),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSession()
				s.Failing(answer)
				plugintest.Start(t, s, "tags", "mixer", "-w").WantEnd(terminal.ExitFailed)
			})
		})
	}
}

func TestDeletedUnitEndsWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := v1alpha1.Resource("units")
		s := newSession(plugintest.Mixer())
		s.UseTerminal(80, 24)
		stream := s.Streaming()
		s.Failing(apierrors.NewNotFound(group, "mixer"))
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Until("Connecting.")
		w.Send(stream, watch.Added, plugintest.MixerTags())
		stream.Stop()
		go func() {
			for {
				select {
				case s.Ticks <- s.Clock.Now():
				case <-t.Context().Done():
					return
				}
			}
		}()
		w.WantEnd(terminal.ExitFailed)
		_, _, restored := plugintest.CutLast(w.Out.String(), terminal.LeaveScreen)
		assert.True(t, restored, "the terminal is not restored")
	})
}

func TestUnresponsiveStreamIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		asked := make(chan struct{})
		hangs := make(chan struct{})
		s.Streams = append(s.Streams, func() (watch.Interface, error) {
			close(asked)
			<-hangs
			return nil, errors.New("no response from the server")
		})
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		<-asked
		w.Tick(frontend.RequestTimeout)
		close(hangs)
		w.Until("Connection lost").Tick(time.Second)
		w.Send(stream, watch.Added, plugintest.MixerTags())
		w.Tick(0)
		w.End(terminal.ExitDone)
	})
}

// Req: P-15
func TestTagsAreLoggedWithoutTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		stream := s.Streaming()
		second := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		w.Send(stream, watch.Added, plugintest.MixerTags())
		later := plugintest.Tag("pump-3", "speed", "1450.5", v1alpha1.QualityGood, func(t *v1alpha1.TagValue) {
			t.SourceTimestamp = new(metav1.NewMicroTime(plugintest.Now()))
		})
		w.Send(stream, watch.Modified, changedTags(later))
		w.Send(stream, watch.Bookmark, &v1alpha1.UnitTags{})
		w.Tick(1500 * time.Millisecond)
		w.Send(stream, watch.Modified, &v1alpha1.UnitTags{
			Items:   []v1alpha1.TagValue{plugintest.Tag("pump-3", "speed", "1451", v1alpha1.QualityGood)},
			Removed: []v1alpha1.TagReference{{Tag: "valve-1/open"}},
		})
		w.Tick(0)
		stream.Stop()
		w.Until("Connection lost").Tick(time.Second)
		all := plugintest.MixerTags()
		all.Items = all.Items[:2]
		all.Items[0].Value = new("0")
		w.Send(second, watch.Added, all)
		w.Tick(0).End(terminal.ExitDone)
	})
}

// Req: R-01
func TestSteadyValueDoesNotLookOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		s.UseTerminal(90, 24)
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Until("Connecting.")
		w.Send(stream, watch.Added, plugintest.MixerTags())
		w.Tick(6 * time.Second)
		w.Send(stream, watch.Bookmark, &v1alpha1.UnitTags{ObservedAt: new(metav1.NewMicroTime(s.Clock.Now()))})
		w.Tick(0).Show()
		w.End(terminal.ExitDone)
	})
}

// Req: R-01
func TestFirstTagsInSeveralEventsRemoveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		stream := s.Streaming()
		second := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		w.Send(stream, watch.Added, plugintest.MixerTags())
		stream.Stop()
		w.Until("Connection lost").Tick(time.Second)
		before := w.Out.String()
		w.Send(second, watch.Added, &v1alpha1.UnitTags{Items: plugintest.MixerTags().Items[:1], RemainingItemCount: 3})
		w.Send(second, watch.Modified, &v1alpha1.UnitTags{Items: plugintest.MixerTags().Items[1:]})
		w.Until("Reconnected").End(terminal.ExitDone)
		assert.Equal(t, before, w.Out.String())
	})
}

// Req: R-01
func TestTagsAreReadPageByPage(t *testing.T) {
	s := newSession(plugintest.Mixer())
	s.Client.PrependReactor("get", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		list, ok := action.(fake.ListTagsAction)
		if list.Options.Continue == "" {
			return ok, &v1alpha1.UnitTags{Items: plugintest.MixerTags().Items[:1], Continue: "pump-3/temp"}, nil
		}
		return ok, &v1alpha1.UnitTags{Items: plugintest.MixerTags().Items[1:]}, nil
	})
	s.Run(t, "tags", "mixer", "-o", "name").WantOK(t)
}

func TestTagsArePrintedAsObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		// Objects are for programs, so the output is the same on a terminal.
		s.UseTerminal(80, 24)
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "pump-3/speed", "-w", "-o", "json").Tick(0)
		w.Send(stream, watch.Added, plugintest.MixerTags())
		w.Send(stream, watch.Modified, changedTags(plugintest.Tag("pump-3", "temp", "1", v1alpha1.QualityGood)))
		w.Send(stream, watch.Modified, changedTags(plugintest.Tag("pump-3", "speed", "2", v1alpha1.QualityGood)))
		w.Tick(0).End(terminal.ExitDone)
		assert.NotContains(t, w.Out.String(), "\x1b")
	})
}

func TestUnexpectedObjectClosesStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		w.Send(stream, watch.Added, runtime.Object(plugintest.Mixer()))
		w.Until("Connection lost").End(terminal.ExitDone)
	})
}

func TestReconnectAttemptsBecomeSlower(t *testing.T) {
	last := time.Duration(-1)
	for failures := range 10 {
		wait := frontend.RetryDelay(failures)
		assert.GreaterOrEqual(t, wait, last, failures)
		assert.LessOrEqual(t, wait, 5*time.Second, failures)
		last = wait
	}
}

// Req: I-12
func TestRoutineEndOfWatchShowsNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		stream := s.Streaming()
		second := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		w.Send(stream, watch.Added, plugintest.MixerTags())
		for range frontend.RoutineEnd / frontend.StreamQuiet {
			w.Tick(frontend.StreamQuiet+time.Second).Send(stream, watch.Bookmark, &v1alpha1.UnitTags{})
		}
		shown := w.Out.String()
		stream.Stop()
		synctest.Wait()
		w.Tick(0).Send(second, watch.Added, plugintest.MixerTags())
		w.End(terminal.ExitDone)
		assert.Equal(t, shown, w.Out.String())
		assert.Empty(t, w.ErrOut.String())
	})
}

func TestWideTagsHaveDescriptions(t *testing.T) {
	pump := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump-3"}}
	pump.Spec.UnitRef.Name = "mixer"
	pump.Spec.Tags = []v1alpha1.Tag{{Name: "speed", Description: "Speed of the pump"}}
	newSession(pump).HandleUnits(nil, plugintest.MixerTags(), nil).Run(t, "tags", "mixer", "-o", "wide").WantOK(t)
}
