package devices

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func twoPages(options physical.ChannelListOptions) (*physical.IOModuleChannels, error) {
	switch options.Continue {
	case "":
		return &physical.IOModuleChannels{ListMeta: metav1.ListMeta{Continue: "2"}, Items: []physical.ModuleChannel{
			{
				Name:            "Plant/Speed",
				Address:         "nsu=urn:x;s=Speed",
				DataType:        physical.DataTypeFloat64,
				Count:           1,
				Access:          physical.AccessReadWrite,
				EngineeringUnit: "1/min",
				Description:     "Speed of the stirrer",
				Range:           &physical.ValueRange{Low: new(0.), High: new(3000.)},
			},
			{Name: "Recipe\x1b[2K", Address: "Program:Main.Recipe[0]", DeviceType: "Recipe", Count: 5},
		}}, nil
	case "2":
		return &physical.IOModuleChannels{Truncated: true, Items: []physical.ModuleChannel{
			{
				Name:     "valve",
				Address:  "coil:7",
				DataType: physical.DataTypeBool,
				Count:    1,
				Source:   physical.ChannelFromModule,
				Problem:  "ConfigurationError",
				Message:  "no such coil",
			},
		}}, nil
	}
	return nil, apierrors.NewBadRequest("continue=" + options.Continue)
}

// Req: P-06
func TestChannelsListsEveryPage(t *testing.T) {
	for _, args := range []string{"mixer", "iomodule/mixer -o address", "mixer -o wide", "mixer -o json"} {
		s := newSession()
		s.Channels = twoPages
		s.Run(t, strings.Fields("device channels "+args)...).WantOK(t)
		assert.Equal(t, []string{`site-a/mixer ""`, `site-a/mixer "2"`}, s.Requests)
		assert.NotContains(t, s.Out, `"continue"`, "complete list has a continue token")
	}
	assert.Empty(t, newSession().Run(t, "device", "channels", "mixer").WantOK(t).Out)
}

// Req: P-06
func TestChannelsAreReadAgainAfterChange(t *testing.T) {
	s := newSession()
	expired := false
	s.Channels = func(options physical.ChannelListOptions) (*physical.IOModuleChannels, error) {
		if options.Continue == "2" && !expired {
			expired = true
			return nil, apierrors.NewResourceExpired("the channels were discovered again")
		}
		return twoPages(options)
	}
	s.Run(t, "device", "channels", "mixer", "-o", "address").WantOK(t)
	assert.Equal(t, 3, strings.Count(s.Out, "\n"))
	assert.Len(t, s.Requests, 4)
}

// Req: A-03, P-06
func TestChannelsShowsServerErrors(t *testing.T) {
	group := physical.Resource("iomodules")
	for _, test := range []struct {
		name   string
		args   []string
		answer error
	}{
		{"no module", []string{"device", "channels"}, nil},
		{"two modules", []string{"device", "channels", "a", "b"}, nil},
		{"unsupported output", []string{"device", "channels", "a", "-o", "name"}, nil},
		{"unknown module", []string{"device", "channels", "a"}, apierrors.NewNotFound(group, "a")},
		{"missing permission", []string{"device", "channels", "a"}, apierrors.NewForbidden(group, "a", errors.New("no"))},
		{
			"older server", []string{"device", "channels", "a"},
			apierrors.NewGenericServerResponse(404, "get", group, "a", "404 page not found", 0, true),
		},
		{"module without a probe", []string{"device", "channels", "a"}, apierrors.NewServiceUnavailable("no probe measures it yet")},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.Channels = func(physical.ChannelListOptions) (*physical.IOModuleChannels, error) { return nil, test.answer }
			s.Run(t, test.args...).WantRefused(t)
		})
	}
}
