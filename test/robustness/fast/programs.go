package fast

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	runtimeconfig "github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
)

const maxConnects = 20

// program is one run of io-probe or unit-runtime. Its parts are connected as in their packages under cmd.
type program struct {
	*process
	cluster     *Cluster
	pod         *corev1.Pod
	ip          string
	credentials wire.Credentials
	drivers     device.Drivers

	// terminate sends SIGTERM.
	terminate     func()
	ready, exited atomic.Bool
	configMap     atomic.Pointer[corev1.ConfigMap]
}

func (c *Cluster) startProgram(pod *corev1.Pod, ip string) *program {
	p := &program{process: newProcess(c.ctx, &c.network), cluster: c, pod: pod, ip: ip}
	pair := must(c.authority.Issue(time.Now(), authority.Namespace(pod.Namespace)))
	p.credentials = must(wire.StaticCredentials(c.authority.TrustPEM(), pair.CertPEM, pair.KeyPEM))
	dial := func(v1alpha1.Protocol) func(context.Context, string, string) (net.Conn, error) { return p.dial }
	p.drivers = device.NewDrivers(dial, driver.NewConnectLimit(maxConnects), c.dir, uint32(c.ids.last.Add(1))<<16)
	if podspec.IsProbe(pod) {
		p.startProbe()
	} else {
		p.startRuntime()
	}
	return p
}

func (p *program) startProbe() {
	metrics := prometheus.NewRegistry()
	instance := ioprobe.New(ioprobe.Options{
		Open:     p.drivers.Open,
		Clock:    clock.RealClock{},
		BootID:   p.cluster.ids.next(),
		Log:      klog.Background().WithName(p.pod.Name),
		Registry: metrics,
	})
	load := func(data []byte, hash string) {
		config, err := ioprobe.ParseConfig(data)
		if err != nil {
			instance.Refuse(err)
			return
		}
		config.Hash = hash
		instance.Apply(config)
	}
	p.terminate = p.exit
	p.serve(podspec.APIPort, instance.Handler())
	p.cluster.running.Go(func() {
		p.work(load, instance.HealthHandler(metrics, p.ctx.Err))
		instance.Stop()
	})
}

func (p *program) startRuntime() {
	metrics := prometheus.NewRegistry()
	instance := unitruntime.New(unitruntime.Options{
		Open:      p.open,
		Clock:     processClock{process: p.process},
		BootID:    p.cluster.ids.next(),
		PodUID:    string(p.pod.UID),
		NewID:     p.cluster.ids.next,
		StateFile: filepath.Join(p.cluster.dir, string(p.pod.UID)),
		Namespace: p.pod.Namespace,
		Brokers:   publish.Network{Dial: p.dial, Credentials: device.CredentialFiles(p.cluster.dir).Read},
		Log:       klog.Background().WithName(p.pod.Name),
		Registry:  metrics,
	})
	load := func(data []byte, hash string) {
		config, err := instance.Parse(data)
		if err != nil {
			instance.Refuse(err)
			return
		}
		config.Hash = hash
		instance.Apply(config)
	}
	p.terminate = sync.OnceFunc(func() {
		p.cluster.running.Go(func() {
			p.delayInput()
			instance.AwaitEnd(p.ctx)
			p.exit()
		})
	})
	p.serve(runtimeapi.Port, instance.Handler())
	p.cluster.running.Go(func() {
		var running sync.WaitGroup
		running.Go(func() { instance.Run(p.ctx) })
		p.work(load, instance.HealthHandler(metrics, p.ctx.Err))
		running.Wait()
		instance.Stop()
	})
}

// open returns a device of a runtime.
func (p *program) open(module runtimeconfig.Module) (driver.Device, error) {
	if !module.Shared {
		return p.drivers.OpenModule(module.Module)
	}
	client := probeclient.New(module.Probe, p.pod.Namespace, p.credentials, p.dial, clock.RealClock{})
	via := probeclient.NewRemote(module.Probe, client, p.cluster.ids.next())
	context.AfterFunc(p.ctx, via.Close)
	return via.Open(module.UID, &module.Spec), nil
}

func (p *program) serve(port int, handler http.Handler) {
	listener := tls.NewListener(p.listen(fmt.Sprint(p.ip, ":", port)), wire.ServerConfig(p.pod.Namespace, p.credentials))
	server := &http.Server{
		Handler:     p.cluster.newerMessages.wrap(p.pod, handler),
		BaseContext: func(net.Listener) context.Context { return p.ctx },
		ErrorLog:    log.New(panics{p.cluster.t}, "", 0),
	}
	p.cluster.running.Go(func() { _ = server.Serve(listener) })
}

// panics fails the test if the log of an HTTP server shows a panic of a handler.
type panics struct{ t *testing.T }

func (p panics) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("panic")) {
		p.t.Errorf("%s", line)
	}
	return len(line), nil
}

func (p *program) mount(configMap *corev1.ConfigMap) { p.configMap.Store(configMap) }

// work loads each version of the config file and checks the readiness, until the program ends.
func (p *program) work(load func(data []byte, hash string), health http.Handler) {
	readiness := httptest.NewRequest(http.MethodGet, "/readyz", nil)
	var loaded []byte
	for time.Sleep(time.Millisecond); p.ctx.Err() == nil; time.Sleep(syncPeriod) {
		p.delayInput()
		original := []byte(p.configMap.Load().Data[podspec.ConfigKey])
		if data := p.cluster.newerConfig.apply(p.pod, original); !bytes.Equal(data, loaded) {
			// A newer server would expect the hash of the file with the new field.
			load(data, fmt.Sprintf("%x", sha256.Sum256(original)))
			loaded = data
		}
		response := httptest.NewRecorder()
		health.ServeHTTP(response, readiness)
		p.ready.Store(response.Code == http.StatusOK)
	}
}

// exit ends the program, unless it hangs.
func (p *program) exit() {
	if p.ctx.Err() == nil {
		p.kill()
		p.exited.Store(true)
	}
}
