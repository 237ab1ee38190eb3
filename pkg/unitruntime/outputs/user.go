package outputs

import (
	"context"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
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
		ready := m.LeaseLeft(o.now()) > 0 && !m.awaitsSetpoints()
		return ready || !m.Operates()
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
	writes := permit.UserWrites{
		Role: m.Role, Config: m.config, ObservedState: m.observedState(), Revision: m.revision,
		AwaitsSetpoints: m.awaitsSetpoints(), Tolerated: m.verdict.Tolerated,
	}
	if refusal := writes.Check(request, o.now()); refusal != nil {
		return nil, refusal
	}
	if m.Desired.State != isa88.Running {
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
