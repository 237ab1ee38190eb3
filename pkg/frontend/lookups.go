package frontend

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// LookupTimeout limits the lookup of texts and engineering units. It is short, because they only adorn a result.
const LookupTimeout = 2 * time.Second

// LookupContext limits the optional reads before a start or a write, so that a stalled connection cannot make that request late.
func (t Target) LookupContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, LookupTimeout+t.Link.Delay())
}

// SpecLookup reads IOModules with their profiles. It leaves out what it cannot read.
func SpecLookup(ctx context.Context, t Target, namespace string) plantconfig.SpecLookup {
	client := t.Client.PhysicalV1alpha1()
	moduleOf := func(name string) *physical.IOModule {
		return IfRead(client.IOModules(namespace).Get(ctx, name, metav1.GetOptions{}))
	}
	profileOf := func(namespace, name string) *physical.DeviceProfile {
		if name == "" {
			return nil
		}
		return IfRead(client.DeviceProfiles(namespace).Get(ctx, name, metav1.GetOptions{}))
	}
	return plantconfig.NewSpecLookup(moduleOf, profileOf)
}

// ReadTags returns some tags of a Unit by their names. It leaves out what it cannot read.
func ReadTags(ctx context.Context, t Target, unit string, names ...string) map[string]physical.TagValue {
	tags := map[string]physical.TagValue{}
	if list, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).ListTags(ctx, unit, physical.TagListOptions{Tags: names}); err == nil {
		for _, tag := range list.Items {
			tags[tag.Tag] = tag
		}
	}
	return tags
}

// IfRead returns nil after an error. The client returns an empty object then.
func IfRead[T any](object *T, err error) *T {
	if err != nil {
		return nil
	}
	return object
}
