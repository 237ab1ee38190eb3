package runtimetest

import (
	"fmt"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/pkg/isa88"
)

func ModuleEntry(name string, generation int, spec ...string) string {
	s := `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}}`
	if len(spec) > 0 {
		s = spec[0]
	}
	return fmt.Sprintf(`{"name":%q,"uid":"uid-%s","generation":%d,"spec":%s}`, name, name, generation, s)
}

// TagEntry returns the entry of tag CONTROLMODULE/NAME in a config file. The address is the name. more has further JSON members.
func TagEntry(key, module, more string) string {
	controlModule, name, _ := strings.Cut(key, "/")
	if more != "" {
		more = "," + more
	}
	return fmt.Sprintf(`{"controlModule":%q,"name":%q,"ioModule":%q,"address":%q%s}`, controlModule, name, module, name, more)
}

func ConfigFile(modules []string, tags ...string) string {
	return fmt.Sprintf(`{"unit":{"name":"mixer","uid":"unit-1","generation":1},"modules":[%s],"tags":[%s]}`,
		strings.Join(modules, ","), strings.Join(tags, ","))
}

// Measure sets the level, and waits until the runtime has read it.
func (s *Site) Measure(level uint16) {
	s.Device("uid-plc").Set("level", level)
	After(1100 * time.Millisecond)
}

// OutputEntry returns the entry of a tag of IOModule io with the safe value 0.
func OutputEntry(name, more string) string {
	return TagEntry("m/"+name, "io", `"dataType":"int16","access":"ReadWrite","safeValue":"0"`+more)
}

// RunWith starts a Unit with one device. The outputs pump and discharge are at 30.
func (s *Site) RunWith(module string, tags ...string) *FakeDevice {
	s.SwitchedOn("pump", "30")
	s.SwitchedOn("discharge", "30")
	d := s.Device("uid-io")
	d.Set("pump", int16(30))
	d.Set("discharge", int16(30))
	s.Configure(ConfigFile([]string{module}, tags...))
	After(3 * time.Second)
	s.PutState(1, isa88.Running, "")
	return d
}

const WatchdogBit = `"dataType":"bool","access":"Write","role":"Watchdog"`

// OnePump returns the config of a Unit with one device. If it is shared, its probe has the only connection.
func OnePump(shared bool) string {
	probe := `,"probe":"127.0.0.1:9443"}`
	if shared {
		probe = `,"via":{"address":"127.0.0.1:9443"}}`
	}
	return ConfigFile([]string{strings.TrimSuffix(ModuleEntry("io", 1), "}") + probe},
		TagEntry("m/speed", "io", `"dataType":"int16","access":"ReadWrite","safeValue":"5"`))
}

// RunPump starts a Unit with OnePump at speed 1480.
func (s *Site) RunPump(shared bool) *FakeDevice {
	d := s.Device("uid-io")
	d.Values["speed"] = int16(1480)
	s.Configure(OnePump(shared))
	After(10 * time.Second)
	s.PutState(1, isa88.Running, "")
	return d
}

const Overfill = `"interlocks":[{"name":"overfill","tag":"m/level","above":90}]`

// Speed returns the entry of a Setpoint. more has further JSON members.
func Speed(more string) string {
	return TagEntry("m/speed", "plc", `"dataType":"uint16","access":"ReadWrite","role":"Setpoint"`+more)
}

const Dose = `"completeWhen":{"tag":"m/level","above":60}`

// StartsWith has sequences that write 1 at START, 2 at RESTART and 3 at the end of the run.
var StartsWith = `"sequences":{"start":[` + WriteStep("command", "1") + `,{"wait":"5s"},` + WriteStep("pump", "true") + `],` +
	`"restart":[` + WriteStep("command", "2") + `],"complete":[` + WriteStep("command", "3") + `]}`

func Fill(f *FakeDevice) { f.Values["level"] = uint16(93) }

// Plant returns the devices of a Unit. Three of its tags have safe values, one of them with scaling.
func Plant(s *Site) (io, drive *FakeDevice) {
	io = s.Device("uid-io")
	drive = s.Device("uid-drive")
	io.Values["valve"] = true
	io.Values["set"] = int16(500)
	io.Values["level"] = int16(7)
	drive.Values["speed"] = uint16(40)
	s.SwitchedOn("set", "55")
	s.SwitchedOn("speed", "40")
	s.Configure(PlantConfig())
	return io, drive
}

func PlantConfig(more ...string) string {
	return ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("drive", 1)}, append([]string{
		TagEntry("m/level", "io", `"dataType":"int16"`),
		TagEntry("m/set", "io", `"dataType":"int16","access":"ReadWrite","scaling":{"factor":0.1,"offset":5},"safeValue":"7.5"`),
		TagEntry("m/speed", "drive", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`),
		TagEntry("m/valve", "io", `"dataType":"bool","access":"Write","safeValue":"false"`),
	}, more...)...)
}

const (
	IoHolds    = "set=25 valve=false"
	DriveHolds = "speed=0"
)

// SafeValues are the writes of a hold at the device of equip.
const SafeValues = "pump=false valve=0"

// CloseGently stops the pump, waits for the flow to end, and closes the valve.
var CloseGently = `[` + WriteStep("pump", "false") + `,{"until":{"tag":"m/flow","below":1,"timeout":"5s"}},` +
	WriteStep("command", "4") + `]`

func WriteStep(tag, value string) string {
	return fmt.Sprintf(`{"write":{"tag":"m/%s","value":%q}}`, tag, value)
}

// Equip gives an Idle Unit one device and a logic, as JSON members. period is that of the level and the flow.
func (s *Site) Equip(logic string, period time.Duration, moreTags ...string) *FakeDevice {
	s.Shutdown()
	s.Pod = "pod"
	s.Boot()
	plc := s.Device("uid-plc")
	for address, value := range map[string]any{"level": uint16(50), "flow": uint16(0), "pump": false, "valve": uint16(0)} {
		plc.Set(address, value)
	}
	tags := append([]string{
		TagEntry("m/level", "plc", fmt.Sprintf(`"unit":"%%","period":%q`, period)),
		TagEntry("m/flow", "plc", fmt.Sprintf(`"period":%q`, period)),
		TagEntry("m/pump", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`),
		TagEntry("m/valve", "plc", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`),
		TagEntry("m/command", "plc", CommandWord),
		TagEntry("m/size", "plc", `"dataType":"uint16","access":"Write","role":"Setpoint"`),
	}, moreTags...)
	s.Configure(strings.TrimSuffix(ConfigFile([]string{ModuleEntry("plc", 1)}, tags...), "}") + `,"logic":{` + logic + `}}`)
	s.Next(isa88.Idle)
	After(time.Second)
	return plc
}

const CommandWord = `"dataType":"uint16","access":"Write","role":"Command"`

// RunDevices runs a Unit with the given IOModules, logic and tags.
func (s *Site) RunDevices(modules []string, logic string, tags ...string) {
	s.Shutdown()
	s.Pod = "pod"
	s.Boot()
	s.Configure(strings.TrimSuffix(ConfigFile(modules, tags...), "}") + `,"logic":{` + logic + `}}`)
	s.Next(isa88.Idle)
	After(time.Second)
	s.Next(isa88.Running)
	After(time.Second)
}
