package feed

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Kind lists and watches one resource with the credentials of one user. A feed uses it to get its objects.
type Kind struct {
	group, resource string
	list            cache.ListWithContextFunc
	watch           cache.WatchFuncWithContext
}

// Lister is the part of a generated client that a feed needs.
type Lister[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

func kindOf[L runtime.Object](group, resource string, objects Lister[L]) Kind {
	return Kind{group, resource, func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return objects.List(ctx, options)
	}, objects.Watch}
}

// KindsOf returns the kinds of a site, with the credentials of a client.
func KindsOf(server versioned.Interface, namespace string) []Kind {
	plant := server.PhysicalV1alpha1()
	machines := server.TalosV1alpha1()
	return []Kind{
		kindOf(physical.GroupName, snapshot.ResourceUnits, plant.Units(namespace)),
		kindOf(physical.GroupName, snapshot.ResourceModules, plant.IOModules(namespace)),
		kindOf(physical.GroupName, snapshot.ResourceControlModules, plant.ControlModules(namespace)),
		kindOf(physical.GroupName, snapshot.ResourceControllers, plant.Controllers(namespace)),
		kindOf(physical.GroupName, snapshot.ResourceProfiles, plant.DeviceProfiles(namespace)),
		kindOf(physical.GroupName, snapshot.ResourceScans, plant.DeviceScans(namespace)),
		kindOf(talos.GroupName, snapshot.ResourceMachines, machines.TalosMachines(namespace)),
		kindOf(talos.GroupName, snapshot.ResourceClusters, machines.TalosClusters(namespace)),
		kindOf(physical.GroupName, snapshot.ResourceAlarms, plant.Alarms(namespace)),
	}
}
