package plant

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/alarms"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// plant has the objects of all kinds at one time.
type plant struct {
	units       []physical.Unit
	alarms      []physical.Alarm
	modules     []physical.IOModule
	controllers []physical.Controller
	machines    []talos.TalosMachine
	clusters    []talos.TalosCluster
	// texts has the names of tag values, such as "Running" for 2. It is read only if the user has named a Unit.
	texts frontend.Texts
	// unread has the resources that were skipped or could not be read. notes explain the failures to the user.
	unread map[string]bool
	notes  []string
	now    time.Time
}

// read reads all kinds in parallel, or only the Unit that the user named and its alarms. It fails only if no kind can be read, because a
// user may have permissions on only some.
func (c *statusCommand) read(ctx context.Context) (*plant, error) {
	plant := &plant{unread: map[string]bool{}, now: c.Clock.Now()}
	ofPhysical := c.Client.PhysicalV1alpha1()
	ofTalos := c.Client.TalosV1alpha1()
	unitReader := readerOf("units", ofPhysical.Units(c.Namespace).List, &plant.units)
	alarmReader := readerOf("alarms", ofPhysical.Alarms(c.Namespace).List, &plant.alarms)
	otherReaders := []*kindReader{
		readerOf("iomodules", ofPhysical.IOModules(c.Namespace).List, &plant.modules),
		readerOf("controllers", ofPhysical.Controllers(c.Namespace).List, &plant.controllers),
		readerOf("talosmachines", ofTalos.TalosMachines(c.Namespace).List, &plant.machines),
		readerOf("talosclusters", ofTalos.TalosClusters(c.Namespace).List, &plant.clusters),
	}
	readers := []*kindReader{unitReader, alarmReader}
	if c.unit == "" {
		readers = append(readers, otherReaders...)
	} else {
		for _, skipped := range otherReaders {
			plant.unread[skipped.resource] = true
		}
	}
	var all sync.WaitGroup
	for _, reader := range readers {
		all.Go(func() { reader.err = reader.read(ctx) })
	}
	all.Wait()

	plant.noteMissing(readers)
	anySucceeded := slices.ContainsFunc(readers, func(reader *kindReader) bool { return reader.err == nil })
	namedUnitFailed := c.unit != "" && unitReader.err != nil
	if !anySucceeded || namedUnitFailed {
		return nil, c.explain(unitReader.err)
	}
	plant.alarms = alarms.Select(plant.alarms, c.unit)
	if c.unit != "" {
		plant.units = slices.DeleteFunc(plant.units, func(unit physical.Unit) bool { return unit.Name != c.unit })
		if len(plant.units) == 0 {
			return nil, frontend.NewError(fmt.Sprintf("%s: there is no Unit %s", c.scope(), c.unit), "List them with: kubectl get units -A")
		}
		// With -A, several namespaces can have a Unit of this name. The texts fit only one Unit, so they are left out then.
		if len(plant.units) == 1 {
			plant.texts = units.ReadTexts(ctx, c.Target, &plant.units[0])
		}
	}
	return plant, nil
}

// kindReader reads all objects of one resource.
type kindReader struct {
	resource string
	read     func(context.Context) error
	// err is the result of read, after it has run.
	err error
}

// readerOf returns a reader that stores the items of a list. T is the type of the items of L.
func readerOf[L runtime.Object, T any](resource string, list func(context.Context, metav1.ListOptions) (L, error), items *[]T) *kindReader {
	return &kindReader{resource: resource, read: func(ctx context.Context) error {
		result, err := list(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		return meta.EachListItem(result, func(item runtime.Object) error {
			*items = append(*items, *any(item).(*T))
			return nil
		})
	}}
}

// noteMissing records the kinds that could not be read, and the reasons.
func (p *plant) noteMissing(readers []*kindReader) {
	var forbidden []string
	for _, reader := range readers {
		resource := reader.resource
		switch err := reader.err; {
		case err == nil:
			continue
		case apierrors.IsForbidden(err):
			forbidden = append(forbidden, resource)
		case frontend.NotServed(err):
			p.notes = append(p.notes, fmt.Sprintf("Not shown: %s. This cluster does not serve them.", resource))
		default:
			p.notes = append(p.notes, fmt.Sprintf("Not shown: %s. Cannot read them: %s", resource, frontend.Clean(err.Error())))
		}
		p.unread[resource] = true
	}
	if len(forbidden) > 0 {
		p.notes = append(p.notes, "Not shown: "+strings.Join(forbidden, ", ")+". You may not list them.")
	}
}

// explain returns the error for a plant that cannot be read.
func (c *statusCommand) explain(err error) error {
	failed := &frontend.Error{Cause: err, Problem: "cannot read the state of the plant: " + frontend.Clean(err.Error())}
	switch {
	case frontend.NotServed(err):
		failed.Problem = "this cluster does not serve the fieldplane API groups"
		failed.Advice = "Check that fieldplane is installed and that you use the right cluster: kubectl get apiservice " +
			frontend.PhysicalAPIService
	case apierrors.IsForbidden(err):
		failed.Advice = "You need list on units, alarms, iomodules, controllers, talosmachines and talosclusters, " +
			"as in the ClusterRole fieldplane-view."
		if c.Namespace == metav1.NamespaceAll {
			failed.Advice += " Without -A, the command reads only one namespace."
		}
	case apierrors.IsUnauthorized(err):
		failed.Advice = "Check the credentials of your kubeconfig: kubectl auth whoami"
	case frontend.Unavailable(err):
		failed.Advice = "Check that the fieldplane server runs: kubectl get apiservice " + frontend.PhysicalAPIService
	default:
		failed.Advice = "Check that the cluster responds: kubectl version"
	}
	return failed
}
