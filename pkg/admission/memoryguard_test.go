package admission

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A server without free memory refuses new objects, and nothing else.
//
// Req: I-08
func TestFullServerRefusesNewObjects(t *testing.T) {
	full := Memory{Live: 80 << 20, Limit: 100 << 20}
	free := Memory{Live: 70 << 20, Limit: 100 << 20}
	for _, tc := range []struct {
		name, user, subresource string
		memory                  Memory
		refused                 bool
	}{
		{"create", "alice", "", full, true},
		{"create with free memory", "alice", "", free, false},
		{"command", "alice", "command", full, false},
		{"create by the server", "server", "", full, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			guard := NewMemoryGuard(Dependencies{Server: NewServerIdentity("server")})
			guard.memory = func() Memory { return tc.memory }
			err := guard.Validate(t.Context(),
				admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "site", "a", physical.Resource("units").WithVersion(""),
					tc.subresource, admission.Create, nil, false, &user.DefaultInfo{Name: tc.user}), nil)
			require.Equal(t, tc.refused, err != nil, "have %v", err)
			if tc.refused {
				assert.ErrorContains(t, err, "80 of 100 MiB")
				assert.EqualValues(t, "InsufficientStorage", apierrors.ReasonForError(err))
			}
		})
	}
	assert.False(t, NewMemoryGuard(Dependencies{}).Handles(admission.Update), "a full server refuses changes")
	use := CurrentMemory()
	assert.NotZero(t, use.Limit)
	assert.False(t, use.full())
}
