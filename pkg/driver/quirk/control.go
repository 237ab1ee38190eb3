package quirk

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// A diagnosis looks for requests that a device ignores. A timeout does not show whether the request is at fault or the device is dead. So
// the diagnosis first finds a control call, to which the device is known to respond. A check is the periodic request that shows whether a
// device is connected, and a device is lost while its checks fail.

// findControl sets e.control, preferably to the read of one value. If such a read works, it also tests the pause and the check of the
// device. It returns false if there is nothing to read, or the device does not respond at all.
func (e *diagnosis) findControl(ctx context.Context) bool {
	all := xslices.FlatMap(e.groups, func(group locatedGroup) []value { return group.values })
	if len(all) == 0 {
		return false
	}
	// Begin with the check as the control call. The first read that works replaces it.
	e.control = func(ctx context.Context) error {
		_, err := e.Device.Check(ctx)
		return err
	}
	// Faulty addresses are often neighbours, so try the last, the middle and the first one.
	for _, i := range slices.Compact([]int{len(all) - 1, len(all) / 2, 0}) {
		if read := e.readOf(all[i:i+1], nil /* discard samples */); e.send(ctx, read) == nil {
			check := e.control
			e.control = read
			e.diagnosePause(ctx)
			e.diagnoseCheck(ctx, check, all[i].channel)
			return true
		}
	}
	// No read has worked. The check stays the control call, if the device responds to it.
	return !e.Lost
}

// diagnosePause finds the pause that the device needs between two requests. Without it, all other experiments would be misleading.
func (e *diagnosis) diagnosePause(ctx context.Context) {
	if e.Blocks.PauseField == "" {
		return
	}
	// longestPause is proposed if none of the shorter pauses works.
	const longestPause = time.Second
	pause, found := e.findShortPause(ctx)
	if !found {
		pause = longestPause
	}
	if pause == 0 {
		return
	}
	if !found && e.sendTwice(ctx, e.control) != nil {
		// The device is dead, and no pause would help.
		return
	}
	e.findings = append(e.findings, Set("the device loses requests that follow a response too soon", e.Blocks.PauseField, pause.String()))
	// Stop here. Until the user has set the pause, the device would lose requests of the other experiments too.
	e.ended = errors.New("the device needs a pause")
}

// findShortPause returns the first pause with which the device responds to two requests in a row, or false if none works.
func (e *diagnosis) findShortPause(ctx context.Context) (time.Duration, bool) {
	// The pause 0 is tried twice, because one lost request is no evidence.
	for _, milliseconds := range []time.Duration{0, 0, 20, 50, 100, 200, 500} {
		trial := milliseconds * time.Millisecond
		read := func(ctx context.Context) error {
			wakeup.Sleep(ctx, trial)
			return e.control(ctx)
		}
		twice := func(ctx context.Context) error {
			if err := read(ctx); err != nil {
				return err
			}
			return read(ctx)
		}
		if e.send(ctx, twice) == nil {
			return trial, true
		}
	}
	return 0, false
}

// diagnoseCheck finds out whether a lost device ignores only its check. responded is a channel that the device has just returned.
func (e *diagnosis) diagnoseCheck(ctx context.Context, check func(context.Context) error, responded driver.Channel) {
	if !e.Lost || e.confirmFailure(ctx, check) == nil {
		return
	}
	evidence := "the device ignores the address of its check, but responds to " + describe(responded)
	finding := Finding{Evidence: evidence, Remedy: "Make this address the first of spec.channels"}
	if !e.HasChannels {
		channel := map[string]any{
			"name": "check", "address": responded.Address, "dataType": responded.DataType, "access": driver.AccessRead,
		}
		if responded.Count > 0 {
			channel["count"] = responded.Count
		}
		finding = Set(evidence, "spec.channels", []any{channel})
	}
	e.findings = append(e.findings, finding)
}

// confirmFailure sends a call, and returns its error if the call itself is at fault: it fails twice, and the device then responds to the
// control call. If the control call fails too, the device is dead. confirmFailure then ends the diagnosis and returns nil.
func (e *diagnosis) confirmFailure(ctx context.Context, call func(context.Context) error) error {
	err := e.sendTwice(ctx, call)
	if err == nil {
		return nil
	}
	if dead := e.send(ctx, e.control); dead != nil {
		e.ended = dead
		return nil
	}
	return err
}
