package physical

import (
	"context"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
)

// Req: P-16. Records of commands must leave space for a hold.
func TestActorNameHasLimitedLength(t *testing.T) {
	actor := func(name string) string {
		return actorOf(genericapirequest.WithUser(context.Background(), &user.DefaultInfo{Name: name}))
	}
	assert.Empty(t, actorOf(context.Background()))
	for _, name := range []string{"alice", "system:serviceaccount:plant:robot", strings.Repeat("a", 512), "Jörg"} {
		assert.Equal(t, name, actor(name))
	}
	long := strings.Repeat("ä", 300_000)
	a := actor(long + "a")
	b := actor(long + "b")
	assert.NotEqual(t, b, a)
	require.LessOrEqual(t, len(a), 512)
	assert.True(t, utf8.ValidString(a), "%q", a)
	assert.Equal(t, actor(long+"a"), a)
	got := actor("al\xffice")
	assert.True(t, utf8.ValidString(got), "%q is not valid UTF-8", got)
}
