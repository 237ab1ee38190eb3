// Package admissiontest has the fixtures that the tests of several admission plugins share. Only tests import it.
package admissiontest

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

const (
	// Namespace is the namespace of the objects in tests.
	Namespace = "site-a"
	// Loopback is the user of the server's own requests.
	Loopback = "system:apiserver"
)

// Code returns the HTTP status of a plugin's result, or 0 for an error without one.
func Code(err error) int32 {
	var status apierrors.APIStatus
	switch {
	case err == nil:
		return http.StatusOK
	case errors.As(err, &status):
		return status.Status().Code
	}
	return 0
}

// Authorizer returns the same decision for each request and records the requests.
type Authorizer struct {
	Decision authorizer.Decision
	Err      error
	Asked    []string
}

// Authorize implements authorizer.UnconditionalAuthorizer.
func (r *Authorizer) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	r.Asked = append(r.Asked, fmt.Sprintf("%s %s %s.%s/%s %s/%s",
		a.GetUser().GetName(), a.GetVerb(), a.GetResource(), a.GetAPIGroup(), a.GetSubresource(), a.GetNamespace(), a.GetName()))
	return r.Decision, "", r.Err
}

// Warnings records the warnings of requests.
type Warnings []string

// AddWarning implements warning.Recorder.
func (w *Warnings) AddWarning(_, text string) { *w = append(*w, text) }
