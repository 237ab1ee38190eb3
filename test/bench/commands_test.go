//go:build extended

package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// BenchmarkLongCommands times what users wait for: apply, each command that reads a site, and the first load of each console page.
// The second site is ten times as large, so a time that grows by more than that grows faster than its input.
func BenchmarkLongCommands(b *testing.B) {
	for _, size := range []struct{ units, records int }{{20, 10_000}, {200, 100_000}} {
		b.Run(fmt.Sprintf("%d Units and %d records", size.units, size.records), func(b *testing.B) {
			useNewCluster(b)
			hideTotalTime(b)
			site := keptNamespace(b, "commands")
			devices := startChangingDevices(b, liveNet, size.units)
			// Stop the last device, so that the site has an alarm.
			devices[size.units-1].Stop()
			manifest := filepath.Join(b.TempDir(), "site.yaml")
			require.NoError(b, os.WriteFile(manifest, siteManifest(b, devices), 0o600))
			apply := func() { env.MustKubectl(b, "", "apply", "--server-side", "-n", site, "-f", manifest) }
			reportMedian(b, "apply", 1, apply)
			waitForPods(b, podspec.RuntimeLabel, size.units)
			fillJournal(b, site, size.units, size.records)
			// Let the new pods finish their start, so that the times are those of a site at rest.
			time.Sleep(30 * time.Second)

			reportMedian(b, "apply again", 1, apply)
			for _, command := range []string{
				"validate -f " + manifest, "status", "status line-0", "tags line-0", "alarm list", "alarm report", "device doctor module-0",
				"device channels module-0", "device export module-0", "machine list", "station list",
				"journal line-0", "journal --type Hold", "journal", "journal -o csv", "journal -o json",
			} {
				reportMedian(b, strings.TrimSuffix(command, " -f "+manifest), 3, func() {
					output, err := env.Plugin(b.Context(), site, strings.Fields(command)...).CombinedOutput()
					// These devices change a value at each read, which the doctor's last check reports.
					require.True(b, err == nil || bytes.Contains(output, []byte("values are wrong")), "%s: %.2000s", command, output)
				})
			}

			link := browser.StartConsole(b, env.Plugin(b.Context(), site, "console"))
			var pages map[string]float64
			require.NoError(b, json.Unmarshal([]byte(browser.Run(b, "first-load.mjs", link, nil)), &pages))
			for _, page := range slices.Sorted(maps.Keys(pages)) {
				report(b, pages[page], "ms-page-"+page, "")
			}
		})
	}
}

func reportMedian(b *testing.B, what string, runs int, run func()) {
	var times []time.Duration
	for range runs {
		began := time.Now()
		run()
		times = append(times, time.Since(began))
	}
	report(b, milliseconds(times, 0.5), "ms-"+strings.ReplaceAll(what, " ", "-"), "")
}

// unitManifest takes the number of a Unit, and the spec of its device.
const unitManifest = `
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: module-%[1]d}
spec: %[2]s
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: module-%[1]d}
spec:
  unitRef: {name: line-%[1]d}
  tagsFrom: [{ioModuleRef: {name: module-%[1]d}, channels: ["*"]}]
  tags: [{name: valve, ioModuleRef: {name: module-%[1]d}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false"}]
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: line-%[1]d}
spec: {}
`

// siteManifest returns a Unit with 100 tags for each device.
func siteManifest(b *testing.B, devices []*modbustest.Device) []byte {
	inline := func(value any) []byte {
		text, err := json.Marshal(value)
		require.NoError(b, err)
		return text
	}
	profile := meterProfile()
	profile.Channels = profile.Channels[:100]
	const head = "apiVersion: physical.fieldplane.dev/v1alpha1\nkind: DeviceProfile\nmetadata: {name: meter}\nspec: "
	text := append([]byte(head), inline(profile)...)
	for i, device := range devices {
		device.Unit(1).SetCoil(0, false)
		spec := modbusSpec(device)
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "meter"}
		text = fmt.Appendf(text, unitManifest, i, inline(spec))
	}
	return text
}

// fillJournal adds holds and alarms of the last hour to the server's database.
func fillJournal(b *testing.B, site string, units, records int) {
	namespace, err := env.Host().CoreV1().Namespaces().Get(b.Context(), site, metav1.GetOptions{})
	require.NoError(b, err)
	store, err := sqlstore.Open(sqlstore.Options{File: filepath.Join(env.Dir, "store/journal/journal.db")})
	require.NoError(b, err)
	defer store.Close()
	began := time.Now().Add(-time.Hour)
	var entries []journal.Entry
	for i := range records {
		unit := fmt.Sprint("line-", i/10%units)
		record := &v1alpha1.JournalRecord{
			ObjectMeta: metav1.ObjectMeta{Namespace: site, UID: uuid.NewUUID()},
			OccurredAt: metav1.NewMicroTime(began.Add(time.Duration(i) * time.Hour / time.Duration(records))),
			Unit:       unit, Object: &v1alpha1.RecordObject{Kind: "Unit", Name: unit},
			Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionBegan, Priority: v1alpha1.AlarmHigh, Subject: fmt.Sprint("tag-", i%100),
			Message: fmt.Sprintf("The level is %d l, above its limit of 900 l", 901+i%100), CorrelationID: string(uuid.NewUUID()),
		}
		if i%10 == 0 {
			record.Type = v1alpha1.RecordHold
		}
		entries = append(entries, journal.Entry{JournalRecord: record, NamespaceUID: namespace.UID})
	}
	for batch := range slices.Chunk(entries, 1000) {
		// The server writes too, and only one program can empty the write-ahead log at a time.
		testkit.Within(time.Minute).Until(b, func() string {
			_, err := store.Append(b.Context(), journal.Batch{Entries: batch, Now: time.Now()})
			return testkit.Unless(err == nil, "%v", err)
		})
	}
}
