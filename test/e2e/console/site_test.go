//go:build extended

package console

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

const namespace = "site-a"

// site is a plant without a cluster. It handles commands as the server does, and its tags change each second.
type site struct {
	client *fake.Clientset
	// speed is how many seconds pass for the console and the plant in a real second.
	speed float64
	// cut is true while nothing responds.
	cut atomic.Bool
	// full is true while the server has no capacity for tag watches.
	full atomic.Bool
	// answers delays the response to each command, unless it is nil.
	answers chan struct{}
	tags    map[string][]physical.TagValue
	// staysRestarting is true if the test ends each restart sequence.
	staysRestarting bool
	// change edits each tag that a runtime reports, unless it is nil.
	change atomic.Pointer[func(*physical.TagValue)]
	// records are the journal, oldest first.
	records []physical.JournalRecord
	// trendRequests counts the tags whose trend was read.
	trendRequests atomic.Int32
}

func newSite(objects ...runtime.Object) *site {
	s := &site{client: fake.NewSimpleClientset(objects...), speed: 1, tags: map[string][]physical.TagValue{}}
	s.client.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		create := action.(clienttesting.CreateActionImpl)
		command := create.Object.(*physical.UnitCommand).DeepCopy()
		resource := physical.SchemeGroupVersion.WithResource("units")
		stored, err := s.client.Tracker().Get(resource, namespace, create.Name)
		if err != nil {
			return true, nil, err
		}
		unit := stored.(*physical.Unit).DeepCopy()
		next, allowed := isa88.Next(isa88.State(unit.Status.State), isa88.Command(command.Spec.Command))
		if !allowed {
			return true, nil, apierrors.NewConflict(resource.GroupResource(), create.Name,
				fmt.Errorf("%s is not allowed in %s", command.Spec.Command, unit.Status.State))
		}
		stays := s.staysRestarting && next == isa88.Restarting
		if done, ends := isa88.Completed(next); ends && isa88.Transient(next) && !stays {
			next = done
		}
		record := physical.UnitCommandRecord{
			ID:          command.Spec.ID,
			Command:     command.Spec.Command,
			Actor:       "alice",
			Reason:      command.Spec.Reason,
			RequestedAt: new(metav1.Now()),
			Outcome:     physical.CommandDone,
		}
		unit.Status.State = physical.UnitState(next)
		plugintest.Unblocked(unit)
		unit.Status.LastTransitionTime = new(metav1.Now())
		unit.Status.LastCommand = &record
		unit.Status.Hold = nil
		if command.Spec.Command == physical.CommandHold {
			unit.Status.Hold = &physical.UnitHold{
				StartedAt: new(metav1.Now()),
				Causes:    []physical.UnitHoldCause{{Cause: physical.HoldCauseOperator, Object: "alice"}},
			}
		}
		command.Status = physical.UnitCommandStatus{Record: &record, State: unit.Status.State}
		err = s.client.Tracker().Update(resource, unit, namespace)
		if s.answers != nil {
			<-s.answers
		}
		return true, command, err
	})
	s.client.PrependReactor("create", "units", s.override)
	s.client.PrependReactor("update", "talosmachines", s.approve)
	s.client.PrependReactor("get", "units", s.readTrends)
	s.client.PrependReactor("list", "journalrecords", s.listRecords)
	return s
}

// override begins or ends a timed override of a Unit.
func (s *site) override(action clienttesting.Action) (bool, runtime.Object, error) {
	if action.GetSubresource() != "override" {
		return false, nil, nil
	}
	create := action.(clienttesting.CreateActionImpl)
	stored, err := s.client.Tracker().Get(create.Resource, namespace, create.Name)
	if err != nil {
		return true, nil, err
	}
	unit := stored.(*physical.Unit).DeepCopy()
	spec := create.Object.(*physical.OverrideRequest).Spec
	unit.Status.TimedOverrides = slices.DeleteFunc(unit.Status.TimedOverrides, func(o physical.TimedOverride) bool {
		return o.Type == spec.Type && o.Subject == spec.Subject
	})
	if !spec.End {
		unit.Status.TimedOverrides = append(unit.Status.TimedOverrides, physical.TimedOverride{
			Type: spec.Type, Subject: spec.Subject, Actor: "alice", Reason: spec.Reason, Until: *ago(-spec.Duration.Duration),
		})
	}
	return true, create.Object, s.client.Tracker().Update(create.Resource, unit, namespace)
}

// approve does what the server does after an approval.
func (s *site) approve(action clienttesting.Action) (bool, runtime.Object, error) {
	if action.GetSubresource() != "approval" {
		return false, nil, nil
	}
	machine := action.(clienttesting.UpdateActionImpl).Object.(*talos.TalosMachine).DeepCopy()
	if len(action.(clienttesting.UpdateActionImpl).UpdateOptions.DryRun) > 0 {
		machine.Status.Review = review.Of(render.Input{Machine: machine})
		return true, machine, nil
	}
	machine.Status.Phase = talos.MachineConfiguring
	return true, machine, s.client.Tracker().Update(talos.SchemeGroupVersion.WithResource("talosmachines"), machine, namespace)
}

// serve runs the console until the test ends, and returns its link.
func (s *site) serve(t testing.TB) string {
	t.Helper()
	require.NoError(t, s.client.Tracker().Add(&physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site-b", Name: "filling"}}))
	local := console.Local{
		Timers: frontend.RealTimers(),
		Target: frontend.Target{
			Client: s.client, Namespace: namespace, WatchTags: s.watchTags,
			ReadChannels: func(context.Context, string, string, physical.ChannelListOptions) (*physical.IOModuleChannels, error) {
				return &physical.IOModuleChannels{
					Items: []physical.ModuleChannel{{
						Name: "speed", Address: "holding:0", DataType: physical.DataTypeUint16, EngineeringUnit: "rpm",
					}},
				}, nil
			},
			Live: frontend.Live{
				Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
					all := []string{"*"}
					return authorizationv1.SubjectRulesReviewStatus{
						ResourceRules: []authorizationv1.ResourceRule{{Verbs: all, APIGroups: all, Resources: all}},
					}, nil
				},
				UserName: func(context.Context) (string, error) { return "alice", nil },
				Ping: func(context.Context) error {
					if s.cut.Load() {
						return fmt.Errorf("dial tcp 192.0.2.10:6443: connect: no route to host")
					}
					return nil
				},
			},
		},
	}
	if s.speed > 1 {
		s.accelerate(&local.Timers)
	}
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, link := local.NewServer(t.Context(), listener.Addr().String())
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	t.Cleanup(func() { assert.ErrorIs(t, <-ended, http.ErrServerClosed) })
	return link
}

// accelerate makes the time of the console pass faster.
func (s *site) accelerate(timers *frontend.Timers) {
	scaled := func(d time.Duration) time.Duration { return max(time.Duration(float64(d)/s.speed), time.Microsecond) }
	pause := timers.Pause
	ticks := timers.Ticks
	timers.Clock = fastClock{time.Now(), s.speed}
	timers.Pause = func(ctx context.Context, d time.Duration) error { return pause(ctx, scaled(d)) }
	timers.Ticks = func(d time.Duration) (<-chan time.Time, func()) { return ticks(scaled(d)) }
}

// fastClock is a clock that is too fast by a factor.
type fastClock struct {
	began time.Time
	speed float64
}

func (c fastClock) Now() time.Time {
	return c.began.Add(time.Duration(float64(time.Since(c.began)) * c.speed))
}

func (c fastClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// watchTags sends all tags of a Unit, and then each second those that change.
func (s *site) watchTags(ctx context.Context, _, unit string, _ ...string) (watch.Interface, error) {
	if s.full.Load() {
		return nil, apierrors.NewTooManyRequests("no room for more watches", 1)
	}
	events := make(chan watch.Event)
	stream := watch.NewProxyWatcher(events)
	tags := s.tags[unit]
	go func() {
		defer close(events)
		kind := watch.Added
		for second := 0; ; second++ {
			select {
			case events <- watch.Event{Type: kind, Object: &physical.UnitTags{Items: s.read(tags, second)}}:
			case <-stream.StopChan():
				return
			}
			kind = watch.Modified
			select {
			case <-time.After(time.Duration(float64(time.Second) / s.speed)):
			case <-stream.StopChan():
				return
			}
		}
	}()
	return stream, nil
}

// read returns tags as they are some seconds after the start: numbers with a fraction move.
func (s *site) read(tags []physical.TagValue, second int) []physical.TagValue {
	out := make([]physical.TagValue, len(tags))
	for i, tag := range tags {
		out[i] = tag
		var value float64
		if tag.Quality == physical.QualityGood {
			out[i].SourceTimestamp = new(metav1.NowMicro())
			if _, err := fmt.Sscanf(*tag.Value, "%g", &value); err == nil && strings.Contains(*tag.Value, ".") {
				out[i].Value = new(fmt.Sprintf("%.1f", value+math.Sin(float64(second+i)/3)))
			}
		}
		if change := s.change.Load(); change != nil {
			(*change)(&out[i])
		}
	}
	return out
}

func ago(d time.Duration) *metav1.Time { return new(metav1.NewTime(time.Now().Add(-d))) }

func named(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, Generation: 1, CreationTimestamp: *ago(48 * time.Hour)}
}

func device(name, address string, state physical.ModuleState, reason string, age time.Duration) *physical.IOModule {
	return &physical.IOModule{
		ObjectMeta: named(name),
		Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://" + address + ":502"},
		},
		Status: physical.IOModuleStatus{
			State:              state,
			Reason:             reason,
			LastTransitionTime: ago(age),
			ProbePodName:       "network-io-probe",
			Identity:           &physical.DeviceIdentity{Vendor: "Example", Product: "RTU-16"},
		},
	}
}

func unit(name string, state physical.UnitState, age time.Duration) *physical.Unit {
	u := &physical.Unit{ObjectMeta: named(name), Status: physical.UnitStatus{
		State: state, LastTransitionTime: ago(age), RuntimePodName: "unit-runtime-" + name,
		LastCommand: &physical.UnitCommandRecord{
			Command:     physical.CommandStart,
			Actor:       "alice",
			Reason:      "batch 4711",
			RequestedAt: ago(age + 40*time.Minute),
			Outcome:     physical.CommandDone,
		},
		Conditions: []metav1.Condition{
			{Type: physical.ConditionReady, Status: metav1.ConditionTrue, Reason: "AsExpected"},
			{Type: physical.ConditionRuntimeReady, Status: metav1.ConditionTrue, Reason: "AsExpected"},
		},
	}}
	plugintest.Unblocked(u)
	return u
}

// declared is a tag with its present value.
type declared struct {
	name, value, unit string
	low, high         float64
	quality           physical.TagQuality
	writable          bool
	alarm             *physical.TagAlarm
	description       string
	// past has the last intervals of the trend, without their times. If it is nil, the trend is a wave.
	past []physical.TagInterval
}

// equip gives a Unit a ControlModule with these tags of a device.
func (s *site) equip(unit, module string, tags ...declared) *physical.ControlModule {
	return s.equipPart(unit, unit, module, tags...)
}

// equipPart is equip with the name of the ControlModule.
func (s *site) equipPart(unit, name, module string, tags ...declared) *physical.ControlModule {
	part := &physical.ControlModule{ObjectMeta: named(name)}
	part.Spec.UnitRef.Name = unit
	for i, d := range tags {
		tag := physical.Tag{
			Name:            d.name,
			IOModuleRef:     physical.IOModuleReference{Name: module},
			Address:         fmt.Sprintf("holding:%d", i),
			DataType:        physical.DataTypeUint16,
			EngineeringUnit: d.unit,
			Alarm:           d.alarm,
			Description:     d.description,
		}
		if d.high > d.low {
			tag.Range = &physical.ValueRange{Low: &d.low, High: &d.high}
		}
		if d.writable {
			tag.Access = physical.AccessReadWrite
			tag.SafeValue = new("0")
		}
		part.Spec.Tags = append(part.Spec.Tags, tag)
		value := physical.TagValue{
			Tag:             name + "/" + d.name,
			Trend:           d.past,
			Value:           &d.value,
			EngineeringUnit: d.unit,
			Quality:         physical.QualityGood,
			SourceTimestamp: new(metav1.NowMicro()),
		}
		if d.quality != "" {
			value.Quality = d.quality
			value.Status = "Bad_NoCommunication"
			value.Reason = "Timeout"
			value.Message = "the device does not answer"
			value.SourceTimestamp = new(metav1.NewMicroTime(time.Now().Add(-200 * time.Second)))
		}
		s.tags[unit] = append(s.tags[unit], value)
	}
	return part
}

func (s *site) add(t testing.TB, objects ...runtime.Object) {
	t.Helper()
	for _, object := range objects {
		require.NoError(t, s.client.Tracker().Add(object))
	}
}

// dayShift is a plant on a normal day: one Unit is held, one device is not measured, and machines wait.
func dayShift(t testing.TB) *site {
	s := newSite()
	mixing := unit("mixing", physical.UnitHeld, 200*time.Second)
	mixing.Status.Hold = &physical.UnitHold{
		StartedAt:     ago(204 * time.Second),
		PreviousState: physical.UnitRunning,
		Causes: []physical.UnitHoldCause{{
			Cause: physical.HoldCauseDevice, Object: "pump", DetectedAt: ago(204 * time.Second), Message: "pump is Fault (Timeout)",
		}},
	}
	mixing.Status.Blockers = []physical.UnitBlocker{{
		Reason: physical.ReasonModuleFault, Object: "pump", Overridable: true, Message: "pump is Fault (Timeout)",
	}}
	mixing.Status.Advice = &physical.UnitAdvice{
		Steps:    []physical.AdviceStep{{Action: physical.AdviceRepair, Object: "pump", Message: "Repair pump or its connection."}},
		Fallback: &physical.AdviceStep{Action: physical.AdviceOutOfService, Object: "pump", Message: "Take it out of service."},
	}
	held := unit("filling", physical.UnitHeld, 25*time.Minute)
	held.Status.Hold = &physical.UnitHold{
		Causes:    []physical.UnitHoldCause{{Cause: physical.HoldCauseOperator, Object: "bob"}},
		StartedAt: ago(25 * time.Minute),
	}
	held.Status.LastCommand = &physical.UnitCommandRecord{
		Command:     physical.CommandHold,
		Actor:       "bob",
		Reason:      "change of the gasket",
		RequestedAt: ago(25 * time.Minute),
		Outcome:     physical.CommandDone,
	}
	mixing.Spec.Description = "Mixer of line 1"
	mixing.Status.Run = &physical.UnitRun{ID: "batch-4711"}
	drying := unit("drying", physical.UnitRunning, 3*time.Hour)
	drying.Spec.KeyValues = []string{"drying/outlet", "drying/flow"}
	s.records = dayRecords()
	s.add(t, dayAlarms()...)
	s.add(t,
		mixing, held, drying, unit("boiler", physical.UnitRunning, 26*time.Hour),
		unit("dosing", physical.UnitRunning, 5*time.Hour), unit("palletizer", physical.UnitRunning, 5*time.Hour),
		unit("packing", physical.UnitIdle, 50*time.Hour),
		device("pump", "192.0.2.53", physical.ModuleFault, "Timeout", 204*time.Second),
		device("mixer", "192.0.2.51", physical.ModuleOnline, "Connected", 90*time.Hour),
		device("burner", "192.0.2.60", physical.ModuleOnline, "Connected", 90*time.Hour),
		device("feed-valve", "192.0.2.61", physical.ModuleUnknown, "ProbePending", 20*time.Second),
		device("scale", "192.0.2.62", physical.ModuleOnline, "Connected", 90*time.Hour),
		device("robot", "192.0.2.63", physical.ModuleOnline, "Connected", 90*time.Hour),
		s.equip("mixing", "pump",
			declared{
				name:  "temperature",
				value: "21.5",
				unit:  "°C",
				low:   5,
				high:  40,
				alarm: &physical.TagAlarm{Low: new(25.0), Instruction: "Open the steam valve."},
			},
			declared{
				name:     "mixer-speed",
				value:    "0",
				unit:     "rpm",
				low:      0,
				high:     1500,
				writable: true,
				alarm: &physical.TagAlarm{
					Low: new(100.0), When: physical.AlarmWhileRunning, Instruction: "Check the drive of the mixer.",
				},
			},
			declared{name: "pump-speed", value: "55", unit: "%", low: 0, high: 100, writable: true, quality: physical.QualityBad}, declared{
				name: "valve-open", value: "false", writable: true,
			}),
		s.equip("filling", "scale", declared{name: "weight", value: "12.0", unit: "kg", low: 0, high: 40}),
		s.equip("drying", "burner",
			declared{
				name:     "outlet",
				value:    "94.0",
				unit:     "°C",
				low:      0,
				high:     120,
				writable: true,
				alarm: &physical.TagAlarm{
					Low: new(60.0), High: new(90.0), HighHigh: new(100.0), Priority: physical.AlarmMedium,
					Instruction: "Reduce the burner to 60 %.",
				},
			},
			declared{name: "flow", value: "3.2", unit: "m³/h", low: 0, high: 8}, declared{name: "fan", value: "true"},
			declared{name: "burner", value: "72", unit: "%", low: 0, high: 100, writable: true},
			declared{name: "inlet", value: "70.0", unit: "°C"},
			declared{name: "recipe", value: "7"}),
		s.equip("boiler", "feed-valve", declared{
			name: "valve", value: "41", unit: "%", low: 0, high: 100, quality: physical.QualityUncertain,
		}),
		s.equip("dosing", "scale", declared{name: "temperature", value: "21.5", unit: "°C", low: 5, high: 40},
			declared{name: "pump", value: "55", unit: "%", low: 0, high: 100, writable: true}, declared{
				name: "level", value: "812", unit: "l", low: 0, high: 1000,
			}),
		s.equip("palletizer", "robot", declared{name: "cycles", value: "12", unit: "/min", low: 0, high: 20}), s.equip("packing", "robot"),
	)
	found := func(endpoint string, unit int32, product, module string) physical.FoundDevice {
		device := physical.FoundDevice{Protocol: physical.ProtocolModbus, Endpoint: "tcp://" + endpoint, UnitID: &unit, IOModule: module}
		if product != "" {
			device.Identity = &physical.DeviceIdentity{Vendor: "Example", Product: product}
		}
		return device
	}
	s.add(t, &physical.DeviceScan{ObjectMeta: named("scan-x7k2p"), Status: physical.DeviceScanStatus{
		Phase:       physical.ScanComplete,
		Message:     "Devices that responded: 3",
		Tried:       256,
		StartedAt:   ago(10 * time.Minute),
		CompletedAt: ago(9 * time.Minute),
		Devices: []physical.FoundDevice{
			found("192.0.2.51:502", 1, "RTU-16", "mixer"), found("192.0.2.70:502", 1, "EM-100", ""), found("192.0.2.70:502", 3, "", ""),
		},
	}}, &physical.DeviceScan{ObjectMeta: named("scan-b2c4d"), Status: physical.DeviceScanStatus{
		Phase:       physical.ScanFailed,
		Message:     "The scan was interrupted: the node was lost. Create another DeviceScan",
		Tried:       12,
		StartedAt:   ago(time.Hour),
		CompletedAt: ago(time.Hour),
	}})
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c0%d", i)
		machine := &talos.TalosMachine{ObjectMeta: named(name), Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "plant"},
			Identity:   talos.MachineIdentity{UUID: name, Serial: fmt.Sprintf("ADV234500%d", i)},
			Endpoint:   fmt.Sprintf("192.0.2.%d", i),
		}}
		machine.CreationTimestamp = *ago(2 * time.Minute)
		machine.Status = talos.TalosMachineStatus{Phase: talos.MachinePending, Hardware: &talos.MachineHardware{
			Manufacturer: "Advantech", Product: "ARK-3534", Fingerprint: "xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE=",
			Disks: []talos.MachineDisk{
				{Path: "/dev/nvme0n1", SizeBytes: 512e9, Model: "SQF-C8M", Serial: "23A1", Transport: "nvme"},
				{Path: "/dev/sda", SizeBytes: 2e12, Model: "ST2000", Serial: "77F0", Rotational: true},
			},
		}}
		s.add(t, machine)
	}
	return s
}
