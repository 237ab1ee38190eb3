package controllers

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit"
	"github.com/fieldplane/fieldplane/pkg/controllers/storebackup"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

// Dependencies are the clients, caches and settings that the controllers share. They outlive a restart of the controllers.
type Dependencies struct {
	Client    versioned.Interface
	Informers informers.SharedInformerFactory
	// Index follows Informers. Admission uses it too.
	Index *sharedindex.Index
	// Host is the client of the host cluster.
	Host kubernetes.Interface
	// HostInformers provides nodes and namespaces. ProbeInformers and RuntimeInformers may select only the objects of these programs.
	HostInformers, ProbeInformers, RuntimeInformers kubeinformers.SharedInformerFactory
	// Namespace is the server's own namespace.
	Namespace string
	// Installation returns the id of the installation, or an error if the store no longer belongs to it.
	Installation func(context.Context) (string, error)
	Pods         PodSettings
	Bundles      *bundle.Store
	Recorder     record.EventRecorder
	HoldMetrics  *unit.Metrics
	Clock        clock.WithTicker

	// Journal stores the events of the runtimes.
	Journal runtimelink.Journal

	Backups       BackupSettings
	BackupMetrics *storebackup.Metrics
	// Problems return the alarms that belong to no object. Only the leader calls them. They must not block.
	Problems []func() []isa18.Problem
	// NewID returns a unique name.
	NewID func() string
}

// BackupSettings are the settings of the installation for backups.
type BackupSettings struct {
	// Volume is the directory of the volume for backups, or "".
	Volume string
	Store  storebackup.Settings
}

// PodSettings define how the controllers create and reach the pods of probes and runtimes.
type PodSettings struct {
	ProbeImage, RuntimeImage string
	Template                 corev1.PodTemplateSpec
	// PriorityClass is the class of probes and runtimes whose Template has none. It may be empty.
	PriorityClass string
	// EnsureSecrets creates or renews the Secrets that the pods of a namespace need.
	EnsureSecrets func(ctx context.Context, namespace string) error
	Credentials   *authority.ControllerClient
	Dial          wire.Dial
}

// RequestInformers requests the informers of all controllers. A factory starts only the informers that were requested before its start.
func (d Dependencies) RequestInformers() {
	d.ProbeInformers.Core().V1().Pods().Informer()
	d.ProbeInformers.Core().V1().ConfigMaps().Informer()
	d.RuntimeInformers.Core().V1().Pods().Informer()
	d.RuntimeInformers.Core().V1().ConfigMaps().Informer()
	d.RuntimeInformers.Policy().V1().PodDisruptionBudgets().Informer()
	d.HostInformers.Core().V1().Nodes().Informer()
	d.HostInformers.Core().V1().Namespaces().Informer()
	d.Informers.Physical().V1alpha1().IOModules().Informer()
	d.Informers.Physical().V1alpha1().DeviceProfiles().Informer()
	d.Informers.Physical().V1alpha1().Controllers().Informer()
	d.Informers.Physical().V1alpha1().Units().Informer()
	d.Informers.Physical().V1alpha1().ControlModules().Informer()
	d.Informers.Physical().V1alpha1().DeviceScans().Informer()
	d.Informers.Physical().V1alpha1().Alarms().Informer()
	d.Informers.Talos().V1alpha1().TalosClusters().Informer()
	d.Informers.Talos().V1alpha1().TalosMachines().Informer()
}
