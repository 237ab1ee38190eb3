package devices

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// meter returns an Online Modbus device.
func meter(edits ...func(*v1alpha1.IOModule)) *v1alpha1.IOModule {
	m := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "meter"},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.20", UnitID: new(int32(3))},
		},
		Status: v1alpha1.IOModuleStatus{
			State:        v1alpha1.ModuleOnline,
			Reason:       "Connected",
			ProbePodName: "network-io-probe",
			Identity:     &v1alpha1.DeviceIdentity{Vendor: "Acme", Product: "M3"},
		},
	}
	for _, edit := range edits {
		edit(m)
	}
	return m
}

func inState(state v1alpha1.ModuleState, reason string) func(*v1alpha1.IOModule) {
	return func(m *v1alpha1.IOModule) {
		m.Status.State = state
		m.Status.Reason = reason
		m.Status.Message = "what happened"
	}
}

func valuesOf(quality v1alpha1.TagQuality) *v1alpha1.IOModuleChannels {
	value := v1alpha1.ModuleChannel{
		Name: "power", Quality: quality, EngineeringUnit: "W", Status: string(quality), Message: "no such register",
	}
	if quality != v1alpha1.QualityBad {
		value.Value = new("234.5")
		value.Message = ""
	}
	return &v1alpha1.IOModuleChannels{Items: []v1alpha1.ModuleChannel{value}}
}

// Req: F-07
func TestDiagnosisOfOnlineDevices(t *testing.T) {
	for _, test := range []struct {
		name   string
		module *v1alpha1.IOModule
		values *v1alpha1.IOModuleChannels
		err    error
		// want is the failed check with a part of its detail, or "" if all are ok.
		want string
	}{
		{name: "works", module: meter(), values: valuesOf(v1alpha1.QualityGood)},
		{
			name: "stopped program", module: meter(inState(v1alpha1.ModuleOnline, "ProgramStopped")),
			values: valuesOf(v1alpha1.QualityGood),
			want:   "state: ProgramStopped: what happened",
		},
		{
			name: "major fault",
			module: meter(inState(v1alpha1.ModuleOnline, "DeviceFailure"), func(m *v1alpha1.IOModule) {
				m.Status.Health = v1alpha1.HealthFailure
			}),
			values: valuesOf(v1alpha1.QualityGood),
			want:   "state: DeviceFailure: what happened",
		},
		{name: "refused check", module: meter(inState(v1alpha1.ModuleOnline, "DeviceFailure")), values: valuesOf(v1alpha1.QualityGood)},
		{name: "uncertain value", module: meter(), values: valuesOf(v1alpha1.QualityUncertain)},
		{
			name:   "no usable value",
			module: meter(),
			values: valuesOf(v1alpha1.QualityBad),
			want:   "first value: no channel that was read has a usable value. power: no such register",
		},
		{
			name:   "refused check, no channels",
			module: meter(inState(v1alpha1.ModuleOnline, "AccessDenied")),
			values: &v1alpha1.IOModuleChannels{},
			want:   "first value: AccessDenied: what happened",
		},
		{
			name:   "values cannot be read",
			module: meter(),
			err:    apierrors.NewTimeoutError("no answer", 1),
			want:   "first value: Timeout: no answer",
		},
		{
			name:   "refused check, values work",
			module: meter(inState(v1alpha1.ModuleOnline, "ConfigurationError")),
			values: valuesOf(v1alpha1.QualityGood),
		},
		{
			name:   "refused check, no values",
			module: meter(inState(v1alpha1.ModuleOnline, "AccessDenied")),
			values: valuesOf(v1alpha1.QualityBad),
			want:   "first value: AccessDenied: what happened",
		},
		{
			name:   "overloaded line",
			module: meter(inState(v1alpha1.ModuleOnline, "LineOverloaded")),
			values: valuesOf(v1alpha1.QualityGood),
			want:   "timing: LineOverloaded: what happened",
		},
		{name: "certificate expires", module: plc("", "CertificateExpiring"), values: valuesOf(v1alpha1.QualityGood)},
		{name: "simulation", module: meter(func(m *v1alpha1.IOModule) {
			m.Spec.Protocol = v1alpha1.ProtocolSimulation
			m.Spec.Modbus = nil
			m.Status.Reason = "ControllerAlive"
		}), values: valuesOf(v1alpha1.QualityGood)},
	} {
		t.Run(test.name, func(t *testing.T) {
			test.module.Status.State = v1alpha1.ModuleOnline
			have := ""
			for _, f := range diagnose(test.module, test.values, test.err) {
				if f.result == resultFailed {
					have += f.check.String() + ": " + f.detail
					assert.NotEmpty(t, f.advice, "%s has no advice", f.check)
				}
			}
			assert.Equal(t, test.want, have)
		})
	}
}

// Req: F-07
func TestDoctorShowsFirstFailure(t *testing.T) {
	s := newSession(meter())
	s.Channels = func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		assert.NotEqual(t, options.Quirks, options.Values)
		assert.Equal(t, options.Values, options.Limit > 0)
		return valuesOf(v1alpha1.QualityGood), nil
	}
	s.Run(t, "device", "doctor", "meter").WantOK(t)

	s = newSession(meter(inState(v1alpha1.ModuleFault, "Refused")))
	s.Run(t, "device", "doctor", "meter").WantRefused(t)
	assert.Empty(t, s.Requests)

	newSession().Run(t, "device", "doctor", "meter").WantRefused(t)
}

// Req: F-07
func TestDoctorAcceptsModuleWithoutChannels(t *testing.T) {
	s := newSession(meter())
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		return &v1alpha1.IOModuleChannels{}, nil
	}
	s.Run(t, "device", "doctor", "meter").WantOK(t)
}

// Req: F-07. The server refuses channels for such an IOModule, so doctor must not ask for them.
func TestDoctorUsesIdentityOnlyOfProfile(t *testing.T) {
	module := meter()
	module.Spec = v1alpha1.IOModuleSpec{
		Protocol:   v1alpha1.ProtocolEtherNetIP,
		Ethernetip: &v1alpha1.EtherNetIPConnection{Endpoint: "tcp://192.0.2.20"},
		ProfileRef: &v1alpha1.DeviceProfileReference{Name: "drive"},
	}
	profile := &v1alpha1.DeviceProfile{Spec: v1alpha1.DeviceProfileSpec{
		Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPProfile{IdentityOnly: new(true)},
	}}
	profile.Name = "drive"
	profile.Namespace = module.Namespace
	s := newSession(module, profile)
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		return &v1alpha1.IOModuleChannels{}, nil
	}
	s.Run(t, "device", "doctor", "meter").WantOK(t)
	assert.NotContains(t, s.Out, "first value")
}

// Req: F-09
func TestDoctorPrintsSettingForQuirk(t *testing.T) {
	found := v1alpha1.DeviceQuirk{
		Evidence: "requests are lost", Remedy: "Set spec.modbus.requestDelay: 50ms", Patch: `{"spec":{"modbus":{"requestDelay":"50ms"}}}`,
	}
	page := valuesOf(v1alpha1.QualityGood)
	var failure error
	answer := func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		if options.Quirks {
			return &v1alpha1.IOModuleChannels{Quirks: []v1alpha1.DeviceQuirk{found}}, nil
		}
		return page, failure
	}
	s := newSession(meter())
	s.Channels = answer
	s.Run(t, "device", "doctor", "meter").WantRefused(t)

	page.Items[0].Quality = v1alpha1.QualityBad
	s.Run(t, "device", "doctor", "meter").WantRefused(t)

	s = newSession(meter(inState(v1alpha1.ModuleFault, "Timeout")))
	s.Channels = answer
	page = nil
	failure = errors.New("the channels were not discovered yet")
	s.Run(t, "device", "doctor", "meter").WantRefused(t)
}

// Req: F-09
func TestDoctorReportsMissingDiagnosis(t *testing.T) {
	s := newSession(meter())
	s.Channels = func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		if options.Quirks {
			return nil, errors.New("a device at 192.0.2.20:502 is being diagnosed")
		}
		return valuesOf(v1alpha1.QualityBad), nil
	}
	s.Run(t, "device", "doctor", "meter").WantRefused(t)
}

// Req: F-09, F-12
func TestDoctorFailsForWrongValues(t *testing.T) {
	s := newSession(meter())
	s.Channels = func(options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		if !options.Quirks {
			return &v1alpha1.IOModuleChannels{}, nil
		}
		return &v1alpha1.IOModuleChannels{Quirks: []v1alpha1.DeviceQuirk{{
			Type:     v1alpha1.QuirkWrongValues,
			Evidence: "values are wrong: tank/level (holding:3) is 20 in a block, but 950 if it is read singly",
			Remedy:   "Set spec.modbus.maxReadGap: 0",
		}}}, nil
	}
	s.Run(t, "device", "doctor", "meter").WantRefused(t)
}

// Req: F-09
func TestPatchOfProbeCannotLeaveItsQuotes(t *testing.T) {
	remedy := quirkAdvice(meter(), v1alpha1.DeviceQuirk{Remedy: "Set\nit", Patch: "{}';\nreboot '"})
	assert.Equal(t, "Set it\n"+
		`kubectl patch iomodule meter -n site-a --field-manager=fieldplane --type=merge -p '{}\u0027; reboot \u0027'`, remedy)
}

// Req: F-09
func TestDoctorNamesMissingPermission(t *testing.T) {
	s := newSession(meter())
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		return nil, apierrors.NewForbidden(v1alpha1.Resource("iomodules/channels"), "meter", errors.New("no role"))
	}
	s.Run(t, "device", "doctor", "meter").WantOK(t)
}

// Req: F-09, F-14
func TestDeniedAccessKeepsItsAdvice(t *testing.T) {
	s := newSession(meter(inState(v1alpha1.ModuleOnline, "AccessDenied")))
	s.Channels = func(v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		return &v1alpha1.IOModuleChannels{Quirks: []v1alpha1.DeviceQuirk{{Evidence: "it refuses a tag", Remedy: "Correct it"}}}, nil
	}
	s.Run(t, "device", "doctor", "meter").WantRefused(t)
	assert.NotContains(t, s.Out+s.ErrOut, "it refuses a tag")
}
