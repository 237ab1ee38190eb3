package unitruntime

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// metrics are the Prometheus metrics of the runtime. They contain no names of IOModules or tags, because everyone may read them.
type metrics struct {
	exchanges      *prometheus.CounterVec
	duration       prometheus.Histogram
	writes         *prometheus.CounterVec
	desiredStates  *prometheus.CounterVec
	localDecisions prometheus.Counter
	configErrors   prometheus.Counter
	stateErrors    prometheus.Counter
	watches        prometheus.Gauge
}

func newMetrics(registry *prometheus.Registry, r *Runtime) *metrics {
	m := &metrics{
		exchanges: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_runtime_reads_total",
			Help: "Device reads and checks by result: Done or the failure reason.",
		}, []string{"reason"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "fieldplane_runtime_read_duration_seconds",
			Help:    "Duration of a read or check of a device, including the time that it waited for the line.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 13),
		}),
		writes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_runtime_writes_total",
			Help: "Writes to devices by kind (user, step, pulse, hold, refresh, watchdog) and result: Done, Uncertain or a reason.",
		}, []string{"kind", "outcome"}),
		desiredStates: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_runtime_desired_states_total",
			Help: "Desired states from the controllers: Accepted or Refused.",
		}, []string{"outcome"}),
		localDecisions: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_runtime_local_holds_total",
			Help: "How often the runtime held the Unit without the server.",
		}),
		configErrors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_runtime_config_errors_total",
			Help: "Config files that were rejected. The previous config stayed active.",
		}),
		stateErrors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_runtime_state_file_errors_total",
			Help: "Failed reads and writes of the state file.",
		}),
		watches: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_watches",
			Help: "Clients that watch the reported state or the tags.",
		}),
	}
	registry.MustRegister(m.exchanges, m.duration, m.writes, m.desiredStates, m.localDecisions, m.configErrors, m.stateErrors, m.watches,
		&countCollector{
			runtime: r,
			tags:    prometheus.NewDesc("fieldplane_runtime_tags", "Tags that the runtime reads, by quality.", []string{"quality"}, nil),
			modules: prometheus.NewDesc("fieldplane_runtime_modules",
				"Devices by state: Connected, Lost or Unknown.", []string{"state"}, nil),
		},
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_config_valid",
			Help: "1 if the newest config file is valid and active.",
		}, func() float64 {
			if i := r.Info(); i.ConfigHash == "" || i.ConfigError != "" {
				return 0
			}
			return 1
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_unpublished_tags",
			Help: "Tags that spec.metrics selects, and that are not published because of the limit.",
		}, func() float64 { return float64(r.Config().Unpublished) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_since_desired_state_seconds",
			Help: "Time since the last desired state from the controllers, or since the process started.",
		}, func() float64 { return r.outputs.SinceDesiredState().Seconds() }))
	return m
}

func (m *metrics) recordRead(err error, took time.Duration) {
	reason := "Done"
	if err != nil {
		reason = string(driver.ReasonOf(err))
	}
	m.exchanges.WithLabelValues(reason).Inc()
	m.duration.Observe(took.Seconds())
}

// countCollector counts tags and devices.
type countCollector struct {
	runtime       *Runtime
	tags, modules *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c *countCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- c.tags
	descs <- c.modules
}

// Collect implements prometheus.Collector.
func (c *countCollector) Collect(out chan<- prometheus.Metric) {
	good, uncertain, bad := c.runtime.store.Count()
	for quality, n := range map[string]int{"Good": good, "Uncertain": uncertain, "Bad": bad} {
		out <- prometheus.MustNewConstMetric(c.tags, prometheus.GaugeValue, float64(n), quality)
	}
	count := map[string]int{"Connected": 0, "Lost": 0, "Unknown": 0}
	for _, m := range c.runtime.devices.Connections() {
		switch {
		case !m.Known:
			count["Unknown"]++
		case m.Connected:
			count["Connected"]++
		default:
			count["Lost"]++
		}
	}
	for state, n := range count {
		out <- prometheus.MustNewConstMetric(c.modules, prometheus.GaugeValue, float64(n), state)
	}
}
