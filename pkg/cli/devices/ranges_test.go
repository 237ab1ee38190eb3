package devices

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: F-09, F-16
func TestDoctorNamesReadingsOutsideTheirRange(t *testing.T) {
	upTo := func(high float64) *v1alpha1.ValueRange { return &v1alpha1.ValueRange{Low: new(0.0), High: &high} }
	for name, tc := range map[string]struct {
		channel, tag string
		fails        bool
	}{
		"inside":              {"40", "50", false},
		"slightly outside":    {"303", "-3", false},
		"implausible channel": {"546", "50", true},
		"implausible tag":     {"40", "-25", true},
	} {
		t.Run(name, func(t *testing.T) {
			bath := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "bath"}}
			bath.Spec.UnitRef.Name = "washing"
			bath.Spec.Tags = []v1alpha1.Tag{
				{Name: "heat", IOModuleRef: v1alpha1.IOModuleReference{Name: "meter"}, Channel: "heat", Range: upTo(100)},
			}
			s := newSession(bath, meter(func(m *v1alpha1.IOModule) {
				m.Spec.Channels = []v1alpha1.Channel{
					{Name: "heat", Address: "input:0", DataType: v1alpha1.DataTypeInt16, Range: upTo(200)},
					{Name: "pressure", Address: "input:1", DataType: v1alpha1.DataTypeInt16, EngineeringUnit: "PSI", Range: upTo(300)},
				}
			}))
			s.Channels = func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
				if options.Continue == "" {
					first := []v1alpha1.ModuleChannel{{Name: "heat", Value: &tc.tag}}
					return &v1alpha1.IOModuleChannels{ListMeta: metav1.ListMeta{Continue: "next"}, Items: first}, nil
				}
				return &v1alpha1.IOModuleChannels{Items: []v1alpha1.ModuleChannel{{Name: "pressure", Value: &tc.channel}}}, nil
			}
			s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, &v1alpha1.UnitTags{Items: []v1alpha1.TagValue{{Tag: "bath/heat", Value: &tc.tag}}}, nil
			})
			assert.Equal(t, tc.fails, s.Run(t, "device", "doctor", "meter").Code != terminal.ExitDone)
		})
	}
}
