package runtime

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/field/device"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const (
	benchDevices = 200
	benchTags    = 100
)

// BenchmarkTags reads 20,000 tags of 200 devices once a second. For Modbus, the result includes the time of the simulated
// devices, which run in the same process.
func BenchmarkTags(b *testing.B) {
	for _, c := range []struct {
		name  string
		entry func(b *testing.B, i int) (module string, tag func(j int) string)
	}{
		{"simulation", simulated},
		{"modbus", overModbus},
	} {
		b.Run(c.name, func(b *testing.B) { benchmarkTags(b, c.entry) })
	}
}

func simulated(_ *testing.B, i int) (string, func(int) string) {
	var channels []string
	for j := range benchTags {
		channels = append(channels, fmt.Sprintf(`{"name":"c%d","address":"c%d","dataType":"float32"}`, j, j))
	}
	module := fmt.Sprintf(
		`{"name":"d%d","uid":"d%d","generation":1,"spec":{"protocol":"simulation","simulation":{"seed":%d},"channels":[%s]}}`,
		i, i, i, strings.Join(channels, ","))
	return module, func(j int) string { return fmt.Sprintf(`"address":"c%d","dataType":"float32"`, j) }
}

func overModbus(b *testing.B, i int) (string, func(int) string) {
	d := modbustest.New("127.0.0.1:0")
	d.Unit(1).SetHolding(0, make([]uint16, benchTags)...)
	require.NoError(b, d.Start())
	b.Cleanup(func() { _ = d.Close() })
	module := fmt.Sprintf(`{"name":"d%d","uid":"d%d","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":%q}}}`,
		i, i, d.Endpoint())
	return module, func(j int) string {
		return fmt.Sprintf(`"address":"holding:%d","dataType":"uint16","scaling":{"factor":0.1}`, j)
	}
}

func benchmarkTags(b *testing.B, entry func(*testing.B, int) (string, func(int) string)) {
	var modules, tags []string
	for i := range benchDevices {
		module, tag := entry(b, i)
		modules = append(modules, module)
		for j := range benchTags {
			tags = append(tags, fmt.Sprintf(`{"controlModule":"m%d","name":"t%d","ioModule":"d%d",%s}`, i, j, i, tag(j)))
		}
	}
	c, err := config.Parse([]byte(configFile(modules, tags...)))
	require.NoError(b, err)
	r := New(Options{
		Open: func(m config.Module) (driver.Device, error) {
			return device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), "", 1).Open(m.Spec)
		},
		Clock: clock.RealClock{}, BootID: "boot", NewID: func() string { return "id" },
		StateFile: b.TempDir() + "/state.json", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	b.Cleanup(r.Stop)
	began := time.Now()
	r.Apply(c)
	_, failure := r.PutOrder(context.Background(), runtimeapi.Order{UID: "unit-1", Revision: 1, State: isa88.Running})
	require.Nil(b, failure)
	for good := 0; good < benchDevices*benchTags; time.Sleep(50 * time.Millisecond) {
		good, _, _ = r.store.Count()
		require.LessOrEqual(b, time.Since(began), time.Minute, "%d tags are Good after a minute", good)
	}

	const measured = 5 * time.Second
	b.ResetTimer()
	for range b.N {
		cpu := processTime(b)
		worst := 0
		for end := time.Now().Add(measured); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
			good, _, _ := r.store.Count()
			worst = max(worst, benchDevices*benchTags-good)
		}
		b.ReportMetric(float64(processTime(b)-cpu)/float64(measured)*100, "%core")
		b.ReportMetric(float64(worst), "not-good")
		b.ReportMetric(resident(b), "RSS-MB")
	}
}

// BenchmarkReload parses and applies an unchanged config with 20,000 tags.
func BenchmarkReload(b *testing.B) {
	var modules, tags []string
	for i := range benchDevices {
		module, tag := simulated(b, i)
		modules = append(modules, module)
		for j := range benchTags {
			tags = append(tags, fmt.Sprintf(
				`{"controlModule":"m%d","name":"t%d","ioModule":"d%d",%s,"access":"ReadWrite","holdValue":"0"}`, i, j, i, tag(j)))
		}
	}
	file := []byte(configFile(modules, tags...))
	r := New(Options{
		Open: func(m config.Module) (driver.Device, error) {
			return device.NewDrivers(device.DialAll(nil), nil, "", 1).Open(m.Spec)
		},
		Clock: clock.RealClock{}, BootID: "boot", NewID: func() string { return "id" },
		StateFile: b.TempDir() + "/state.json", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	b.Cleanup(r.Stop)
	for b.Loop() {
		c, err := config.Parse(file)
		if err != nil {
			b.Fatal(err)
		}
		r.Apply(c)
	}
	b.ReportMetric(float64(len(file))/1e6, "MB")
}

// processTime returns the CPU time of this process.
func processTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// resident returns the resident memory of this process in MB.
func resident(b *testing.B) float64 {
	b.Helper()
	text, err := os.ReadFile("/proc/self/statm")
	require.NoError(b, err)
	pages, err := strconv.Atoi(strings.Fields(string(text))[1])
	require.NoError(b, err)
	return float64(pages*os.Getpagesize()) / 1e6
}
