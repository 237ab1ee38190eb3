package physical

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/flowcontrol"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/registry/physical/tagwatch"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// runtimes is one fake runtime without a network. pkg/podapi/runtimeclient tests real ones.
type runtimes struct {
	tags []runtimeapi.TagValue
	err  error
	// query is the last query.
	query runtimeapi.TagQuery
	// events are the events of a watch. When the channel is closed, the watch ends with the error end.
	events chan runtimeapi.TagEvent
	end    error
	// respond returns the results of writes.
	respond func(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult
	sent    [][]runtimeapi.TagWrite
}

func (r *runtimes) Tags(_ context.Context, _ *physical.Unit, query runtimeapi.TagQuery) (*runtimeapi.TagList, error) {
	r.query = query
	return &runtimeapi.TagList{Tags: slices.Clone(r.tags)}, r.err
}

func (r *runtimes) FollowTags(ctx context.Context, _ *physical.Unit, patterns []string, handle func(runtimeapi.TagEvent) error) error {
	r.query.Tags = patterns
	if r.err != nil {
		return r.err
	}
	for {
		select {
		case event, open := <-r.events:
			if !open {
				return r.end
			}
			if err := handle(event); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *runtimes) Reach(context.Context, *physical.Unit) error { return r.err }

func (r *runtimes) WriteTags(_ context.Context, _ *physical.Unit, writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
	r.sent = append(r.sent, writes)
	return r.respond(writes)
}

// acceptAll simulates a device that accepts all values.
func acceptAll(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
	var results []runtimeapi.WriteResult
	for _, write := range writes {
		results = append(results, runtimeapi.WriteResult{TagKey: write.TagKey, Done: true})
	}
	return results
}

func value(module, name, text string, status driver.StatusCode) runtimeapi.TagValue {
	return runtimeapi.TagValue{
		ControlModule: module,
		Name:          name,
		Value:         new(text),
		Status:        status,
		SourceTime:    now,
		IOModule:      "press",
		Address:       "holding:1",
		Access:        "ReadWrite",
		Unit:          "bar",
	}
}

// getter contains objects by name.
type getter map[string]runtime.Object

func (g getter) Get(_ context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	switch obj := g[name].(type) {
	case nil:
		return nil, apierrors.NewNotFound(physical.Resource("controlmodules"), name)
	case *broken:
		return nil, obj.err
	default:
		return obj, nil
	}
}

type broken struct {
	physical.ControlModule
	err error
}

func serve(unit *physical.Unit, r *runtimes) (*Tags, *memory) {
	store := &memory{unit: unit}
	module := &physical.ControlModule{Spec: physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: "mixer"}, Tags: []physical.Tag{
		{Name: "speed", Access: physical.AccessReadWrite, DataType: physical.DataTypeFloat64},
		{Name: "level", Access: physical.AccessRead, DataType: physical.DataTypeFloat64},
		{Name: "count", Access: physical.AccessWrite, DataType: physical.DataTypeUint16},
		{Name: "scaled", Access: physical.AccessWrite, DataType: physical.DataTypeInt16, Scaling: &physical.Scaling{Factor: new(0.1)}},
		{Name: "on", Access: physical.AccessWrite, DataType: physical.DataTypeBool},
		{Name: "recipe", Access: physical.AccessWrite, DataType: physical.DataTypeString},
		{Name: "quiet"},
		{Name: "size", Access: physical.AccessReadWrite, DataType: physical.DataTypeUint16, Role: physical.TagRoleSetpoint},
		{Name: "limited", Access: physical.AccessWrite, Range: &physical.ValueRange{Low: new(0.), High: new(50.)}},
		{Name: "flow", Access: physical.AccessWrite, Address: "holding:1", IOModuleRef: physical.IOModuleReference{Name: "press"}},
	}}}
	press := &physical.IOModule{
		Spec: physical.IOModuleSpec{
			Channels: []physical.Channel{
				{Name: "flow", Address: "holding:1", DataType: "uint16", Range: &physical.ValueRange{High: new(80.)}},
			},
		},
	}
	module.Name = "drive"
	other := &physical.ControlModule{
		Spec: physical.ControlModuleSpec{
			UnitRef: physical.UnitReference{Name: "press"}, Tags: []physical.Tag{{Name: "speed", Access: physical.AccessWrite}},
		},
	}
	modules := getter{"drive": module, "other": other, "unknown": &broken{err: errors.New("the store is away")}}
	if r.respond == nil {
		r.respond = acceptAll
	}
	return &Tags{
		units:    store,
		plant:    Plant{ControlModules: modules, IOModules: getter{"press": press}},
		status:   store,
		journal:  store,
		runtimes: r,
		watches:  tagwatch.NewServer(r, tagwatch.DefaultLimits(), clock.RealClock{}),
		writing:  newWriteLimiter(),
		clock:    clock.RealClock{},
	}, store
}

// Req: P-15
func TestTagsWithTrend(t *testing.T) {
	speed := value("drive", "speed", "1.5", driver.StatusGood)
	speed.Trend = []runtimeapi.TagInterval{{Time: now, Min: 65536.125, Max: 16777217, Last: 1. / 3}}
	source := &runtimes{tags: []runtimeapi.TagValue{speed}}
	tags, _ := serve(in(physical.UnitHeld), source)
	obj, err := tags.Get(t.Context(), "mixer", &physical.TagListOptions{Since: "10m", Tags: []string{"drive/*"}})
	require.NoError(t, err)
	assert.Equal(t, 10*time.Minute, source.query.Since)
	require.Len(t, source.query.Tags, 1)
	assert.Equal(t, "drive/*", source.query.Tags[0])
	want := physical.TagInterval{StartedAt: metav1.NewTime(now), Min: 65536.125, Max: 16777217, Last: 1. / 3}
	have := obj.(*physical.UnitTags).Items[0].Trend
	require.Len(t, have, 1)
	assert.Equal(t, want, have[0])
}

// Req: P-15
func TestTagsAreSortedAndHaveQuality(t *testing.T) {
	bad := value("drive", "speed", "1.5", driver.StatusBadNoCommunication)
	bad.Message = strings.Repeat("ü", 600)
	never := runtimeapi.TagValue{ControlModule: "drive", Name: "level", Status: driver.StatusBadWaitingForInitialData}
	odd := value("drive", "odd", "x", 0xC1234567)
	tags, _ := serve(in(physical.UnitHeld), &runtimes{tags: []runtimeapi.TagValue{
		value("pump", "on", "true", driver.StatusGood), bad, value("drive", "age", "7", driver.StatusUncertainLastUsableValue), never, odd,
	}})
	obj, err := tags.Get(t.Context(), "mixer", &physical.TagListOptions{})
	require.NoError(t, err)
	have := obj.(*physical.UnitTags)
	assert.Equal(t, "mixer", have.Name, have.ObjectMeta)
	assert.Equal(t, "site-a", have.Namespace)
	assert.EqualValues(t, "u-1", have.UID)
	assert.Empty(t, have.ResourceVersion)
	assert.Nil(t, have.Writes)
	assert.Nil(t, have.Removed)
	var lines []string
	for _, tag := range have.Items {
		lines = append(lines, fmt.Sprintf("%s %s %s %d", tag.Tag, tag.Quality, tag.Status, tag.StatusCode))
	}
	want := []string{
		"drive/age Uncertain Uncertain_LastUsableValue 1083179008", "drive/level Bad Bad_WaitingForInitialData 2150760448",
		"drive/odd Bad 0xC1234567 3240314215", "drive/speed Bad Bad_NoCommunication 2150694912", "pump/on Good Good 0",
	}
	assert.Equal(t, strings.Join(want, "\n"), strings.Join(lines, "\n"))
	speed := have.Items[3]
	level := have.Items[1]
	assert.Equal(t, "1.5", *speed.Value)
	assert.True(t, speed.SourceTimestamp.Time.Equal(now), speed)
	assert.Equal(t, "bar", speed.EngineeringUnit)
	assert.Equal(t, "press", speed.IOModule)
	assert.Equal(t, "holding:1", speed.Address)
	assert.Equal(t, physical.AccessReadWrite, speed.Access)
	require.LessOrEqual(t, len(speed.Message), 1024)
	assert.Empty(t, strings.Trim(speed.Message, "ü"))
	assert.Nil(t, level.Value)
	assert.Nil(t, level.SourceTimestamp)

	table, err := tags.ConvertToTable(t.Context(), have, nil)
	require.NoError(t, err)
	require.Len(t, table.Rows, 5)
	for _, row := range table.Rows {
		assert.Len(t, row.Cells, len(table.ColumnDefinitions))
	}
	assert.Equal(t, "pumpontruebarGood2026-03-01T12:00:00.000ZGoodpressholding:1ReadWrite", fmt.Sprint(table.Rows[4].Cells...))
	_, err = tags.ConvertToTable(t.Context(), &physical.Unit{}, nil)
	assert.Error(t, err, "a Unit was converted to a table of tags")
}

// Req: P-15, A-05
func TestGetRefusesUnsupportedParameters(t *testing.T) {
	away := apierrors.NewServiceUnavailable("no runtime")
	for name, test := range map[string]struct {
		unit    string
		options runtime.Object
		err     error
		fits    func(error) bool
	}{
		"?watch=1":                {options: &physical.TagListOptions{Watch: true}, fits: apierrors.IsBadRequest},
		"more than an hour":       {options: &physical.TagListOptions{Since: "2h"}, fits: apierrors.IsBadRequest},
		"too many patterns":       {options: &physical.TagListOptions{Tags: make([]string, 65)}, fits: apierrors.IsBadRequest},
		"negative limit":          {options: &physical.TagListOptions{Limit: -1}, fits: apierrors.IsBadRequest},
		"options of another type": {options: &physical.Unit{}, fits: apierrors.IsBadRequest},
		"unknown Unit":            {unit: "-", options: &physical.TagListOptions{}, fits: apierrors.IsNotFound},
		"runtime not available":   {options: &physical.TagListOptions{}, err: away, fits: apierrors.IsServiceUnavailable},
	} {
		tags, store := serve(in(physical.UnitIdle), &runtimes{err: test.err})
		if test.unit != "" {
			store.unit = nil
		}
		_, err := tags.Get(t.Context(), "mixer", test.options)
		assert.True(t, test.fits(err), "%s: have %v", name, err)
	}
}

// The API server would accept PATCH for a rest.Getter that updates.
func TestTagsCannotBePatchedOrListed(t *testing.T) {
	var tags any = &Tags{}
	_, is := tags.(rest.Patcher)
	assert.False(t, is, "a rest.Patcher")
	_, is = tags.(rest.Lister)
	assert.False(t, is, "a rest.Lister")
}

func named(name string) *internalversion.ListOptions {
	return &internalversion.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", name), AllowWatchBookmarks: true}
}

func format(event watch.Event) string {
	tags, ok := event.Object.(*physical.UnitTags)
	if !ok {
		status := event.Object.(*metav1.Status)
		return fmt.Sprintf("%s %d %s", event.Type, status.Code, status.Message)
	}
	text := string(event.Type)
	for _, tag := range tags.Items {
		text += fmt.Sprintf(" %s=%s", runtimeapi.ParseTagKey(tag.Tag).Name, *tag.Value)
	}
	for _, tag := range tags.Removed {
		text += " -" + runtimeapi.ParseTagKey(tag.Tag).Name
	}
	return text
}

// next returns the next event of a watch, or "closed", or "nothing" after an hour.
func next(watcher watch.Interface) string {
	select {
	case event, open := <-watcher.ResultChan():
		if !open {
			return "closed"
		}
		return format(event)
	case <-time.After(time.Hour):
		return "nothing"
	}
}

func change(pairs ...string) runtimeapi.TagEvent {
	event := runtimeapi.TagEvent{Type: runtimeapi.TagChange, ObservedAt: time.Now()}
	for i := 0; i < len(pairs); i += 2 {
		event.Tags = append(event.Tags, value("drive", pairs[i], pairs[i+1], driver.StatusGood))
	}
	return event
}

func snapshot(pairs ...string) runtimeapi.TagEvent {
	event := change(pairs...)
	event.Type = runtimeapi.TagSnapshot
	return event
}

// Req: P-15, A-05, R-01
func TestWatchSendsSnapshotThenChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &runtimes{events: make(chan runtimeapi.TagEvent), end: apierrors.NewServiceUnavailable("the runtime stopped responding")}
		tags, _ := serve(in(physical.UnitRunning), r)
		go func() { r.events <- snapshot("level", "2", "speed", "1") }()
		watcher, err := tags.Watch(t.Context(), named("mixer"))
		require.NoError(t, err)
		expect := func(want string) {
			t.Helper()
			assert.Equal(t, want, next(watcher))
		}
		expect("ADDED level=2 speed=1")
		r.events <- change("speed", "3")
		expect("MODIFIED speed=3")
		r.events <- snapshot("speed", "4")
		expect("MODIFIED -level")
		expect("MODIFIED speed=4")

		// Only runtime events cause a bookmark.
		expect("nothing")
		r.events <- change()
		expect("BOOKMARK")

		// A slow client receives only the latest value. A tag that it has never received is not removed.
		r.events <- change("speed", "5")
		synctest.Wait()
		r.events <- snapshot("flow", "6", "level", "7", "speed", "6")
		r.events <- snapshot("level", "7")
		r.events <- change("level", "8")
		synctest.Wait()
		expect("MODIFIED speed=5")
		expect("MODIFIED -speed")
		expect("MODIFIED level=8")

		close(r.events)
		expect("ERROR 503 the runtime stopped responding")
		expect("closed")
	})
}

// Req: P-15, A-01. Otherwise a few hundred watches would block all other requests to the server.
func TestStartedWatchReleasesSeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		signal := flowcontrol.NewInitializationSignal()
		r := &runtimes{events: make(chan runtimeapi.TagEvent)}
		tags, _ := serve(in(physical.UnitRunning), r)
		go func() { r.events <- snapshot("speed", "1") }()
		_, err := tags.Watch(flowcontrol.WithInitializationSignal(ctx, signal), named("mixer"))
		require.NoError(t, err)
		signal.Wait() // blocks forever if the watch does not report that it has begun
	})
}

// Req: P-15
func TestWatchEndsWithClient(t *testing.T) {
	for name, leave := range map[string]func(watch.Interface, context.CancelFunc){
		"client stops":                        func(w watch.Interface, _ context.CancelFunc) { w.Stop() },
		"request ends":                        func(_ watch.Interface, cancel context.CancelFunc) { cancel() },
		"client stops, then the request ends": func(w watch.Interface, cancel context.CancelFunc) { w.Stop(); w.Stop(); cancel() },
	} {
		for _, pending := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				// synctest fails if a goroutine does not end.
				synctest.Test(t, func(t *testing.T) {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					r := &runtimes{events: make(chan runtimeapi.TagEvent, 1)}
					tags, _ := serve(in(physical.UnitRunning), r)
					r.events <- snapshot("speed", "1")
					watcher, err := tags.Watch(ctx, named("mixer"))
					require.NoError(t, err)
					if !pending {
						next(watcher)
					}
					leave(watcher, cancel)
					synctest.Wait()
					for range watcher.ResultChan() {
						t.Log("there was another event")
					}
				})
			})
		}
	}
}

// Req: P-15, A-05. If the first values do not arrive, the request fails before the stream begins.
func TestWatchFailsWithoutFirstValues(t *testing.T) {
	away := apierrors.NewServiceUnavailable("no runtime")
	labelled := named("mixer")
	labelled.LabelSelector = labels.SelectorFromSet(labels.Set{"a": "b"})
	for name, test := range map[string]struct {
		options *internalversion.ListOptions
		err     error
		gone    bool
		fits    func(error) bool
		took    time.Duration
	}{
		"name missing":             {options: &internalversion.ListOptions{}, fits: apierrors.IsBadRequest},
		"options missing":          {fits: apierrors.IsBadRequest},
		"labels":                   {options: labelled, fits: apierrors.IsBadRequest},
		"unknown Unit":             {options: named("mixer"), gone: true, fits: apierrors.IsNotFound},
		"runtime not available":    {options: named("mixer"), err: away, fits: apierrors.IsServiceUnavailable},
		"runtime does not respond": {options: named("mixer"), fits: apierrors.IsTimeout, took: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				tags, store := serve(in(physical.UnitRunning), &runtimes{err: test.err, events: make(chan runtimeapi.TagEvent)})
				if test.gone {
					store.unit = nil
				}
				_, err := tags.Watch(t.Context(), test.options)
				require.True(t, test.fits(err), err)
				assert.Equal(t, test.took, time.Since(start))
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		tags, _ := serve(in(physical.UnitRunning), &runtimes{events: make(chan runtimeapi.TagEvent)})
		_, err := tags.Watch(ctx, named("mixer"))
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func put(t *testing.T, tags *Tags, user string, sent *physical.UnitTags, dryRun ...string) error {
	t.Helper()
	obj, created, err := tags.Update(as(user), "mixer", rest.DefaultUpdatedObjectInfo(sent), nil,
		func(context.Context, runtime.Object, runtime.Object) error { return nil }, false, &metav1.UpdateOptions{DryRun: dryRun})
	if err == nil {
		response := obj.(*physical.UnitTags)
		assert.False(t, created)
		require.Nil(t, response.Writes)
		assert.Equal(t, "mixer", response.Name)
		assert.Nil(t, response.Items)
	}
	return err
}

func writing(pairs ...string) *physical.UnitTags {
	sent := &physical.UnitTags{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Reason: "trial"}
	for i := 0; i < len(pairs); i += 2 {
		sent.Writes = append(sent.Writes, physical.TagWrite{Tag: pairs[i], Value: pairs[i+1]})
	}
	return sent
}

// Req, P-15, P-16b. If one value is invalid, the whole request is refused, and nothing is recorded or sent.
func TestInvalidWritesAreRefused(t *testing.T) {
	const invalid = http.StatusUnprocessableEntity
	many := writing()
	for i := range 33 {
		many.Writes = append(many.Writes, physical.TagWrite{Tag: fmt.Sprint("drive/t", i), Value: "1"})
	}
	otherUID := writing("drive/speed", "1")
	otherUID.UID = "u-0"
	long := writing("drive/speed", "1")
	long.Reason = strings.Repeat("x", 1025)
	read := writing()
	read.Items = []physical.TagValue{{Tag: "drive/speed", Value: new("9")}}
	for name, test := range map[string]struct {
		unit *physical.Unit
		sent *physical.UnitTags
		err  error
		code int32
	}{
		"nothing":                             {sent: writing(), code: invalid},
		"values instead of writes":            {sent: read, code: invalid},
		"too many writes":                     {sent: many, code: invalid},
		"duplicate tag":                       {sent: writing("drive/speed", "1", "drive/speed", "2"), code: invalid},
		"tag name missing":                    {sent: writing("drive/", "1"), code: invalid},
		"ControlModule missing":               {sent: writing("/speed", "1"), code: invalid},
		"no slash":                            {sent: writing("speed", "1"), code: invalid},
		"tag missing":                         {sent: writing("", "1"), code: invalid},
		"unknown tag":                         {sent: writing("drive/speed", "1", "drive/nothing", "1"), code: invalid},
		"unknown ControlModule":               {sent: writing("nothing/speed", "1"), code: invalid},
		"tag of another Unit":                 {sent: writing("other/speed", "1"), code: invalid},
		"read-only tag":                       {sent: writing("drive/speed", "1", "drive/level", "1"), code: invalid},
		"tag without access":                  {sent: writing("drive/quiet", "1"), code: invalid},
		"text for a number":                   {sent: writing("drive/speed", "fast"), code: invalid},
		"NaN":                                 {sent: writing("drive/speed", "NaN"), code: invalid},
		"infinity":                            {sent: writing("drive/speed", "+Inf"), code: invalid},
		"number too large for float64":        {sent: writing("drive/speed", "1e999"), code: invalid},
		"negative number for an unsigned tag": {sent: writing("drive/count", "-1"), code: invalid},
		"fraction for an integer tag":         {sent: writing("drive/count", "1.5"), code: invalid},
		"value outside the scaled range":      {sent: writing("drive/scaled", "3276.8"), code: invalid},
		"text for a bool":                     {sent: writing("drive/on", "yes"), code: invalid},
		"outside the range of the tag":        {sent: writing("drive/limited", "51"), code: invalid},
		"outside the range of the channel":    {sent: writing("drive/flow", "81"), code: invalid},
		"digits of another script":            {sent: writing("drive/speed", "١٢"), code: invalid},
		"text of 1 MiB":                       {sent: writing("drive/recipe", strings.Repeat("x", 1<<20)), code: invalid},
		"text with a terminal sequence":       {sent: writing("drive/recipe", "\x1b[2J"), code: invalid},
		"reason too long":                     {sent: long, code: invalid},
		"Unit created again":                  {sent: otherUID, code: http.StatusConflict},
		"Unit being deleted": {
			unit: in(physical.UnitRunning, deleted), sent: writing("drive/speed", "1"), code: http.StatusConflict,
		},
		"runtime not available": {
			sent: writing("drive/speed", "1"), err: apierrors.NewServiceUnavailable("no runtime"), code: http.StatusServiceUnavailable,
		},
		"unreadable tags": {sent: writing("unknown/speed", "1"), code: http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			r := &runtimes{err: test.err}
			unit := test.unit
			if unit == nil {
				unit = in(physical.UnitRunning)
			}
			tags, store := serve(unit, r)
			err := put(t, tags, "ada", test.sent)
			require.Error(t, err)
			assert.Equal(t, test.code, code200(err))
			golden.Record(t, err.Error())
			assert.LessOrEqual(t, len(err.Error()), 700)
			assert.LessOrEqual(t, store.writes, 0)
			assert.Empty(t, r.sent)
		})
	}
	for _, state := range []physical.UnitState{
		physical.UnitIdle, physical.UnitHolding, physical.UnitHeld, physical.UnitRestarting,
		physical.UnitCompleting,
		physical.UnitComplete, physical.UnitStopping, physical.UnitStopped, physical.UnitAborting, physical.UnitAborted,
		physical.UnitResetting, "",
	} {
		r := &runtimes{}
		tags, store := serve(in(state), r)
		err := put(t, tags, "ada", writing("drive/speed", "1"))
		require.True(t, apierrors.IsConflict(err), "%s: %v", state, err)
		golden.Record(t, err.Error())
		assert.LessOrEqual(t, store.writes, 0, state)
		assert.Empty(t, r.sent, state)
	}
}

// Req: A-06, P-15. Each write is recorded as Pending before it is sent, and its outcome afterwards.
func TestWriteIsRecordedBeforeAndAfterSending(t *testing.T) {
	key := func(name string) runtimeapi.TagKey { return runtimeapi.TagKey{ControlModule: "drive", Name: name} }
	for name, test := range map[string]struct {
		respond  func([]runtimeapi.TagWrite) []runtimeapi.WriteResult
		outcomes []physical.WriteOutcome
		code     int32
		texts    []string
	}{
		"accepted": {acceptAll, []physical.WriteOutcome{physical.WriteDone, physical.WriteDone}, http.StatusOK, nil},
		"one write refused": {func([]runtimeapi.TagWrite) []runtimeapi.WriteResult {
			return []runtimeapi.WriteResult{
				{TagKey: key("speed"), Done: true}, {TagKey: key("on"), Reason: "DeviceRefused", Message: "illegal data address"},
			}
		}, []physical.WriteOutcome{physical.WriteDone, physical.WriteRefused}, http.StatusConflict,
			[]string{"1 of 2 values were written", "drive/on is refused: DeviceRefused: illegal data address"}},
		"one write uncertain": {func([]runtimeapi.TagWrite) []runtimeapi.WriteResult {
			return []runtimeapi.WriteResult{{TagKey: key("speed"), Uncertain: true, Reason: "Timeout"}, {TagKey: key("on")}}
		}, []physical.WriteOutcome{physical.WriteUncertain, physical.WriteRefused}, http.StatusGatewayTimeout,
			[]string{"0 of 2", "drive/speed is uncertain: Timeout", "no reason was given"}},
		"one write done and uncertain": {func([]runtimeapi.TagWrite) []runtimeapi.WriteResult {
			return []runtimeapi.WriteResult{{TagKey: key("speed"), Uncertain: true, Done: true}, {TagKey: key("on"), Done: true}}
		}, []physical.WriteOutcome{physical.WriteUncertain, physical.WriteDone}, http.StatusGatewayTimeout, []string{"1 of 2"}},
		"no response": {
			func([]runtimeapi.TagWrite) []runtimeapi.WriteResult { return nil },
			[]physical.WriteOutcome{physical.WriteUncertain, physical.WriteUncertain}, http.StatusGatewayTimeout,
			[]string{"did not report"},
		},
		"response for another tag": {func([]runtimeapi.TagWrite) []runtimeapi.WriteResult {
			return acceptAll([]runtimeapi.TagWrite{{TagKey: key("on")}, {TagKey: key("speed")}})
		}, []physical.WriteOutcome{physical.WriteUncertain, physical.WriteUncertain}, http.StatusGatewayTimeout, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := &runtimes{}
			tags, store := serve(in(physical.UnitRunning), r)
			r.respond = func(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
				for i, record := range store.unit.Status.Writes {
					assert.Equal(t, physical.WritePending, record.Outcome, "during the request")
					assert.NotNil(t, record.RequestedAt, "during the request")
					assert.Equal(t, writes[i].Path(), record.Tag, "during the request")
					assert.Equal(t, writes[i].Value, record.Value, "during the request")
				}
				assert.Len(t, store.unit.Status.Writes, len(writes))
				return test.respond(writes)
			}
			err := put(t, tags, "ada", writing("drive/speed", "1", "drive/on", "true"))
			assert.Equal(t, test.code, code200(err))
			assert.Equal(t, test.code == http.StatusOK, err == nil)
			for _, text := range test.texts {
				assert.ErrorContains(t, err, text)
			}
			for i, want := range test.outcomes {
				record := store.records[i]
				assert.EqualValues(t, want, record.Outcome)
				assert.Equal(t, want == physical.WriteDone, record.Message == "")
			}
		})
	}
}

// Req: P-16b. If the Unit is held after the check but before the record, nothing is written.
func TestWriteIsCheckedAgainAfterConflict(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*physical.Unit)
		sent      int
	}{
		"Unit held":          {func(u *physical.Unit) { u.Status.State = physical.UnitHolding }, 0},
		"Unit deleted":       {deleted, 0},
		"Unit created again": {func(u *physical.Unit) { u.UID = "u-2" }, 0},
		"condition changed":  {func(u *physical.Unit) { u.Status.ObservedGeneration = 3 }, 1},
	} {
		r := &runtimes{}
		tags, store := serve(in(physical.UnitRunning), r)
		store.meanwhile = test.meanwhile
		err := put(t, tags, "ada", writing("drive/speed", "1"))
		assert.Equal(t, test.sent == 1, err == nil, name)
		if err != nil {
			assert.True(t, apierrors.IsConflict(err), "%s: %v", name, err)
		}
		assert.Len(t, r.sent, test.sent, name)
	}
}

// Req: A-05
func TestDryRunOfWriteSendsNothing(t *testing.T) {
	r := &runtimes{}
	tags, store := serve(in(physical.UnitRunning), r)
	require.NoError(t, put(t, tags, "ada", writing("drive/speed", "1"), metav1.DryRunAll))
	assert.LessOrEqual(t, store.writes, 0)
	assert.Empty(t, r.sent)
	err := put(t, tags, "ada", writing("drive/speed", "x"), metav1.DryRunAll)
	assert.True(t, apierrors.IsInvalid(err), "have %v", err)
}

// Req: A-06. The outcome is recorded even if the client has disconnected.
func TestOutcomeIsRecordedAfterClientDisconnects(t *testing.T) {
	ctx, leave := context.WithCancel(as("ada"))
	r := &runtimes{}
	tags, store := serve(in(physical.UnitRunning), r)
	r.respond = func(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult { leave(); return acceptAll(writes) }
	_, _, err := tags.Update(ctx, "mixer", rest.DefaultUpdatedObjectInfo(writing("drive/speed", "1")), nil,
		func(context.Context, runtime.Object, runtime.Object) error { return nil }, false, &metav1.UpdateOptions{})
	require.NoError(t, err)
	assert.Equal(t, physical.WriteDone, store.unit.Status.Writes[0].Outcome)
	// If the Unit is deleted during the write, the outcome cannot be recorded.
	tags, store = serve(in(physical.UnitRunning), r)
	r.respond = func(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
		store.unit = nil
		return acceptAll(writes)
	}
	assert.NoError(t, put(t, tags, "ada", writing("drive/speed", "1")))
}

// Req: A-06
func TestUnitRecordsLatestWrites(t *testing.T) {
	past := func(outcome physical.WriteOutcome, age time.Duration, names ...string) []physical.TagWriteRecord {
		var records []physical.TagWriteRecord
		for _, name := range names {
			records = append(records, physical.TagWriteRecord{
				Tag: "drive/" + name, Outcome: outcome, RequestedAt: &metav1.MicroTime{Time: now.Add(-age)},
			})
		}
		return records
	}
	many := func(n int) []string {
		var names []string
		for i := range n {
			names = append(names, fmt.Sprint("t", i))
		}
		return names
	}
	summary := func(unit *physical.Unit) string {
		counts := map[physical.WriteOutcome]int{}
		for _, record := range unit.Status.Writes {
			counts[record.Outcome]++
		}
		return fmt.Sprint(counts)
	}
	for name, test := range map[string]struct {
		writes []physical.TagWriteRecord
		want   string
	}{
		"no writes":                {nil, "map[Pending:1]"},
		"maximum number of writes": {past(physical.WriteDone, time.Second, many(256)...), "map[Done:255 Pending:1]"},
		"old pending write": {
			append(past(physical.WriteDone, time.Second, many(255)...), past(physical.WritePending, time.Minute, "old")...),
			"map[Done:254 Pending:2]",
		},
		"pending write older than a minute":  {past(physical.WritePending, 61*time.Second, "old"), "map[Pending:1 Uncertain:1]"},
		"pending write from the future":      {past(physical.WritePending, -time.Hour, "old"), "map[Pending:1 Uncertain:1]"},
		"95 pending writes":                  {past(physical.WritePending, time.Second, many(95)...), "map[Pending:96]"},
		"96 pending writes":                  {past(physical.WritePending, time.Second, many(96)...), ""},
		"96 writes that have had their turn": {past(physical.WritePending, 5*time.Second, many(96)...), "map[Pending:96 Uncertain:1]"},
	} {
		unit := in(physical.UnitRunning)
		unit.Status.Writes = test.writes
		before := len(unit.Status.Writes)
		_, err := recordPending(unit, writing("drive/speed", "1"), now)
		if test.want == "" {
			assert.True(t, apierrors.IsTooManyRequests(err), "%s: %v", name, err)
			assert.Len(t, unit.Status.Writes, before, name)
			continue
		}
		have := summary(unit)
		require.NoError(t, err, name)
		assert.Equal(t, test.want, have, name)
		require.LessOrEqual(t, len(unit.Status.Writes), 256, name)
		assert.Equal(t, "drive/speed", unit.Status.Writes[0].Tag, name)
	}

	// Two requests at the same time have different timestamps, and each updates only its own records.
	unit := in(physical.UnitRunning)
	first, _ := recordPending(unit, writing("drive/speed", "1"), now.Add(300*time.Nanosecond))
	second, _ := recordPending(unit, writing("drive/speed", "2"), now)
	require.True(t, second.After(first.Time), "%v, %v", first, second)
	require.Zero(t, first.Nanosecond()%1000)
	recordOutcomes(unit, first, []tagOutcome{{
		TagKey: runtimeapi.TagKey{ControlModule: "drive", Name: "speed"}, outcome: physical.WriteDone,
	}})
	assert.Equal(t, "map[Done:1 Pending:1]", summary(unit))
	assert.Equal(t, "1", unit.Status.Writes[1].Value)
	assert.Equal(t, physical.WriteDone, unit.Status.Writes[1].Outcome)
}
