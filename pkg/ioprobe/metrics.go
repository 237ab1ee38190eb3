package ioprobe

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// metrics are metrics without IOModule names, because everyone may read them.
type metrics struct {
	checks       *prometheus.CounterVec
	discoveries  *prometheus.CounterVec
	requests     *prometheus.CounterVec
	duration     prometheus.Histogram
	configErrors prometheus.Counter
	watches      prometheus.Gauge
}

func newMetrics(registry *prometheus.Registry, p *Probe) *metrics {
	m := &metrics{
		checks: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_probe_checks_total",
			Help: "Device checks by result: Connected or the failure reason.",
		}, []string{"reason"}),
		discoveries: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_probe_discoveries_total",
			Help: "Channel discoveries by result: Discovered or the failure reason.",
		}, []string{"reason"}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_probe_device_requests_total",
			Help: "Client requests to devices by kind (check, read, write) and result: Done or the failure reason.",
		}, []string{"request", "reason"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "fieldplane_probe_check_duration_seconds",
			Help:    "Duration of a check, including the time that it waited for the line.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 13),
		}),
		configErrors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_probe_config_errors_total",
			Help: "Config files that were rejected. The previous config stayed active.",
		}),
		watches: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "fieldplane_probe_watches",
			Help: "Clients that watch device states.",
		}),
	}
	registry.MustRegister(m.checks, m.discoveries, m.requests, m.duration, m.configErrors, m.watches,
		&stateCountCollector{probe: p, desc: prometheus.NewDesc(
			"fieldplane_probe_modules", "Devices by state.", []string{"state"}, nil)},
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_probe_config_valid",
			Help: "1 if the newest config file is valid and active.",
		}, func() float64 {
			if i := p.Info(); i.ConfigHash == "" || i.ConfigError != "" {
				return 0
			}
			return 1
		}))
	return m
}

func (m *metrics) observe(err error, took time.Duration) {
	reason := "Connected"
	if err != nil {
		reason = string(driver.ReasonOf(err))
	}
	m.checks.WithLabelValues(reason).Inc()
	m.duration.Observe(took.Seconds())
}

func (m *metrics) discovered(err error) {
	reason := "Discovered"
	if err != nil {
		reason = string(driver.ReasonOf(err))
	}
	m.discoveries.WithLabelValues(reason).Inc()
}

// requested counts a client's request to a device.
func (m *metrics) requested(request string, err error) {
	reason := "Done"
	if failure, ok := errors.AsType[*wire.Error](err); ok {
		reason = string(failure.Reason)
	} else if err != nil {
		reason = string(driver.ReasonOf(err))
	}
	m.requests.WithLabelValues(request, reason).Inc()
}

// stateCountCollector counts the devices by state.
type stateCountCollector struct {
	probe *Probe
	desc  *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c *stateCountCollector) Describe(descs chan<- *prometheus.Desc) { descs <- c.desc }

// Collect implements prometheus.Collector.
func (c *stateCountCollector) Collect(out chan<- prometheus.Metric) {
	count := map[string]int{"Online": 0, "Fault": 0, "Unknown": 0}
	for _, m := range c.probe.states.list() {
		switch {
		case !m.Found:
			count["Unknown"]++
		case m.Connected:
			count["Online"]++
		default:
			count["Fault"]++
		}
	}
	for state, n := range count {
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(n), state)
	}
}

// maxModuleSeries is the maximum number of IOModules with their own series, in the order of their names. It limits the load on the metrics
// collector.
const maxModuleSeries = 2000

// moduleMetrics are the counters of one IOModule since the probe first supervised its device.
type moduleMetrics struct {
	mu       sync.Mutex
	checks   uint64
	seconds  float64
	connects uint64
	// failures are counted by reason.
	failures map[driver.Reason]uint64
}

func (m *moduleMetrics) observe(err error, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.checks++
	m.seconds += took.Seconds()
	if err == nil {
		return
	}
	if m.failures == nil {
		m.failures = map[driver.Reason]uint64{}
	}
	m.failures[driver.ReasonOf(err)]++
}

func (m *moduleMetrics) connected() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.connects++
}

// perModuleCollector has the metrics with IOModule names. They are served only over mutual TLS.
type perModuleCollector struct {
	duration, failures, connects *prometheus.Desc

	mu      sync.Mutex
	modules map[string]*moduleMetrics
}

func newPerModuleCollector() *perModuleCollector {
	return &perModuleCollector{
		duration: prometheus.NewDesc("fieldplane_probe_module_check_duration_seconds",
			"Number and total duration of checks of a device.", []string{"module"}, nil),
		failures: prometheus.NewDesc("fieldplane_probe_module_check_failures_total",
			"Checks of a device that failed or were not possible (NotMeasured).", []string{"module", "reason"}, nil),
		connects: prometheus.NewDesc("fieldplane_probe_module_connects_total",
			"How often a device became connected.", []string{"module"}, nil),
		modules: map[string]*moduleMetrics{},
	}
}

func (c *perModuleCollector) put(name string, m *moduleMetrics) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.modules[name] = m
}

func (c *perModuleCollector) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.modules, name)
}

// Describe implements prometheus.Collector.
func (c *perModuleCollector) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.duration, c.failures, c.connects} {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (c *perModuleCollector) Collect(out chan<- prometheus.Metric) {
	c.mu.Lock()
	modules := maps.Clone(c.modules)
	c.mu.Unlock()
	names := slices.Sorted(maps.Keys(modules))
	for _, name := range names[:min(len(names), maxModuleSeries)] {
		m := modules[name]
		m.mu.Lock()
		checks := m.checks
		seconds := m.seconds
		connects := m.connects
		failures := maps.Clone(m.failures)
		m.mu.Unlock()
		out <- prometheus.MustNewConstSummary(c.duration, checks, seconds, nil, name)
		out <- prometheus.MustNewConstMetric(c.connects, prometheus.CounterValue, float64(connects), name)
		for reason, n := range failures {
			out <- prometheus.MustNewConstMetric(c.failures, prometheus.CounterValue, float64(n), name, string(reason))
		}
	}
}
