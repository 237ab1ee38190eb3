package devices

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func withDosingChannels(s *plugintest.Session) *plugintest.Session {
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		return &v1alpha1.IOModuleChannels{Items: []v1alpha1.ModuleChannel{
			{Name: "flow", Access: v1alpha1.AccessRead},
			{Name: "discharge", Access: v1alpha1.AccessWrite},
			{Name: "pump", Address: "Pump", DataType: v1alpha1.DataTypeBool, Source: v1alpha1.ChannelFromDevice},
			{Name: "recipe", Count: 2},
		}}, nil
	}
	return s
}

func printTags(t *testing.T, s *plugintest.Session, flags ...string) *plugintest.Session {
	t.Helper()
	return withDosingChannels(s).
		Run(t, append([]string{"device", "channels", "dosing", "-o", "controlmodule", "--unit", "mixer"}, flags...)...)
}

// Req: F-07
func TestOnlyMissingUnitIsPrinted(t *testing.T) {
	assert.Contains(t, printTags(t, newSession()).WantOK(t).ErrOut, "A second manifest of this device needs --name")
	assert.NotContains(t, printTags(t, newSession(plugintest.Mixer())).WantOK(t).Out, "kind: Unit")

	s := newSession()
	s.Fail("get", "units", apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")))
	assert.NotContains(t, printTags(t, s).WantOK(t).Out, "kind: Unit")
}

// Req: F-07, S-16
func TestSecondManifestRemovesNoSetting(t *testing.T) {
	printedBy := func(s *plugintest.Session) (printed v1alpha1.ControlModule) {
		require.NoError(t, yaml.UnmarshalStrict([]byte(s.WantOK(t).Out), &printed))
		return printed
	}
	first := printedBy(printTags(t, newSession(plugintest.Mixer()), "--safe-value", "pump=false"))
	v1alpha1.SetObjectDefaults_ControlModule(&first)
	again := func(existing *v1alpha1.ControlModule, flags ...string) *plugintest.Session {
		return printTags(t, newSession(plugintest.Mixer(), existing), flags...)
	}
	assert.Equal(t, "dosing", printedBy(again(&first, "--safe-value", "pump=true", "--safe-value", "discharge=0")).Name)
	assert.Equal(t, "dosing-2", printedBy(again(&first)).Name)
	again(&first, "--unit=", "--safe-value", "pump=false").WantRefused(t)
	again(&first, "--safe-value", "discharge=0").WantRefused(t)

	for _, edit := range []func(*v1alpha1.ControlModuleSpec){
		func(spec *v1alpha1.ControlModuleSpec) { spec.UnitRef.Name = "other" },
		func(spec *v1alpha1.ControlModuleSpec) { spec.Description = "Dosing" },
		func(spec *v1alpha1.ControlModuleSpec) { spec.TagsFrom = []v1alpha1.TagSource{{}} },
		func(spec *v1alpha1.ControlModuleSpec) { spec.Tags[1].Alarm = &v1alpha1.TagAlarm{} },
		func(spec *v1alpha1.ControlModuleSpec) { spec.Tags = append(spec.Tags, v1alpha1.Tag{Name: "watchdog"}) },
	} {
		existing := first.DeepCopy()
		edit(&existing.Spec)
		again(existing, "--safe-value", "pump=false").WantRefused(t)
	}
}

// Req: F-07, S-14
func TestOutputsHaveOrderOfSafeValues(t *testing.T) {
	s := printTags(t, newSession(plugintest.Mixer()), "--safe-value", "pump=false", "--safe-value", "discharge=0").WantOK(t)
	var controlModule v1alpha1.ControlModule
	require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &controlModule))
	module := v1alpha1.IOModuleReference{Name: "dosing"}
	assert.Equal(t, []v1alpha1.Tag{
		{
			Name: "pump", IOModuleRef: module, Address: "Pump", DataType: v1alpha1.DataTypeBool,
			Access: v1alpha1.AccessReadWrite, SafeValue: new("false"),
		},
		{Name: "discharge", IOModuleRef: module, Channel: "discharge", Access: v1alpha1.AccessWrite, SafeValue: new("0")},
		{Name: "flow", IOModuleRef: module, Channel: "flow"},
		{Name: "recipe[0]", IOModuleRef: module, Channel: "recipe[0]"},
		{Name: "recipe[1]", IOModuleRef: module, Channel: "recipe[1]"},
	}, controlModule.Spec.Tags)
	assert.NotContains(t, s.ErrOut, "HOLD writes nothing")
	printTags(t, newSession()).WantOK(t)
}

// Req: F-07
func TestImpossibleSafeValuesAreRefused(t *testing.T) {
	for _, flags := range []string{
		"--safe-value pump",
		"--safe-value pomp=0",
		"--safe-value pomp=0 --filter p*",
		"--safe-value flow=0",
		"--safe-value pump=abc",
		"--safe-value recipe=0",
		"--safe-value pump=0 --safe-value pump=1",
		"--safe-value pump=0 -o json --unit=",
	} {
		s := printTags(t, newSession(), strings.Fields(flags)...)
		s.WantRefused(t)
		assert.Empty(t, s.Out, flags)
	}
}

// Req: F-07
func TestFlagsSelectChannelsAndElements(t *testing.T) {
	for _, flags := range []string{
		"--channel flow --channel Pump --channel recipe[0-1] --name counts",
		"--channel recipe --safe-value recipe[1]=0 --omit-unit",
	} {
		printTags(t, newSession(), strings.Fields(flags)...).WantOK(t)
	}
	for _, flags := range []string{"--channel pomp", "--channel recipe[2]", "--channel flow[0]", "--channel discharge", "--name Öl"} {
		s := printTags(t, newSession(), strings.Fields(flags)...)
		s.WantRefused(t)
		assert.Empty(t, s.Out, flags)
	}
}

// Req: F-07
func TestFiltersGiveDifferentNames(t *testing.T) {
	names := map[string]bool{}
	for _, filter := range []string{"flow", "pump"} {
		s := newSession(plugintest.Mixer())
		s.Channels = func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
			return &v1alpha1.IOModuleChannels{Items: []v1alpha1.ModuleChannel{{Name: options.Filter}}}, nil
		}
		s.RunUnrecorded("device", "channels", "dosing", "-o", "controlmodule", "--unit", "mixer", "--filter", filter).WantOK(t)
		var printed v1alpha1.ControlModule
		require.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &printed))
		names[printed.Name] = true
	}
	assert.Len(t, names, 2)
}
