//go:build extended

package sqlstore

import (
	"testing"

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
