// Package simulation provides devices without a network (requirement P-13). Their declared channels follow curves that depend only on the
// seed, and keep written values.
package simulation

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A simulated number oscillates around middle by at most swing. Each channel has its own period between the two limits.
const (
	middle         = 50
	swing          = 50
	shortestPeriod = 10 * time.Second
	longestPeriod  = 2 * time.Minute
	// step is how often a value changes, so that all readers get the same value within a second.
	step = time.Second
)

// Config describes a simulated device.
type Config struct {
	// Seed determines the values. Devices with the same seed and channels have the same values at the same time after Start.
	Seed int64
	// Start is when the curves start. The default is the same for all processes, so that they show the same values.
	Start time.Time
	// Now returns the current time; the default is time.Now.
	Now func() time.Time
	// Channels are the channels of the device. The default data type is float64.
	Channels []driver.Channel
}

// device is a simulated device.
type device struct {
	config   Config
	channels map[string]driver.Channel

	mu      sync.Mutex
	written map[string]any
	closed  bool
}

var _ driver.Device = &device{}

// Open checks the configuration and returns the device. Errors have ReasonConfigurationError.
func Open(c Config) (driver.Device, error) {
	d := &device{config: c, channels: map[string]driver.Channel{}, written: map[string]any{}}
	if d.config.Now == nil {
		d.config.Now = time.Now
	}
	if d.config.Start.IsZero() {
		d.config.Start = time.Unix(0, 0)
	}
	for _, channel := range c.Channels {
		channel.DataType = cmp.Or(channel.DataType, driver.Float64)
		if !isDataType(channel.DataType) {
			return nil, refusal(channel, "%q is not a data type", channel.DataType)
		}
		if other, ok := d.channels[channel.Address]; ok && other.DataType != channel.DataType {
			return nil, refusal(channel, "channel %q has the same address but another data type", other.Name)
		}
		d.channels[channel.Address] = channel
	}
	return d, nil
}

func isDataType(t driver.DataType) bool {
	if t == driver.Bool || t == driver.String {
		return true
	}
	return t.Integer() || t.Float()
}

// Check implements driver.Device. It always succeeds.
func (d *device) Check(ctx context.Context) (driver.CheckResult, error) {
	if err := d.checkReady(ctx); err != nil {
		return driver.CheckResult{}, err
	}
	return driver.CheckResult{Health: driver.HealthNormal}, nil
}

// Identify implements driver.Device.
func (d *device) Identify(ctx context.Context) (driver.Identity, error) {
	if err := d.checkReady(ctx); err != nil {
		return driver.Identity{}, err
	}
	return driver.Identity{Vendor: "fieldplane", Product: "simulation", Serial: fmt.Sprint(d.config.Seed)}, nil
}

// Channels implements driver.Device. It returns the declared channels in their order.
func (d *device) Channels(ctx context.Context, limit int) (driver.ChannelList, error) {
	if err := d.checkReady(ctx); err != nil {
		return driver.ChannelList{}, err
	}
	if limit <= 0 || limit > driver.MaxChannels {
		limit = driver.MaxChannels
	}
	list := driver.ChannelList{Truncated: len(d.config.Channels) > limit}
	for _, channel := range d.config.Channels[:min(limit, len(d.config.Channels))] {
		info := driver.ChannelInfo{
			Name: channel.Name, Address: channel.Address, DataType: d.channels[channel.Address].DataType,
			Count: max(1, channel.Count), Access: channel.Access, Declared: true,
		}
		info.Access = cmp.Or(info.Access, driver.AccessReadWrite)
		list.Items = append(list.Items, info)
	}
	return list, nil
}

// Read implements driver.Device. It returns the last written value or the value of the curve, for the same time in all channels.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if err := d.checkReady(ctx); err != nil {
		return nil, err
	}
	now := d.config.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	samples := make([]driver.Sample, len(channels))
	for i, channel := range channels {
		declared, refused := d.find(channel)
		if refused != nil {
			samples[i] = driver.Refused(refused)
			continue
		}
		value, ok := d.written[declared.Address]
		if !ok {
			value = d.value(declared, now)
		}
		samples[i] = driver.Sample{Value: value, SourceTime: now}
	}
	return samples, nil
}

// Write implements driver.Device.
func (d *device) Write(ctx context.Context, channel driver.Channel, value any) error {
	if err := d.checkReady(ctx); err != nil {
		return err
	}
	declared, refused := d.find(channel)
	if refused != nil {
		return refused
	}
	if declared.Access == driver.AccessRead {
		return refusal(declared, "it is declared as %s", declared.Access)
	}
	stored, fits := convert(value, declared.DataType)
	if !fits {
		return refusal(declared, "a %s cannot hold %v", declared.DataType, value)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written[declared.Address] = stored
	return nil
}

// convert returns a value as a read of data type t returns it, or false if it does not fit.
func convert(value any, t driver.DataType) (any, bool) {
	switch t {
	case driver.Bool:
		_, fits := value.(bool)
		return value, fits
	case driver.String:
		_, fits := value.(string)
		return value, fits
	}
	bits, fits := driver.ToBits(t, value)
	if !fits {
		return nil, false
	}
	number, _ := driver.FromBits(t, bits)
	return number, true
}

// Close implements driver.Device. It forgets written values.
func (d *device) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	clear(d.written)
	return nil
}

// checkReady returns an error if the device is closed or ctx has ended.
func (d *device) checkReady(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return &driver.Error{Reason: driver.LinkReason(err), Err: err}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return &driver.Error{Reason: driver.ReasonConnectionLost, Err: fmt.Errorf("the simulated device is closed")}
	}
	return nil
}

// find returns the declared channel with an address. It refuses arrays.
func (d *device) find(channel driver.Channel) (driver.Channel, *driver.Error) {
	if channel.Count > 1 {
		return channel, channel.Array()
	}
	declared, ok := d.channels[channel.Address]
	if !ok {
		declared, ok = d.element(channel.Address)
	}
	if !ok {
		return channel, refusal(channel, "the device has no channel at address %q", channel.Address)
	}
	if channel.DataType != "" && channel.DataType != declared.DataType {
		return channel, refusal(channel, "%q is a %s, not %s", channel.Address, declared.DataType, channel.DataType)
	}
	return declared, nil
}

// element returns the element of a declared array at an address such as "levels[3]".
func (d *device) element(address string) (driver.Channel, bool) {
	array, index, _ := strings.CutLast(address, "[")
	digits, closed := strings.CutSuffix(index, "]")
	n, err := strconv.ParseUint(digits, 10, 16)
	channel := d.channels[array]
	exists := closed && err == nil && int(n) < channel.Count
	channel.Address = address
	channel.Count = 1
	return channel, exists
}

// value returns the value of the channel's curve at a time.
func (d *device) value(channel driver.Channel, now time.Time) any {
	if channel.DataType == driver.String {
		return fmt.Sprintf("%s-%d", channel.Address, d.config.Seed)
	}
	hash := fnv.New64a()
	_, _ = hash.Write(binary.LittleEndian.AppendUint64(nil, uint64(d.config.Seed)))
	_, _ = hash.Write([]byte(channel.Address))
	h := hash.Sum64()
	// The upper half of the hash selects the period, and the lower half the phase.
	period := shortestPeriod + time.Duration(h>>32)*time.Millisecond%(longestPeriod-shortestPeriod)
	phase := float64(uint32(h)) / (1 << 32)
	elapsed := now.Sub(d.config.Start).Truncate(step)
	v := middle + swing*math.Sin(2*math.Pi*(phase+elapsed.Seconds()/period.Seconds()))
	switch channel.DataType {
	case driver.Bool:
		return v >= middle
	case driver.Float64:
		return v
	case driver.Float32:
		return float32(v)
	}
	n, _ := driver.FromBits(channel.DataType, uint64(math.Round(v)))
	return n
}

// refusal returns an error for one channel of a working device.
func refusal(channel driver.Channel, format string, args ...any) *driver.Error {
	return &driver.Error{
		Reason:    driver.ReasonConfigurationError,
		Responded: true,
		Err:       fmt.Errorf("channel %q: "+format, append([]any{channel.Name}, args...)...),
	}
}
