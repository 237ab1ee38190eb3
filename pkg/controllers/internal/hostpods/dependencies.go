package hostpods

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
)

// Dependencies are the settings, clients and caches with which a controller runs the pods of one program. Every field is required.
type Dependencies struct {
	// Image is the image of the program.
	Image string
	// Template has the administrator's settings for the pods.
	Template corev1.PodTemplateSpec
	// PriorityClass returns the class of a new probe or runtime whose Template has none.
	PriorityClass func() string
	// Host is the client of the host cluster.
	Host kubernetes.Interface
	// Pods and ConfigMaps cover all namespaces. They may select by the label of the program.
	Pods       caches.Pods
	ConfigMaps caches.ConfigMaps
	Nodes      caches.Nodes
	Namespaces caches.Namespaces
	Modules    caches.IOModules
	Profiles   caches.DeviceProfiles
	// Installation returns the id of the installation, or an error if the store no longer belongs to it.
	Installation func(context.Context) (string, error)
	// EnsureCertificate creates or renews the Secret podspec.TLSSecret of a namespace.
	EnsureCertificate func(ctx context.Context, namespace string) error
	Clock             clock.WithTicker
}
