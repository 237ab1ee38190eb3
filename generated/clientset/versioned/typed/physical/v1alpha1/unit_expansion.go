package v1alpha1

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
)

// UnitExpansion has the methods of UnitInterface that client-gen cannot generate.
type UnitExpansion interface {
	// WatchTags follows the values of a Unit's tags, or of those that a pattern such as "pump/*" matches. The object of each event is a
	// *UnitTags with at most 1000 tags; an Error event has a *metav1.Status.
	//
	//   - Added comes first. If its RemainingItemCount is not 0, the next events have the other tags.
	//   - Modified has the tags that changed, or the names of removed tags.
	//   - Bookmark has no tags. With opts.AllowWatchBookmarks it comes about every second while no value changes.
	//
	// The watch ends when the runtime of the Unit stops or no longer answers. Treat all values as unknown then, and watch again.
	// The caller needs the verb watch on units/tags.
	WatchTags(ctx context.Context, unitName string, opts metav1.ListOptions, patterns ...string) (watch.Interface, error)
	// ListTags returns some tags of a Unit, with their values of the last hour if opts.Since is set. GetTags returns all tags. The caller
	// needs the verb get on units/tags.
	ListTags(ctx context.Context, unitName string, opts v1alpha1.TagListOptions) (*v1alpha1.UnitTags, error)
}

func (c *units) ListTags(ctx context.Context, unitName string, opts v1alpha1.TagListOptions) (*v1alpha1.UnitTags, error) {
	tags := &v1alpha1.UnitTags{}
	err := c.GetClient().Get().
		UseProtobufAsDefault().
		Namespace(c.GetNamespace()).
		Resource("units").
		Name(unitName).
		SubResource("tags").
		VersionedParams(&opts, scheme.ParameterCodec).
		Do(ctx).
		Into(tags)
	return tags, err
}

func (c *units) WatchTags(ctx context.Context, unitName string, opts metav1.ListOptions, patterns ...string) (watch.Interface, error) {
	return c.GetClient().Get().
		UseProtobufAsDefault().
		Prefix("watch"). // the API server ends ?watch=true on a subresource after a minute
		Namespace(c.GetNamespace()).
		Resource("units").
		Name(unitName).
		SubResource("tags").
		VersionedParams(&opts, scheme.ParameterCodec).
		VersionedParams(&v1alpha1.TagListOptions{Tags: patterns}, scheme.ParameterCodec).
		Watch(ctx)
}
