package fake

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// WatchTags calls the watch reactor of "units/tags", which a test must add. The action selects the Unit by metadata.name.
func (c *fakeUnits) WatchTags(_ context.Context, unitName string, opts metav1.ListOptions, _ ...string) (watch.Interface, error) {
	opts.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, unitName).String()
	action := testing.NewWatchActionWithOptions(c.Resource(), c.Namespace(), opts)
	action.Subresource = "tags"
	return c.Fake.InvokesWatch(action)
}

// ListTagsAction is the action of ListTags. For reactors it is a get of "units/tags", like that of GetTags.
type ListTagsAction struct {
	testing.GetActionImpl
	Options v1alpha1.TagListOptions
}

// DeepCopy implements testing.Action.
func (a ListTagsAction) DeepCopy() testing.Action {
	return ListTagsAction{a.GetActionImpl.DeepCopy().(testing.GetActionImpl), *a.Options.DeepCopy()}
}

// ListTags calls the get reactor of "units/tags" with a ListTagsAction.
func (c *fakeUnits) ListTags(_ context.Context, unitName string, opts v1alpha1.TagListOptions) (*v1alpha1.UnitTags, error) {
	tags := &v1alpha1.UnitTags{}
	obj, err := c.Fake.Invokes(ListTagsAction{testing.NewGetSubresourceAction(c.Resource(), c.Namespace(), "tags", unitName), opts}, tags)
	if obj == nil {
		return tags, err
	}
	return obj.(*v1alpha1.UnitTags), err
}
