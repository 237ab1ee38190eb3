package devices

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/artifacts/profiles"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: F-05
func TestEveryIncludedProfileIsListedAndPrinted(t *testing.T) {
	files, err := fs.Glob(profiles.Files, "*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	list := newSession().RunUnrecorded("profile", "list").WantOK(t).Out
	for _, file := range files {
		name := strings.TrimSuffix(file, ".yaml")
		assert.Regexp(t, `(?m)^`+name+` +\w`, list, "want the name with a description")
		assert.Contains(t, newSession().RunUnrecorded("profile", "show", name).WantOK(t).Out, "  name: "+name+"\n")
	}
	newSession().Run(t, "profile", "show", "../x").WantRefused(t)
}

// Req: F-08
func TestIncludedProfilesAreOffered(t *testing.T) {
	for _, c := range []struct {
		name   string
		device physical.FoundDevice
		want   string
	}{
		{"inverter", physical.FoundDevice{SunSpecModels: []int32{1, 120, 103}}, "sunspec-inverter"},
		{"inverter with floats", physical.FoundDevice{SunSpecModels: []int32{1, 113, 160}}, "sunspec-inverter-float"},
		{"inverter with a meter", physical.FoundDevice{SunSpecModels: []int32{1, 101, 1, 203}}, "sunspec-inverter"},
		{"meter", physical.FoundDevice{SunSpecModels: []int32{1, 203}}, "sunspec-meter"},
		{"battery with a meter", physical.FoundDevice{SunSpecModels: []int32{1, 802, 1, 203}}, ""},
		{"battery", physical.FoundDevice{SunSpecModels: []int32{1, 802}}, ""},
		{"inverter without the common model", physical.FoundDevice{SunSpecModels: []int32{103}}, ""},
		{"drive", physical.FoundDevice{Identity: &physical.DeviceIdentity{Product: "ATV320U07N4B"}}, "schneider-atv320"},
		{"no identity", physical.FoundDevice{}, ""},
		{"profile of the namespace", physical.FoundDevice{SunSpecModels: []int32{1, 103}, Profile: "ours"}, "ours"},
	} {
		c.device.Protocol = physical.ProtocolModbus
		assert.Equal(t, c.want, frontend.WithIncludedProfiles([]physical.FoundDevice{c.device})[0].Profile, c.name)
	}
}

// inverters returns a scan that has found two SunSpec inverters.
func inverters() *physical.DeviceScan {
	scan := finished()
	scan.Status.Devices = nil
	for _, endpoint := range []string{"tcp://192.0.2.1:502", "tcp://192.0.2.2:502"} {
		scan.Status.Devices = append(scan.Status.Devices, physical.FoundDevice{
			Protocol: physical.ProtocolModbus, Endpoint: endpoint, UnitID: ptr.To[int32](1), SunSpecModels: []int32{1, 103},
		})
	}
	return scan
}

// Req: F-08
func TestAddCreatesMissingProfileOnce(t *testing.T) {
	s := newSession(inverters()).Run(t, "device", "add", "a").WantOK(t)
	profile, err := s.Client.PhysicalV1alpha1().DeviceProfiles("site-a").Get(t.Context(), "sunspec-inverter", metav1.GetOptions{})
	require.NoError(t, err)
	assert.NotEmpty(t, profile.Spec.Channels)

	newSession(inverters(), profile).Run(t, "device", "add", "a").WantOK(t)

	s = newSession(inverters()).RunUnrecorded("device", "add", "a", "--dry-run=client", "-o", "yaml").WantOK(t)
	assert.Equal(t, 1, strings.Count(s.Out, "kind: DeviceProfile"))
	assert.Equal(t, 2, strings.Count(s.Out, "\n---\n"))
	assert.Empty(t, s.Writes())
}

// Req: F-08
func TestAddUsesNamedProfile(t *testing.T) {
	s := newSession(finished()).Run(t, "device", "add", "a", "192.0.2.7:502/3", "--profile", "eastron-sdm630").WantOK(t)
	module, err := s.Client.PhysicalV1alpha1().IOModules("site-a").Get(t.Context(), "modbus-192-0-2-7-3", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Equal(t, &physical.DeviceProfileReference{Name: "eastron-sdm630"}, module.Spec.ProfileRef)

	for _, args := range []string{
		"192.0.2.7:502/3 --profile sdm",
		"192.0.2.7 --profile eastron-sdm630",
		"192.0.2.9 --profile eastron-sdm630",
		"--profile eastron-sdm630",
	} {
		newSession(finished()).Run(t, append([]string{"device", "add", "a"}, strings.Fields(args)...)...).WantRefused(t)
	}
}

// Req: F-08
func TestAddReportsMeasuredStates(t *testing.T) {
	s := newSession(inverters())
	report := func(status physical.IOModuleStatus) func() {
		return func() {
			modules := s.Client.PhysicalV1alpha1().IOModules("site-a")
			module, err := modules.Get(t.Context(), "modbus-192-0-2-1", metav1.GetOptions{})
			require.NoError(t, err)
			module.Status = status
			_, err = modules.UpdateStatus(t.Context(), module, metav1.UpdateOptions{})
			require.NoError(t, err)
		}
	}
	s.Steps = []func(){
		report(physical.IOModuleStatus{State: physical.ModuleOnline}),
		report(physical.IOModuleStatus{State: physical.ModuleOnline, ChannelCount: ptr.To[int32](40)}),
	}
	s.Run(t, "device", "add", "a").WantOK(t)

	s = newSession(inverters())
	s.Steps = []func(){report(physical.IOModuleStatus{State: physical.ModuleFault, Reason: "CertificateUntrusted"})}
	s.Run(t, "device", "add", "a").WantOK(t)
}

// Without key values, the tile of a meter shows the first tags of the alphabet.
func TestDocumentsNameKeyValuesOfEachProfile(t *testing.T) {
	table, err := os.ReadFile("../../../docs/howto/add-a-device.md")
	require.NoError(t, err)
	for _, profile := range frontend.IncludedProfiles() {
		row := regexp.MustCompile(profile.Name + `\.yaml\) \| (.+) \|`).FindStringSubmatch(string(table))
		require.NotNil(t, row, profile.Name)
		for _, quoted := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(row[1], -1) {
			exists := slices.ContainsFunc(profile.Spec.Channels, func(c physical.Channel) bool { return c.Name == quoted[1] })
			assert.True(t, exists, "%s has no channel %s", profile.Name, quoted[1])
		}
	}
	for _, page := range []string{"read-a-meter.md", "add-a-device.md"} {
		text, err := os.ReadFile("../../../docs/howto/" + page)
		require.NoError(t, err)
		assert.Regexp(t, `keyValues: \[\S+/power, \S+/energy`, string(text), page)
	}
}
