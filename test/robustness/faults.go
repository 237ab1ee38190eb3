package robustness

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

func (r *run) startDevices() error {
	for i, planned := range r.plant.Devices {
		planned.Network = r.form.Network()
		var device *devices.Device
		var err error
		if planned.Line != i {
			device = r.devices[planned.Line].AddUnit(byte(1+i), planned.Points, planned.FallsBack)
		} else if device, err = devices.Start(planned.Options); err != nil {
			return err
		}
		device.Delay(planned.Delay)
		for _, point := range planned.Counting {
			device.CountUp(point)
		}
		started := history.Device{Options: planned.Options, Line: planned.Line, Delay: planned.Delay, Spec: device.Spec()}
		for point := range planned.Points {
			started.Addresses = append(started.Addresses, device.Address(point))
		}
		r.devices = append(r.devices, device)
		r.history.Devices = append(r.history.Devices, started)
	}
	r.plant.SetSafeValues(r.devices)
	return nil
}

// startProcess lets the equipment of the plant run until ctx ends.
func (r *run) startProcess(ctx context.Context, running *sync.WaitGroup) {
	r.equipment = equipment.New(*r.plant.Equipment, r.devices)
	running.Go(func() {
		for sleep(ctx, equipment.Scan) {
			r.equipment.Advance()
		}
	})
}

func (r *run) incident(ctx context.Context, incident equipment.Incident, duration time.Duration) {
	began := time.Now()
	r.equipment.Set(incident, true)
	sleep(ctx, duration)
	r.equipment.Set(incident, false)
	record(r, &r.history.Incidents, history.During[equipment.Incident]{Span: since(began), Event: incident})
}

func (r *run) closeDevices() {
	for _, device := range r.devices {
		device.Close()
	}
}

func (r *run) fault(ctx context.Context, fault history.Fault, duration time.Duration) error {
	device := r.devices[fault.Device]
	began := time.Now()
	defer func() { record(r, &r.history.Faults, history.During[history.Fault]{Span: since(began), Event: fault}) }()
	if fault.Kind == history.Lags || fault.Kind == history.LosesPackets {
		r.delayReplies(ctx, fault, duration)
		return nil
	}
	if err := setFault(device, fault, true); err != nil {
		return err
	}
	sleep(ctx, duration)
	return setFault(device, fault, false)
}

// delayReplies keeps changing the delay of a device for a time.
func (r *run) delayReplies(ctx context.Context, fault history.Fault, duration time.Duration) {
	const period = 50 * time.Millisecond
	device := r.devices[fault.Device]
	usual := r.plant.Devices[fault.Device].Delay
	defer device.Delay(usual)
	// In virtual time, a seed always gets the same numbers.
	random := rand.New(rand.NewPCG(uint64(time.Now().Unix()), 0))
	for range duration / period {
		percent := 60 + random.IntN(81)
		if fault.Kind == history.LosesPackets {
			percent = onlyIf(random.IntN(10) == 0, 100)
		}
		device.Delay(usual + fault.Delay*time.Duration(percent)/100)
		sleep(ctx, period)
	}
}

// awaitWrite returns before the device has replied to the write, or when ctx ends.
func (r *run) awaitWrite(ctx context.Context, after scenario.AfterWrite) {
	isAwaited := func(entry devices.Entry) bool { return entry.Requested == after.Value }
	for !slices.ContainsFunc(r.devices[after.Device].Record(), isAwaited) {
		if !sleep(ctx, r.plant.Devices[after.Device].Delay/2) {
			return
		}
	}
}

// setFault begins or ends a fault.
func setFault(device *devices.Device, fault history.Fault, on bool) error {
	switch fault.Kind {
	case history.PowerOff:
		if !on {
			return device.PowerOn()
		}
		device.PowerOff()
	case history.Unresponsive:
		device.Blackhole(on)
	case history.ShowsWritesLate:
		device.DelayReadback(onlyIf(on, fault.Delay))
	case history.RenewsSlowly:
		device.DelayHandshake(onlyIf(on, fault.Delay), 0)
	case history.LogsInSlowly:
		device.DelayHandshake(0, onlyIf(on, fault.Delay))
	case history.Replaced:
		return device.Replace(onlyIf(on, 1))
	case history.Stopped:
		device.SetMode(onlyIf(on, devices.Stopped))
	case history.Faulted:
		device.SetMode(onlyIf(on, devices.Faulted))
	case history.NewFirmware:
		return device.UpdateFirmware()
	case history.OtherNamespaces:
		return device.ReorderNamespaces()
	default:
		setQuirk(device, fault, on)
	}
	return nil
}

func setQuirk(device *devices.Device, fault history.Fault, on bool) {
	reads := map[history.FaultKind]devices.ReadQuirk{
		history.FailsReads:   devices.FailReads,
		history.IgnoresReads: devices.IgnoreReads,
		history.HasNoValue:   devices.ReportNoValue,
	}
	writes := map[history.FaultKind]devices.WriteQuirk{
		history.IgnoresWrites:  devices.IgnoreWrites,
		history.DiscardsWrites: devices.DiscardWrites,
		history.ShortReplies:   devices.ShortReply,
		history.RefusesWrites:  devices.RefuseWrites,
		history.ClampsWrites:   devices.ClampWrites,
	}
	for point := range device.Options().Points {
		if fault.Point != point && fault.Point != history.AllPoints {
			continue
		}
		if quirk, ok := reads[fault.Kind]; ok {
			device.OnRead(point, onlyIf(on, quirk))
		} else {
			device.OnWrite(point, onlyIf(on, writes[fault.Kind]))
		}
	}
}

// onlyIf returns a value or the zero value, which is a device's normal behaviour.
func onlyIf[T ~int | ~int64](on bool, value T) T {
	if on {
		return value
	}
	return 0
}
