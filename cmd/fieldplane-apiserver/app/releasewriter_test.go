//go:build extended

package app

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/utils/clock"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/postgrestest"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

// variants is the number of filled objects of a kind. Three distinguish seven bools in one struct.
const variants = 3

var keepAs = flag.String("keep-samples-as", "", "keep the new samples as those of this release, such as v0.2.0")

// Req: I-14
func TestNewSamplesAreRead(t *testing.T) {
	target := filepath.Join(releasesDir, *keepAs)
	if *keepAs != "" {
		require.Regexp(t, `^v\d+\.\d+\.\d+[\w.-]*$`, *keepAs)
		require.NoDirExists(t, target, "the samples of a release never change")
	}
	values := newFiller(t)
	r := &release{dir: t.TempDir(), Kinds: storedKinds(), Enums: values.enums, Objects: map[string]json.RawMessage{}}
	r.writeStore(t, values)
	r.writeJournal(t, values)
	expected, err := json.MarshalIndent(r, "", " ")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "expected.json"), append(expected, '\n'), 0o644))

	r.checkStore(t)
	r.checkSQLite(t)
	r.checkPostgreSQL(t)
	if *keepAs != "" && !t.Failed() {
		require.NoError(t, os.CopyFS(target, os.DirFS(r.dir)))
	}
}

func (r *release) writeStore(t *testing.T, values *filler) {
	dataDir := filepath.Join(t.TempDir(), "store")
	// The server stops at the end of the subtest.
	t.Run("examples", func(t *testing.T) {
		r.createExamples(t, startServer(t, "--data-dir="+dataDir, "--leader-election-identity=server-1"))
	})
	withEtcd(t, dataDir, func(client *clientv3.Client) {
		for _, kind := range r.Kinds {
			if kind.Kind != "JournalRecord" {
				r.putFilled(t, client, kind, values)
			}
		}
		identities := etcd.NewIdentities(client, apiserver.EtcdPrefix)
		summary, err := identities.Summary(t.Context())
		require.NoError(t, err)
		summary.Identity.Replaced = []string{"former"}
		_, err = identities.SetIdentity(t.Context(), summary, summary.Identity, new(newMark(clock.RealClock{})))
		require.NoError(t, err)
		r.OtherKeys = readOtherKeys(t, client)

		var snapshot bytes.Buffer
		require.NoError(t, etcd.StreamFrom(client)(t.Context(), &snapshot))
		r.pack(t, "store.db.gz", snapshot.Bytes())
	})
}

func (r *release) createExamples(t *testing.T, server *testServer) {
	files, err := filepath.Glob("../../../artifacts/examples/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		// The server refuses machines at loopback addresses.
		manifests := strings.ReplaceAll(string(readFile(t, file)), "127.0.50.", "192.0.2.")
		for manifest := range strings.SplitSeq(manifests, "\n---\n") {
			var object metav1.PartialObjectMetadata
			require.NoError(t, yaml.Unmarshal([]byte(manifest), &object))
			if !strings.Contains(object.APIVersion, ".fieldplane.dev/") {
				continue
			}
			url := objectPath(object.GroupVersionKind(), &object)
			code, body := server.send(t, http.MethodPost, path.Dir(url), "application/yaml", []byte(manifest))
			require.Equal(t, http.StatusCreated, code, "%s: %s", url, body)
			created := decode(string(body))
			// The server may change these parts when it starts.
			delete(created, "status")
			delete(created["metadata"].(map[string]any), "resourceVersion")
			delete(created["metadata"].(map[string]any), "managedFields")
			r.Objects[url] = encode(created)
		}
	}
}

// putFilled uses the keys and the codec of the server. The API would refuse these objects, because some fields exclude each other.
func (r *release) putFilled(t *testing.T, client *clientv3.Client, kind schema.GroupVersionKind, values *filler) {
	scheme := apiserver.NewScheme()
	factory := apiserver.NewStorageFactory(*storagebackend.NewDefaultConfig(apiserver.EtcdPrefix, nil), apiserver.StorageMediaType, scheme,
		serializer.NewCodecFactory(scheme))
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	for variant := range variants {
		object := values.fill(t, kind, variant)
		metadata := object.(metav1.Object)
		metadata.SetNamespace(filledNamespace)
		metadata.SetName(fmt.Sprint("variant-", variant))
		metadata.SetUID(uuid.NewUUID())
		r.Objects[objectPath(kind, metadata)] = encode(object)

		config, err := factory.NewConfig(resource.GroupResource(), object)
		require.NoError(t, err)
		stored, err := runtime.Encode(config.Codec, object)
		require.NoError(t, err)
		key := path.Join(config.Prefix, factory.ResourcePrefix(resource.GroupResource()), filledNamespace, metadata.GetName())
		_, err = client.Put(t.Context(), key, string(stored))
		require.NoError(t, err)
	}
}

func objectPath(kind schema.GroupVersionKind, object metav1.Object) string {
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	return path.Join("/apis", kind.Group, kind.Version, "namespaces", object.GetNamespace(), resource.Resource, object.GetName())
}

// writeJournal stores one record of each type in both databases.
func (r *release) writeJournal(t *testing.T, values *filler) {
	kind := physical.SchemeGroupVersion.WithKind("JournalRecord")
	values.fill(t, kind, 0)
	batch := journal.Batch{Now: time.Unix(1_750_000_000, 0)}
	for variant := range values.enums["JournalRecord.type"] {
		record := values.fill(t, kind, variant).(*physical.JournalRecord)
		record.UID = uuid.NewUUID()
		entry := journal.Entry{JournalRecord: record}
		if record.Type != physical.RecordGap {
			entry.Namespace = filledNamespace
			entry.NamespaceUID = "uid-of-namespace"
		}
		batch.Entries = append(batch.Entries, entry)
	}

	postgres := postgrestest.Start(t)
	url := postgres.NewDatabase(t)
	_, err := openDatabase(t, sqlstore.Options{URL: url}).Append(t.Context(), batch)
	require.NoError(t, err)
	r.pack(t, "journal.sql.gz", postgres.Dump(t, url))

	file := filepath.Join(t.TempDir(), "journal.db")
	sqlite := openDatabase(t, sqlstore.Options{File: file})
	_, err = sqlite.Append(t.Context(), batch)
	require.NoError(t, err)
	page, err := sqlite.List(t.Context(), journal.Query{})
	require.NoError(t, err)
	require.Len(t, page.Entries, len(batch.Entries))
	for _, entry := range page.Entries {
		r.Records = append(r.Records, encode(entry))
	}
	var dump bytes.Buffer
	require.NoError(t, sqlite.Dump(t.Context(), &dump))
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "journal-backup.gz"), dump.Bytes(), 0o644))
	require.NoError(t, sqlite.Close())
	r.pack(t, "journal.db.gz", readFile(t, file))
}

func (r *release) pack(t *testing.T, name string, content []byte) {
	var packed bytes.Buffer
	writer := gzip.NewWriter(&packed)
	_, err := writer.Write(content)
	require.NoError(t, err)
	require.NoError(t, writer.Close())
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, name), packed.Bytes(), 0o644))
}
