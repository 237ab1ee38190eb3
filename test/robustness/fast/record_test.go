package fast

import (
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/robustness/history"
)

var records = flag.String("record", "", "the directory for the record of each test; see record.sh")

// saveRecord appends a run to the record of its test, if records are requested.
func saveRecord(t *testing.T, h *history.History) {
	if *records == "" {
		return
	}
	require.NoError(t, os.MkdirAll(*records, 0o700))
	name := strings.ReplaceAll(t.Name(), "/", ".")
	file, err := os.OpenFile(filepath.Join(*records, name[:min(len(name), 255)]), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(t, err)
	_, err = file.WriteString("A run begins.\n" + h.Record())
	require.NoError(t, err)
	require.NoError(t, file.Close())
	// The collector's goroutines would change the order of the others, so it works only between runs.
	runtime.GC()
}
