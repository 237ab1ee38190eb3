package outputs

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
func playStop(from stopPhase, events string) stopPhase {
	s := stopState{phase: from}
	in := stopInputs{now: time.Unix(0, 0), safeWithin: 4 * time.Second}
	motions := map[rune]motion{
		'u': motionUnknown, 'U': motionUnknown, 'h': motionUnknown, 'm': motionSeen, 'M': motionSeen, 'n': motionSeen,
		'e': motionEnded, 's': motionEnded,
	}
	for _, event := range events {
		in.now = in.now.Add(time.Second)
		switch event {
		case 'w':
			s.beginProbation(in.now, in.safeWithin)
		case 'r':
			s.command(true)
		case 'c':
			s.clear(in)
		default:
			in.motion = motions[event]
			in.contradiction = contradiction{readAt: in.now, delivered: event != 'n'}
			in.atSafeValues = event == 's'
			in.timeOver = event == 'U' || event == 'M'
			in.invalidated = event == 'h'
			s.observe(in)
		}
	}
	return s.phase
}

// Req: S-23
func TestEachPhaseOfAStopHandlesEachEvent(t *testing.T) {
	const run, late, still, safe, fail = stopPending, stopOverdue, stopReached, stopConfirmed, stopFailed
	for event, want := range map[string][5]stopPhase{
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
			assert.Equal(t, to, playStop(stopPhase(from), event), "%q in phase %d", event, from)
		}
	}
}

// Req: S-23
func TestLatchAddsUpObservedMovements(t *testing.T) {
	for name, tc := range map[string]struct {
		events string
		want   stopPhase
	}{
		"an ignored stop":                    {"mmmmm", stopFailed},
		"a stop just in time":                {"mmmms", stopConfirmed},
		"a late delivery":                    {"nnnnnUUMMs", stopConfirmed},
		"missing values do not count":        {"mmuuuuuumm", stopPending},
		"missing values do not clear":        {"mmuuuuuummm", stopFailed},
		"a cycle":                            {"smsmsmsmsm", stopFailed},
		"a cycle out of reach":               {"snsnsnsnsn", stopFailed},
		"almost a safe minute":               {"mmm" + strings.Repeat("s", 59) + "mm", stopFailed},
		"a safe minute":                      {"mmm" + strings.Repeat("s", 60) + "mmmm", stopPending},
		"repeated commands":                  {"mrmrm", stopFailed},
		"a reaction to a command":            {"mmmsrmmms", stopConfirmed},
		"a start by a watchdog":              {"Uswssm", stopFailed},
		"the same beside a lost device":      {"Ueweem", stopFailed},
		"a movement long after a pause":      {"Uswsssm", stopPending},
		"a start by CLEAR":                   {"mmmmmscsm", stopFailed},
		"a reaction to the stop of CLEAR":    {"mmmmmscmms", stopConfirmed},
		"CLEAR gives moving equipment time":  {"mmmmmcmmmm", stopPending},
		"a slow stop after CLEAR is watched": {"mmmmmcmmsssm", stopFailed},
	} {
		assert.Equal(t, tc.want, playStop(stopPending, tc.events), name)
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
		require.Equal(t, stopFailed, playStop(stopPending, events+"mmmmm"), events)
		require.Equal(t, stopConfirmed, playStop(stopPending, events+"cs"), events)
		unseen := strings.NewReplacer("m", "u", "M", "U", "n", "u").Replace(events)
		require.NotEqual(t, stopFailed, playStop(stopPending, unseen), unseen)
	}
}
