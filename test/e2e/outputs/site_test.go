//go:build extended

package outputs

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// Points of a device, and indexes of their tags. Only level is an input.
const (
	pump = iota
	discharge
	agitator
	level
)

// Names of a site's objects.
const (
	unitName    = "line"
	moduleName  = "drive"
	controlName = "tank"
)

const (
	// setpoint is the value that a user writes to all outputs. Their safe value is 0.
	setpoint = 30
	// holdLimit is the limit of S-17. The other limits are no requirements.
	holdLimit   = 10 * time.Second
	settleLimit = 30 * time.Second
	startLimit  = 90 * time.Second
	// quietTime is how long a test looks for something that must not happen.
	quietTime = 6 * time.Second
)

// site is a namespace with one Unit on one device. A test may change the Unit, its IOModule and its tags before it calls create or run.
type site struct {
	*testing.T

	namespace string
	admin     typed.PhysicalV1alpha1Interface
	device    *devices.Device
	unit      v1alpha1.UnitSpec
	module    v1alpha1.IOModuleSpec
	tags      []v1alpha1.Tag
}

func startDevice(t *testing.T, options devices.Options) *devices.Device {
	options.Points = []v1alpha1.DataType{v1alpha1.DataTypeInt16, v1alpha1.DataTypeInt16, v1alpha1.DataTypeFloat32, v1alpha1.DataTypeFloat32}
	device, err := devices.Start(options)
	require.NoError(t, err)
	t.Cleanup(device.Close)
	return device
}

func newSite(t *testing.T, device *devices.Device) *site {
	s := &site{T: t, namespace: env.Namespace(t), admin: env.Admin(t).PhysicalV1alpha1(), device: device, module: device.Spec()}
	for point, name := range []string{"pump", "discharge", "agitator", "level"} {
		tag := device.Tag(name, moduleName, point)
		if point != level {
			tag.Access = v1alpha1.AccessReadWrite
			tag.SafeValue = new("0")
		}
		s.tags = append(s.tags, tag)
	}
	return s
}

// allowSlowStop keeps the stop from failing while an output lacks its safe value.
func (s *site) allowSlowStop() { s.unit.SafeWithin = &scalar.Duration{Duration: 10 * time.Minute} }

// makeSetpoints turns outputs into Setpoints.
func (s *site) makeSetpoints(points ...int) {
	for _, point := range points {
		s.tags[point].SafeValue = nil
		s.tags[point].Role = v1alpha1.TagRoleSetpoint
	}
}

// explain logs the status of the Unit and the record of the device if the test has failed.
func (s *site) explain() {
	if !s.Failed() {
		return
	}
	for _, entry := range s.device.Record() {
		s.Log(entry.At.Format(time.StampMilli), entry)
	}
	status, _ := yaml.Marshal(s.status())
	s.Logf("Unit %s/%s:\n%s", s.namespace, unitName, status)
}

// retry repeats a request until it succeeds: server and runtime learn a new state a moment apart.
func (s *site) retry(request func() error) {
	s.Helper()
	harness.Within(settleLimit).Until(s, func() string {
		if err := request(); err != nil {
			return err.Error()
		}
		return ""
	})
}

func (s *site) addModule(user typed.PhysicalV1alpha1Interface, name string, spec v1alpha1.IOModuleSpec) error {
	module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
	_, err := user.IOModules(s.namespace).Create(s.Context(), module, metav1.CreateOptions{})
	return err
}

func (s *site) patchModule(user typed.PhysicalV1alpha1Interface, spec string) error {
	patch := []byte(`{"spec":` + spec + `}`)
	_, err := user.IOModules(s.namespace).Patch(s.Context(), moduleName, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// create creates the objects, and waits until the runtime is ready.
func (s *site) create() {
	s.Helper()
	require.NoError(s, s.addModule(s.admin, moduleName, s.module))
	control := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: controlName},
		Spec:       v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: unitName}, Tags: s.tags},
	}
	_, err := s.admin.ControlModules(s.namespace).Create(s.Context(), control, metav1.CreateOptions{})
	require.NoError(s, err)
	// Otherwise the runtime learns the identity of the device only with a later config.
	harness.GetUntil(s, startLimit, moduleName, s.admin.IOModules(s.namespace).Get, func(module *v1alpha1.IOModule) string {
		return testkit.Unless(module.Status.Baseline != nil, "has no baseline")
	})
	unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: unitName}, Spec: s.unit}
	_, err = s.admin.Units(s.namespace).Create(s.Context(), unit, metav1.CreateOptions{})
	require.NoError(s, err)
	harness.Within(startLimit).For(s, "the Unit is ready", func() bool {
		conditions := s.status().Conditions
		return meta.IsStatusConditionTrue(conditions, "RuntimeReady") && meta.IsStatusConditionTrue(conditions, "EquipmentHealthy")
	})
}

// run creates and starts the Unit, and writes the setpoint to all outputs.
func (s *site) run() {
	s.Helper()
	s.create()
	s.retry(func() error { return s.command(v1alpha1.CommandStart) })
	s.retry(func() error { return s.write(setpoint, pump, discharge, agitator) })
}

func (s *site) command(name v1alpha1.UnitCommandName) error {
	_, err := harness.Command(s.Context(), s.admin.Units(s.namespace), unitName, v1alpha1.UnitCommandSpec{Command: name})
	return err
}

func (s *site) write(value int, points ...int) error {
	request := &v1alpha1.UnitTags{ObjectMeta: metav1.ObjectMeta{Name: unitName}, Reason: "a test"}
	for _, point := range points {
		write := v1alpha1.TagWrite{Tag: controlName + "/" + s.tags[point].Name, Value: fmt.Sprint(value)}
		request.Writes = append(request.Writes, write)
	}
	_, err := s.admin.Units(s.namespace).WriteTags(s.Context(), unitName, request, metav1.UpdateOptions{})
	return err
}

// plugin sends a command to the Unit with the plugin, checks the exit code, and returns the output.
func (s *site) plugin(exitCode int, verb string, flags ...string) string {
	s.Helper()
	command := env.Plugin(s.Context(), s.namespace, append([]string{verb, unitName}, flags...)...)
	output, _ := command.CombinedOutput()
	got := command.ProcessState.ExitCode()
	require.Equal(s, exitCode, got, "%s ends with code %d, want %d:\n%s", verb, got, exitCode, output)
	return string(output)
}

// expectSuccess sends hold, stop or abort with the plugin. When it ends, the outputs must have their safe values.
func (s *site) expectSuccess(verb string) {
	s.Helper()
	if output := s.plugin(0, verb); !s.atSafeValues(pump, discharge, agitator) {
		s.Fatalf("%s reports success, but an output does not have its safe value:\n%s", verb, output)
	}
}

// expectFailure sends hold, stop or abort with the plugin, which must not report success.
func (s *site) expectFailure(verb string) {
	s.Helper()
	s.plugin(2, verb, "--timeout=8s")
}

func (s *site) expectWords(text string, words ...string) {
	s.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			s.Errorf("%q does not contain %q", text, word)
		}
	}
}

func (s *site) status() v1alpha1.UnitStatus {
	s.Helper()
	unit, err := s.admin.Units(s.namespace).Get(s.Context(), unitName, metav1.GetOptions{})
	require.NoError(s, err)
	return unit.Status
}

func (s *site) expectState(want v1alpha1.UnitState) {
	s.Helper()
	if state := s.status().State; state != want {
		s.Errorf("the Unit is %s, want %s", state, want)
	}
}

// waitForSafeState waits until the condition SafeState has a status and contains all words in its reason or message.
func (s *site) waitForSafeState(status metav1.ConditionStatus, words ...string) {
	s.Helper()
	harness.Within(settleLimit).For(s, fmt.Sprintf("SafeState is %s with %q", status, words), func() bool {
		condition := meta.FindStatusCondition(s.status().Conditions, "SafeState")
		if condition == nil || condition.Status != status {
			return false
		}
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(condition.Reason+condition.Message, word) })
	})
}

// waitForHeld waits until the Unit is Held with a cause and its object. The cause's message must match the pattern.
func (s *site) waitForHeld(cause v1alpha1.HoldCause, object, pattern string) {
	s.Helper()
	harness.Within(2*settleLimit).For(s, "the Unit is Held", func() bool { return s.status().State == v1alpha1.UnitHeld })
	hold := s.status().Hold
	if !slices.ContainsFunc(hold.Causes, func(c v1alpha1.UnitHoldCause) bool {
		return c.Cause == cause && c.Object == object && regexp.MustCompile(pattern).MatchString(c.Message)
	}) {
		s.Errorf("the causes are %+v, want %s %s with %q", hold.Causes, cause, object, pattern)
	}
}

// alarm returns the summary and the details of a tag's alarm, or "".
func (s *site) alarm(point int) string {
	alarms, err := s.admin.Alarms(s.namespace).List(s.Context(), metav1.ListOptions{})
	require.NoError(s, err)
	for _, alarm := range alarms.Items {
		if alarm.Spec.Tag == controlName+"/"+s.tags[point].Name && alarm.Active() {
			return alarm.Status.Summary + ". " + alarm.Status.Details
		}
	}
	return ""
}

func (s *site) waitForAlarm(point int) (message string) {
	s.Helper()
	harness.Within(settleLimit).For(s, s.tags[point].Name+" has an alarm", func() bool {
		message = s.alarm(point)
		return message != ""
	})
	return message
}

// waitForNotSafe waits until the details of the alarm NotSafe have a text. The alarm may have ended.
func (s *site) waitForNotSafe(text string) {
	s.Helper()
	harness.Within(settleLimit).For(s, "NotSafe names "+text, func() bool {
		alarms, err := s.admin.Alarms(s.namespace).List(s.Context(), metav1.ListOptions{})
		require.NoError(s, err)
		return slices.ContainsFunc(alarms.Items, func(alarm v1alpha1.Alarm) bool {
			return alarm.Spec.Reason == v1alpha1.ReasonNotSafe && strings.Contains(alarm.Status.Details, text)
		})
	})
}

func (s *site) atSafeValues(points ...int) bool {
	return !slices.ContainsFunc(points, func(point int) bool { return s.device.Value(point) != 0 })
}

func (s *site) waitForOutputs(points ...int) {
	s.Helper()
	harness.Within(holdLimit).For(s, fmt.Sprintf("points %v have their safe values", points), func() bool {
		return s.atSafeValues(points...)
	})
}

// writesSince returns the point of each write that has arrived since a time, for this machine or another one.
func (s *site) writesSince(since time.Time) []int {
	var points []int
	for _, entry := range s.device.Record() {
		if entry.Kind != devices.LocalChange && entry.At.After(since) {
			points = append(points, entry.Point)
		}
	}
	return points
}

func (s *site) expectNoWritesSince(since time.Time) {
	s.Helper()
	if points := s.writesSince(since); len(points) > 0 {
		s.Errorf("points %v were written", points)
	}
}
