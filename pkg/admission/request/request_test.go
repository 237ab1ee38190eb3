package request

import (
	"testing"

	"github.com/stretchr/testify/assert"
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
