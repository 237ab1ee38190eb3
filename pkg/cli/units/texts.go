package units

import (
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// textsTimeout is short, because a command works without texts.
const textsTimeout = 2 * time.Second

// Texts has the texts for numbers of some tags.
type Texts map[runtimeapi.TagKey]map[string]string

// ReadTexts returns the texts of the tags that a Unit's conditions and steps use. It leaves out what it cannot read.
func ReadTexts(ctx context.Context, t connection.Target, unit *v1alpha1.Unit) Texts {
	texts := Texts{}
	references := NamedValues(unit)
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
	objects := effective.Objects{Unit: unit}
	for i := range list.Items {
		objects.ControlModules = append(objects.ControlModules, &list.Items[i])
	}
	return effective.Of(objects).TextsOf(references, specLookup(ctx, t, unit.Namespace))
}

// specLookup reads IOModules with their profiles. It leaves out what it cannot read.
func specLookup(ctx context.Context, t connection.Target, namespace string) effective.SpecLookup {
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
	return effective.NewSpecLookup(moduleOf, profileOf)
}

// ifRead returns nil after an error. The client returns an empty object then.
func ifRead[T any](object *T, err error) *T {
	if err != nil {
		return nil
	}
	return object
}

// NamedValues returns the conditions and steps of a Unit that name a value, which may have a text.
func NamedValues(unit *v1alpha1.Unit) []effective.Reference {
	return slices.DeleteFunc(effective.LogicOf(&unit.Spec).References(), func(r effective.Reference) bool {
		return r.Write == nil && len(r.Condition.In) == 0
	})
}

// Label returns a Unit whose conditions and steps have values such as "17 (Complete)". The result is only for display.
func (t Texts) Label(unit *v1alpha1.Unit) *v1alpha1.Unit {
	if len(t) == 0 {
		return unit
	}
	labeled := unit.DeepCopy()
	// The references share their values with the Unit.
	for _, r := range NamedValues(labeled) {
		if r.Write != nil {
			r.Write.Value = t.label(r.Tag, r.Write.Value)
			continue
		}
		for i, value := range r.Condition.In {
			r.Condition.In[i] = t.label(r.Tag, value)
		}
	}
	return labeled
}

func (t Texts) label(tag runtimeapi.TagKey, value string) string {
	number := value
	switch value {
	case "false":
		number = "0"
	case "true":
		number = "1"
	}
	if text := t[tag][number]; text != "" {
		return fmt.Sprintf("%s (%s)", value, text)
	}
	return value
}
