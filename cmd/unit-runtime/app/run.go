package app

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"net"
	"net/http"
	"sync"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
	"github.com/fieldplane/fieldplane/pkg/version/buildinfo"
)

// maxConnects is how many connections to devices may be established at once.
const maxConnects = 20

// Run reads the Unit's devices and serves the API. After ctx ends, it goes on until the Unit no longer needs this runtime. It then stops
// in this order: readiness, streams, readers with their connections.
func Run(ctx context.Context, o *Options, log logr.Logger) error {
	pod.LimitMemory(pod.RuntimeGCPercent)
	pod.SetTimerSlack()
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
	credentials := wire.FileCredentials(o.TLSDir, func(err error) {
		log.Error(err, "New certificate files are invalid; the previous ones stay in use")
	})
	registry := prometheus.NewRegistry()
	registry.MustRegister(buildinfo.NewMetric(), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), pod.NewExpirationMetric(credentials))
	connects := driver.NewConnectLimit(maxConnects)
	drivers := device.NewDrivers(device.DialAll(driver.Dial), connects, o.CredentialsDir, serialNumber)
	viaProbes := &probes{
		client: func(address string) *probeclient.Client {
			return probeclient.New(address, o.Namespace, credentials, (&net.Dialer{}).DialContext, clock.RealClock{})
		},
		bootID: bootID,
		opened: map[string]*sharedProbe{},
	}
	r := unitruntime.New(unitruntime.Options{
		Open: func(m config.Module) (driver.Device, error) {
			// For a shared device, send the requests through its io-probe pod, and open no connection to the device itself.
			if m.Shared {
				return viaProbes.open(m.Probe, m.UID, &m.Spec), nil
			}
			return drivers.OpenModule(m.Module)
		},
		Clock:     clock.RealClock{},
		Seed:      jitterSeed,
		BootID:    bootID,
		PodUID:    o.PodUID,
		NewID:     func() string { return string(uuid.NewUUID()) },
		Stalls:    pod.NewStallDetector(clock.RealClock{}),
		StateFile: o.StateFile,
		Namespace: o.Namespace,
		Brokers:   publish.Network{Dial: (&net.Dialer{}).DialContext, Credentials: device.CredentialFiles(o.CredentialsDir).Read},
		Log:       log,
		Registry:  registry,
	})

	defer r.Stop()
	// Keep serving after ctx has ended, because the controllers need the API to move a running Unit to the next runtime. The goroutine
	// waits for the end of ctx, then waits until the Unit no longer needs this runtime (AwaitEnd), and only then stops the server.
	serving, end := context.WithCancel(context.WithoutCancel(ctx))
	var ending sync.WaitGroup
	defer ending.Wait()
	defer end()
	ending.Go(func() {
		defer end()
		select {
		case <-ctx.Done():
			r.AwaitEnd(serving)
		case <-serving.Done():
		}
	})
	file := pod.ConfigFile[*config.Config]{
		Path: o.Config, Clock: clock.RealClock{}, Log: log, Parse: r.Parse, Apply: r.Apply, Refuse: r.Refuse,
	}
	return server.Serve(serving, pod.Program{
		Namespace: o.Namespace, Credentials: credentials, Log: log,
		API:    r.Handler(),
		Health: func(ready func() error) http.Handler { return r.HealthHandler(registry, ready) },
		Work:   []func(context.Context){r.Run, file.Run},
	})
}
