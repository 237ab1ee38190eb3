package app

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
)

// Req: S-16
func TestScanRefusesUnknownFields(t *testing.T) {
	var config probeapi.ScanConfig
	skewtest.Fill(&config)
	document, err := json.Marshal(config)
	require.NoError(t, err)
	options := &Options{}
	options.Config = filepath.Join(t.TempDir(), "scan.json")
	for path, variant := range skewtest.Variants(document) {
		if strings.HasSuffix(path, ".nodeSelector") {
			continue // It has labels, not fields.
		}
		require.NoError(t, os.WriteFile(options.Config, variant, 0o600))
		assert.ErrorContains(t, runScan(t.Context(), options, logr.Discard()), skewtest.Field, path)
	}
}
