package devices

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// pump has a channel of each kind. Its speed is the given value.
func pump(speed string) *v1alpha1.IOModuleChannels {
	return &v1alpha1.IOModuleChannels{Items: []v1alpha1.ModuleChannel{
		{
			Name:            "Pump/speed",
			Address:         "ns=2;s=Speed",
			DataType:        v1alpha1.DataTypeFloat64,
			Count:           1,
			EngineeringUnit: "rpm",
			Source:          v1alpha1.ChannelFromDevice,
			Value:           &speed,
			Quality:         v1alpha1.QualityGood,
			Status:          "Good",
		},
		{
			Name:    "state",
			Address: "ns=2;s=State",
			Source:  v1alpha1.ChannelFromModule,
			Value:   new("1"),
			Text:    "Running",
			Quality: v1alpha1.QualityGood,
			Status:  "Good",
		},
		{
			Name:    "valve",
			Address: "ns=2;s=Valve",
			Access:  v1alpha1.AccessWrite,
			Source:  v1alpha1.ChannelFromProfile,
			Quality: v1alpha1.QualityBad,
			Status:  "Bad_NotReadable",
			Message: "the channel is write-only",
		},
		{
			Name:       "recipe",
			Address:    "ns=2;s=Recipe",
			DeviceType: "Recipe",
			Source:     v1alpha1.ChannelFromDevice,
			Quality:    v1alpha1.QualityBad,
			Status:     "Bad_ConfigurationError",
		},
	}}
}

// Req: F-07
func TestChannelsShowsValues(t *testing.T) {
	s := newSession()
	s.Channels = func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		assert.True(t, options.Values, "want values of P*")
		assert.Equal(t, "P*", options.Filter)
		page := pump("1450.5")
		page.Continue = "next"
		page.RemainingItemCount = new(int64(7))
		return page, nil
	}
	s.Run(t, "device", "channels", "mixer", "--values", "--filter", "P*").WantOK(t)
	assert.Len(t, s.Requests, 1)
}

// Req: F-07
func TestChannelsFollowsValues(t *testing.T) {
	for _, onTerminal := range []bool{false, true} {
		s := newSession()
		answers := []string{"1", "1", "", "2"}
		s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
			answer := answers[0]
			if answers = answers[1:]; len(answers) == 0 {
				s.Steps = []func(){s.Interrupt}
			}
			if answer == "" {
				return nil, apierrors.NewServiceUnavailable("the probe restarts")
			}
			return pump(answer), nil
		}
		if onTerminal {
			s.UseTerminal(120, 20)
		}
		s.Run(t, "device", "channels", "mixer", "--values", "-w").WantOK(t)
		assert.Equal(t, onTerminal, strings.Contains(s.Out, "OUT OF DATE"))
		assert.Equal(t, onTerminal, strings.Contains(s.Out, "Ctrl-C"))
	}
}

// Req: F-07
func TestControlModuleHasTagForEachReadableChannel(t *testing.T) {
	s := newSession(plugintest.Mixer(func(unit *v1alpha1.Unit) { unit.Name = "mixing" }))
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) { return pump("1"), nil }
	s.Run(t, "device", "channels", "mixer", "-o", "controlmodule", "--unit", "mixing").WantOK(t)
	var controlModule v1alpha1.ControlModule
	assert.NoError(t, yaml.UnmarshalStrict([]byte(s.Out), &controlModule))
	s.Run(t, "device", "channels", "mixer", "-o", "controlmodule").WantOK(t)

	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		channels := make([]v1alpha1.ModuleChannel, 1025)
		for i := range channels {
			channels[i].Name = strconv.Itoa(i)
		}
		return &v1alpha1.IOModuleChannels{Items: channels}, nil
	}
	s.Run(t, "device", "channels", "mixer", "-o", "controlmodule").WantRefused(t)
	s.Run(t, "device", "channels", "mixer", "-w").WantRefused(t)
	s.Run(t, "device", "channels", "mixer", "--unit", "u").WantRefused(t)
}

// Req: F-07
func TestWholeArrayShowsNoFault(t *testing.T) {
	page := &v1alpha1.IOModuleChannels{Items: []v1alpha1.ModuleChannel{{Name: "Rejects", Count: 10}}}
	s := newSession()
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) { return page, nil }
	assert.Regexp(t, `Rejects +array`, s.Run(t, "device", "channels", "mixer", "--values").WantOK(t).Out)
}
