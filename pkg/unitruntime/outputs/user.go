package outputs

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// This file handles the values that users write, such as a new speed from the console. Users may write while the Unit is Running. They may
// write Setpoints also in Idle and Held, to prepare the next run.
//
// Each write needs the lease, and belongs to an epoch. The end of the epoch cancels the write, so that a user's value cannot arrive after a
// hold.

// Write writes users' values. It refuses the whole request unless the mode allows each of them. Otherwise each write has its own result.
// Writes to one device are sent in the order of the request, writes to different devices concurrently.
func (o *Outputs) Write(ctx context.Context, request runtimeapi.WriteRequest) (runtimeapi.WriteResponse, *wire.Error) {
	// Wait briefly for a lease and for earlier Setpoints. If that takes too long, beginRequest refuses the request.
	o.await(ctx, runtimeapi.RenewalWait, func() bool {
		m := &o.current
		ready := m.leaseLeft(o.now()) > 0 && !m.awaitsSetpoints()
		return ready || !m.operates()
	})
	if refusal := o.checkUnit(request.UID); refusal != nil {
		return runtimeapi.WriteResponse{}, refusal
	}
	m, refusal := o.beginRequest(request)
	if refusal != nil {
		return runtimeapi.WriteResponse{}, refusal
	}
	defer o.options.Changes.Notify()
	defer o.locked(func() { m.requests-- })
	ctx, cancel := m.bind(ctx)
	defer cancel()
	results := make([]runtimeapi.WriteResult, len(request.Writes))
	var done sync.WaitGroup
	for _, indices := range m.indicesByModule(request.Writes) {
		done.Go(func() {
			for _, i := range indices {
				previous := o.options.Store.Last(request.Writes[i].TagKey)
				result := m.writeUserValue(ctx, request.Writes[i])
				results[i] = runtimeapi.WriteResult{
					TagKey: request.Writes[i].TagKey, Done: result.Response == delivery.Accepted, Uncertain: result.Uncertain(),
					Reason: result.Problem().Reason, Message: result.Problem().Message, Previous: previous,
				}
			}
		})
	}
	done.Wait()
	return runtimeapi.WriteResponse{Results: results}, nil
}

// indicesByModule groups the indices of writes by their device. Unknown tags share the group "".
func (m *mode) indicesByModule(writes []runtimeapi.TagWrite) map[string][]int {
	byModule := map[string][]int{}
	for i, write := range writes {
		module := ""
		if t := m.config.Tag(write.TagKey); t != nil {
			module = t.IOModule
		}
		byModule[module] = append(byModule[module], i)
	}
	return byModule
}

// beginRequest checks a request, and counts it as in progress in its epoch. It returns a copy of the mode with that epoch. The caller must
// decrement m.requests when the request ends.
func (o *Outputs) beginRequest(request runtimeapi.WriteRequest) (*mode, *wire.Error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m := new(o.current)
	if refusal := m.checkWriteRequest(request, o.now()); refusal != nil {
		return nil, refusal
	}
	if m.desired.State != isa88.Running {
		// Use the epoch that START and RESTART do not end, because the run needs these Setpoints.
		m.epoch = m.preparation
	}
	m.requests++
	return m, nil
}

// awaitsSetpoints reports whether a run has begun before the last Setpoints for it are written. The caller holds the lock.
func (m *mode) awaitsSetpoints() bool {
	runHasBegun := isa88.Holdable(m.observedState()) // Starting, Restarting or Running
	return runHasBegun && m.preparation.requests > 0
}

// checkWriteRequest returns why users may not make these writes now, or nil. The caller holds the lock.
func (m *mode) checkWriteRequest(request runtimeapi.WriteRequest, now time.Time) *wire.Error {
	switch {
	case m.decision.Holds():
		// The server may not know of the local decision yet.
		return conflict("the runtime holds the Unit: %s", m.decision.Causes[0].Message)
	case !m.fromServer:
		return conflict("the runtime does not know yet whether the Unit is Running; try again")
	case m.decision != nil || !acceptsWrites(m.desired.State):
		return conflict("the Unit is %s: values can be written only while it is Running, Setpoints also in Idle and Held",
			m.observedState())
	case !m.isActive():
		return conflict("another runtime of the Unit has taken over; try again")
	case m.leaseLeft(now) == 0:
		return conflict("the server has not renewed the runtime's lease; try again")
	case m.awaitsSetpoints():
		return conflict("Setpoints from before the start are still being written; try again")
	case request.Revision != 0 && request.Revision < m.revision:
		// The server accepted the request before the current epoch began. Revision 0 disables this check.
		return conflict("the Unit has restarted since the request; write again if you still want the values")
	}
	for _, write := range request.Writes {
		if t := m.config.Tag(write.TagKey); t != nil {
			if refusal := m.checkWrite(t, write.Value, now); refusal != nil {
				return refusal
			}
		}
	}
	return nil
}

func acceptsWrites(state isa88.State) bool {
	return state == isa88.Running || isa88.AcceptsSetpoints(state)
}

// checkWrite returns why the role of a tag forbids a user's write in this mode, or nil.
func (m *mode) checkWrite(t *config.Tag, value string, now time.Time) *wire.Error {
	isSetpoint := t.Role == v1alpha1.TagRoleSetpoint
	switch {
	case m.desired.State != isa88.Running && !isSetpoint:
		return conflict("the Unit is %s: values can be written only while it is Running, Setpoints also in Idle and Held", m.desired.State)
	case isSetpoint:
		return nil
	case m.desired.Manual() == nil && t.WrittenByStep:
		return conflict("%s belongs to the Unit's sequences: to write it, send HOLD, then RESTART with --manual", t.Path())
	case m.stops(t, value, v1alpha1.SequenceHold, v1alpha1.SequenceStop, v1alpha1.SequenceAbort):
		// A write that stops equipment is allowed despite interlocks.
		return nil
	case t.Role == v1alpha1.TagRoleCommand && plantconfig.SameValue(value, "0"):
		// Writing 0 only sets a Command back, like releasing a button.
		return nil
	}
	return m.checkToleratedInterlocks(t, now)
}

// checkToleratedInterlocks returns why an interlock forbids switching a tag on, or nil.
//
// A manual run may begin although an interlock is tripped, for example to drain a tank that is too full. The interlock is then
// tolerated. Until it clears, users may switch on only the tags that it allows.
func (m *mode) checkToleratedInterlocks(t *config.Tag, now time.Time) *wire.Error {
	for _, interlock := range m.config.Logic.Interlocks {
		restricts := slices.Contains(m.verdict.Tolerated, interlock.Name) && !m.desired.Bypassed(interlock.Name, now)
		if restricts && !slices.Contains(interlock.Allows, t.Path()) {
			return conflict("%s cannot be switched on until interlock %s has cleared. It allows: %s",
				t.Path(), interlock.Name, strings.Join(interlock.Allows, ", "))
		}
	}
	return nil
}

// writeUserValue writes one value if the tag, its ranges and the identity of its device allow it.
func (m *mode) writeUserValue(ctx context.Context, write runtimeapi.TagWrite) delivery.Result {
	if m.config.Tag(write.TagKey) == nil {
		return delivery.Invalid(delivery.ReasonNotFound, "the Unit does not have this tag")
	}
	t, d, err := m.target(write.TagKey)
	if err != nil {
		return delivery.Invalid(delivery.ReasonNotWritable, "%w", err)
	}
	if err := t.CheckRange(write.Value, slices.Concat(t.Limits, d.Range(ctx, t))); err != nil {
		return delivery.Invalid(delivery.ReasonOutOfRange, "%w", err)
	}
	// If the epoch has ended (m.ctx), that may have canceled the verification. Go on to submit, which refuses the write with the real
	// cause.
	if err := d.Verify(ctx, d.Driver); err != nil && m.ctx.Err() == nil {
		return delivery.Result{Response: delivery.NotSent, Err: err}
	}
	return m.writers[t.IOModule].submit(ctx, d, &request{kind: kindUser, tag: t, value: write.Value, epoch: m.epoch, needsLease: true})
}
