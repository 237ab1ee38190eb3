//go:build extended

package sqlstore

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/postgrestest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: R-04
func TestPostgreSQL(t *testing.T) {
	server := postgrestest.Start(t)
	testDatabase(t, func(t *testing.T) Options { return Options{URL: server.NewDatabase(t)} })
}

// Req: R-04
func TestRecordsWaitWhilePostgreSQLIsAway(t *testing.T) {
	server := postgrestest.Start(t)
	f := newFixture(t, Options{URL: server.NewDatabase(t)}, Options{})
	server.Stop(t)
	p := f.start(healthy, journal.Options{})
	var want []journal.Entry
	recordUntilBack := func(back func(testing.TB)) {
		want = append(want, p.record(newEntries(200, "north", "")...)...)
		testkit.Eventually(t, "the failure is reported", func() bool { return p.Health().Err != nil })
		back(t)
		testkit.Eventually(t, "the database is used again", func() bool { return p.Health().Err == nil })
	}
	recordUntilBack(server.Start)
	server.Freeze(t)
	recordUntilBack(server.Thaw)
	testkit.Eventually(t, "all records are stored", func() bool { return len(f.list(in("north"))) >= len(want) })
	require.NoError(t, p.stop())
	assert.Equal(t, uids(want), uids(f.list(in("north"))))
}

// withHosts returns the URL of a database with other hosts.
func withHosts(database string, hosts ...string) string {
	name, _, _ := strings.Cut(database, "?")
	return name + "?host=" + url.QueryEscape(strings.Join(hosts, ","))
}

// Req: R-04
func TestPostgreSQLBehindPgBouncer(t *testing.T) {
	server := postgrestest.Start(t)
	pooler := server.StartPooler(t)
	testDatabase(t, func(t *testing.T) Options { return Options{URL: withHosts(server.NewDatabase(t), pooler)} })
}

// Req: R-04
func TestReplicasShareConnectionsOfPgBouncer(t *testing.T) {
	const replicas, appends = 3, 100
	server := postgrestest.Start(t)
	f := newFixture(t, Options{URL: withHosts(server.NewDatabase(t), server.StartPooler(t))}, Options{})
	var writers sync.WaitGroup
	for range replicas {
		store := f.open(f.options)
		writers.Go(func() {
			for range appends {
				_, err := store.Append(t.Context(), journal.Batch{Entries: newEntries(2, "north", ""), Now: time.Now()})
				assert.NoError(t, err)
			}
		})
	}
	writers.Wait()
	assert.Len(t, f.list(in("north")), 2*replicas*appends)
}

// cluster is a primary and its standby. name is a link to the socket directory of one of them, like a DNS name.
type cluster struct {
	*testing.T
	primary, standby *postgrestest.Server
	name             string
}

func (c cluster) pointNameTo(server *postgrestest.Server) {
	require.NoError(c, os.Symlink(server.Host(), c.name+".new"))
	require.NoError(c, os.Rename(c.name+".new", c.name))
}

func (c cluster) byName() []string    { return []string{c.name} }
func (c cluster) bothHosts() []string { return []string{c.primary.Host(), c.standby.Host()} }
func (c cluster) bothPoolers() []string {
	return []string{c.primary.StartPooler(c), c.standby.StartPooler(c)}
}

// Req: R-04
func TestJournalFindsThePrimary(t *testing.T) {
	promote := func(c cluster) { c.standby.Promote(c, c.primary) }
	switchOver := func(c cluster) {
		promote(c)
		c.primary.Demote(c)
	}
	for name, test := range map[string]struct {
		hosts func(cluster) []string
		// If the failover has an end, no write succeeds before it.
		begin, end func(cluster)
	}{
		"name leads to the standby for a moment": {
			hosts: cluster.byName,
			begin: func(c cluster) {
				c.pointNameTo(c.standby)
				c.primary.Stop(c)
				c.primary.Start(c)
			},
			end: func(c cluster) { c.pointNameTo(c.primary) },
		},
		"name follows the failover late": {hosts: cluster.byName, begin: switchOver, end: func(c cluster) { c.pointNameTo(c.standby) }},
		"first host is demoted":          {hosts: cluster.bothHosts, begin: switchOver},
		"first host is silent":           {hosts: cluster.bothHosts, begin: func(c cluster) { promote(c); c.primary.Freeze(c) }},
		"pooler outlives its primary":    {hosts: cluster.bothPoolers, begin: switchOver},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster{T: t, primary: postgrestest.Start(t), name: filepath.Join(shortTempDir(t), "database")}
			database := c.primary.NewDatabase(t)
			c.standby = c.primary.StartStandby(t)
			c.pointNameTo(c.primary)
			f := newFixture(t, Options{URL: withHosts(database, test.hosts(c)...)}, Options{})
			p := f.start(healthy, journal.Options{})
			want := p.record(newEntries(20, "north", "")...)
			isStored := func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), 2*defaultConnectTimeout)
				defer cancel()
				page, err := f.store.List(ctx, in("north"))
				return err == nil && len(page.Entries) >= len(want)
			}
			testkit.Eventually(t, "the first records are stored", isStored)

			test.begin(c)
			// A new Store shows the primary's records, also if the journal still has connections to the other server.
			f.store = f.open(f.options)
			want = append(want, p.record(newEntries(20, "north", "")...)...)
			if test.end != nil {
				testkit.Eventually(t, "the failure is reported", func() bool { return p.Health().Err != nil })
				_, err := f.store.Append(t.Context(), journal.Batch{Now: time.Now()})
				require.Error(t, err)
				test.end(c)
			}
			testkit.Within(2*time.Minute).For(t, "all records are stored", isStored)
			assert.Equal(t, uids(want), uids(f.list(in("north"))), "each record is there once, without a gap")
		})
	}
}

// shortTempDir returns a directory whose path is short enough for a socket.
func shortTempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/tmp", "name")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	return dir
}

// Req: R-04
func TestRotatedPasswordIsUsed(t *testing.T) {
	server := postgrestest.Start(t)
	database := server.NewDatabase(t)
	server.SQL(t, "CREATE ROLE journal LOGIN SUPERUSER PASSWORD 'first'")
	options := Options{URLFile: filepath.Join(t.TempDir(), "url")}
	store := func(password string) {
		options.URL = strings.Replace(database, "postgres@", "journal:"+password+"@", 1)
		require.NoError(t, os.WriteFile(options.URLFile, []byte(options.URL+"\n"), 0o600))
	}
	store("first")
	f := newFixture(t, options, Options{})
	want := newEntries(2, "north", "")
	f.append(want[0])
	require.Len(t, f.list(in("north")), 1)

	server.SQL(t, "ALTER ROLE journal PASSWORD 'second'")
	server.Stop(t)
	server.Start(t)
	testkit.Eventually(t, "writer and readers are refused", func() bool {
		_, ofWriter := f.store.Append(t.Context(), journal.Batch{Now: time.Now()})
		_, ofReader := f.store.List(t.Context(), in("north"))
		return strings.Count(fmt.Sprint(ofWriter, ofReader), "password authentication failed") == 2
	})

	// pgx would take an empty URL for the default database of this host.
	require.NoError(t, os.WriteFile(options.URLFile, nil, 0o600))
	_, err := f.store.List(t.Context(), in("north"))
	require.ErrorContains(t, err, "the URL of the journal is invalid")

	store("second")
	f.append(want[1])
	assert.Equal(t, uids(want), uids(f.list(in("north"))))
}
