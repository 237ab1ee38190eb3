package unitruntime_test

import (
	"context"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/operation"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/install"
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const profilesDir = "../../artifacts/profiles"

// profileTests has a device for each shipped profile. Its registers have values in the encoding of the vendor's document, and values are
// what the tags of all channels then show: value, unit and text.
var profileTests = map[string]struct {
	device func(*modbustest.Unit)
	values map[string]string
	// identity is true if devices report one that shows that the profile fits.
	identity bool
	// requests is the number of requests for one read of all channels.
	requests int
}{
	"sunspec-inverter": {
		requests: 1,
		device: func(u *modbustest.Unit) {
			setSunSpec(u, common("SolarMaker", "S 10", "1.2.3", "4711"), model(103, 50, map[int][]uint16{
				2: {212, 71, 70, 0xFFFF}, 6: {minus(1)}, 7: {4001, 4002, 4003, 2301, 2302, 2303}, 13: {minus(1)},
				14: {489, 1}, 16: {4998, minus(2)}, 18: {491, 1}, 20: {minus(42), 1}, 22: {minus(9960), minus(2)}, 24: {0x0001, 0xE240, 2},
				27: {812, minus(2), 6205, minus(1), 504, 1}, 33: {412, 0x8000, 0x8000, 0x8000, minus(1)}, 38: {4, 0xFFFF, 0x0000, 0x0080},
			}))
		},
		values: map[string]string{
			"manufacturer":            "SolarMaker",
			"model":                   "S 10",
			"version":                 "1.2.3",
			"serial-number":           "4711",
			"state":                   "4 Running (MPPT)",
			"vendor-state":            "Bad_NoData",
			"events":                  "128",
			"power":                   "4890 W",
			"power-exponent":          "1",
			"apparent-power":          "4910 VA",
			"apparent-power-exponent": "1",
			"reactive-power":          "-420 var",
			"reactive-power-exponent": "1",
			"power-factor":            "-0.996",
			"power-factor-exponent":   "-2",
			"energy-export":           "12345.6 kWh",
			"energy-exponent":         "2",
			"frequency":               "49.98 Hz",
			"frequency-exponent":      "-2",
			"current":                 "21.2 A",
			"current-l1":              "7.1 A",
			"current-l2":              "7 A",
			"current-l3":              "Bad_NoData A",
			"current-exponent":        "-1",
			"voltage-l1-l2":           "400.1 V",
			"voltage-l2-l3":           "400.2 V",
			"voltage-l3-l1":           "400.3 V",
			"voltage-l1":              "230.1 V",
			"voltage-l2":              "230.2 V",
			"voltage-l3":              "230.3 V",
			"voltage-exponent":        "-1",
			"dc-current":              "8.12 A",
			"dc-current-exponent":     "-2",
			"dc-voltage":              "620.5 V",
			"dc-voltage-exponent":     "-1",
			"dc-power":                "5040 W",
			"dc-power-exponent":       "1",
			"temperature-cabinet":     "41.2 °C",
			"temperature-heat-sink":   "Bad_NoData °C",
			"temperature-transformer": "Bad_NoData °C",
			"temperature-other":       "Bad_NoData °C",
			"temperature-exponent":    "-1",
		},
	},
	"sunspec-inverter-float": {
		requests: 2,
		device: func(u *modbustest.Unit) {
			nan := []uint16{0x7FC0, 0}
			setSunSpec(u, common("SolarMaker", "S 10", "1.2.3", "4711"), model(120, 26, nil), model(111, 60, map[int][]uint16{
				2:  float(21.25),
				4:  float(21.25),
				6:  nan,
				8:  nan,
				10: nan,
				12: nan,
				14: nan,
				16: float(230.5),
				18: nan,
				20: nan,
				22: float(4890),
				24: float(49.5),
				26: float(4910),
				28: float(-420),
				30: float(99.5),
				32: float(12345500),
				34: float(8.125),
				36: float(620.5),
				38: float(5040),
				40: float(41.25),
				42: nan,
				44: nan,
				46: nan,
				48: {7, 3, 0x0000, 0x0001},
			}))
		},
		values: map[string]string{
			"manufacturer":            "SolarMaker",
			"model":                   "S 10",
			"version":                 "1.2.3",
			"serial-number":           "4711",
			"state":                   "7 Fault",
			"vendor-state":            "3",
			"events":                  "1",
			"power":                   "4890 W",
			"apparent-power":          "4910 VA",
			"reactive-power":          "-420 var",
			"power-factor":            "0.995",
			"energy-export":           "12345.5 kWh",
			"frequency":               "49.5 Hz",
			"current":                 "21.25 A",
			"current-l1":              "21.25 A",
			"current-l2":              "Bad_NoData A",
			"current-l3":              "Bad_NoData A",
			"voltage-l1-l2":           "Bad_NoData V",
			"voltage-l2-l3":           "Bad_NoData V",
			"voltage-l3-l1":           "Bad_NoData V",
			"voltage-l1":              "230.5 V",
			"voltage-l2":              "Bad_NoData V",
			"voltage-l3":              "Bad_NoData V",
			"dc-current":              "8.125 A",
			"dc-voltage":              "620.5 V",
			"dc-power":                "5040 W",
			"temperature-cabinet":     "41.25 °C",
			"temperature-heat-sink":   "Bad_NoData °C",
			"temperature-transformer": "Bad_NoData °C",
			"temperature-other":       "Bad_NoData °C",
		},
	},
	"sunspec-meter": {
		requests: 2,
		device: func(u *modbustest.Unit) {
			inverter := slices.Concat(common("SolarMaker", "S 10", "1.2.3", "4711"), model(103, 50, nil))
			setSunSpec(u, inverter, common("MeterMaker", "M 3", "7", "99"), model(203, 105, map[int][]uint16{
				2:   {minus(123), minus(41), minus(41), minus(41), minus(1)},
				7:   {2300, 2301, 2302, 2303, 4000, 4001, 4002, 4003, minus(1)},
				16:  {500, minus(1)},
				18:  {minus(2829), minus(943), minus(943), minus(943), 0},
				23:  {2840, 947, 947, 946, 0},
				28:  {250, 83, 83, 84, 0},
				33:  {minus(99), minus(99), minus(99), minus(99), 0},
				38:  {0x0001, 0x0000},
				46:  {0x0000, 0x03E8},
				54:  {1},
				105: {0x0000, 0x0004},
			}))
		},
		values: map[string]string{
			"manufacturer":            "MeterMaker",
			"model":                   "M 3",
			"version":                 "7",
			"serial-number":           "99",
			"events":                  "4",
			"power":                   "-2829 W",
			"power-l1":                "-943 W",
			"power-l2":                "-943 W",
			"power-l3":                "-943 W",
			"power-exponent":          "0",
			"apparent-power":          "2840 VA",
			"apparent-power-exponent": "0",
			"reactive-power":          "250 var",
			"reactive-power-exponent": "0",
			"power-factor":            "-0.99",
			"power-factor-exponent":   "0",
			"energy-import":           "10 kWh",
			"energy-export":           "655.36 kWh",
			"energy-exponent":         "1",
			"frequency":               "50 Hz",
			"frequency-exponent":      "-1",
			"current":                 "-12.3 A",
			"current-l1":              "-4.1 A",
			"current-l2":              "-4.1 A",
			"current-l3":              "-4.1 A",
			"current-exponent":        "-1",
			"voltage-l1":              "230.1 V",
			"voltage-l2":              "230.2 V",
			"voltage-l3":              "230.3 V",
			"voltage-l1-l2":           "400.1 V",
			"voltage-l2-l3":           "400.2 V",
			"voltage-l3-l1":           "400.3 V",
			"voltage-exponent":        "-1",
		},
	},
	"eastron-sdm630": {
		requests: 4,
		device: func(u *modbustest.Unit) {
			for address := uint16(0); address < 400; address += 2 {
				u.SetInput(address, float(0)...)
			}
			// A request may have 40 values.
			u.AtMost(80, false).SetInput(0, 0x4366, 0x8000, 0x4366, 0xC000, 0x4366, 0x4000)
			for address, value := range map[uint16]float32{
				200: 400.25,
				202: 400.5,
				204: 400.75,
				6:   4.5,
				8:   4.25,
				10:  4.75,
				224: 0.5,
				48:  13.5,
				52:  -3100,
				12:  -1000,
				14:  -1025,
				16:  -1075,
				56:  3110,
				60:  250,
				62:  -0.75,
				70:  50,
				72:  1234.5,
				74:  99.5,
				76:  12.5,
				78:  3.5,
			} {
				u.SetInput(address, float(value)...)
			}
		},
		values: map[string]string{
			"voltage-l1":             "230.5 V",
			"voltage-l2":             "230.75 V",
			"voltage-l3":             "230.25 V",
			"voltage-l1-l2":          "400.25 V",
			"voltage-l2-l3":          "400.5 V",
			"voltage-l3-l1":          "400.75 V",
			"current-l1":             "4.5 A",
			"current-l2":             "4.25 A",
			"current-l3":             "4.75 A",
			"current-n":              "0.5 A",
			"current":                "13.5 A",
			"power":                  "-3100 W",
			"power-l1":               "-1000 W",
			"power-l2":               "-1025 W",
			"power-l3":               "-1075 W",
			"apparent-power":         "3110 VA",
			"reactive-power":         "250 var",
			"power-factor":           "-0.75",
			"frequency":              "50 Hz",
			"energy-import":          "1234.5 kWh",
			"energy-export":          "99.5 kWh",
			"reactive-energy-import": "12.5 kvarh",
			"reactive-energy-export": "3.5 kvarh",
		},
	},
	"carlo-gavazzi-em340": {
		requests: 6,
		device: func(u *modbustest.Unit) {
			// The low word comes first. A request may have 50 registers. FFFF 7FFF is an overflow.
			u.AtMost(50, false).SetInput(0, make([]uint16, 116)...).SetInput(0, 2301, 0, 2302, 0, 2303, 0, 4001, 0, 4002, 0, 0xFFFF,
				0x7FFF, 4500, 0, 4250, 0, 0x86A0, 0x0001).
				SetInput(18, minus(10000), 0xFFFF, minus(10250), 0xFFFF, minus(10750), 0xFFFF).SetInput(40, minus(31000), 0xFFFF, 31100, 0,
				2500, 0).SetInput(49, minus(985)).
				SetInput(51, 500, 0xE240, 0x0001, 125, 0).SetInput(64, 41152, 0, 41152, 0, 41152, 0).SetInput(78, 995, 0, 35, 0)
		},
		values: map[string]string{
			"voltage-l1":             "230.1 V",
			"voltage-l2":             "230.2 V",
			"voltage-l3":             "230.3 V",
			"voltage-l1-l2":          "400.1 V",
			"voltage-l2-l3":          "400.2 V",
			"voltage-l3-l1":          "Bad_NoData V",
			"current-l1":             "4.5 A",
			"current-l2":             "4.25 A",
			"current-l3":             "100 A",
			"apparent-power":         "3110 VA",
			"reactive-power":         "250 var",
			"reactive-energy-import": "12.5 kvarh",
			"reactive-energy-export": "3.5 kvarh",
			"power":                  "-3100 W",
			"power-l1":               "-1000 W",
			"power-l2":               "-1025 W",
			"power-l3":               "-1075 W",
			"power-factor":           "-0.985",
			"frequency":              "50 Hz",
			"energy-import":          "12345.6 kWh",
			"energy-import-l1":       "4115.2 kWh",
			"energy-import-l2":       "4115.2 kWh",
			"energy-import-l3":       "4115.2 kWh",
			"energy-export":          "99.5 kWh",
		},
	},
	"schneider-iem3000": {
		requests: 8,
		identity: true,
		device: func(u *modbustest.Unit) {
			for address, value := range map[uint16]float32{
				3000: 4.5, 3002: 4.25, 3004: 4.75, 3020: 400.25, 3022: 400.5, 3024: 400.75, 3026: 400.5, 3028: 230.5, 3030: 230.75,
				3032: 230.25, 3054: -1.234, 3056: -1.25, 3058: -1.5, 3060: -3.75, 3068: 0.25, 3076: 3.875, 3110: 50,
			} {
				u.SetHolding(address-1, float(value)...)
			}
			u.SetHolding(3203, 0, 0, 0x0001, 0xE240).SetHolding(3207, 0, 0, 0, 99).SetHolding(3219, 0, 1, 0, 0).SetHolding(3223, 0, 0, 0, 0)
		},
		values: map[string]string{
			"current-l1":             "4.5 A",
			"current-l2":             "4.25 A",
			"current-l3":             "4.75 A",
			"voltage-l1-l2":          "400.25 V",
			"voltage-l2-l3":          "400.5 V",
			"voltage-l3-l1":          "400.75 V",
			"voltage-l1":             "230.5 V",
			"voltage-l2":             "230.75 V",
			"voltage-l3":             "230.25 V",
			"power":                  "-3750 W",
			"power-l1":               "-1234 W",
			"power-l2":               "-1250 W",
			"power-l3":               "-1500 W",
			"reactive-power":         "250 var",
			"apparent-power":         "3875 VA",
			"frequency":              "50 Hz",
			"energy-import":          "123.456 kWh",
			"energy-export":          "0.099 kWh",
			"reactive-energy-import": "4294967.296 kvarh",
			"reactive-energy-export": "0 kvarh",
		},
	},
	"schneider-atv320": {
		requests: 10,
		identity: true,
		device: func(u *modbustest.Unit) {
			// 0x0627 is the CiA 402 state Operation enabled.
			u.SetHolding(3203, 0).SetHolding(3206, 0).SetHolding(3208, 0).SetHolding(8603, 0)
			u.SetHolding(8501, 15, minus(255)).SetHolding(8602, minus(750)).SetHolding(8604, minus(748)).SetHolding(3201, 0x0627,
				minus(249)).SetHolding(3204, 21, 455).
				SetHolding(3207, 4012).SetHolding(3209, 37).SetHolding(3240, 4).SetHolding(7121, 17).SetHolding(9630, 42)
		},
		values: map[string]string{
			"command":             "15",
			"frequency-reference": "-25.5 Hz",
			"speed-reference":     "-750 rpm",
			"status-word":         "1575",
			"running":             "true",
			"fault":               "false",
			"warning":             "false",
			"state":               "4 Running",
			"last-fault":          "17 Motor overload",
			"frequency":           "-24.9 Hz",
			"speed":               "-748 rpm",
			"current":             "2.1 A",
			"torque":              "45.5 %",
			"mains-voltage":       "401.2 V",
			"thermal-state-drive": "37 %",
			"thermal-state-motor": "42 %",
		},
	},
	"wago-750-352": {
		requests: 7,
		device: func(u *modbustest.Unit) {
			// The coupler has 4 digital inputs and 8 digital outputs, and returns its inputs at coil 0.
			u.SetDiscrete(0, true, false, true, false).SetCoil(0, true, false, true, false).SetCoil(512, false, true, false, false, false,
				false, false, true)
			u.SetHolding(4096, 100).SetHolding(4099, 7).SetHolding(4102, 1).SetHolding(4128, 0, 0, 64, 32, 8, 4).SetHolding(8208, 5, 750,
				352)
		},
		values: map[string]string{
			"firmware-index":      "5",
			"series":              "750",
			"item-number":         "352",
			"digital-input-1":     "true",
			"digital-input-2":     "false",
			"digital-input-3":     "true",
			"digital-input-4":     "false",
			"digital-input-5":     "Bad_ConfigurationError",
			"digital-input-6":     "Bad_ConfigurationError",
			"digital-input-7":     "Bad_ConfigurationError",
			"digital-input-8":     "Bad_ConfigurationError",
			"digital-output-1":    "false",
			"digital-output-2":    "true",
			"digital-output-3":    "false",
			"digital-output-4":    "false",
			"digital-output-5":    "false",
			"digital-output-6":    "false",
			"digital-output-7":    "false",
			"digital-output-8":    "true",
			"error-code":          "0",
			"error-argument":      "0",
			"analog-output-bits":  "64",
			"analog-input-bits":   "32",
			"digital-output-bits": "8",
			"digital-input-bits":  "4",
			"watchdog-time":       "10 s",
			"watchdog-trigger":    "7",
			"watchdog-state":      "1 Active",
		},
	},
}

func float(value float32) []uint16 {
	bits := math.Float32bits(value)
	return []uint16{uint16(bits >> 16), uint16(bits)}
}

func minus(n uint16) uint16 { return -n }

// model returns the registers of a SunSpec model with some values, by their offset.
func model(id, length uint16, values map[int][]uint16) []uint16 {
	registers := make([]uint16, length+2)
	registers[0] = id
	registers[1] = length
	for offset, value := range values {
		copy(registers[offset:], value)
	}
	return registers
}

func common(manufacturer, name, version, serial string) []uint16 {
	text := func(s string) []uint16 {
		s += strings.Repeat("\x00", len(s)%2)
		registers := make([]uint16, len(s)/2)
		for i := range registers {
			registers[i] = uint16(s[2*i])<<8 | uint16(s[2*i+1])
		}
		return registers
	}
	return model(1, 66, map[int][]uint16{2: text(manufacturer), 18: text(name), 42: text(version), 50: text(serial)})
}

func setSunSpec(u *modbustest.Unit, models ...[]uint16) {
	u.SetHolding(40000, slices.Concat([]uint16{0x5375, 0x6E53}, slices.Concat(models...), []uint16{0xFFFF, 0})...)
}

// shippedProfiles returns the profiles in artifacts/profiles by the name of their file.
func shippedProfiles(t *testing.T) map[string]*v1alpha1.DeviceProfile {
	files, err := filepath.Glob(filepath.Join(profilesDir, "*.yaml"))
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 8)
	profiles := map[string]*v1alpha1.DeviceProfile{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		profile := &v1alpha1.DeviceProfile{}
		require.NoError(t, yaml.UnmarshalStrict(text, profile), file)
		profiles[strings.TrimSuffix(filepath.Base(file), ".yaml")] = profile
	}
	return profiles
}

// Req: F-05
func TestShippedProfilesAreValidAndDocumented(t *testing.T) {
	scheme := apiruntime.NewScheme()
	install.Install(scheme)
	howto, err := os.ReadFile("../../docs/howto/add-a-device.md")
	require.NoError(t, err)
	for name, profile := range shippedProfiles(t) {
		assert.Equal(t, "DeviceProfile", profile.Kind, name)
		assert.Equal(t, v1alpha1.SchemeGroupVersion.String(), profile.APIVersion, name)
		assert.Equal(t, name, profile.Name)
		assert.Empty(t, profile.Namespace, name)
		profile.Namespace = "site"
		scheme.Default(profile)
		errs := v1alpha1.Validate_DeviceProfile(t.Context(), operation.Operation{Type: operation.Create}, nil, profile, nil)
		for _, err := range append(errs, physicalrules.ValidateDeviceProfile(profile)...) {
			t.Errorf("%s: %v", name, err)
		}
		test, tested := profileTests[name]
		assert.True(t, tested, name)
		assert.Equal(t, len(profile.Spec.Devices) > 0, test.identity, name)
		assert.Contains(t, string(howto), "(../../artifacts/profiles/"+name+".yaml)", "docs/howto/add-a-device.md does not list %s", name)
	}
}

// Req: F-05
func TestValuesOfShippedProfiles(t *testing.T) {
	for name, profile := range shippedProfiles(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				simulated := modbustest.New("127.0.0.1:0")
				profileTests[name].device(simulated.Unit(1))
				require.NoError(t, simulated.StartIn(&network))
				defer func() { _ = simulated.Close() }()

				values := valuesOf(t, profile, simulated.Endpoint())
				for channel, want := range profileTests[name].values {
					assert.Equal(t, want, values[channel], channel)
					delete(values, channel)
				}
				assert.Empty(t, values)
			})
		})
	}
}

// Req: F-05, F-12
func TestShippedProfilesNeedFewRequests(t *testing.T) {
	for name, profile := range shippedProfiles(t) {
		synctest.Test(t, func(t *testing.T) {
			simulated := modbustest.New("127.0.0.1:0")
			profileTests[name].device(simulated.Unit(1).SetDiscrete(0, make([]bool, 8)...))
			require.NoError(t, simulated.StartIn(&network))
			defer func() { _ = simulated.Close() }()

			drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(1), "", 1)
			opened, err := drivers.Open(configOf(t, profile, simulated.Endpoint()).Modules["io"].Spec)
			require.NoError(t, err)
			defer func() { _ = opened.Close() }()
			var channels []driver.Channel
			for _, c := range profile.Spec.Channels {
				count := int(ptr.Deref(c.Count, 0))
				channels = append(channels, driver.Channel{Address: c.Address, DataType: driver.DataType(c.DataType), Count: count})
			}
			// The first read also finds the SunSpec models.
			_, err = opened.Read(t.Context(), channels)
			require.NoError(t, err)
			before := simulated.Requests()
			_, err = opened.Read(t.Context(), channels)
			require.NoError(t, err)
			assert.Equal(t, profileTests[name].requests, simulated.Requests()-before, name)
		})
	}
}

// Req: F-05
func TestShippedProfilesUseTheSameUnits(t *testing.T) {
	// The first expression that matches the name of a channel decides.
	units := []struct{ quantity, unit string }{
		{"-exponent$|power-factor", ""}, {"apparent-power", "VA"}, {"reactive-power", "var"}, {"power", "W"},
		{"reactive-energy", "kvarh"}, {"energy", "kWh"}, {"voltage", "V"}, {"current", "A"}, {"frequency", "Hz"},
		{"temperature", "°C"}, {"speed", "rpm"}, {"torque|thermal-state", "%"}, {"-time$", "s"}, {".", ""},
	}
	for name, profile := range shippedProfiles(t) {
		for _, channel := range profile.Spec.Channels {
			for _, want := range units {
				if regexp.MustCompile(want.quantity).MatchString(channel.Name) {
					assert.Equal(t, want.unit, channel.EngineeringUnit, "%s of %s", channel.Name, name)
					break
				}
			}
		}
	}
}

// Req: F-05
func TestUnimplementedSunSpecValuesAreBad(t *testing.T) {
	// Each letter is the type of a point, in the order of the model. Scale factors are valid, so that they hide no missing noValue.
	notImplemented := map[rune][]uint16{'i': {0x8000}, 'u': {0xFFFF}, 'b': {0xFFFF, 0xFFFF}, 'a': {0, 0}, 'f': {0x7FC0, 0}, 's': {0}}
	for name, c := range map[string]struct {
		id     uint16
		points string
	}{
		"sunspec-inverter":       {103, "uuuus uuuuuus is us is is is as us us is iiiis uu bbbbbb"},
		"sunspec-inverter-float": {113, strings.Repeat("f", 23) + "uu bbbbbb"},
		"sunspec-meter":          {203, "iiiis iiiiiiiis is iiiis iiiis iiiis iiiis aaaaaaaas aaaaaaaas aaaaaaaaaaaaaaaas b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var registers []uint16
			for _, point := range c.points {
				registers = append(registers, notImplemented[point]...)
			}
			simulated := modbustest.New("127.0.0.1:0")
			setSunSpec(simulated.Unit(1), common("", "", "", ""), model(c.id, uint16(len(registers)), map[int][]uint16{2: registers}))
			require.NoError(t, simulated.StartIn(&network))
			defer func() { _ = simulated.Close() }()

			for tag, value := range valuesOf(t, shippedProfiles(t)[name], simulated.Endpoint(), json.RawMessage(eventTag)) {
				if !strings.HasSuffix(tag, "-exponent") {
					assert.Contains(t, value, "Bad_NoData", "%s of %s", tag, name)
				}
			}
		})
	}
}

const eventTag = `{"controlModule":"m","name":"event","ioModule":"io","channel":"events.7"}`

// Req: F-05
func TestBitOfImplementedEventsIsGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		simulated := modbustest.New("127.0.0.1:0")
		profileTests["sunspec-inverter"].device(simulated.Unit(1))
		require.NoError(t, simulated.StartIn(&network))
		defer func() { _ = simulated.Close() }()

		values := valuesOf(t, shippedProfiles(t)["sunspec-inverter"], simulated.Endpoint(), json.RawMessage(eventTag))
		assert.Equal(t, "true", values["event"])
	})
}

// configOf returns the configuration of a runtime with tags for all channels of a profile, and further tags.
func configOf(t *testing.T, profile *v1alpha1.DeviceProfile, endpoint string, tags ...json.RawMessage) *config.Config {
	spec, err := json.Marshal(profile.Spec)
	require.NoError(t, err)
	module := ModuleEntry("io", 1, `{"protocol":"modbus","profileRef":{"name":"p"},"modbus":{"endpoint":"`+endpoint+`"}}`)
	file, err := json.Marshal(configfile.Runtime{
		Unit:     &configfile.Unit{Name: "u", UID: "unit-1"},
		Profiles: configfile.Profiles{"p": spec},
		Modules:  []json.RawMessage{json.RawMessage(module)},
		Tags:     append([]json.RawMessage{}, tags...),
		TagsFrom: []json.RawMessage{json.RawMessage(`{"controlModule":"m","ioModule":"io","channels":["*"]}`)},
	})
	require.NoError(t, err)
	parsed, err := config.Parse(file)
	require.NoError(t, err)
	return parsed
}

// valuesOf returns what a runtime reads from a device for all channels of its profile, and for further tags.
func valuesOf(t *testing.T, profile *v1alpha1.DeviceProfile, endpoint string, tags ...json.RawMessage) map[string]string {
	drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(1), t.TempDir(), 1)
	r := unitruntime.New(unitruntime.Options{
		Open:      func(m config.Module) (driver.Device, error) { return drivers.Open(m.Spec) },
		Clock:     clock.RealClock{},
		BootID:    "boot",
		NewID:     func() string { return "decision" },
		StateFile: filepath.Join(t.TempDir(), "state.json"),
		Log:       logr.Discard(),
		Registry:  prometheus.NewRegistry(),
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); r.Run(ctx) }()
	defer func() { cancel(); <-ended; r.Stop() }()
	r.Apply(configOf(t, profile, endpoint, tags...))

	values := map[string]string{}
	testkit.Within(20*time.Second).Every(50*time.Millisecond).Until(t, func() string {
		for _, tag := range r.Store().List(r.Config().Tags) {
			if tag.Status == driver.StatusBadWaitingForInitialData || tag.Status == driver.StatusBadNoCommunication {
				continue
			}
			text := tag.Status.String()
			if tag.Status.Good() {
				text = *tag.Value
			}
			values[tag.Name] = strings.TrimSpace(text + " " + tag.Unit + tag.Text)
		}
		want := len(profile.Spec.Channels) + len(tags)
		return testkit.Unless(len(values) >= want, "have only %d of %d values: %v", len(values), want, values)
	})
	return values
}
