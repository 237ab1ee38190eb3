package activeunits

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// reconcile updates the ConfigMap that lists the namespaces with active Units. An admission policy refuses to delete these namespaces.
func (c *Controller) reconcile(ctx context.Context, _ types.NamespacedName) (work.Again, error) {
	units := c.Units.All()
	want, omitted := namespaces(units)
	if omitted > 0 {
		klog.FromContext(ctx).Info("The ConfigMap is full. Some namespaces with active Units are not protected from deletion", "configMap",
			ConfigMapName, "namespaces", omitted)
	}
	if _, err := c.Installation(ctx); err != nil {
		// A lost store has no Units. Writing its state would remove the protection.
		return work.Again{}, err
	}
	have, err := c.ConfigMaps.Get(ctx, ConfigMapName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		_, err = c.ConfigMaps.Create(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: ConfigMapName, Labels: map[string]string{"app.kubernetes.io/part-of": "fieldplane"}},
			Data:       want,
		}, metav1.CreateOptions{})
	case err == nil && !maps.Equal(have.Data, want):
		have.Data = want
		_, err = c.ConfigMaps.Update(ctx, have, metav1.UpdateOptions{})
	}
	if err != nil {
		return work.Again{}, fmt.Errorf("ConfigMap %s: %w", ConfigMapName, err)
	}
	return work.After(checkPeriod), nil
}

// namespaces returns the entries of the Units by namespace, and the number of namespaces that did not fit.
func namespaces(units []*v1alpha1.Unit) (data map[string]string, omitted int) {
	names := map[string][]string{}
	for _, unit := range units {
		if entry := entryOf(unit); entry != "" {
			names[unit.Namespace] = append(names[unit.Namespace], entry)
		}
	}
	data = map[string]string{}
	size := 0
	for _, namespace := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[namespace])
		text := shortlist.Join(names[namespace], maxNamed)
		size += len(namespace) + len(text)
		if size > maxBytes {
			omitted++
			continue
		}
		data[namespace] = text
	}
	return data, omitted
}
