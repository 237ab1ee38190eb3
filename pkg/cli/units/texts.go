package units

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// ReadTexts returns the texts of the tags that a Unit's conditions and steps use. A text is the name of a value, such as "Running" for 2.
// ReadTexts leaves out the texts that it cannot read.
func ReadTexts(ctx context.Context, t frontend.Target, unit *v1alpha1.Unit) frontend.Texts {
	texts := frontend.Texts{}
	references := frontend.NamedValues(unit)
	if len(references) == 0 {
		return texts
	}
	ctx, cancel := context.WithTimeout(ctx, frontend.LookupTimeout)
	defer cancel()
	list, err := t.Client.PhysicalV1alpha1().ControlModules(unit.Namespace).List(ctx, metav1.ListOptions{
		FieldSelector: v1alpha1.ControlModuleUnitRef + "=" + unit.Name,
	})
	if err != nil {
		return texts
	}
	objects := plantconfig.Objects{Unit: unit}
	for i := range list.Items {
		objects.ControlModules = append(objects.ControlModules, &list.Items[i])
	}
	return plantconfig.Of(objects).TextsOf(references, frontend.SpecLookup(ctx, t, unit.Namespace))
}
