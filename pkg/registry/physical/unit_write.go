package physical

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// maxWrites is the number of writes to a Unit that can be in progress.
	maxWrites = 32
	// pendingTimeout is the longest time that a write can be in progress.
	// If an older one is still Pending, the server that sent it has ended.
	pendingTimeout = time.Minute
	// sendTimeout limits sending the values, recordTimeout recording the outcomes.
	sendTimeout   = 20 * time.Second
	recordTimeout = 5 * time.Second
)

// Update writes values to tags of a running Unit, or to Setpoints. It records the writes, sends them, and records their outcomes. If one
// value is invalid, it refuses the whole request.
func (t *Tags) Update(ctx context.Context, name string, updated rest.UpdatedObjectInfo, _ rest.ValidateObjectFunc,
	validate rest.ValidateObjectUpdateFunc, _ bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	unit, err := t.unit(ctx, name)
	if err != nil {
		return nil, false, err
	}
	obj, err := updated.UpdatedObject(ctx, &physical.UnitTags{ObjectMeta: metaOf(unit)})
	if err != nil {
		return nil, false, err
	}
	request, ok := obj.(*physical.UnitTags)
	if !ok {
		return nil, false, apierrors.NewBadRequest(fmt.Sprintf("not UnitTags: %T", obj))
	}
	var outcomes []tagOutcome
	declared, err := t.check(ctx, unit, request, validate)
	if err == nil {
		outcomes, err = t.write(ctx, unit, request, declared, options.DryRun)
	}
	// The journal also records a refused request. outcomes is then nil, and err has the reason.
	if !dryrun.IsDryRun(options.DryRun) {
		t.recordWrites(ctx, unit, request, outcomes, err)
	}
	if err != nil {
		return nil, false, err
	}
	return &physical.UnitTags{ObjectMeta: metaOf(unit), Reason: request.Reason}, false, nil
}

// check returns the writes of a request with their declarations, or why no value may be sent.
func (t *Tags) check(
	ctx context.Context, unit *physical.Unit, request *physical.UnitTags, admit rest.ValidateObjectUpdateFunc,
) ([]declaredWrite, error) {
	if request.UID != "" && request.UID != unit.UID {
		return nil, refuseCommand(unit, "metadata.uid is %s, but the Unit has %s: it was created again", request.UID, unit.UID)
	}
	if errs := physicalrules.ValidateUnitTags(request); len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("UnitTags"), unit.Name, errs)
	}
	if err := admit(ctx, request.DeepCopy(), &physical.UnitTags{ObjectMeta: metaOf(unit)}); err != nil {
		return nil, err
	}
	declared, err := t.checkWrites(ctx, unit, request)
	if err != nil {
		return nil, err
	}
	if err := checkAllowed(unit, declared, t.clock.Now()); err != nil {
		return nil, err
	}
	return declared, t.runtimes.Reach(ctx, unit)
}

// checkWrites checks the values against the current declarations of their tags.
func (t *Tags) checkWrites(ctx context.Context, unit *physical.Unit, request *physical.UnitTags) ([]declaredWrite, error) {
	var writes []declaredWrite
	modules := map[string]*physical.ControlModule{}
	devices := map[string]writtenDevice{}
	var errs field.ErrorList
	for i, write := range request.Writes {
		path := field.NewPath("writes").Index(i)
		key := runtimeapi.ParseTagKey(write.Tag)
		module, err := t.controlModuleOf(ctx, unit, key.ControlModule, modules)
		if err != nil {
			return nil, err
		}
		if module == nil {
			missing := field.NotFound(path.Child("tag"), write.Tag)
			missing.Detail = "the Unit has no ControlModule " + key.ControlModule
			errs = append(errs, missing)
			continue
		}
		n := slices.IndexFunc(module.Spec.Tags, func(tag physical.Tag) bool { return tag.Name == key.Name })
		if n < 0 {
			missing := field.NotFound(path.Child("tag"), write.Tag)
			if len(module.Spec.TagsFrom) > 0 {
				missing.Detail = "tags of spec.tagsFrom are read-only; to write one, list it in spec.tags with access ReadWrite"
			}
			errs = append(errs, missing)
			continue
		}
		tag := &module.Spec.Tags[n]
		if tag.Role == physical.TagRoleWatchdog {
			errs = append(errs, field.Invalid(path.Child("tag"), write.Tag, "is a watchdog: only the Unit's runtime writes it"))
			continue
		}
		if tag.Access != physical.AccessWrite && tag.Access != physical.AccessReadWrite {
			errs = append(errs, field.Invalid(path.Child("tag"), write.Tag, "is read-only: set its access to ReadWrite to write it"))
			continue
		}
		// Refuse the write if another tag writes the same output (condition OutputTaken). A Running Unit is exempt, because a user has
		// accepted the conflict by an override.
		taken := meta.FindStatusCondition(module.Status.Conditions, physical.ConditionOutputTaken)
		if taken != nil && unit.Status.State != physical.UnitRunning {
			return nil, refuseCommand(unit, "%s cannot be written while its ControlModule has %s: %s. Correct the addresses",
				write.Tag, taken.Type, taken.Message)
		}
		device, err := t.deviceOf(ctx, tag.IOModuleRef.Name, devices)
		if err != nil {
			return nil, err
		}
		if device.outOfService {
			return nil, refuseCommand(unit, "%s cannot be written while IOModule %s is out of service", write.Tag, tag.IOModuleRef.Name)
		}
		writes = append(writes, declaredWrite{TagWrite: write, role: tag.Role, holdValue: tag.HoldValue})
		errs = append(errs, device.channels.CheckValue(tag, write.Value, path.Child("value"))...)
	}
	if len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("UnitTags"), unit.Name, errs)
	}
	return writes, nil
}

// controlModuleOf reads a ControlModule, and caches the result in known. It returns nil if the ControlModule does not exist, or if it
// belongs to another Unit.
func (t *Tags) controlModuleOf(
	ctx context.Context, unit *physical.Unit, name string, known map[string]*physical.ControlModule,
) (*physical.ControlModule, error) {
	if module, ok := known[name]; ok {
		return module, nil
	}
	var module *physical.ControlModule
	obj, err := t.plant.ControlModules.Get(ctx, name, &metav1.GetOptions{})
	switch {
	case err == nil:
		module = obj.(*physical.ControlModule)
	case !apierrors.IsNotFound(err):
		return nil, err
	}
	if module != nil && module.Spec.UnitRef.Name != unit.Name {
		module = nil
	}
	known[name] = module
	return module, nil
}

// writtenDevice is what a write needs to know about its IOModule.
type writtenDevice struct {
	channels     plantconfig.Channels
	outOfService bool
}

// deviceOf reads an IOModule, and caches the result in known. A missing IOModule is no error here, because the runtime refuses the write.
func (t *Tags) deviceOf(ctx context.Context, name string, known map[string]writtenDevice) (writtenDevice, error) {
	if device, ok := known[name]; ok {
		return device, nil
	}
	obj, err := t.plant.IOModules.Get(ctx, name, &metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		known[name] = writtenDevice{}
	case err != nil:
		return writtenDevice{}, err
	default:
		module := obj.(*physical.IOModule)
		profile, err := t.profile(ctx, plantconfig.ProfileName(&module.Spec))
		if err != nil {
			return writtenDevice{}, err
		}
		known[name] = writtenDevice{
			channels:     plantconfig.ChannelsOf(plantconfig.SpecWithProfile(&module.Spec, profile)),
			outOfService: module.OutOfServiceAt(t.clock.Now()) != nil,
		}
	}
	return known[name], nil
}

// profile returns the specification of a DeviceProfile, or nil if it does not exist or the name is empty.
func (t *Tags) profile(ctx context.Context, name string) (*physical.DeviceProfileSpec, error) {
	if name == "" {
		return nil, nil
	}
	obj, err := t.plant.DeviceProfiles.Get(ctx, name, &metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &obj.(*physical.DeviceProfile).Spec, nil
}

// write records the writes, sends them, and records their outcomes. After the first record it also continues if the client
// disconnects, so that the outcomes are always recorded. It returns no outcomes if it sent nothing.
func (t *Tags) write(
	ctx context.Context, unit *physical.Unit, request *physical.UnitTags, declared []declaredWrite, dryRun []string,
) ([]tagOutcome, error) {
	var at metav1.MicroTime
	uid := unit.UID
	changed, err := t.status.ChangeStatus(ctx, unit.Name, dryRun, func(obj runtime.Object) error {
		stored := obj.(*physical.Unit)
		if stored.UID != uid {
			return refuseCommand(stored, "the Unit was deleted and created again")
		}
		// Check the state again, because the Unit may have been held or stopped since the first check.
		if err := checkAllowed(stored, declared, t.clock.Now()); err != nil {
			return err
		}
		var err error
		at, err = recordPending(stored, request, t.clock.Now())
		return err
	})
	if err != nil || dryrun.IsDryRun(dryRun) {
		return nil, err
	}

	ctx = context.WithoutCancel(ctx)
	sending, stop := context.WithTimeout(ctx, sendTimeout)
	defer stop()
	writes := make([]runtimeapi.TagWrite, 0, len(request.Writes))
	for _, write := range request.Writes {
		writes = append(writes, runtimeapi.TagWrite{
			TagKey: runtimeapi.ParseTagKey(write.Tag), Value: write.Value,
		})
	}
	results := t.runtimes.WriteTags(sending, changed.(*physical.Unit), writes)

	recording, stopRecording := context.WithTimeout(ctx, recordTimeout)
	defer stopRecording()
	outcomes := outcomesOf(writes, results)
	_, err = t.status.ChangeStatus(recording, unit.Name, nil, func(obj runtime.Object) error {
		recordOutcomes(obj.(*physical.Unit), at, outcomes)
		recordParameters(obj.(*physical.Unit), changed.(*physical.Unit), at)
		return nil
	})
	// If both a write and its recording have failed, report the write, because that concerns the equipment.
	if failure := failureOf(unit, outcomes); failure != nil {
		return outcomes, failure
	}
	// Ignore NotFound: the values were written, and a deleted Unit has no status in which to record that.
	if err != nil && !apierrors.IsNotFound(err) {
		return outcomes, apierrors.NewInternalError(fmt.Errorf("the values were written, but the server could not record it: %w", err))
	}
	return outcomes, nil
}

// recordPending adds writes to status.writes before they are sent. It returns their timestamp, which differs from those of
// all other requests.
func recordPending(unit *physical.Unit, request *physical.UnitTags, now time.Time) (metav1.MicroTime, error) {
	earlier := slices.Clone(unit.Status.Writes)
	pending := 0
	for i := range earlier {
		write := &earlier[i]
		switch {
		case write.Outcome != physical.WritePending:
			continue
		case write.RequestedAt == nil || now.Sub(write.RequestedAt.Time).Abs() > pendingTimeout:
			// The server that sent this write has ended without recording the outcome.
			write.Outcome = physical.WriteUncertain
		default:
			pending++
		}
	}
	if pending+len(request.Writes) > maxWrites {
		return metav1.MicroTime{}, apierrors.NewTooManyRequests(
			fmt.Sprintf("%d writes to the Unit are in progress, and the limit is %d: try again in a second", pending, maxWrites), 1)
	}

	stamp := metav1.MicroTime{Time: uniqueRequestTime(earlier, now)}
	var added []physical.TagWriteRecord
	for _, write := range request.Writes {
		added = append(added, physical.TagWriteRecord{
			Tag: write.Tag, Value: write.Value, RequestedAt: stamp.DeepCopy(), Outcome: physical.WritePending,
		})
	}
	unit.Status.Writes = plantconfig.KeptWrites(append(added, earlier...))
	return stamp, nil
}

// uniqueRequestTime returns the timestamp for a new request. Entries of status.writes have no ID, so recordOutcomes finds them by this
// timestamp. It is normally now. If a recorded write has the same or a later time, it is one microsecond after that write.
func uniqueRequestTime(recorded []physical.TagWriteRecord, now time.Time) time.Time {
	at := now.Truncate(time.Microsecond)
	for _, write := range recorded {
		if write.RequestedAt == nil || write.RequestedAt.Time.Before(at) {
			continue
		}
		// Ignore a timestamp far in the future, because it is from before the clock was set back.
		if write.RequestedAt.Sub(at) < pendingTimeout {
			at = write.RequestedAt.Add(time.Microsecond)
		}
	}
	return at
}

// tagOutcome is the outcome of the write to one tag.
type tagOutcome struct {
	runtimeapi.TagKey
	outcome physical.WriteOutcome
	message string
	// previous is the value before the write, or "".
	previous string
}

// outcomesOf converts the results of the runtime. A result counts only if it names the tag of the write.
func outcomesOf(writes []runtimeapi.TagWrite, results []runtimeapi.WriteResult) []tagOutcome {
	outcomes := make([]tagOutcome, 0, len(writes))
	for i, write := range writes {
		o := tagOutcome{
			TagKey:  write.TagKey,
			outcome: physical.WriteUncertain,
			message: "the runtime did not report whether the device accepted the value",
		}
		// A result counts only if it names the tag at the same position.
		if i < len(results) && results[i].TagKey == write.TagKey {
			o.previous = results[i].Previous
			switch result := results[i]; {
			case result.Uncertain:
				o.message = messageOf(result)
			case result.Done:
				o.outcome = physical.WriteDone
				o.message = ""
			default:
				o.outcome = physical.WriteRefused
				o.message = messageOf(result)
			}
		}
		outcomes = append(outcomes, o)
	}
	return outcomes
}

func messageOf(result runtimeapi.WriteResult) string {
	const maxLength = 512
	text := result.Message
	switch {
	case text == "" && result.Reason == "":
		text = "no reason was given"
	case text == "":
		text = result.Reason
	case result.Reason != "":
		text = result.Reason + ": " + text
	}
	return strings.ToValidUTF8(text[:min(len(text), maxLength)], "")
}

// recordOutcomes records the outcomes of the writes of one request.
func recordOutcomes(unit *physical.Unit, at metav1.MicroTime, outcomes []tagOutcome) {
	for i := range unit.Status.Writes {
		record := &unit.Status.Writes[i]
		if record.RequestedAt == nil || !record.RequestedAt.Time.Equal(at.Time) {
			continue
		}
		for _, o := range outcomes {
			if record.Tag == o.Path() {
				record.Outcome = o.outcome
			}
		}
	}
	unit.Status.Writes = plantconfig.KeptWrites(unit.Status.Writes)
}

// recordParameters keeps the parameters of the current run in line with a user's writes. For example, the start sequence has written the
// parameter speed = 40 to a Setpoint, and a user now writes 50 to that Setpoint. The parameter becomes 50, because a RESTART would
// otherwise write 40 again.
//
// at is the timestamp of the request, and before is the Unit when the request was accepted. Call recordOutcomes first, because it drops
// the writes that were refused or replaced by later ones.
func recordParameters(unit, before *physical.Unit, at metav1.MicroTime) {
	run := unit.Status.Run
	if run == nil {
		return
	}
	for _, record := range unit.Status.Writes {
		if !at.Equal(record.RequestedAt) {
			continue
		}
		parameter, _ := plantconfig.ParameterSetBy(before, physical.TagWrite{Tag: record.Tag, Value: record.Value})
		if parameter != nil && before.Status.Run.ID == run.ID {
			run.Parameters = physical.ParameterValues(unit.Spec.Parameters, run.Parameters, []physical.ParameterValue{*parameter})
		}
	}
}

// failureOf returns an error that lists the values that were not written, or nil.
func failureOf(unit *physical.Unit, outcomes []tagOutcome) error {
	var (
		failed    []string
		uncertain bool
	)
	for _, o := range outcomes {
		if o.outcome == physical.WriteDone {
			continue
		}
		uncertain = uncertain || o.outcome == physical.WriteUncertain
		failed = append(failed, fmt.Sprintf("%s/%s is %s: %s", o.ControlModule, o.Name, strings.ToLower(string(o.outcome)), o.message))
	}
	if failed == nil {
		return nil
	}
	text := fmt.Sprintf("%d of %d values were written: %s", len(outcomes)-len(failed), len(outcomes), strings.Join(failed, "; "))
	if uncertain {
		// Set no Retry-After (0 seconds), because an automatic retry could write the value twice.
		return apierrors.NewTimeoutError(fmt.Sprintf("unit %s: %s", unit.Name, text), 0)
	}
	return refuseCommand(unit, "%s", text)
}
