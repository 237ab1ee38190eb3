package console

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
)

// kind lists and watches one resource with the credentials of one user. A feed uses it to get its objects.
type kind struct {
	group, resource string
	list            cache.ListWithContextFunc
	watch           cache.WatchFuncWithContext
}

// The resources of a feed.
const (
	resourceUnits          = "units"
	resourceModules        = "iomodules"
	resourceControlModules = "controlmodules"
	resourceControllers    = "controllers"
	resourceProfiles       = "deviceprofiles"
	resourceScans          = "devicescans"
	resourceAlarms         = "alarms"
	resourceMachines       = "talosmachines"
	resourceClusters       = "talosclusters"
)

// lister is the part of a generated client that a feed needs.
type lister[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

func kindOf[L runtime.Object](group, resource string, objects lister[L]) kind {
	return kind{group, resource, func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return objects.List(ctx, options)
	}, objects.Watch}
}

func kindsOf(server versioned.Interface, namespace string) []kind {
	plant := server.PhysicalV1alpha1()
	machines := server.TalosV1alpha1()
	return []kind{
		kindOf(physical.GroupName, resourceUnits, plant.Units(namespace)),
		kindOf(physical.GroupName, resourceModules, plant.IOModules(namespace)),
		kindOf(physical.GroupName, resourceControlModules, plant.ControlModules(namespace)),
		kindOf(physical.GroupName, resourceControllers, plant.Controllers(namespace)),
		kindOf(physical.GroupName, resourceProfiles, plant.DeviceProfiles(namespace)),
		kindOf(physical.GroupName, resourceScans, plant.DeviceScans(namespace)),
		kindOf(talos.GroupName, resourceMachines, machines.TalosMachines(namespace)),
		kindOf(talos.GroupName, resourceClusters, machines.TalosClusters(namespace)),
		kindOf(physical.GroupName, resourceAlarms, plant.Alarms(namespace)),
	}
}
