// Package app is the command line of fieldplane-apiserver. It parses and validates the
// options and runs the server.
package app

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	cliflag "k8s.io/component-base/cli/flag"
	"k8s.io/component-base/compatibility"
	"k8s.io/component-base/logs"
	logsapi "k8s.io/component-base/logs/api/v1"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/version"
)

// minQuotaBytes is the smallest value of --embedded-etcd-quota-bytes.
const minQuotaBytes = 64 << 20

// Options are the settings from the command line and the environment.
type Options struct {
	Recommended *genericoptions.RecommendedOptions
	ServerRun   *genericoptions.ServerRunOptions
	Logs        *logs.Options
	Components  compatibility.ComponentGlobalsRegistry

	// DataDir is the directory of the embedded etcd. It is not used with --etcd-servers.
	DataDir string
	// QuotaBytes is the maximum size of the embedded etcd.
	QuotaBytes int64
	// Namespace is the server's own namespace in the host cluster. It contains the
	// Lease and all Secrets that the server reads.
	Namespace string
	// ServiceAccount is the name of the server's ServiceAccount.
	ServiceAccount string
	// ServiceName is the name of the Service that the aggregator uses.
	ServiceName string
	// ProbeImage is the image of io-probe pods.
	ProbeImage string
	// RuntimeImage is the image of unit-runtime pods.
	RuntimeImage string
	// PodTemplateFile is the path of a core/v1 PodTemplate with settings for the pods of both.
	PodTemplateFile string
	// PodPriorityClass is their class, unless the template has one.
	PodPriorityClass string
	// Controllers selects the controllers that run.
	Controllers []string
	// Identity is this replica's name in the Lease.
	Identity string
	// ReplaceInstallation contains the ids of lost installations that this one may replace.
	ReplaceInstallation []string
	// LoopbackMachines allows Talos machines at loopback addresses.
	LoopbackMachines bool
	// Backups has the volume for backups, and defines those of the store.
	Backups BackupOptions
	// Journal has the database and the limits of the journal.
	Journal JournalOptions
}

// NewOptions returns options with their defaults.
func NewOptions(components compatibility.ComponentGlobalsRegistry) *Options {
	o := &Options{
		Recommended:    genericoptions.NewRecommendedOptions(apiserver.EtcdPrefix, nil),
		ServerRun:      genericoptions.NewServerRunOptionsForComponent(apiserver.ComponentName, components),
		Logs:           logs.NewOptions(),
		Components:     components,
		DataDir:        defaultDataDir,
		QuotaBytes:     etcd.DefaultQuotaBytes,
		Namespace:      os.Getenv("POD_NAMESPACE"),
		Identity:       os.Getenv("POD_NAME"),
		Controllers:    []string{"*"},
		Backups:        BackupOptions{Schedule: defaultBackupSchedule, Keep: defaultBackupKeep},
		Journal:        JournalOptions{MaxAge: sqlstore.DefaultMaxAge, MaxBytes: sqlstore.DefaultMaxBytes},
		ServiceAccount: "fieldplane-apiserver",
		ServiceName:    "fieldplane-apiserver",
		ProbeImage:     "registry.invalid/fieldplane/io-probe:v" + version.Version,
		RuntimeImage:   "registry.invalid/fieldplane/unit-runtime:v" + version.Version,
	}
	if o.Identity == "" {
		o.Identity, _ = os.Hostname()
	}
	o.Recommended.SecureServing.BindPort = 8443
	// The server stores its certificate in a Secret, not in files.
	o.Recommended.SecureServing.ServerCert.CertDirectory = ""
	o.Recommended.SecureServing.ServerCert.PairName = ""
	o.Recommended.Etcd.DefaultStorageMediaType = apiserver.StorageMediaType
	o.Recommended.Etcd.StorageConfig.Type = storagebackend.StorageTypeETCD3
	// Compact every minute. etcd keeps old versions of objects for up to two intervals, so with the library's 5 minutes a flood of writes
	// would enlarge the store much more.
	o.Recommended.Etcd.StorageConfig.CompactionInterval = time.Minute
	// Each delete waits for the disk three times: admission reads the Unit, then the store reads and deletes the object. Parallel workers
	// share the waits.
	o.Recommended.Etcd.DeleteCollectionWorkers = 64
	o.Recommended.Admission = apiserver.NewAdmissionOptions()
	// Disable profiling by default, because /debug/pprof sends redirects, which an aggregated server must not do. --profiling enables it.
	o.Recommended.Features.EnableProfiling = false
	// Without this limit, a stop would wait a minute for the informers of the host
	// cluster, which never end their watches.
	o.ServerRun.ShutdownWatchTerminationGracePeriod = 10 * time.Second
	return o
}

// Flags returns all flags, by section.
func (o *Options) Flags() cliflag.NamedFlagSets {
	var sets cliflag.NamedFlagSets
	serverFlags := sets.FlagSet("fieldplane")
	serverFlags.StringVar(&o.DataDir, "data-dir", o.DataDir,
		"Directory of the embedded etcd and the journal. Created with mode 0700. Not used with --etcd-servers.")
	serverFlags.Int64Var(&o.QuotaBytes, "embedded-etcd-quota-bytes", o.QuotaBytes,
		"Maximum size of the embedded etcd. Above it, the server only accepts deletes.")
	serverFlags.StringVar(&o.Namespace, "namespace", o.Namespace,
		"The server's own namespace in the host cluster. It contains its Secrets and Lease. Default: $POD_NAMESPACE.")
	serverFlags.StringVar(&o.ServiceAccount, "service-account", o.ServiceAccount, "Name of the server's ServiceAccount.")
	serverFlags.StringVar(&o.ServiceName, "service-name", o.ServiceName, "Name of the server's Service.")
	serverFlags.StringVar(&o.ProbeImage, "io-probe-image", o.ProbeImage, "Image of io-probe pods.")
	serverFlags.StringVar(&o.RuntimeImage, "unit-runtime-image", o.RuntimeImage, "Image of unit-runtime pods.")
	serverFlags.StringVar(&o.PodTemplateFile, "field-pod-template", o.PodTemplateFile,
		"File with a core/v1 PodTemplate. Its pull secrets, tolerations, priority class, node selector, resources, "+
			"labels and annotations apply to probe and runtime pods.")
	serverFlags.StringVar(&o.PodPriorityClass, "field-pod-priority-class", o.PodPriorityClass,
		"PriorityClass of new probe and runtime pods, unless the template has one. While some lack it, new ones get NAME-no-preemption.")
	serverFlags.StringSliceVar(&o.Controllers, "controllers", o.Controllers,
		"Controllers to run. '*' enables all, 'NAME' enables one, '-NAME' disables one. "+
			"Running Units get no desired state while a controller that supervises them is off. Names: "+
			strings.Join(apiserver.ControllerNames(), ", ")+".")
	serverFlags.StringVar(&o.Identity, "leader-election-identity", o.Identity,
		"Name of this replica in the Lease. Default: $POD_NAME or the host name.")
	serverFlags.StringSliceVar(&o.ReplaceInstallation, "replace-installation", o.ReplaceInstallation,
		"ID of an installation whose store is lost. A new installation replaces it. The server's readiness message contains the ID. "+
			"Works only once.")
	o.Backups.addFlags(serverFlags)
	o.Journal.addFlags(serverFlags)

	serverFlags.BoolVar(&o.LoopbackMachines, "allow-loopback-machines", o.LoopbackMachines,
		"Allow simulated Talos machines at loopback addresses. Only for tests: "+
			"users who may edit TalosClusters can then make the server connect to its own host.")

	// Flags of the libraries. The recommended options do not include those of ServerRun
	// and logs.
	o.Recommended.AddFlags(sets.FlagSet("recommended"))
	o.ServerRun.AddUniversalFlags(sets.FlagSet("generic"))
	logsapi.AddFlags(o.Logs, sets.FlagSet("logs"))
	return sets
}

// EmbeddedEtcd reports whether the server uses the embedded etcd.
func (o *Options) EmbeddedEtcd() bool {
	return len(o.Recommended.Etcd.StorageConfig.Transport.ServerList) == 0
}

// Complete sets options that depend on others.
func (o *Options) Complete() {
	// Use the same kubeconfig for all three clients, unless a flag sets another one.
	kubeconfig := o.Recommended.CoreAPI.CoreAPIKubeconfigPath
	o.Recommended.Authentication.RemoteKubeConfigFile = cmp.Or(o.Recommended.Authentication.RemoteKubeConfigFile, kubeconfig)
	o.Recommended.Authorization.RemoteKubeConfigFile = cmp.Or(o.Recommended.Authorization.RemoteKubeConfigFile, kubeconfig)
}

// podTemplate reads the file of --field-pod-template, and asks the host cluster whether it accepts such pods.
func (o *Options) podTemplate(ctx context.Context, pods typedcorev1.PodsGetter) (template corev1.PodTemplateSpec, err error) {
	if o.PodTemplateFile == "" {
		return template, nil
	}
	data, err := os.ReadFile(o.PodTemplateFile)
	if err == nil {
		template, err = podspec.ParseTemplate(data)
	}
	if err == nil {
		err = apiserver.CheckPodTemplate(ctx, pods, o.Namespace, o.RuntimeImage, template)
	}
	if err != nil {
		return template, fmt.Errorf("--field-pod-template=%s: %w", o.PodTemplateFile, err)
	}
	return template, nil
}

// Validate returns all errors in the options. Each error names its flag.
func (o *Options) Validate() error {
	var errs []error
	recommended := *o.Recommended
	var dataDir string
	if o.EmbeddedEtcd() {
		dataDir = o.DataDir
		if o.DataDir == "" {
			errs = append(errs, fmt.Errorf("--data-dir must name a directory, or --etcd-servers an etcd cluster"))
		}
		if o.QuotaBytes < minQuotaBytes {
			errs = append(errs, fmt.Errorf("--embedded-etcd-quota-bytes is %d; it must be at least %d", o.QuotaBytes, minQuotaBytes))
		}
		// The address of the embedded etcd is not known yet, but the library requires one.
		withServers := *o.Recommended.Etcd
		withServers.StorageConfig.Transport.ServerList = []string{"unix://embedded"}
		recommended.Etcd = &withServers
	}
	if o.Namespace == "" {
		errs = append(errs,
			fmt.Errorf("--namespace (or POD_NAMESPACE) must name the server's own namespace, which contains the secrets bundles"))
	} else if problems := validation.IsDNS1123Label(o.Namespace); len(problems) > 0 {
		errs = append(errs, fmt.Errorf("--namespace %q is not a valid namespace name: %v", o.Namespace, problems))
	}
	for _, name := range []struct{ flag, value, what string }{
		{"--service-name", o.ServiceName, "the server's Service"},
		{"--service-account", o.ServiceAccount, "the server's ServiceAccount"},
	} {
		if problems := validation.IsDNS1123Subdomain(name.value); len(problems) > 0 {
			errs = append(errs, fmt.Errorf("%s %q must name %s: %v", name.flag, name.value, name.what, problems))
		}
	}
	if err := apiserver.ControllerSelection(o.Controllers).Validate(); err != nil {
		errs = append(errs, fmt.Errorf("--controllers: %w", err))
	}
	if o.ProbeImage == "" {
		errs = append(errs, fmt.Errorf("--io-probe-image must name the image of the io-probe pods"))
	}
	if o.RuntimeImage == "" {
		errs = append(errs, fmt.Errorf("--unit-runtime-image must name the image of unit-runtime pods"))
	}
	// Without a name, the replica could not be elected, and the controllers would not run.
	if !o.EmbeddedEtcd() && o.Identity == "" {
		errs = append(errs, fmt.Errorf("--leader-election-identity (or POD_NAME) must name this replica"))
	}
	if !slices.Contains([]string{apiserver.StorageMediaType, "application/json"}, o.Recommended.Etcd.DefaultStorageMediaType) {
		errs = append(errs, fmt.Errorf("--storage-media-type %q must be %s or application/json",
			o.Recommended.Etcd.DefaultStorageMediaType, apiserver.StorageMediaType))
	}
	errs = append(errs, o.Backups.validate(dataDir)...)
	// Skip the journal's flags if the embedded etcd has no --data-dir. That error is already reported above.
	if dataDir != "" || !o.EmbeddedEtcd() {
		errs = append(errs, o.Journal.validate(dataDir)...)
	}
	errs = append(errs, recommended.Validate()...)
	errs = append(errs, o.ServerRun.Validate()...)
	if err := logsapi.ValidateAndApply(o.Logs, nil); err != nil {
		errs = append(errs, err)
	}
	return utilerrors.NewAggregate(errs)
}
