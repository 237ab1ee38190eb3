package conditions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

func TestInterlockFollowsItsReadings(t *testing.T) {
	const delayed = `"above":90,"for":"3s"`
	tripped := []string{"Tripped"}
	for name, c := range map[string]struct {
		interlock string
		levels    []float64
		trip      string
		journal   []string
	}{
		"at the limit":      {`"above":90`, []float64{90}, "", nil},
		"first value stays": {`"above":90`, []float64{93, 99}, "m/level was 93, above 90", tripped},
		"cleared":           {`"above":90`, []float64{93, 80}, "", []string{"Tripped", "Cleared"}},
		"bad value":         {`"above":90`, []float64{93, badValue}, "m/level was 93, above 90", tripped},
		"listed value":      {`"in":["7"]`, []float64{7}, "m/level was 7", tripped},
		"not armed":         {`"above":90,"armed":"Running"`, []float64{93}, "", nil},
		"within the delay":  {delayed, []float64{93, 93}, "", nil},
		"after the delay":   {delayed, []float64{93, 93, 93, 93, 93}, "m/level was 93, above 90 for 3s", tripped},
		"interrupted delay": {delayed, []float64{93, 93, 80, 93, 93}, "", nil},
		"gap in the delay":  {delayed, []float64{93, badValue, badValue, badValue, 93}, "m/level was 93, above 90 for 3s", tripped},
		"limit from a tag":  {`"aboveTag":"m/limit"`, []float64{1}, "m/level was 1, above m/limit (0)", tripped},
		"one of two":        {`"above":90,"and":[{"tag":"m/flow","above":1}]`, []float64{93}, "", nil},
	} {
		withRig(t, name, levelInterlock(c.interlock), func(t *testing.T, r *rig) {
			r.feed("level", c.levels...)
			assert.Equal(t, c.trip, r.trips())
			assert.Equal(t, c.journal, r.journal())
			assert.True(t, r.verdict.Settled)
		})
	}
}

func TestBadQualityTripsAfterFaultTime(t *testing.T) {
	for name, logic := range map[string]string{
		"full":         levelInterlock(`"above":90`),
		"completeWhen": `"completeWhen":{"tag":"m/level","above":90}`,
	} {
		withRig(t, name, logic, func(t *testing.T, r *rig) {
			r.setState(isa88.Running)
			r.feed("level", 0, badValue)
			r.wait(v1alpha1.DefaultFaultTime - 2*time.Second)
			assert.Empty(t, r.trips())
			assert.Equal(t, []string{"m/level"}, r.verdict.MissingValues.Awaited)

			r.wait(4 * time.Second)
			require.Len(t, r.verdict.Tripped, 1)
			assert.Equal(t, name, r.verdict.Tripped[0].Name)
			assert.Equal(t, "m/level", r.verdict.Tripped[0].BadQualityTag)
			r.wait(10 * time.Second)
			assert.Equal(t, []string{"m/level"}, r.verdict.MissingValues.Overdue)

			r.feed("level", 0)
			assert.Empty(t, r.verdict.MissingValues)
			assert.Equal(t, []string{"Tripped BadQuality", "Cleared"}, r.journal())
		})
	}
}

// Req: R-04
func TestOnlyEndedCauseIsRecordedAsCleared(t *testing.T) {
	always := levelInterlock(`"above":90`)
	running := levelInterlock(`"above":90,"armed":"Running"`)
	automatic := levelInterlock(`"above":90,"armed":"Running","manual":"Ignore"`)
	const completion = `"completeWhen":{"tag":"m/level","above":90}`
	enter := func(state isa88.State) func(*rig) { return func(r *rig) { r.setState(state) } }
	beginManualRun := func(r *rig) { r.unit.Manual = &v1alpha1.ManualRun{} }
	for name, c := range map[string]struct {
		logic string
		level float64
		then  func(*rig)
		want  []string
	}{
		"false again":             {running, 93, func(r *rig) { r.feed("level", 80) }, []string{"Cleared"}},
		"held":                    {running, 93, enter(isa88.Holding), []string{"Disarmed"}},
		"aborted":                 {running, 93, enter(isa88.Aborting), []string{"Disarmed"}},
		"held without a value":    {running, badValue, enter(isa88.Holding), []string{"Disarmed"}},
		"ignored in a manual run": {automatic, 93, beginManualRun, []string{"Disarmed"}},
		"always armed":            {always, 93, enter(isa88.Holding), nil},
		"value lost":              {always, 93, func(r *rig) { r.feed("level", badValue) }, nil},
		"removed":                 {always, 93, func(r *rig) { r.configure("") }, nil},
		"bypassed": {running, 93, func(r *rig) {
			r.unit.Bypasses = map[string]time.Time{"full": time.Now().Add(time.Hour)}
		}, nil},
		"arming edited": {always, 93, func(r *rig) {
			r.setState(isa88.Held)
			r.configure(running)
		}, []string{"Disarmed"}},
		"completeWhen held":         {completion, badValue, enter(isa88.Holding), []string{"Disarmed"}},
		"completeWhen, manual run":  {completion, badValue, beginManualRun, []string{"Disarmed"}},
		"completeWhen with a value": {completion, badValue, func(r *rig) { r.feed("level", 0) }, []string{"Cleared"}},
	} {
		withRig(t, name, c.logic, func(t *testing.T, r *rig) {
			r.setState(isa88.Running)
			r.feed("level", c.level)
			r.wait(2 * v1alpha1.DefaultFaultTime)
			trip := r.journal()
			require.Len(t, trip, 1)
			c.then(r)
			r.wait(2 * v1alpha1.DefaultFaultTime)
			assert.Equal(t, append(trip, c.want...), r.journal())
		})
	}
}

// Req: R-04
func TestEndOfAndIsNotRecordedAsCleared(t *testing.T) {
	logic := levelInterlock(`"above":90,"and":[{"tag":"m/flow","above":1}]`)
	for name, c := range map[string]struct {
		level float64
		tag   string
		then  float64
		want  string
	}{
		"the level falls":            {93, "level", 80, "Cleared"},
		"the flow ends":              {93, "flow", 0, "Disarmed"},
		"a missing value comes back": {badValue, "level", 80, "Cleared"},
	} {
		withRig(t, name, logic, func(t *testing.T, r *rig) {
			r.setState(isa88.Running)
			r.feed("flow", 5)
			r.feed("level", c.level)
			r.wait(2 * v1alpha1.DefaultFaultTime)
			r.setState(isa88.Held)
			r.feed(c.tag, c.then)
			r.wait(2 * v1alpha1.DefaultFaultTime)
			assert.Equal(t, []string{c.want}, r.journal()[1:])
		})
	}
}

func TestOnlyRelevantChangesRestartDelay(t *testing.T) {
	logic := func(limit string) string {
		return `"parameters":[{"name":"max","default":90}],` + levelInterlock(`"armed":"Running","for":"10s",`+limit)
	}
	initial := logic(`"aboveParameter":"max"`)
	for name, c := range map[string]struct {
		change func(*rig)
		trips  int
	}{
		"unrelated edit": {func(r *rig) { r.configure(initial + `,"safeWithin":"9s"`) }, 1},
		"new parameter":  {func(r *rig) { r.unit.Parameters = []v1alpha1.ParameterValue{{Name: "max", Value: 80}} }, 1},
		"edited limit":   {func(r *rig) { r.configure(logic(`"above":80`)) }, 0},
		"armed again":    {func(r *rig) { r.setState(isa88.Held); r.setState(isa88.Running) }, 0},
	} {
		withRig(t, name, initial, func(t *testing.T, r *rig) {
			r.setState(isa88.Running)
			r.feed("level", 93)
			r.wait(5 * time.Second)
			c.change(r)
			r.wait(6 * time.Second)
			assert.Len(t, r.verdict.Tripped, c.trips)
			r.wait(6 * time.Second)
			assert.Len(t, r.verdict.Tripped, 1)
		})
	}
}

func TestSpikeAppearsInOneVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		interlock string
		age       time.Duration
		trips     int
	}{
		"above the limit": {`"above":90`, 0, 1},
		"below the limit": {`"above":99`, 0, 0},
		"with a delay":    {`"above":90,"for":"1s"`, 0, 0},
		"outdated":        {`"above":90`, time.Minute, 0},
	} {
		withRig(t, name, levelInterlock(c.interlock), func(t *testing.T, r *rig) {
			tag, _ := r.source(runtimeapi.ParseTagKey("m/level"))
			value, _ := reading.ValueOf(95.0, driver.Scaling{})
			r.observeChanges([]values.Reading{{Tag: tag, Value: value, Good: true, At: time.Now().Add(-c.age)}})
			assert.Len(t, r.Evaluate(r.unit).Tripped, c.trips)
			assert.Empty(t, r.Evaluate(r.unit).Tripped)
		})
	}
}

func TestManualRunToleratesInterlockUntilItClears(t *testing.T) {
	for name, c := range map[string]struct {
		level     float64
		lasts     time.Duration
		tolerated []string
	}{
		"still true":    {93, 2 * OffDelay, []string{"full"}},
		"briefly false": {80, OffDelay / 2, []string{"full"}},
		"cleared":       {80, 2 * OffDelay, nil},
		"bad quality":   {badValue, 2 * v1alpha1.DefaultFaultTime, nil},
	} {
		withRig(t, name, levelInterlock(`"above":90,"allows":["m/flow"]`), func(t *testing.T, r *rig) {
			r.feed("level", 93)
			permissive := r.Permissive(startCheck(v1alpha1.CommandStart, true, ""))
			r.unit.Manual = &v1alpha1.ManualRun{CommandID: "start", Tolerated: permissive.Tolerated}
			r.setState(isa88.Running)
			r.feed("level", c.level)
			r.wait(c.lasts)
			r.feed("level", 93)
			assert.Equal(t, c.tolerated, r.verdict.Tolerated)
		})
	}
}
