package app

import (
	"context"
	"fmt"
	"net/http"
	"os"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/scan"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/version/buildinfo"
)

func newScanCommand() *cobra.Command {
	o := &Options{}
	cmd := &cobra.Command{
		Use:   "scan",
		Short: "Scan once for field devices, and serve the result over mutual TLS",
		Long: `io-probe scan tries the addresses and ports in its config file once.
It reads only device identities. Then it serves the result until it is terminated.

Over mutual TLS (--listen) it serves the controllers and pods of its namespace:
  GET ` + probeapi.ScanPath + `                           the progress, and the devices that responded`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Validate(); err != nil {
				return err
			}
			return runScan(cmd.Context(), o, klog.Background())
		},
	}
	o.AddFlags(cmd.Flags(), "the spec of a DeviceScan and the endpoints in use", "the scan")
	return cmd
}

// runScan scans and serves until ctx ends.
func runScan(ctx context.Context, o *Options, log logr.Logger) error {
	pod.LimitMemory(pod.ProbeGCPercent)
	data, err := os.ReadFile(o.Config)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	var config probeapi.ScanConfig
	if err := device.Decode(data, &config); err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	wanted := v1alpha1.DeviceScan{Spec: config.DeviceScanSpec}
	v1alpha1.SetObjectDefaults_DeviceScan(&wanted)
	s, err := scan.New(&wanted.Spec, config.InUse, driver.Dial)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	server, err := pod.Listen(o.Listen, o.HealthListen)
	if err != nil {
		return err
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(buildinfo.NewMetric())
	return server.Serve(ctx, pod.Program{
		Namespace: o.Namespace, Log: log,
		Credentials: wire.FileCredentials(o.TLSDir, func(err error) {
			log.Error(err, "New certificate files are invalid; the previous ones stay in use")
		}),
		API: s.Handler(),
		Health: func(ready func() error) http.Handler {
			return pod.HealthHandler(registry, func() bool { return true }, ready)
		},
		Work: []func(context.Context){s.Run},
	})
}
