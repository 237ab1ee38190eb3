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
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// Req: P-15
func TestTagsShowValueQualityStatusAndAge(t *testing.T) {
	s := newSession(plugintest.Mixer()).AnswerUnits(nil, plugintest.MixerTags(), nil).Run(t, "tags", "mixer").WantOK(t)
	plugintest.WantText(t, s.Out, `TAG               VALUE   UNIT    QUALITY     STATUS                      AGE
pump-3/speed     1450.5   1/min   Good        Good                        1s
pump-3/temp          61   °C      Uncertain   Uncertain_LastUsableValue   7s
valve-1/batch   " `+"\uFFFD"+`[2J"           Good        Good                        in 60s
valve-1/open                      Bad         Bad_NoCommunication
`)
	for _, test := range []struct {
		name  string
		args  []string
		wants []string
		lines int
	}{
		{"wide", []string{"-o", "wide"},
			[]string{"ACCESS      IOMODULE   ADDRESS     MESSAGE ", "ReadWrite   plc-1      holding:7   connection refused\uFFFD\n"}, 5},
		{"without headers", []string{"--no-headers"}, []string{"pump-3/speed "}, 4},
		{"names in the format of write", []string{"-o", "name"}, []string{"pump-3/speed\npump-3/temp\nvalve-1/batch\nvalve-1/open\n"}, 4},
		{"tags of one ControlModule", []string{"pump-3", "-o", "name"}, []string{"pump-3/speed\npump-3/temp\n"}, 2},
		{"single tags", []string{"pump-3/temp", "valve-1/open", "-o", "name"}, []string{"pump-3/temp\nvalve-1/open\n"}, 2},
		{"yaml", []string{"-o", "yaml", "valve-1"}, []string{"kind: UnitTags\n", "status: Bad_NoCommunication\n"}, -1},
		{"json", []string{"-o", "json", "pump-3/speed"}, []string{`"kind": "UnitTags"`, `"value": "1450.5"`}, -1},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer()).AnswerUnits(nil, plugintest.MixerTags(), nil).Run(t,
				append([]string{"tags", "mixer"}, test.args...)...).WantOK(t)
			plugintest.WantContains(t, s.Out, test.wants...)
			if lines := strings.Count(s.Out, "\n"); test.lines >= 0 {
				assert.Equal(t, test.lines, lines, s.Out)
			}
			assert.False(t, strings.ContainsAny(s.Out, "\x1b\x07"), "raw: %q", s.Out)
		})
	}
}

func TestMissingTagsAreReported(t *testing.T) {
	s := newSession(plugintest.Mixer()).AnswerUnits(nil, &v1alpha1.UnitTags{}, nil).Run(t, "tags", "mixer").WantOK(t)
	plugintest.WantContains(t, s.ErrOut, "Unit mixer has no tags. ControlModules with this Unit in unitRef declare them.\n")
	for _, test := range []struct {
		args      []string
		out, hint string
	}{
		{[]string{"pump-4"}, "",
			"error: Unit mixer has no such tag: pump-4\nList its tags with: kubectl fieldplane -n site-a tags mixer -o name\n"},
		{[]string{"pump-3/sped", "pump-3/speed", "pump-4/speed"}, "pump-3/speed",
			"error: Unit mixer has no such tag: pump-3/sped, pump-4/speed\n"},
		{[]string{"pump-3/sped", "-o", "name"}, "", "no such tag: pump-3/sped\n"},
		{[]string{"pump-3/sped", "-o", "json"}, `"kind": "UnitTags"`, "no such tag: pump-3/sped\n"},
	} {
		s = newSession(plugintest.Mixer()).AnswerUnits(nil, plugintest.MixerTags(), nil).Run(t,
			append([]string{"tags", "mixer"}, test.args...)...)
		plugintest.WantContains(t, s.Out, test.out)
		plugintest.WantContains(t, s.ErrOut, test.hint)
		assert.Equal(t, terminal.ExitFailed, s.Code, "%q", test.args)
	}
}

// Req
func TestTagsShowServerErrors(t *testing.T) {
	group := v1alpha1.Resource("units")
	for _, test := range []struct {
		name       string
		args       []string
		answer     error
		what, todo string
	}{
		{"no Unit", []string{"tags"}, nil, "the Unit is missing", "kubectl get units -A"},
		{"unsupported output", []string{"tags", "mixer", "-o", "table"}, nil, "json, yaml or jsonpath", "--help"},
		{"-o name with -w", []string{"tags", "mixer", "-w", "-o", "name"}, nil, "-o name cannot be used with -w", "Remove one"},
		{"trends with -w", []string{"tags", "mixer", "-w", "--since", "10m"}, nil, "--since cannot be used with -w", "Remove one"},
		{"too long trends", []string{"tags", "mixer", "--since", "2h"}, nil, "--since 2h0m0s is not possible", "from 10s to 1h"},
		{"trends of too many tags", []string{"tags", "mixer", "--since", "1h"}, apierrors.NewBadRequest("since: 65 tags"),
			"since: 65 tags", "tags mixer MODULE[/TAG]... --since 10m"},
		{"unknown Unit", []string{"tags", "mixer"}, apierrors.NewNotFound(group, "mixer"), "there is no Unit mixer in namespace site-a",
			"kubectl get units -A"},
		{"missing permission", []string{"tags", "mixer"}, apierrors.NewForbidden(group, "mixer", errors.New("no")), "forbidden",
			"get on units/tags, as in the ClusterRole fieldplane-view"},
		{"runtime not in contact", []string{"tags", "mixer"}, apierrors.NewServiceUnavailable("the runtime is not in contact"),
			"the runtime is not in contact", "kubectl -n site-a describe unit mixer"},
		{
			"older server", []string{"tags", "mixer"},
			apierrors.NewGenericServerResponse(404, "get", group, "mixer", "404 page not found", 0, true), "does not know units/tags",
			"--version",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			newSession(plugintest.Mixer()).AnswerUnits(nil, nil, test.answer).Run(t, test.args...).WantRefused(t, test.what, test.todo)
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
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"tags", "mixer", ""}, "pump-3/speed\tint16 1/min\npump-3/temp\n:4\n"},
		{[]string{"tags", "mixer", "pump-3/t"}, "pump-3/temp\n:4\n"},
		{[]string{"write", "mixer", ""}, "pump-3/speed=\tint16 1/min\n:6\n"},
		{[]string{"write", "mixer", "x"}, ":6\n"},
	} {
		s := newSession(plugintest.Mixer(), controlModule, another).Run(t, append([]string{"__complete"}, test.args...)...).WantOK(t)
		assert.True(t, strings.HasPrefix(s.Out, test.want), "%v: %q", test.args, s.Out)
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
		plugintest.WantText(t, w.Tick(0).Picture(),
			`Unit site-a/mixer   4 tags: 2 Good, 1 Uncertain, 1 Bad                            12:00:00
Live, updated 0s ago. Press Ctrl-C to end.

TAG               VALUE   UNIT    QUALITY     STATUS                      AGE
pump-3/speed     1450.5   1/min   Good        Good                        1s
pump-3/temp          61   °C      Uncertain   Uncertain_LastUsableValue   7s
valve-1/batch   " `+"\uFFFD"+`[2J"           Good        Good                        in 60s
valve-1/open                      Bad         Bad_NoCommunication`)
		drawn := w.Out.String()
		w.Tick(0)
		assert.Equal(t, drawn, w.Out.String(), "unchanged lines are drawn again")

		w.Send(stream, watch.Modified, &v1alpha1.UnitTags{
			Items:   []v1alpha1.TagValue{plugintest.Tag("pump-3", "temp", "62", v1alpha1.QualityGood)},
			Removed: []v1alpha1.TagReference{{Tag: "valve-1/batch"}, {Tag: "valve-1/open"}},
		})
		plugintest.WantText(t, w.Tick(3*time.Second).Picture(),
			`Unit site-a/mixer   2 tags: 2 Good, 0 Uncertain, 0 Bad                            12:00:03
Live, updated 3s ago. Press Ctrl-C to end.

TAG               VALUE   UNIT    QUALITY     STATUS                      AGE
pump-3/speed     1450.5   1/min   Good        Good                        4s
pump-3/temp          62   1/min   Good        Good                        4s`)

		w.End(terminal.ExitDone)
		before, after, ok := plugintest.CutLast(w.Out.String(), terminal.LeaveScreen)
		require.True(t, ok, "the terminal is not restored with the last values")
		assert.Equal(t, 1, strings.Count(before, terminal.EnterScreen), "the terminal is not restored with the last values")
		assert.Contains(t, after, "12:00:03\nEnded at the time above", "the terminal is not restored with the last values")
		assert.Contains(t, after, "\npump-3/temp          62 ", "the terminal is not restored with the last values")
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
		plugintest.WantText(t, w.Tick(0).Picture(), `Unit site-a/mixer   20 tags: 18 Good, 0 Uncertain, 2 Bad
Live, updated 0s ago. Press Ctrl-C to end.

TAG         VALUE   UNIT    QUALITY   STATUS   AGE
cm/tag-00       1   1/min   Good      Good     1s
cm/tag-01       1   1/min   Good      Good     1s
18 more tags do not fit, 2 of them not Good. Select some
  with MODULE[/TAG].`)

		window.Resize(30, 24)
		picture := w.Tick(0).Picture()
		plugintest.WantContains(t, picture, "2 Bad\n", "QUALITY: Good", "15 more tags do not fit")
		for _, line := range strings.Split(picture, "\n") {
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
		w.Until("CONNECTION LOST 0s ago. These are the last known values. Connecting again: the runtime is not in contact\uFFFD")
		plugintest.WantContains(t, w.Tick(0).Picture(), "Unit site-a/mixer   1 tags ", "pump-3/speed   1450.5   1/min   was Good ")
		w.Tick(time.Second).Tick(0)
		// The new stream has sent no event, so the last values are not confirmed yet.
		plugintest.WantContains(t, w.Picture(), "CONNECTION LOST 1s ago", "was Good")
		w.Send(second, watch.Added, changedTags(plugintest.Tag("pump-3", "speed", "7", v1alpha1.QualityGood)))
		plugintest.WantContains(t, w.Tick(0).Picture(), "Live, updated 0s ago", "pump-3/speed        7   1/min   Good ")

		// Bookmarks show that the stream is alive. Without them, the plugin treats it as lost.
		w.Tick(client.StreamSilence)
		w.Send(second, watch.Bookmark, &v1alpha1.UnitTags{})
		plugintest.WantContains(t, w.Tick(client.StreamQuiet).Picture(), "Live, updated 7s ago", " Good ")
		plugintest.WantContains(t, w.Tick(client.StreamSilence-client.StreamQuiet).Picture(),
			"No news for 12s. These are the last known values.", "was Good")
		plugintest.WantContains(t, w.Tick(time.Second).Until("the server stopped sending").Picture(), "CONNECTION LOST", "was Good")
		w.Send(third, watch.Added, changedTags(plugintest.Tag("pump-3", "speed", "8", v1alpha1.QualityGood)))
		plugintest.WantContains(t, w.Tick(0).Picture(), "Live, updated 0s ago", "pump-3/speed        8 ")
		w.End(terminal.ExitDone)
	})
}

func TestRefusedStreamEndsWatch(t *testing.T) {
	group := v1alpha1.Resource("units")
	for _, test := range []struct {
		name   string
		answer error
		want   string
	}{
		{"unknown Unit", apierrors.NewNotFound(group, "mixer"), "error: there is no Unit mixer in namespace site-a\n"},
		{"missing permission", apierrors.NewForbidden(group, "mixer", errors.New("no")),
			"watch on units/tags, as in the ClusterRole fieldplane-view"},
		{"older server", apierrors.NewGenericServerResponse(404, "get", group, "mixer", "404 page not found", 0, true),
			"does not know units/tags"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSession()
				s.Failing(test.answer)
				w := plugintest.Start(t, s, "tags", "mixer", "-w").WantEnd(terminal.ExitFailed)
				plugintest.WantContains(t, w.ErrOut.String(), test.want)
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
		plugintest.WantContains(t, w.Out.String(), terminal.LeaveScreen)
		plugintest.WantContains(t, w.ErrOut.String(), "there is no Unit mixer")
	})
}

func TestUnansweredStreamIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		asked := make(chan struct{})
		hangs := make(chan struct{})
		defer close(hangs)
		s.Streams = append(s.Streams, func() (watch.Interface, error) { close(asked); <-hangs; return nil, errors.New("late") })
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		<-asked
		w.Tick(client.OpenTimeout + time.Second).Until("Connection lost: no answer from the server.").Tick(time.Second)
		w.Send(stream, watch.Added, plugintest.MixerTags())
		w.Tick(0)
		plugintest.WantContains(t, w.Out.String(), "pump-3/speed")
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
			t.SourceTimestamp = ptr.To(metav1.NewMicroTime(plugintest.Now()))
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
		w.Until("Connection lost: the server closed the connection").Tick(time.Second)
		all := plugintest.MixerTags()
		all.Items = all.Items[:2]
		all.Items[0].Value = ptr.To("0")
		w.Send(second, watch.Added, all)
		w.Tick(0).End(terminal.ExitDone)
		plugintest.WantText(t, w.Out.String(), `TIME                       TAG               VALUE   UNIT    QUALITY     STATUS
2026-11-29T12:00:00.000Z   pump-3/speed     1450.5   1/min   Good        Good
2026-11-29T12:00:00.000Z   pump-3/temp          61   °C      Uncertain   Uncertain_LastUsableValue
2026-11-29T12:00:00.000Z   valve-1/batch   " `+"\uFFFD"+`[2J"           Good        Good
2026-11-29T12:00:00.000Z   valve-1/open                      Bad         Bad_NoCommunication
2026-11-29T12:00:01.500Z   pump-3/speed       1451   1/min   Good        Good
2026-11-29T12:00:01.500Z   valve-1/open                      removed
2026-11-29T12:00:02.500Z   pump-3/speed          0   1/min   Good        Good
2026-11-29T12:00:02.500Z   valve-1/batch                     removed
`)
		plugintest.WantText(t, w.ErrOut.String(),
			`2026-11-29T12:00:01.500Z Connection lost: the server closed the connection. The values above may be out of date. `+
				`Connecting again.
2026-11-29T12:00:02.500Z Connected again after 1s.
`)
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
		w.Send(stream, watch.Bookmark, &v1alpha1.UnitTags{ObservedAt: ptr.To(metav1.NewMicroTime(s.Clock.Now()))})
		picture := w.Tick(0).Picture()
		assert.Regexp(t, `pump-3/speed .* Good +0s`, picture)
		assert.Regexp(t, `pump-3/temp .* Uncertain_LastUsableValue +13s`, picture)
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
		w.Until("Connected again").End(terminal.ExitDone)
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
	result := s.Run(t, "tags", "mixer", "-o", "name").WantOK(t)
	assert.Equal(t, "pump-3/speed\npump-3/temp\nvalve-1/batch\nvalve-1/open\n", result.Out)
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
		have := w.Out.String()
		assert.Equal(t, 2, strings.Count(have, `"kind": "UnitTags"`))
		assert.Contains(t, have, `"value": "2"`)
		assert.NotContains(t, have, "temp")
		assert.NotContains(t, have, "\x1b")
	})
}

func TestUnexpectedObjectClosesStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(plugintest.Mixer())
		stream := s.Streaming()
		w := plugintest.Start(t, s, "tags", "mixer", "-w").Tick(0)
		w.Send(stream, watch.Added, runtime.Object(plugintest.Mixer()))
		w.Until("Connection lost: the server sent a *v1alpha1.Unit.").End(terminal.ExitDone)
	})
}

func TestReconnectAttemptsBecomeSlower(t *testing.T) {
	last := time.Duration(-1)
	for failures := range 10 {
		wait := client.RetryDelay(failures)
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
		for range client.RoutineEnd / client.StreamQuiet {
			w.Tick(client.StreamQuiet+time.Second).Send(stream, watch.Bookmark, &v1alpha1.UnitTags{})
		}
		shown := w.Out.String()
		stream.Stop()
		synctest.Wait()
		w.Tick(0).Send(second, watch.Added, plugintest.MixerTags())
		w.End(terminal.ExitDone)
		plugintest.WantText(t, w.Out.String(), shown)
		plugintest.WantText(t, w.ErrOut.String(), "")
	})
}

func TestWideTagsHaveDescriptions(t *testing.T) {
	pump := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump-3"}}
	pump.Spec.UnitRef.Name = "mixer"
	pump.Spec.Tags = []v1alpha1.Tag{{Name: "speed", Description: "Speed of the pump"}}
	s := newSession(pump).AnswerUnits(nil, plugintest.MixerTags(), nil).Run(t, "tags", "mixer", "-o", "wide").WantOK(t)
	assert.Regexp(t, `(?m)^pump-3/speed .* Speed of the pump$`, s.Out)
}
