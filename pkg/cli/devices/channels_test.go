package devices

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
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
				Range:           &physical.ValueRange{Low: ptr.To(0.), High: ptr.To(3000.)},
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
	for _, test := range []struct {
		name string
		args []string
		out  string
	}{
		{"table", []string{"device", "channels", "mixer"}, "" +
			"NAME TYPE ACCESS UNIT ADDRESS\n" +
			"Plant/Speed float64 ReadWrite 1/min nsu=urn:x;s=Speed \n" +
			"Recipe\uFFFD[2K Recipe[5] Program:Main.Recipe[0]   \n" +
			"valve bool coil:7 PROBLEM: ConfigurationError\n"},
		{"addresses", []string{"device", "channels", "iomodule/mixer", "-o", "address"},
			"nsu=urn:x;s=Speed\nProgram:Main.Recipe[0]\ncoil:7\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.Channels = twoPages
			s.Run(t, test.args...).WantOK(t)
			for _, line := range strings.Split(strings.TrimSpace(test.out), "\n") {
				plugintest.WantContains(t, strings.Join(strings.Fields(s.Out), " "), strings.Join(strings.Fields(line), " "))
			}
			assert.Equal(t, []string{`site-a/mixer ""`, `site-a/mixer "2"`}, s.Requests)
			assert.Contains(t, s.ErrOut, "more than these 3 channels")
		})
	}

	s := newSession()
	s.Channels = twoPages
	s.Run(t, "device", "channels", "mixer", "-o", "wide").WantOK(t)
	plugintest.WantContains(t, s.Out, "0 to 3000", "no such coil", "Module", "Speed of the stirrer")

	s = newSession()
	s.Channels = twoPages
	s.Run(t, "device", "channels", "mixer", "-o", "json").WantOK(t)
	plugintest.WantContains(t, s.Out, `"kind": "IOModuleChannels"`, `"address": "coil:7"`, `"truncated": true`)
	assert.NotContains(t, s.Out, `"continue"`, "complete list has a continue token")

	s = newSession()
	s.Run(t, "device", "channels", "mixer").WantOK(t)
	assert.Empty(t, s.Out)
	assert.Contains(t, s.ErrOut, "mixer has no channels")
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
		name       string
		args       []string
		answer     error
		what, todo string
	}{
		{"no module", []string{"device", "channels"}, nil, "the IOModule is missing", "kubectl get iomodules"},
		{"two modules", []string{"device", "channels", "a", "b"}, nil, "channels takes one IOModule", "kubectl get iomodules"},
		{"unsupported output", []string{"device", "channels", "a", "-o", "name"}, nil, "json, yaml or jsonpath", "--help"},
		{"unknown module", []string{"device", "channels", "a"},
			apierrors.NewNotFound(group, "a"), "there is no IOModule a in namespace site-a",
			"kubectl get iomodules -A"},
		{"missing permission", []string{"device", "channels", "a"}, apierrors.NewForbidden(group, "a", errors.New("no")), "forbidden",
			"fieldplane-view"},
		{
			"older server", []string{"device", "channels", "a"},
			apierrors.NewGenericServerResponse(404, "get", group, "a", "404 page not found", 0, true), "does not know iomodules/channels",
			"--version",
		},
		{"module without a probe", []string{"device", "channels", "a"}, apierrors.NewServiceUnavailable("no probe measures it yet"),
			"no probe measures it yet", "describe iomodule a"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.Channels = func(physical.ChannelListOptions) (*physical.IOModuleChannels, error) { return nil, test.answer }
			s.Run(t, test.args...).WantRefused(t, test.what, test.todo)
		})
	}
}
