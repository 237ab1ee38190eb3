package quirk

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// A diagnosis begins no request after maxDuration, or after maxTurns. A turn is one use of the device: see Diagnoser.Turn.
	maxDuration = 30 * time.Second
	maxTurns    = 3000
	// After a turn, the diagnosis pauses for its duration × restFactor. After a failed turn, it pauses for its duration + failureRest.
	// The request may have failed because it collided with a periodic check of the device. failureRest is not a whole second, so that
	// the next request does not fall at the same point of the period.
	restFactor  = 2
	failureRest = 700 * time.Millisecond
	// listSize is the number of channels in one read if the driver has no blocks.
	listSize = 20
	// maxRefusals is the number of different refusals that are reported.
	maxRefusals = 5
)

// Diagnoser finds quirks by reading channels together and singly. It never writes, and reads only what the settings already allow.
type Diagnoser struct {
	Device driver.Device
	// Blocks is the zero value if the driver has none.
	Blocks Blocks
	// Lost is true if the device does not respond to its checks. HasChannels is true if its IOModule declares channels.
	Lost, HasChannels bool
	// Turn waits until no check or other read needs the device. It then calls use, and returns that error. If Turn fails without calling
	// use, the diagnosis ends.
	Turn func(ctx context.Context, use func(context.Context) error) error
}

// diagnosis is one run of an Diagnoser. It applies each setting that it finds to its own requests, and so tests the setting.
type diagnosis struct {
	Diagnoser
	groups []locatedGroup
	// control is a call that the device answers. It distinguishes a faulty request from a dead device.
	control func(context.Context) error
	// faulty are the channels without a usable response, and durations are those of the reads with a response.
	faulty    map[driver.Channel]bool
	durations []time.Duration
	findings  []Finding
	// refusals has one finding for each of refusalCauses.
	refusals      []Finding
	refusalCauses []string

	until time.Time
	turns int
	// ended is the error that ended the diagnosis early, or nil.
	ended error
}

// Diagnose returns the quirks that affect the groups. It returns none if the device does not respond at all.
func (x Diagnoser) Diagnose(ctx context.Context, groups []Group) []Finding {
	ctx = driver.WithRead(ctx, driver.ReadOptions{Purpose: driver.ForDiagnosis, WithoutSubscription: true})
	if x.Blocks.Locate == nil {
		// The driver does not join addresses. Treat each channel as its own block, and read listSize of them at once.
		x.Blocks.PerRequest = listSize
		x.Blocks.Locate = func(c driver.Channel) (Span, bool) {
			return Span{Area: c.Address, Limit: Setting{Value: listSize}}, true
		}
	}
	e := &diagnosis{Diagnoser: x, groups: x.Blocks.locate(groups), faulty: map[driver.Channel]bool{}, until: time.Now().Add(maxDuration)}
	if !e.findControl(ctx) {
		return nil
	}
	e.forEachRequest(func(r request) bool { return e.diagnoseResponse(ctx, r) })
	hasGapSetting := e.Blocks.Gap.Field != ""
	if hasGapSetting {
		// diagnoseValues compares the values of a request, from an index on, with the results of single reads.
		// First compare only the last value of each request, and then all. A device that fills a block with zeros or shifts its values gets
		// the end wrong, so the quick pass finds these faults.
		e.forEachRequest(func(r request) bool { return e.diagnoseValues(ctx, r, len(r.values)-1) })
		const downToFirst = 0
		e.forEachRequest(func(r request) bool { return e.diagnoseValues(ctx, r, downToFirst) })
		e.diagnoseLoad()
	}
	e.findings = append(e.findings, e.refusals...)
	if e.ended != nil {
		e.findings = append(e.findings, Incomplete(driver.CauseOf(e.ended), "Correct any other findings, and run the command again"))
	}
	return e.findings
}

// forEachRequest calls diagnose for the requests of all groups. diagnose returns true if it has changed a setting or found a faulty
// channel. The same values are then tested again, with the new settings and without faulty channels.
func (e *diagnosis) forEachRequest(diagnose func(request) (changed bool)) {
	isFaulty := func(v value) bool { return e.faulty[v.channel] }
	for i := range e.groups {
		group := &e.groups[i]
		for done := 0; done < len(group.values) && e.ended == nil; {
			remaining := group.values[done:]
			r := e.Blocks.firstRequest(remaining)
			changed := diagnose(r)
			if !changed {
				done += len(r.values)
				continue
			}
			// Stay at the same position, to test the remaining values again.
			remaining = slices.DeleteFunc(remaining, isFaulty)
			group.values = append(group.values[:done], remaining...)
		}
	}
}

// send makes a call in one turn, and then rests. It returns an error if the call got no usable response, or the diagnosis has ended.
func (e *diagnosis) send(ctx context.Context, call func(context.Context) error) error {
	e.countTurn()
	if e.ended != nil {
		return e.ended
	}
	var started time.Time
	err := e.Turn(ctx, func(ctx context.Context) error {
		started = time.Now()
		return call(ctx)
	})
	// started is still zero if Turn has failed without running the call.
	interrupted := started.IsZero() || ctx.Err() != nil
	switch {
	case err == nil:
		wakeup.Sleep(ctx, restFactor*time.Since(started))
	case interrupted || !unusable(err):
		// The cause is not this request, but for example a refused connection. Further experiments would show nothing.
		e.ended = err
	default:
		// The device has ignored or garbled the request, or is busy. That is a result, so continue after the device has had time to
		// recover.
		wakeup.Sleep(ctx, min(time.Since(started)+failureRest, time.Until(e.until)))
	}
	return err
}

// countTurn counts a turn, and ends the diagnosis if its turns or its time are used up.
func (e *diagnosis) countTurn() {
	e.turns++
	exhausted := e.turns > maxTurns || time.Now().After(e.until)
	if e.ended == nil && exhausted {
		e.ended = fmt.Errorf("a diagnosis ends after %s or %d reads", maxDuration, maxTurns)
	}
}

// sendTwice is send with one more attempt after a failure.
func (e *diagnosis) sendTwice(ctx context.Context, call func(context.Context) error) error {
	if e.send(ctx, call) == nil {
		return nil
	}
	return e.send(ctx, call)
}

// readOf returns a call that reads values, and records the duration and the refused addresses. The call stores the samples unless samples
// is nil.
func (e *diagnosis) readOf(values []value, samples *[]driver.Sample) func(context.Context) error {
	channels := xslices.Map(values, func(v value) driver.Channel { return v.channel })
	return func(ctx context.Context) error {
		started := time.Now()
		read, err := e.Device.Read(ctx, channels)
		if err != nil {
			return err
		}
		for i, sample := range read {
			if sample.Err != nil && unusable(sample.Err) {
				return sample.Err
			}
			e.recordRefusal(values[i], sample.Err)
		}
		e.durations = append(e.durations, time.Since(started))
		if samples != nil {
			*samples = read
		}
		return nil
	}
}

// recordRefusal records whether the device refuses the address of a value. err is nil if it has returned the value.
func (e *diagnosis) recordRefusal(v value, err *driver.Error) {
	if err == nil || len(e.refusals) == maxRefusals {
		return
	}
	wrongAddress := err.Responded && driver.StatusOf(err) == driver.StatusBadConfigurationError
	if !wrongAddress {
		return
	}
	if cause := driver.CauseOf(err); !slices.Contains(e.refusalCauses, cause) {
		e.refusalCauses = append(e.refusalCauses, cause)
		e.refusals = append(e.refusals, Finding{
			Evidence: "the device refuses " + describe(v.channel) + ": " + cause,
			Remedy:   "Correct the address or the device. Other addresses may have the same cause",
		})
	}
}

// unusable reports whether a request has got neither values nor a refusal of its addresses.
func unusable(err error) bool {
	return driver.IsUnusable(err) || driver.ReasonOf(err) == driver.ReasonDeviceBusy
}
