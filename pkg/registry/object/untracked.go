package object

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
)

// isOwnStatusWrite reports whether a controller of the server writes a status.
func isOwnStatusWrite(ctx context.Context) bool {
	info, parsed := request.RequestInfoFrom(ctx)
	return parsed && info.Subresource == "status" && isServer(ctx)
}

// isServer reports whether the server has sent a request to itself.
func isServer(ctx context.Context) bool {
	return UserName(ctx) == user.APIServerUser
}

// untracked is a write that leaves managedFields as they are. Tracking the fields of a status costs more than the rest of its write, and
// the entry is larger than the status. It is useful only if a client shares the status. So the write is still tracked if the object has
// an entry for a subresource.
type untracked struct{ rest.UpdatedObjectInfo }

// UpdatedObject implements rest.UpdatedObjectInfo.
func (u untracked) UpdatedObject(ctx context.Context, old runtime.Object) (runtime.Object, error) {
	stored := old.(metav1.Object)
	managed := stored.GetManagedFields()
	shared := slices.ContainsFunc(managed, func(entry metav1.ManagedFieldsEntry) bool { return entry.Subresource != "" })
	if !shared {
		// The field manager skips a stored object without entries. The store passes a copy that only this request uses.
		stored.SetManagedFields(nil)
		defer stored.SetManagedFields(managed)
	}
	obj, err := u.UpdatedObjectInfo.UpdatedObject(ctx, old)
	if err != nil {
		return nil, err
	}
	// A call without HTTP has no field manager, and informers drop the entries.
	if updated := obj.(metav1.Object); !shared || len(updated.GetManagedFields()) == 0 {
		updated.SetManagedFields(managed)
	}
	return obj, nil
}
