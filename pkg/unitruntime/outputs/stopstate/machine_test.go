package stopstate

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stopEvents has a letter for each input of playStop:
//
//	p  readings are pending        u  values are missing                  U  the same after safeWithin
//	m  it moves despite its stop   M  the same after safeWithin           n  it moves, and has not got its stop
//	e  it is at standstill         s  it also has all safe values         h  a device is halted
//	w  a watchdog runs again       r  a user repeats the command          c  CLEAR
const stopEvents = "puUmMneshwrc"

// playStop passes one event in each second to a stop with a safeWithin of 4 s.
func playStop(from Phase, events string) Phase {
	s := Machine{phase: from}
	in := Inputs{Now: time.Unix(0, 0), SafeWithin: 4 * time.Second}
	motions := map[rune]Motion{
		'u': MotionUnknown, 'U': MotionUnknown, 'h': MotionUnknown, 'm': MotionSeen, 'M': MotionSeen, 'n': MotionSeen,
		'e': MotionEnded, 's': MotionEnded,
	}
	for _, event := range events {
		in.Now = in.Now.Add(time.Second)
		switch event {
		case 'w':
			s.BeginProbation(in.Now, in.SafeWithin)
		case 'r':
			s.Command(true)
		case 'c':
			s.Clear(in)
		default:
			in.Motion = motions[event]
			in.Contradiction = Contradiction{ReadAt: in.Now, Delivered: event != 'n'}
			in.atSafeValues = event == 's'
			in.TimeOver = event == 'U' || event == 'M'
			in.Invalidated = event == 'h'
			s.Observe(in)
		}
	}
	return s.phase
}

// Req: S-23
func TestEachPhaseOfAStopHandlesEachEvent(t *testing.T) {
	const run, late, still, safe, fail = Pending, Overdue, Reached, Confirmed, Failed
	for event, want := range map[string][5]Phase{
		"":  {run, late, still, safe, fail},
		"p": {run, late, still, safe, fail},
		"u": {run, late, run, safe, fail},
		"U": {late, late, late, safe, fail},
		"m": {run, late, run, run, fail},
		"M": {late, late, run, run, fail},
		"n": {run, late, run, run, fail},
		"e": {still, still, still, safe, fail},
		"s": {safe, safe, safe, safe, fail},
		"h": {run, late, run, run, fail},
		"w": {run, late, still, safe, fail},
		"r": {run, late, run, run, fail},
		"c": {run, late, run, run, late},
	} {
		for from, to := range want {
			assert.Equal(t, to, playStop(Phase(from), event), "%q in phase %d", event, from)
		}
	}
}

// Req: S-23
func TestLatchAddsUpObservedMovements(t *testing.T) {
	for name, tc := range map[string]struct {
		events string
		want   Phase
	}{
		"an ignored stop":                    {"mmmmm", Failed},
		"a stop just in time":                {"mmmms", Confirmed},
		"a late delivery":                    {"nnnnnUUMMs", Confirmed},
		"missing values do not count":        {"mmuuuuuumm", Pending},
		"missing values do not clear":        {"mmuuuuuummm", Failed},
		"a cycle":                            {"smsmsmsmsm", Failed},
		"a cycle out of reach":               {"snsnsnsnsn", Failed},
		"almost a safe minute":               {"mmm" + strings.Repeat("s", 59) + "mm", Failed},
		"a safe minute":                      {"mmm" + strings.Repeat("s", 60) + "mmmm", Pending},
		"repeated commands":                  {"mrmrm", Failed},
		"a reaction to a command":            {"mmmsrmmms", Confirmed},
		"a start by a watchdog":              {"Uswssm", Failed},
		"the same beside a lost device":      {"Ueweem", Failed},
		"a movement long after a pause":      {"Uswsssm", Pending},
		"a start by CLEAR":                   {"mmmmmscsm", Failed},
		"a reaction to the stop of CLEAR":    {"mmmmmscmms", Confirmed},
		"CLEAR gives moving equipment time":  {"mmmmmcmmmm", Pending},
		"a slow stop after CLEAR is watched": {"mmmmmcmmsssm", Failed},
	} {
		assert.Equal(t, tc.want, playStop(Pending, tc.events), name)
	}
}

// Req: S-23
func TestAnyStopCanFailAndRecover(t *testing.T) {
	random := rand.New(rand.NewPCG(23, 1))
	for range 2000 {
		events := ""
		for range random.IntN(30) {
			events += string(stopEvents[random.IntN(len(stopEvents))])
		}
		require.Equal(t, Failed, playStop(Pending, events+"mmmmm"), events)
		require.Equal(t, Confirmed, playStop(Pending, events+"cs"), events)
		unseen := strings.NewReplacer("m", "u", "M", "U", "n", "u").Replace(events)
		require.NotEqual(t, Failed, playStop(Pending, unseen), unseen)
	}
}

func TestNextRuntimeInheritsOnlyResults(t *testing.T) {
	for phase, want := range map[Phase]Phase{Pending: Pending, Overdue: Overdue, Reached: Pending, Confirmed: Confirmed, Failed: Overdue} {
		previous := Machine{phase: phase}
		next := Inherit(previous.Stored())
		assert.Equal(t, want, next.Phase(), "phase %d", phase)
	}
}
