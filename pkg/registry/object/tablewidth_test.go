package object_test

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/cli-runtime/pkg/printers"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
)

// Req: A-08
func TestTablesOfDemoFitInto120Columns(t *testing.T) {
	const longestAge = "4m42s"
	text, err := os.ReadFile("testdata/demo.yaml")
	require.NoError(t, err)
	var samples map[string]json.RawMessage
	require.NoError(t, yaml.Unmarshal(text, &samples))

	for name, lister := range listers(t) {
		t.Run(name, func(t *testing.T) {
			require.Contains(t, samples, name)
			list := lister.NewList()
			require.NoError(t, yaml.UnmarshalStrict(fmt.Appendf(nil, `{"items":%s}`, samples[name]), list))
			converted, err := lister.ConvertToTable(t.Context(), list, nil)
			require.NoError(t, err)
			var printed strings.Builder
			require.NoError(t, printers.NewTablePrinter(printers.PrintOptions{}).PrintObj(converted, &printed))
			t.Log("\n" + printed.String())

			header, _, _ := strings.Cut(printed.String(), "\n")
			beforeAge, afterAge, found := strings.Cut(header, " AGE")
			require.True(t, found)
			assert.LessOrEqual(t, len(beforeAge+" "+longestAge), 120)
			assert.LessOrEqual(t, len(strings.Fields(afterAge)), 1, "only one text may follow the age")
		})
	}
}

// listers returns the storage of each kind, also of those that only the server writes.
func listers(t *testing.T) map[string]rest.Lister {
	t.Helper()
	scheme := newScheme()
	group := object.NewGroup(scheme, noStorage{}, clocktesting.NewFakeClock(now))
	require.NoError(t, physicalregistry.InstallAlarms(group))
	require.NoError(t, physicalregistry.InstallJournalRecords(group, nil))
	all := map[string]rest.Lister{
		"Alarm":         group.Served["alarms"].(rest.Lister),
		"JournalRecord": group.Served["journalrecords"].(rest.Lister),
	}
	for _, k := range kinds(t, scheme) {
		all[k.gvk.Kind] = k.main
	}
	return all
}
