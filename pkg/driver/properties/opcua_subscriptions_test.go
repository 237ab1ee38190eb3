package properties

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// subscriptionDevices break the assumptions about OPC UA subscriptions.
func subscriptionDevices() []breakingDevice {
	const disabled = "subscriptions: Disabled"
	return []breakingDevice{
		{name: "silent items", setting: disabled, build: silentItems(func(string) bool { return true })},
		{name: "one silent item", build: silentItems(func(path string) bool { return path == "V1" })},
		{name: "repeated notifications", build: repeatedNotifications},
		{name: "lagging notifications", build: laggingNotifications},
		{name: "no keep-alive", build: corruptedMessages(func(*ua.PublishResponse) ua.Response { return nil })},
		{name: "skipped messages", build: corruptedMessages(func(r *ua.PublishResponse) ua.Response {
			r.NotificationMessage.SequenceNumber *= 2
			r.NotificationMessage.NotificationData = nil
			return r
		})},
		{name: "no subscriptions", build: limitedServer(opcuatest.Limits{Unsupported: true})},
		{name: "few items", build: limitedServer(opcuatest.Limits{Items: 2})},
		{name: "slow sampling", build: limitedServer(opcuatest.Limits{Sampling: 5 * time.Second})},
		{name: "refreshes only for subscribers", build: lazyServer},
	}
}

// subscribedServer adds a server, and two IOModules that share a session. The tags of the second one have alarms.
func subscribedServer(b *bench, options opcuatest.Options) *opcuatest.Server {
	const variables = 4
	options.Address = "127.0.0.1:0"
	for i := range variables {
		options.Variables = append(options.Variables, opcuatest.Variable{Path: fmt.Sprint("V", i), Value: uint16(0)})
	}
	plc, err := opcuatest.New(options)
	require.NoError(b, err)
	b.server = plc
	client := opcua.New(b.network.Dial, driver.NewConnectLimit(1), opcua.Options{})
	for share := range slices.Chunk(options.Variables, variables-1) {
		m := b.addModule(func(hostPort string, _ []driver.Channel) (driver.Device, error) {
			endpoint := "opc.tcp://" + hostPort
			return client.Open(opcua.Config{Endpoint: endpoint, SecurityPolicy: opcua.PolicyNone, WithoutSubscriptions: b.configured})
		})
		m.polled = len(share) == 1 || b.configured
		for _, v := range share {
			m.tags = append(m.tags, tag{Point: uint16At(opcuatest.NodeID(v.Path)), set: func(value uint16) { plc.Set(v.Path, value) }})
		}
	}
	return plc
}

// lazyServer has constant values, because it delays each change by its sampling interval. Without a subscriber they would be 0.
func lazyServer(b *bench) {
	subscribedServer(b, opcuatest.Options{Lazy: true})
	for _, m := range b.modules {
		for i, changing := range m.tags {
			m.tags[i].set = func(uint16) { changing.set(2500) }
			m.tags[i].text = func(uint16) string { return "2500" }
		}
	}
}

func limitedServer(limits opcuatest.Limits) func(*bench) {
	return func(b *bench) { subscribedServer(b, opcuatest.Options{}).SetLimits(limits) }
}

func silentItems(unresponsive func(path string) bool) func(*bench) {
	return func(b *bench) {
		plc := subscribedServer(b, opcuatest.Options{})
		b.change = func() { plc.SilenceItems(unresponsive) }
		b.repair = func() { plc.SilenceItems(nil) }
		b.frozenFor = 3 * time.Second
	}
}

// corruptedMessages returns a server that passes each message through corrupt during the fault.
func corruptedMessages(corrupt func(*ua.PublishResponse) ua.Response) func(*bench) {
	return func(b *bench) {
		var faulty atomic.Bool
		subscribedServer(b, opcuatest.Options{}).Intercept(func(_ ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			if message, ok := response.(*ua.PublishResponse); ok && faulty.Load() {
				return corrupt(message)
			}
			return response
		})
		b.change = func() { faulty.Store(true) }
		b.repair = func() { faulty.Store(false) }
	}
}

// repeatedNotifications goes on notifying, but always the same value.
func repeatedNotifications(b *bench) {
	var mu sync.Mutex
	first := map[uint32]*ua.DataValue{}
	corruptedMessages(func(r *ua.PublishResponse) ua.Response {
		mu.Lock()
		defer mu.Unlock()
		for _, data := range r.NotificationMessage.NotificationData {
			for _, change := range data.Value.(*ua.DataChangeNotification).MonitoredItems {
				if first[change.ClientHandle] == nil {
					first[change.ClientHandle] = change.Value
				}
				change.Value = first[change.ClientHandle]
			}
		}
		return r
	})(b)
	b.frozenFor = 4 * time.Second
}

// laggingNotifications samples at half the speed from the change on. All values have their source time.
func laggingNotifications(b *bench) {
	var mu sync.Mutex
	var lagging atomic.Bool
	backlog := map[string][]*ua.DataValue{}
	subscribedServer(b, opcuatest.Options{}).Intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
		response := execute()
		read, ok := response.(*ua.ReadResponse)
		if !ok {
			return response
		}
		for i, result := range read.Results {
			read.Results[i] = &ua.DataValue{Value: result.Value, Status: result.Status, SourceTimestamp: time.Now()}
			read.Results[i].UpdateMask()
		}
		if opcuatest.IsSampling(request) && lagging.Load() {
			mu.Lock()
			defer mu.Unlock()
			path := request.(*ua.ReadRequest).NodesToRead[0].NodeID.StringID()
			backlog[path] = append(backlog[path], read.Results[0])
			read.Results[0] = backlog[path][len(backlog[path])/2]
		}
		return response
	})
	b.change = func() { lagging.Store(true) }
	b.frozenFor = 8 * time.Second
}
