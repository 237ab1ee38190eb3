package object

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
)

// Request returns the body of a request to a subresource. It refuses a body of another kind, or one that names another object than the
// path. RBAC only checked the name in the path.
func Request[T Object](kind, path string, body runtime.Object) (T, error) {
	request, ok := body.(T)
	if !ok {
		return request, apierrors.NewBadRequest(fmt.Sprintf("not a %s: %T", kind, body))
	}
	if name := request.GetName(); name != "" && name != path {
		return request, apierrors.NewBadRequest(
			fmt.Sprintf("metadata.name is %q, but the request is to %q: remove it, or use the same name", name, path))
	}
	return request, nil
}

// UserName returns the name of the user who sent the request, or "".
func UserName(ctx context.Context) string {
	if info, ok := genericapirequest.UserFrom(ctx); ok {
		return info.GetName()
	}
	return ""
}

// isServer reports whether the server has sent the request to itself.
func isServer(ctx context.Context) bool {
	return UserName(ctx) == user.APIServerUser
}
