package unitruntime

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// referencesResolved returns the condition ReferencesResolved without its times, or nil if the Unit has no conditions, steps or Commands.
func (c *Controller) referencesResolved(unit *v1alpha1.Unit) *metav1.Condition {
	references := plantconfig.LogicOf(&unit.Spec).References()
	objects := c.objectsOf(unit)
	specOf := plantconfig.NewSpecLookup(func(name string) *v1alpha1.IOModule { return objects.IOModules[name] }, c.Profiles.Get)
	errs := plantconfig.Of(objects).CheckReferences(references, specOf)
	if len(references) == 0 && len(errs) == 0 {
		return nil
	}
	condition := &metav1.Condition{
		Type: v1alpha1.ConditionReferencesResolved, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonResolved,
		Message: "all tags of conditions and steps exist and fit their use",
	}
	if len(errs) == 0 {
		return condition
	}
	condition.Status = metav1.ConditionFalse
	condition.Reason = v1alpha1.ReasonTagInvalid
	if errs[0].Type == field.ErrorTypeNotFound {
		condition.Reason = v1alpha1.ReasonReferenceNotFound
	}
	const maxNamed = 3
	condition.Message = notice.Bounded("START is refused: " + shortlist.JoinWith(plantconfig.Messages(errs), maxNamed, "; "))
	return condition
}
