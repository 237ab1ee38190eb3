package app

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/runtime/schema"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

const (
	releasesDir = "testdata/releases"
	// filledNamespace has the objects of the filler. All other objects are valid, and were created through the API.
	filledNamespace = "filled"
)

// release is a directory with the samples of one version. Its exported fields are expected.json: what must be read from the samples.
type release struct {
	dir   string
	Kinds []schema.GroupVersionKind
	Enums map[string][]any
	// Objects has each object by the path of its URL.
	Objects   map[string]json.RawMessage
	OtherKeys any
	Records   []json.RawMessage
}

// Req: I-14
func TestStoresOfAllReleasesAreServed(t *testing.T) { forEachRelease(t, release.checkStore) }

// Req: I-14
func TestJournalsOfAllReleasesAreRead(t *testing.T) { forEachRelease(t, release.checkSQLite) }

// Req: I-14
func TestEnumValuesOfAllReleasesStayValid(t *testing.T) {
	present := newFiller(t)
	forEachRelease(t, func(r release, t *testing.T) {
		for _, kind := range r.Kinds {
			present.fill(t, kind, 0)
		}
		require.NotEmpty(t, r.Enums)
		for at, values := range r.Enums {
			assert.Subset(t, present.enums[at], values, at)
		}
	})
}

// Req: I-14
func TestEveryReleaseAndKindHasSamples(t *testing.T) {
	changelog := string(readFile(t, "../../../CHANGELOG.md"))
	for _, heading := range regexp.MustCompile(`(?m)^## \[?v?(\d[\w.-]+)`).FindAllStringSubmatch(changelog, -1) {
		assert.DirExists(t, filepath.Join(releasesDir, "v"+heading[1]), "see %s/README.md", releasesDir)
	}
	_, unreleased, _ := strings.Cut(changelog, "\n## Unreleased")
	unreleased, _, _ = strings.Cut(unreleased, "\n## ")
	var sampled []schema.GroupVersionKind
	forEachRelease(t, func(r release, _ *testing.T) { sampled = append(sampled, r.Kinds...) })
	for _, kind := range storedKinds() {
		assert.True(t, slices.Contains(sampled, kind) || strings.Contains(unreleased, kind.Kind),
			"%s has no sample. Until its release, name it in the section Unreleased of the changelog", kind.Kind)
	}
}

// storedKinds returns the kinds that have a list. The others are only bodies of requests.
func storedKinds() (kinds []schema.GroupVersionKind) {
	scheme := apiserver.NewScheme()
	for _, group := range scheme.PreferredVersionAllGroups() {
		for kind := range scheme.KnownTypes(group) {
			if group.Group != "" && scheme.Recognizes(group.WithKind(kind+"List")) {
				kinds = append(kinds, group.WithKind(kind))
			}
		}
	}
	slices.SortFunc(kinds, func(a, b schema.GroupVersionKind) int { return strings.Compare(a.Kind, b.Kind) })
	return kinds
}

func forEachRelease(t *testing.T, check func(release, *testing.T)) {
	dirs, err := filepath.Glob(releasesDir + "/v*")
	require.NoError(t, err)
	require.NotEmpty(t, dirs)
	for _, dir := range dirs {
		r := release{dir: dir}
		require.NoError(t, json.Unmarshal(readFile(t, filepath.Join(dir, "expected.json")), &r))
		t.Run(filepath.Base(dir), func(t *testing.T) { check(r, t) })
	}
}

// checkStore starts the server on the store, reads all objects, and updates the valid ones.
func (r release) checkStore(t *testing.T) {
	dataDir := filepath.Join(t.TempDir(), "store")
	snapshot := filepath.Join(t.TempDir(), "store.db")
	r.unpack(t, "store.db.gz", snapshot)
	// With another prefix, this restore does not replace the mark in the sample.
	_, err := etcd.Restore(t.Context(), etcd.RestoreOptions{Snapshot: snapshot, DataDir: dataDir, Prefix: "/other"})
	require.NoError(t, err)
	withEtcd(t, dataDir, func(client *clientv3.Client) {
		keys := readOtherKeys(t, client)
		assertNothingLost(t, "other keys", r.OtherKeys, keys)
		// With the mark, the server would hold the Units.
		require.NoError(t, etcd.NewMarks(client, apiserver.EtcdPrefix).Remove(t.Context(), *keys.Restored))
	})

	// The server logs that it cannot update the filled Units. That is expected, because they are not valid.
	server := startServer(t, "--data-dir="+dataDir)
	require.NotEmpty(t, r.Objects)
	for path, stored := range r.Objects {
		code, body := server.send(t, http.MethodGet, path, "", nil)
		if !assert.Equal(t, http.StatusOK, code, "%s: %s", path, body) {
			continue
		}
		assertNothingLost(t, path, stored, json.RawMessage(body))
		if strings.Contains(path, "/namespaces/"+filledNamespace+"/") {
			continue
		}
		code, body = server.send(t, http.MethodPatch, path, "application/merge-patch+json", []byte(`{"metadata":{"labels":{"a":"b"}}}`))
		require.Equal(t, http.StatusOK, code, "update %s: %s", path, body)
		assertNothingLost(t, "updated spec of "+path, decode(string(stored))["spec"], decode(string(body))["spec"])
	}
}

// otherKeys is what the store has besides objects.
type otherKeys struct {
	Identity etcd.Identity
	Restored *etcd.Mark
	Journal  []journal.Mark
}

func readOtherKeys(t *testing.T, client *clientv3.Client) otherKeys {
	summary, err := etcd.NewIdentities(client, apiserver.EtcdPrefix).Summary(t.Context())
	require.NoError(t, err)
	restored, err := etcd.NewMarks(client, apiserver.EtcdPrefix).Read(t.Context())
	require.NoError(t, err)
	require.NotNil(t, restored, "the mark of a restore is not found")
	marks, err := newJournalMarks(client, apiserver.EtcdPrefix).List(t.Context())
	require.NoError(t, err)
	require.NotEmpty(t, marks, "the marks of the journal are not found")
	return otherKeys{Identity: summary.Identity, Restored: restored, Journal: marks}
}

func (r release) checkSQLite(t *testing.T) {
	dataDir := t.TempDir()
	r.unpack(t, "journal.db.gz", filepath.Join(dataDir, "journal", "journal.db"))
	options, err := (&JournalOptions{}).database(dataDir)
	require.NoError(t, err)
	r.checkJournal(t, openDatabase(t, options))
	r.checkJournalBackup(t, sqlstore.Options{File: filepath.Join(dataDir, "restored.db")})
}

func (r release) checkJournalBackup(t *testing.T, empty sqlstore.Options) {
	database := openDatabase(t, empty)
	dump := readFile(t, filepath.Join(r.dir, "journal-backup.gz"))
	require.NoError(t, database.Restore(t.Context(), bytes.NewReader(dump), time.Now()))
	r.checkJournal(t, database)
}

// checkJournal finds each record by its namespace, its time and all selectors. Then it continues the journal.
func (r release) checkJournal(t *testing.T, database *sqlstore.Store) {
	require.NotEmpty(t, r.Records)
	var entry journal.Entry
	for _, stored := range r.Records {
		entry = journal.Entry{}
		require.NoError(t, json.Unmarshal(stored, &entry))
		query := journal.Query{
			Namespace: entry.Namespace, NamespaceUID: entry.NamespaceUID,
			Since: entry.OccurredAt.Time, Before: entry.OccurredAt.Add(time.Second),
		}
		for _, field := range []string{"type", "unit", "runID", "actor", "object.kind", "object.name"} {
			value, _ := journal.FieldValue(entry.JournalRecord, field)
			query.Conditions = append(query.Conditions, journal.Condition{Field: field, Value: value})
		}
		page, err := database.List(t.Context(), query)
		require.NoError(t, err)
		require.Len(t, page.Entries, 1, "record %s", entry.Name)
		assertNothingLost(t, "record "+entry.Name, stored, page.Entries[0])
	}

	added := journal.NewGap(physical.ActionInterrupted, time.Now(), time.Now(), "")
	_, err := database.Append(t.Context(), journal.Batch{Entries: []journal.Entry{{JournalRecord: added}}, Now: time.Now()})
	require.NoError(t, err)
	page, err := database.List(t.Context(), journal.Query{After: journal.Number(entry.JournalRecord)})
	require.NoError(t, err)
	require.NotEmpty(t, page.Entries)
	assert.Equal(t, added.UID, page.Entries[len(page.Entries)-1].UID)
	_, err = database.Trim(t.Context(), time.Now(), true)
	assert.NoError(t, err)
}

func (r release) unpack(t *testing.T, name, target string) {
	plain, err := gzip.NewReader(bytes.NewReader(readFile(t, filepath.Join(r.dir, name))))
	require.NoError(t, err)
	content, err := io.ReadAll(plain)
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(target), 0o700))
	require.NoError(t, os.WriteFile(target, content, 0o600))
}

func withEtcd(t *testing.T, dataDir string, use func(*clientv3.Client)) {
	store, err := etcd.Start(t.Context(), etcd.Options{DataDir: dataDir})
	require.NoError(t, err)
	defer store.Close(context.Background())
	client, err := etcd.Endpoints{Servers: []string{store.Endpoint()}}.Dial()
	require.NoError(t, err)
	defer client.Close()
	use(client)
}

func openDatabase(t *testing.T, options sqlstore.Options) *sqlstore.Store {
	database, err := sqlstore.Open(options)
	require.NoError(t, err)
	t.Cleanup(func() { database.Close() })
	return database
}

func readFile(t *testing.T, name string) []byte {
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	return content
}
