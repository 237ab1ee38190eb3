package units

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// textsTimeout is short, because a command works without texts.
const textsTimeout = 2 * time.Second

// ReadTexts returns the texts of the tags that a Unit's conditions and steps use. A text is the name of a value, such as "Running" for 2.
// ReadTexts leaves out the texts that it cannot read.
func ReadTexts(ctx context.Context, t frontend.Target, unit *v1alpha1.Unit) frontend.Texts {
	texts := frontend.Texts{}
	references := frontend.NamedValues(unit)
	if len(references) == 0 {
		return texts
	}
	ctx, cancel := context.WithTimeout(ctx, textsTimeout)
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
	return plantconfig.Of(objects).TextsOf(references, specLookup(ctx, t, unit.Namespace))
}

// specLookup reads IOModules with their profiles. It leaves out what it cannot read.
func specLookup(ctx context.Context, t frontend.Target, namespace string) plantconfig.SpecLookup {
	physical := t.Client.PhysicalV1alpha1()
	moduleOf := func(name string) *v1alpha1.IOModule {
		ctx, cancel := context.WithTimeout(ctx, textsTimeout)
		defer cancel()
		return ifRead(physical.IOModules(namespace).Get(ctx, name, metav1.GetOptions{}))
	}
	profileOf := func(namespace, name string) *v1alpha1.DeviceProfile {
		if name == "" {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, textsTimeout)
		defer cancel()
		return ifRead(physical.DeviceProfiles(namespace).Get(ctx, name, metav1.GetOptions{}))
	}
	return plantconfig.NewSpecLookup(moduleOf, profileOf)
}

// ifRead returns nil after an error. The client returns an empty object then.
func ifRead[T any](object *T, err error) *T {
	if err != nil {
		return nil
	}
	return object
}
