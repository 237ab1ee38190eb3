package journal

import (
	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct{ appended, dropped, failures prometheus.Counter }

func newMetrics(j *Journal) *metrics {
	m := &metrics{
		appended: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_journal_appended_records_total",
			Help: "Records that this server has stored in the journal.",
		}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_journal_dropped_records_total",
			Help: "Records that this server could not store. The journal has a gap in their place.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fieldplane_journal_write_failures_total",
			Help: "Failed writes to the database of the journal. The server repeats them.",
		}),
	}
	if j.options.Metrics == nil {
		return m
	}
	j.options.Metrics.MustRegister(m.appended, m.dropped, m.failures,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_journal_queued_records",
			Help: "Records that wait for the database of the journal.",
		}, func() float64 { return float64(j.queue.length()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_journal_size_bytes",
			Help: "Space that the records of the journal take.",
		}, func() float64 { return float64(j.Health().Bytes) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_journal_limit_bytes",
			Help: "Size above which the journal deletes records before they reach the age limit.",
		}, func() float64 { return float64(j.Health().LimitBytes) }),
	)
	return m
}
