package storebackup

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// fixture is an installation with a backup at minute 17, in a synctest bubble. The bubble begins at midnight.
type fixture struct {
	Options

	t      *testing.T
	host   *corefake.Clientset
	volume backuptest.Volume
	events kubekit.Events
	// records has the action and the message of each record.
	records []string
}

// Record implements journal.Recorder.
func (f *fixture) Record(records ...*v1alpha1.JournalRecord) {
	for _, record := range records {
		f.records = append(f.records, record.Action+" "+record.Subject+record.Message)
	}
}

// names returns the names of the backups with a prefix.
func (f *fixture) names(prefix string) []string {
	return slices.DeleteFunc(f.volume.Names(f.t), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

func newFixture(t *testing.T) *fixture {
	hourly, err := schedule.Parse("17 * * * *")
	require.NoError(t, err)
	f := &fixture{t: t, volume: backuptest.NewVolume(t)}
	f.host = corefake.New(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "server", Name: "backup"}, Data: f.volume.Secret(),
	})
	f.Options = Options{
		Settings: Settings{
			Secret: "backup", Schedule: hourly, Keep: 2, Snapshot: backuptest.Stream(backuptest.Complete("store")),
			JournalSnapshot: backuptest.Stream(backuptest.Complete("journal")), Journal: f,
		},
		Volume: f.volume.Directory, Secrets: f.host.CoreV1().Secrets("server"), ConfigMaps: f.host.CoreV1().ConfigMaps("server"),
		Installation: installation("a"), Recorder: &f.events, Clock: clock.RealClock{}, Report: func(string) {},
	}
	return f
}

func installation(id string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return id, nil }
}

// run runs a new server for some time. It returns its last metrics as hour and minute, or "" for one that has no sample.
func (f *fixture) run(d time.Duration) (last, due string) {
	f.Metrics = NewMetrics(prometheus.NewRegistry())
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(f.t, New(f.Options).Run(ctx)) })
	time.Sleep(d)
	synctest.Wait()
	read := func(metric prometheus.Collector) string {
		if testutil.CollectAndCount(metric) == 0 {
			return ""
		}
		return time.Unix(int64(testutil.ToFloat64(metric)), 0).UTC().Format("15:04")
	}
	last = read(f.Metrics.last)
	due = read(f.Metrics.due)
	cancel()
	running.Wait()
	assert.Empty(f.t, read(f.Metrics.due), "after the end of the controller")
	return last, due
}

func (f *fixture) status() map[string]string {
	status, err := f.ConfigMaps.Get(f.t.Context(), ConfigMapName, metav1.GetOptions{})
	require.NoError(f.t, err)
	return status.Data
}

// Req: L-07
func TestStoreBackupsSurviveRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.run(2 * time.Hour)
		last, due := f.run(time.Minute)
		assert.Equal(t, []string{"store-a/20000101T001700Z.db.age", "store-a/20000101T011700Z.db.age"}, f.names("store-"))
		assert.Equal(t, "01:17", last)
		assert.Equal(t, "02:17", due)
		assert.Equal(t, backuptest.Complete("store"), f.volume.Fetch(t, f.status()[keyName]))
		assert.Len(t, f.events.With("Normal BackedUp"), 6, "three of the store and three of the journal")

		time.Sleep(5 * time.Hour)
		last, _ = f.run(5 * time.Minute)
		assert.Equal(t, "07:01", last, "the missed backups are made up once")
	})
}

// Req: L-07
func TestFailingStoreBackupStaysDue(t *testing.T) {
	for want, fault := range map[string]func(*fixture){
		`secrets "absent" not found`: func(f *fixture) { f.Secret = "absent" },
		"--backup-volume":            func(f *fixture) { f.Volume = "" },
		"cannot use the volume":      func(f *fixture) { f.Volume = os.DevNull },
		"is incomplete":              func(f *fixture) { f.Snapshot = backuptest.Stream([]byte("store")) },
		"no leader": func(f *fixture) {
			f.Snapshot = backuptest.Source(func(context.Context, io.Writer) error { return errors.New("no leader") })
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			healthy := f.Options
			fault(f)
			f.run(time.Hour)
			last, due := f.run(time.Hour)
			assert.Empty(t, last)
			assert.Equal(t, "00:00", due)
			assert.Contains(t, f.status()[keyProblem], want)
			assert.LessOrEqual(t, len(f.events.With("Warning")), 2, "at most one for the store and one for the journal")
			assert.NotEmpty(t, f.events.With("Warning"))

			f.Options = healthy
			last, _ = f.run(time.Minute)
			assert.Equal(t, "02:00", last)
			assert.NotContains(t, f.status(), keyProblem)
		})
	}
}

// Req: L-07
func TestAnotherStoreNeverReplacesBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.run(time.Hour)
		good := f.names("store-")

		f.Installation = func(context.Context) (string, error) { return "", errors.New("the store is empty") }
		_, due := f.run(3 * time.Hour)
		assert.Equal(t, good, f.names("store-"))
		assert.Equal(t, "01:00", due, "the alert needs a sample, also if no attempt begins")

		f.Installation = installation("b")
		f.run(3 * time.Hour)
		assert.Equal(t, append(good, "store-b/20000101T051700Z.db.age", "store-b/20000101T061700Z.db.age"), f.names("store-"))
	})
}

// Otherwise a full target would stay full: the server's image has no shell.
//
// Req: L-07
func TestLowerKeepFreesFailingTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.run(2 * time.Hour)
		require.NoError(t, os.Mkdir(filepath.Join(f.Volume, "store-a", "20000101T021700Z.db.age"), 0o700))
		f.Keep = 1
		f.run(17*time.Minute + time.Second)
		assert.Contains(t, f.status()[keyProblem], "cannot use the volume")
		assert.Equal(t, []string{"store-a/20000101T011700Z.db.age"}, f.names("store-"))
	})
}

// Req: L-07
func TestCorrectedClockHidesNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		const future = "2030-01-01T00:00:00Z"
		_, err := f.ConfigMaps.Create(t.Context(), &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: ConfigMapName},
			Data:       map[string]string{keyInstallation: "a", keyEnabledAt: future, keySucceededAt: future},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
		f.Secret = "absent"
		_, due := f.run(2 * time.Hour)
		assert.Equal(t, "00:00", due)
	})
}

// Req: L-07
func TestEachNewReasonHasOneEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Secret = "absent"
		f.run(time.Hour)
		f.Secret = "backup"
		f.Volume = os.DevNull
		f.run(time.Hour)
		assert.Len(t, f.events.With("Warning BackupSecretInvalid"), 2, "one for the store and one for the journal")
		assert.Len(t, f.events.With("Warning TargetFailed"), 2)
	})
}

// Req: L-07
func TestUnwritableStatusReplacesNoBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.run(time.Hour)
		good := f.names("store-")
		f.host.PrependReactor("update", "configmaps", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, errors.New("denied")
		})
		_, due := f.run(time.Hour)
		assert.Equal(t, good, f.names("store-"))
		assert.Equal(t, "01:17", due, "the alert reports it")
	})
}

// Req: R-04, L-07
func TestJournalHasOwnBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Keep = 10
		f.run(5 * time.Hour)
		newest := []string{
			"journal-a/20000101T021700Z.db.age", "journal-a/20000101T031700Z.db.age", "journal-a/20000101T041700Z.db.age",
		}
		assert.Equal(t, newest, f.names("journal-"))
		assert.Equal(t, backuptest.Complete("journal"), f.volume.Fetch(t, f.status()[journalPrefix+keyName]))

		f.records = nil
		f.JournalSnapshot = backuptest.Source(func(context.Context, io.Writer) error { return errors.New("the database is away") })
		last, _ := f.run(2 * time.Hour)
		assert.Equal(t, "06:17", last)
		assert.NotContains(t, f.status(), keyProblem)
		assert.Contains(t, f.status()[journalPrefix+keyProblem], "the database is away")
		assert.Equal(t, newest, f.names("journal-"))
		assert.ElementsMatch(t, []string{
			"Taken store-a/20000101T051700Z.db.age", "Taken store-a/20000101T061700Z.db.age",
			"Failed no backup of the journal: SnapshotFailed",
		}, f.records)
	})
}

func TestWithoutSecretNothingHappens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Secret = ""
		_, due := f.run(time.Hour)
		assert.Empty(t, due)
		assert.Empty(t, f.host.Actions())
	})
}
