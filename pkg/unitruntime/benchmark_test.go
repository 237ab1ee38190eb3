package unitruntime_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const (
	benchDevices = 200
	benchTags    = 100
)

func simulated(i int) (string, func(int) string) {
	var channels []string
	for j := range benchTags {
		channels = append(channels, fmt.Sprintf(`{"name":"c%d","address":"c%d","dataType":"float32"}`, j, j))
	}
	module := fmt.Sprintf(
		`{"name":"d%d","uid":"d%d","generation":1,"spec":{"protocol":"simulation","simulation":{"seed":%d},"channels":[%s]}}`,
		i, i, i, strings.Join(channels, ","))
	return module, func(j int) string { return fmt.Sprintf(`"address":"c%d","dataType":"float32"`, j) }
}

// BenchmarkReload parses and applies an unchanged config with 20,000 tags.
func BenchmarkReload(b *testing.B) {
	var modules, tags []string
	for i := range benchDevices {
		module, tag := simulated(i)
		modules = append(modules, module)
		for j := range benchTags {
			tags = append(tags, fmt.Sprintf(
				`{"controlModule":"m%d","name":"t%d","ioModule":"d%d",%s,"access":"ReadWrite","safeValue":"0"}`, i, j, i, tag(j)))
		}
	}
	file := []byte(ConfigFile(modules, tags...))
	r := unitruntime.New(unitruntime.Options{
		Open: func(m config.Module) (driver.Device, error) {
			return device.NewDrivers(device.DialAll(nil), nil, "", 1).Open(m.Spec)
		},
		Clock: clock.RealClock{}, BootID: "boot", NewID: func() string { return "id" },
		StateFile: b.TempDir() + "/state.json", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	b.Cleanup(r.Stop)
	for b.Loop() {
		c, err := r.Parse(file)
		if err != nil {
			b.Fatal(err)
		}
		r.Apply(c)
	}
	b.ReportMetric(float64(len(file))/1e6, "MB")
}
