package app

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"net"
	"net/http"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/version/buildinfo"
)

// maxConnects is how many connections to devices may be established at once.
const maxConnects = 20

// Run supervises and serves until ctx ends. It then stops in this order: readiness, streams, supervisors with their connections.
func Run(ctx context.Context, o *Options, log logr.Logger) error {
	pod.LimitMemory(pod.ProbeGCPercent)
	server, err := pod.Listen(o.Listen, o.HealthListen)
	if err != nil {
		return err
	}
	defer server.Close()

	// Three values must differ after each start, so they come from random bytes.
	var random [16]byte
	_, _ = crand.Read(random[:])                        // It never fails.
	bootID := hex.EncodeToString(random[:8])            // Shows clients that the process has restarted.
	serialNumber := binary.BigEndian.Uint32(random[4:]) // The drivers show it to devices when they connect.
	jitterSeed := binary.BigEndian.Uint64(random[8:])   // Spreads the requests to devices over time.
	registry := prometheus.NewRegistry()
	connects := driver.NewConnectLimit(maxConnects)
	dials := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "fieldplane_probe_dials_total",
		Help: "Attempts to connect to devices, by protocol and result: Connected or the failure reason.",
	}, []string{"protocol", "reason"})
	dial := func(protocol v1alpha1.Protocol) func(context.Context, string, string) (net.Conn, error) {
		return counted(driver.Dial, dials.MustCurryWith(prometheus.Labels{"protocol": string(protocol)}))
	}
	devices := device.NewDrivers(dial, connects, o.CredentialsDir, serialNumber)
	registry.MustRegister(
		dials,
		buildinfo.NewMetric(),
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_probe_connects_in_progress",
			Help: "Connections to devices that are being established.",
		}, func() float64 { return float64(connects.InUse()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_probe_endpoints",
			Help: "Endpoints of devices. Each has at most one connection, which its IOModules share.",
		}, func() float64 { return float64(devices.Endpoints()) }),
	)
	credentials := wire.FileCredentials(o.TLSDir, func(err error) {
		log.Error(err, "New certificate files are invalid; the previous ones stay in use")
	})
	registry.MustRegister(pod.NewExpirationMetric(credentials))
	p := ioprobe.New(ioprobe.Options{
		Open:     devices.Open,
		Clock:    clock.RealClock{},
		Seed:     jitterSeed,
		BootID:   bootID,
		Log:      log,
		Registry: registry,
		Stalls:   pod.NewStallDetector(clock.RealClock{}),
	})

	// Stop the supervisors only after Serve has returned, because open streams still read from them.
	defer p.Stop()
	file := pod.ConfigFile[*ioprobe.Config]{
		Path: o.Config, Clock: clock.RealClock{}, Log: log, Parse: ioprobe.ParseConfig, Apply: p.Apply, Refuse: p.Refuse,
	}
	return server.Serve(ctx, pod.Program{
		Namespace: o.Namespace, Credentials: credentials, Log: log,
		API:    p.Handler(),
		Health: func(ready func() error) http.Handler { return p.HealthHandler(registry, ready) },
		Work:   []func(context.Context){file.Run},
	})
}

// counted returns dial with a counter of its results.
func counted(
	dial func(context.Context, string, string) (net.Conn, error), results *prometheus.CounterVec,
) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		result := "Connected"
		if err != nil {
			result = string(driver.LinkReason(err))
		}
		results.WithLabelValues(result).Inc()
		return conn, err
	}
}
