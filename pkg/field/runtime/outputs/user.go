package outputs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/wire"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Write writes users' values. It refuses the whole request unless the current desired state allows users' values. Otherwise each write has
// its own result. Writes to one device are sent in the order of the request, writes to different devices concurrently.
func (o *Outputs) Write(ctx context.Context, request runtimeapi.WriteRequest) (runtimeapi.WriteResponse, *wire.Error) {
	m := o.controlMode()
	if refusal := cmp.Or(o.checkUnit(request.UID), o.checkWriteRequest(request, m)); refusal != nil {
		return runtimeapi.WriteResponse{}, refusal
	}
	p := o.plan.Load()
	for _, write := range request.Writes {
		if t := p.config.Tag(write.TagKey); t != nil && !request.Override && o.needsOverride(t, write.Value) {
			return runtimeapi.WriteResponse{}, conflict("%s", runtimeapi.NeedsOverride(t.TagKey))
		}
	}
	ctx, cancel := m.bind(ctx)
	defer cancel()
	byModule := map[string][]int{}
	for i, write := range request.Writes {
		module := ""
		if t := p.config.Tag(write.TagKey); t != nil {
			module = t.IOModule
		}
		byModule[module] = append(byModule[module], i)
	}
	results := make([]runtimeapi.WriteResult, len(request.Writes))
	var done sync.WaitGroup
	for _, indices := range byModule {
		done.Go(func() {
			for _, i := range indices {
				previous := o.options.Store.Last(request.Writes[i].TagKey)
				result := p.writeUserValue(ctx, m.epoch, request.Writes[i])
				results[i] = runtimeapi.WriteResult{
					TagKey: request.Writes[i].TagKey, Done: result.response == accepted, Uncertain: result.uncertain(),
					Reason: result.problem().reason, Message: result.problem().message, Previous: previous,
				}
			}
		})
	}
	done.Wait()
	return runtimeapi.WriteResponse{Results: results}, nil
}

// checkWriteRequest returns why users may not write now, or nil.
func (o *Outputs) checkWriteRequest(request runtimeapi.WriteRequest, m controlMode) *wire.Error {
	switch {
	case m.latch != nil && m.latch.Interlock != nil:
		return conflict("interlock %s holds the Unit: %s", m.latch.Interlock.Name, m.latch.Interlock.Message)
	case m.latch != nil && (m.latch.Sequence != nil || m.latch.Unwatched || !m.latch.Holds()):
		return conflict("the Unit is %s: values can be written only while it is Running", m.observedState())
	case m.latch != nil:
		return conflict("the runtime holds the Unit because it had no contact with the server (lost devices: %s)",
			cmp.Or(strings.Join(m.latch.Modules, ", "), "none"))
	case !m.fresh:
		return conflict("the runtime does not know yet whether the Unit is Running; try again")
	case m.desired.State != isa88.Running && !(isa88.AcceptsParameters(m.desired.State) && o.onlyParameters(request.Writes)):
		return conflict("the Unit is %s: values can be written only while it is Running, parameters also in Idle and Held", m.desired.State)
	case m.steppedDown || m.desired.ActiveRuntime != o.options.PodUID:
		return conflict("another runtime of the Unit has taken over; try again")
	case m.desired.Partial:
		return conflict("the runtime is older than the server; try again when it has been replaced")
	case m.desired.Contested:
		return conflict("the Unit's previous runtime may still write; try again in 15 seconds")
	case o.options.Clock.Since(m.lastContact) > runtimeapi.Lease:
		return conflict("the runtime has had no contact with the server for %s", runtimeapi.Lease)
	case m.desired.State == isa88.Running && m.permission != allowUserValues:
		return conflict("the Unit is just starting; try again")
	case request.Revision != 0 && request.Revision < m.revision:
		return conflict("the Unit has restarted since the request; write again if you still want the values")
	default:
		return nil
	}
}

// needsOverride reports whether a tag belongs to the sequences, and is a command or a bool. While its type is unknown, the tag counts as a
// bool if the value fits one.
func (o *Outputs) needsOverride(t *config.Tag, value string) bool {
	if !t.WrittenByStep {
		return false
	}
	dataType := cmp.Or(t.Channel.DataType, driver.TypeOf(o.options.Store.Current(t.TagKey).Raw))
	number, err := strconv.ParseFloat(value, 64)
	zeroOrOne := err == nil && (number == 0 || number == 1)
	fitsBool := value == "true" || value == "false" || zeroOrOne
	mayBeBool := dataType == "" && fitsBool
	return t.HoldValue == nil || dataType == driver.Bool || mayBeBool
}

// onlyParameters reports whether there are writes, and all are for parameters.
func (o *Outputs) onlyParameters(writes []runtimeapi.TagWrite) bool {
	return len(writes) > 0 && !slices.ContainsFunc(writes, func(w runtimeapi.TagWrite) bool {
		t := o.plan.Load().config.Tag(w.TagKey)
		return t == nil || !t.Parameter
	})
}

// writeUserValue writes one value if the tag, its ranges and the identity of its device allow it.
func (p *plan) writeUserValue(ctx context.Context, e *epoch, write runtimeapi.TagWrite) writeResult {
	t := p.config.Tag(write.TagKey)
	switch {
	case t == nil:
		return invalid(reasonNotFound, "the Unit does not have this tag")
	case t.Problem != "":
		return invalid(reasonNotWritable, "%s", t.Problem)
	case t.Watchdog:
		return invalid(reasonNotWritable, "the tag is a watchdog, which only the runtime writes")
	case !t.Writable():
		return invalid(reasonNotWritable, "the tag's access is %s: it must be Write or ReadWrite", t.Access)
	}
	w := p.writers[t.IOModule]
	d := w.currentDevice()
	if d == nil {
		return invalid(reasonNotWritable, "IOModule %s cannot be used", t.IOModule)
	}
	if err := checkRange(t, write.Value, slices.Concat(t.Limits, d.Range(ctx, t))); err != nil {
		return invalid(reasonOutOfRange, "%w", err)
	}
	if err := d.Verify(ctx, d.Driver); err != nil && e.ctx.Err() == nil {
		return writeResult{notSent, err}
	}
	result := w.write(ctx, target{device: d, path: d.Driver, epoch: e, needsContact: true}, kindUser, t, write.Value)
	if result.response == accepted && e.ctx.Err() == nil {
		w.options.Store.ForgetBeforeHold(t.TagKey)
	}
	return result
}

// checkRange returns an error if a number is outside one of the limits. Other texts are checked when they are encoded.
func checkRange(t *config.Tag, text string, limits []effective.Limit) error {
	if t.Channel.DataType == driver.Bool || t.Channel.DataType == driver.String {
		return nil
	}
	for _, l := range limits {
		if l.In(t.Scaling).Excludes(text) {
			return fmt.Errorf("%s is outside the range of %s: %s", text, l.Owner, l.Range)
		}
	}
	return nil
}
