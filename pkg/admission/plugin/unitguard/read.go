package unitguard

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// fewUnits is the maximum number of Units to read one by one. For more, the plugin lists all Units of the namespace.
const fewUnits = 16

// readUnits returns one Unit for each of the sorted names, in the same order. For a Unit that does not exist, it returns an Idle
// placeholder, because a new Unit begins in that state.
//
// It reads from the API, because an informer may not have seen a recent START or unlock. A START can still arrive after this read and
// before the edit is stored. No lock prevents that: the edit then counts as made just before the START.
func (g *Plugin) readUnits(ctx context.Context, namespace string, names []string) ([]*v1alpha1.Unit, error) {
	client := g.client.PhysicalV1alpha1().Units(namespace)
	units := make([]*v1alpha1.Unit, len(names))
	for i, name := range names {
		units[i] = &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1alpha1.UnitStatus{State: v1alpha1.UnitIdle}}
	}
	if len(names) > fewUnits {
		all, err := client.List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range all.Items {
			if position, named := slices.BinarySearch(names, all.Items[i].Name); named {
				units[position] = &all.Items[i]
			}
		}
		return units, nil
	}
	for i, name := range names {
		u, err := client.Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		}
		if err == nil {
			units[i] = u
		}
	}
	return units, nil
}
