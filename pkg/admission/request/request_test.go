package request

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
)

// Req: A-05, T-13
func TestServerIdentity(t *testing.T) {
	server := NewServerIdentity("", "system:serviceaccount:fieldplane-system:fieldplane-apiserver", "system:apiserver")
	for _, tc := range []struct {
		name string
		user user.Info
		is   bool
	}{
		{"server's service account", &user.DefaultInfo{Name: "system:serviceaccount:fieldplane-system:fieldplane-apiserver"}, true},
		{"server's loopback user", &user.DefaultInfo{Name: "system:apiserver"}, true},
		{"another user", &user.DefaultInfo{Name: "alice"}, false},
		{"member of system:masters", &user.DefaultInfo{Name: "admin", Groups: []string{user.SystemPrivilegedGroup}}, false},
		{"user without a name", &user.DefaultInfo{}, false},
		{"no user", nil, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.is, server.Is(tc.user))
		})
	}
}

func TestObjectsHaveTheTypeOfTheirResource(t *testing.T) {
	before := &metav1.Status{Message: "before"}
	after := &metav1.Status{Message: "after"}
	other := &metav1.Table{}
	for name, tc := range map[string]struct {
		operation    admission.Operation
		stored, sent runtime.Object
		// wantStored is nil if the result is an error.
		wantStored *metav1.Status
	}{
		"create":                         {admission.Create, nil, after, &metav1.Status{}},
		"update":                         {admission.Update, before, after, before},
		"create of another type":         {admission.Create, nil, other, nil},
		"update to another type":         {admission.Update, before, other, nil},
		"update of another type":         {admission.Update, other, after, nil},
		"update without a stored object": {admission.Update, nil, after, nil},
	} {
		t.Run(name, func(t *testing.T) {
			stored, sent, err := Objects[metav1.Status](admission.NewAttributesRecord(tc.sent, tc.stored, schema.GroupVersionKind{}, "", "",
				schema.GroupVersionResource{}, "", tc.operation, nil, false, nil))
			if tc.wantStored == nil {
				assert.True(t, apierrors.IsInternalError(err), err)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, tc.wantStored, stored)
			assert.Same(t, after, sent)
		})
	}
}
