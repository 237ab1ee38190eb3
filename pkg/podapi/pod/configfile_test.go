package pod

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
)

// mount is a directory like a mounted ConfigMap: file → ..data/file, ..data → a directory that is replaced.
type mount struct {
	dir string
	n   int
}

func (m *mount) write(t *testing.T, text string) {
	t.Helper()
	m.n++
	version := "..version" + strings.Repeat("x", m.n)
	require.NoError(t, os.Mkdir(filepath.Join(m.dir, version), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(m.dir, version, "config.json"), []byte(text), 0o644))
	link := filepath.Join(m.dir, "..data_tmp")
	require.NoError(t, os.Symlink(version, link))
	require.NoError(t, os.Rename(link, filepath.Join(m.dir, "..data")))
	if m.n == 1 {
		require.NoError(t, os.Symlink(filepath.Join("..data", "config.json"), filepath.Join(m.dir, "config.json")))
	}
}

// parse reads a config that is a list of names.
func parse(data []byte) (names []string, err error) {
	err = json.Unmarshal(data, &names)
	return names, err
}

// Req: P-11
func TestConfigFileFollowsAMountedConfigMap(t *testing.T) {
	m := &mount{dir: t.TempDir()}
	applied := make(chan []string, 10)
	refused := make(chan error, 10)
	file := ConfigFile[[]string]{
		Path:   filepath.Join(m.dir, "config.json"),
		Clock:  clock.RealClock{},
		Log:    logr.Discard(),
		Parse:  parse,
		Apply:  func(c []string) { applied <- c },
		Refuse: func(err error) { refused <- err },
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); file.Run(ctx) }()

	wantRefused := func(message string) {
		t.Helper()
		select {
		case err := <-refused:
			assert.ErrorContains(t, err, message)
		case c := <-applied:
			t.Fatalf("applied %+v, want error %q", c, message)
		case <-time.After(30 * time.Second):
			t.Fatalf("no error %q within 30 s", message)
		}
	}
	wantApplied := func(names int) {
		t.Helper()
		select {
		case err := <-refused:
			t.Fatalf("refused with %v", err)
		case c := <-applied:
			assert.Len(t, c, names)
		case <-time.After(30 * time.Second):
			t.Fatal("not applied within 30 s")
		}
	}
	wantRefused("no such file")
	m.write(t, `[]`)
	wantApplied(0)
	m.write(t, `["mixer"]`)
	wantApplied(1)
	m.write(t, `[`)
	wantRefused("unexpected end")
	m.write(t, `["mixer"]`)
	wantApplied(1)
	m.write(t, strings.Repeat(" ", maxConfigSize)+`[]`)
	wantRefused("larger than")
	require.NoError(t, os.Remove(filepath.Join(m.dir, "config.json")))
	wantRefused("no such file")

	cancel()
	<-ended
	assert.Empty(t, applied, "want each version reported once")
	assert.Empty(t, refused)
}

// Req: P-11 (a file system without notifications)
func TestConfigFileIsPolledWithoutNotifications(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.json")
	count := 0
	file := ConfigFile[[]string]{
		Path: path, Log: logr.Discard(), Parse: parse, Apply: func([]string) { count++ }, Refuse: func(err error) { t.Error(err) },
	}
	var last version
	for i, text := range []string{`[]`, `[ ]`} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		for range 3 {
			last = file.load(last)
		}
		assert.Equal(t, i+1, count)
	}
}
