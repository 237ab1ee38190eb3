package unit

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/flowcontrol"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/hosted"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

const (
	// alarmPause is the time from a change of the alarms until they are stored. Further changes in this time need no write of their own.
	alarmPause = time.Second
	// alarmWrites is the number of Units per second whose alarms are stored.
	alarmWrites = 100
	// maxAlarmText is the maximum length of a text of an alarm. The API allows responses and names of this length.
	maxAlarmText = 256
	// maxAlarmReason is the maximum length of the reason of an alarm.
	maxAlarmReason = 32
)

// alarmWriter stores the alarms of tags. It has its own queue with one worker, and a limited rate. So a thousand Units with new alarms
// every second delay no hold.
type alarmWriter struct {
	Options
	cache *objectCache
	// urgent reports whether an urgent Unit waits for its reconcile.
	urgent  func() bool
	queue   work.Queue
	limiter flowcontrol.RateLimiter
	events  *hosted.Events
}

func newAlarmWriter(o Options, cache *objectCache, urgent func() bool) *alarmWriter {
	return &alarmWriter{
		Options: o,
		cache:   cache,
		urgent:  urgent,
		queue:   work.NewQueue(Name+"alarms", firstRetry, lastRetry, o.Clock),
		limiter: flowcontrol.NewTokenBucketRateLimiter(alarmWrites, 1),
		events:  hosted.NewEvents(o.Recorder, o.Clock),
	}
}

func (w *alarmWriter) run(ctx context.Context) {
	work.Workers{Object: failure.Unit.Named, Count: 1, Timeout: reconcileTimeout, Reconcile: w.store}.Run(ctx, w.queue)
}

// store stores the alarms that the runtime reports in the status of its Unit.
func (w *alarmWriter) store(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	if w.urgent() {
		return work.After(alarmPause), nil
	}
	cached := w.Units.ByKey(key)
	if cached == nil {
		return work.Again{}, nil
	}
	unit := w.cache.newestUnits.latest(cached)
	r := runtimeOf(w.Runtimes.Contacts(key), unit, false)
	if !r.knowsAlarms(unit) {
		return work.Again{}, nil
	}
	alarms, count := r.alarms()
	if count == unit.Status.AlarmCount && equality.Semantic.DeepEqual(alarms, unit.Status.Alarms) {
		return work.Again{}, nil
	}
	if err := w.limiter.Wait(ctx); err != nil {
		return work.Again{}, err
	}
	// A patch without a resourceVersion has no conflicts with users and commands.
	patch, err := json.Marshal([]patchOperation{
		expect("/metadata/uid", unit.UID), set("/status/alarms", alarms), set("/status/alarmCount", count),
	})
	if err != nil {
		return work.Again{}, err
	}
	stored, err := w.Client.Units(key.Namespace).Patch(ctx, key.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
	if err != nil {
		return work.Again{}, ignoreNotFound(err)
	}
	w.cache.newestUnits.remember(stored)
	logAlarms(ctx, unit, stored)
	if began := newAlarms(unit.Status.Alarms, alarms); len(began) > 0 {
		w.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), "Unit", stored), v1alpha1.ReasonAlarmBegan,
			notice.Bounded(strings.Join(began, "; ")))
	}
	return work.Again{}, nil
}

// newAlarms describes the alarms that were not active before.
func newAlarms(before, after []v1alpha1.UnitAlarm) []string {
	var began []string
	for _, a := range after {
		if !slices.ContainsFunc(before, func(b v1alpha1.UnitAlarm) bool {
			return a.Tag == b.Tag && a.Message == b.Message
		}) {
			began = append(began, fmt.Sprintf("%s %s: %s", a.Tag, a.Message, a.Response))
		}
	}
	return began
}

// knowsAlarms reports whether r is the active runtime and knows the alarms of the former one.
func (r runtime) knowsAlarms(unit *v1alpha1.Unit) bool {
	desired := r.reported.Desired
	return r.inContact && r.reportsOn(unit) && r.reported.AlarmsKnown && desired != nil && desired.ActiveRuntime == string(r.uid)
}

// alarms returns the alarms in the reported state and their number, in a form that the status can store.
// Users who may edit the namespace can replace the pod.
func (r runtime) alarms() ([]v1alpha1.UnitAlarm, int32) {
	var alarms []v1alpha1.UnitAlarm
	for _, a := range r.reported.Alarms[:min(len(r.reported.Alarms), runtimeapi.MaxAlarms)] {
		key := runtimeapi.TagKey{
			ControlModule: notice.Printable(a.ControlModule, maxAlarmText), Name: notice.Printable(a.Name, maxAlarmText),
		}
		alarm := v1alpha1.UnitAlarm{
			Tag:     key.Path(),
			Message: notice.Printable(a.Message, maxAlarmText), Response: notice.Printable(a.Response, maxAlarmText),
			Priority: v1alpha1.AlarmPriority(a.Priority), RaisedAt: reportedTime(a.Since),
			Reason: notice.Printable(a.Reason, maxAlarmReason),
		}
		if alarm.Priority != v1alpha1.AlarmHigh && alarm.Priority != v1alpha1.AlarmMedium {
			alarm.Priority = v1alpha1.AlarmLow
		}
		if key.ControlModule != "" && key.Name != "" {
			alarms = append(alarms, alarm)
		}
	}
	return alarms, int32(min(max(r.reported.AlarmCount, len(alarms)), math.MaxInt32))
}

// continuedAlarms returns the stored alarms in the format of runtimeapi.DesiredState.
func continuedAlarms(unit *v1alpha1.Unit) string {
	if len(unit.Status.Alarms) == 0 {
		return ""
	}
	alarms := make([]runtimeapi.Alarm, 0, len(unit.Status.Alarms))
	for _, a := range unit.Status.Alarms {
		alarm := runtimeapi.Alarm{
			TagKey:   runtimeapi.ParseTagKey(a.Tag),
			Reason:   a.Reason,
			Message:  a.Message,
			Priority: string(a.Priority),
			Response: a.Response,
		}
		if a.RaisedAt != nil {
			alarm.Since = a.RaisedAt.UTC()
		}
		alarms = append(alarms, alarm)
	}
	// Encoding fails only for years that the API refuses.
	text, _ := json.Marshal(alarms)
	return string(text)
}
