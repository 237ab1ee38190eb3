package etcd

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Req: I-05
func TestMigrateCopiesStore(t *testing.T) {
	t.Parallel()
	ctx := deadline(t, time.Minute)
	from := newClient(t, startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "from")}).Endpoint())
	to := newClient(t, startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "to")}).Endpoint())
	put := func(client *clientv3.Client, key, value string) {
		t.Helper()
		_, err := client.Put(ctx, key, value)
		require.NoError(t, err)
	}
	refused := func(why string) {
		t.Helper()
		_, err := Migrate(ctx, from, to, "/fieldplane")
		require.ErrorContains(t, err, why)
	}

	refused("no server has used the store")
	const keys = migratePage + 10
	for i := range keys {
		put(from, fmt.Sprintf("/fieldplane/units/site/%04d", i), fmt.Sprint("value ", i))
	}
	put(from, "/fieldplane2/foreign", "")
	source := NewIdentities(from, "/fieldplane")
	summary, err := source.Summary(ctx)
	require.NoError(t, err)
	revision, err := source.SetIdentity(ctx, summary, Identity{ID: "a", Replaced: []string{"b"}}, nil)
	require.NoError(t, err)

	put(to, "/fieldplane/units/site/other", "")
	refused("already has a store")
	// An interrupted migration of the same store may be repeated, and one of another store not.
	put(to, "/fieldplane.migrating", "another")
	refused("already has a store")
	put(to, "/fieldplane.migrating", "a")
	migrated, err := Migrate(ctx, from, to, "/fieldplane")
	require.NoError(t, err)
	assert.EqualValues(t, keys, migrated.Keys)
	copied, err := to.Get(ctx, "/", clientv3.WithPrefix())
	require.NoError(t, err)
	require.Len(t, copied.Kvs, keys+1)
	assert.Equal(t, "/fieldplane.installation", string(copied.Kvs[0].Key))
	assert.Equal(t, fmt.Sprint("value ", keys-1), string(copied.Kvs[keys].Value))

	target := NewIdentities(to, "/fieldplane")
	summary, err = target.Summary(ctx)
	require.NoError(t, err)
	assert.Equal(t, "a", summary.Identity.ID)
	assert.Len(t, summary.Identity.Replaced, 1)
	assert.Greater(t, summary.Revision, revision)
	previous, err := from.Get(ctx, "/fieldplane/units/site/0000")
	require.NoError(t, err)
	assert.Greater(t, copied.Kvs[1].ModRevision, previous.Header.Revision)
	refused("already has a store")
}
