package journal

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

func newSession(j *plugintest.Journal) *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		return []*cobra.Command{NewCommand(env)}
	})).UseJournal(j)
}

func newJournal(records ...record) *plugintest.Journal {
	return (&plugintest.Journal{}).Add(records...)
}

// night has a batch with a hold, and records before and beside it.
func night() *plugintest.Journal {
	records := []record{
		{OccurredAt: ago(30 * time.Hour), Type: "Gap", Until: new(ago(29 * time.Hour))},
		{OccurredAt: ago(9 * time.Hour), Type: "Run", Action: "Began", Actor: "alice"},
		{OccurredAt: ago(9 * time.Hour), Type: "Run", Action: "Parameters", Changes: changed("pump/speed", "", "30")},
		{OccurredAt: ago(7 * time.Hour), Type: "Hold", Action: "Began", Subject: "Interlock(overfill)", Message: "interlock overfill"},
		{OccurredAt: ago(6 * time.Hour), Type: "Gap", Until: new(ago(5 * time.Hour)), Message: "the database was away"},
		{OccurredAt: ago(4 * time.Hour), Type: "Write", Actor: "a,b=c", Changes: changed("pump/speed", "30", "-4"), Reason: "=foam\x1b"},
		{OccurredAt: ago(3 * time.Hour), Type: "State", Action: "Stopped", Changes: changed("state", "Stopping", "Stopped")},
		{OccurredAt: ago(2 * time.Hour), Type: "State", Action: "Idle", Changes: changed("state", "Resetting", "Idle")},
		{OccurredAt: ago(2 * time.Hour), Type: "Run", Action: "Ended"},
	}
	for i := range records {
		if records[i].Type != "Gap" {
			records[i].Unit = "mixer"
			records[i].RunID = "B-1"
		}
	}
	elsewhere := record{Type: "Command", Action: "HOLD", Unit: "filler"}
	elsewhere.Namespace = "site-b"
	return newJournal(records...).Add(record{Type: "Gap"}, elsewhere)
}

// numbers returns the numbers of the records in the output of -o json.
func numbers(t *testing.T, out string) []int {
	t.Helper()
	var all []int
	for line := range strings.Lines(out) {
		var r record
		require.NoError(t, json.Unmarshal([]byte(line), &r))
		require.Equal(t, "JournalRecord", r.Kind)
		number, err := strconv.Atoi(r.Name)
		require.NoError(t, err)
		all = append(all, number)
	}
	return all
}

// Req: R-04
func TestJournalShowsTheShiftInLocalTime(t *testing.T) {
	s := newSession(night())
	s.Clock.SetTime(plugintest.Now().In(time.FixedZone("CET", 3600)))
	s.Run(t, "journal").WantOK(t)
	s.Display.Colours = true
	s.Run(t, "journal", "-o", "wide")
	s.RunUnrecorded("journal", "-o", "json", "--since", "2026-11-29 06:00", "--before", "6h")
	assert.Equal(t, []int{4}, numbers(t, s.Out))
}

// Req: R-04
func TestOnlyTablesWithoutCursorAreSortedByTime(t *testing.T) {
	// The last record is stored late, and is not in the first page.
	j := newJournal(slices.Repeat([]record{{OccurredAt: ago(time.Minute), Type: "Export", Actor: "prompt"}}, 20)...)
	j.Add(record{OccurredAt: ago(time.Hour), Type: "Export", Actor: "late"})
	for args, sorted := range map[string]bool{
		"": true, "-o wide": true, "--type Export,Hold": true,
		"--after 1": false, "--cursor-file " + filepath.Join(t.TempDir(), "cursor"): false, "-w": false, "-o csv": false, "-o json": false,
	} {
		out := newSession(j).RunUnrecorded(strings.Fields("journal " + args)...).WantOK(t).Out
		require.Contains(t, out, "late", args)
		assert.Equal(t, sorted, strings.Index(out, "late") < strings.Index(out, "prompt"), args)
	}
}

// Req: R-04
func TestFlagsSelectRecords(t *testing.T) {
	for args, want := range map[string][]int{
		"-A":                              {4, 5, 6, 7, 8, 9, 10, 11},
		"filler -A":                       {5, 10, 11},
		"--user a,b=c":                    {5, 6, 10},
		"--type hold":                     {4, 5, 10},
		"--type Hold,Run --since 10h":     {2, 3, 4, 5, 9, 10},
		"--before 2026-11-29T05:00:00Z":   {2, 3},
		"--after 1 --since 1h --type Run": {2, 3, 5, 9, 10},
		"--run B-1":                       {2, 3, 4, 5, 6, 7, 8, 9},
		"--run B-1 --user alice":          {2, 5},
		"--run B-1 --type Write":          {5, 6},
	} {
		s := newSession(night()).RunUnrecorded(strings.Fields("journal -o json " + args)...).WantOK(t)
		assert.Equal(t, want, numbers(t, s.Out), args)
	}
	newSession(newJournal()).Run(t, "journal").WantOK(t)
	assert.Equal(t, 7, strings.Count(newSession(night()).RunUnrecorded("journal", "-o", "yaml").Out, "---\n"))
}

// Req: R-04
func TestCSVHasUTCAndNoFormulas(t *testing.T) {
	s := newSession(night())
	s.Clock.SetTime(plugintest.Now().In(time.FixedZone("CET", 3600)))
	rows, err := csv.NewReader(strings.NewReader(s.Run(t, "journal", "--since", "48h", "-o", "csv").WantOK(t).Out)).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 11)
	for column, want := range map[string]string{
		"number": "6", "occurredAt": "2026-11-29T08:00:00.000000Z", "actor": "a,b=c", "reason": `'=foam\x1b`, "until": "",
		"changes": "pump/speed 30 → -4",
	} {
		assert.Equal(t, want, rows[6][slices.Index(rows[0], column)])
	}
}

// Req: R-06
func TestSpreadsheetKeepsTextsThatLookLikeNumbers(t *testing.T) {
	marked := []string{"007", "1.10", "1,5", "-4", "+49", "12E3", "3-4", "1/2", "12:30", "1 pm", "MAR-27", "5%", "$5", "123456789012"}
	kept := []string{"", "0", "42", "B-1042", "E-10", "decanter-1", "may", "5 °C"}
	for _, text := range slices.Concat(marked, kept) {
		export := func(flags ...string) string {
			s := newSession(newJournal(record{Type: "Run", Action: "Began", Subject: text, OccurredAt: ago(time.Minute)}))
			return s.RunUnrecorded(append([]string{"journal"}, flags...)...).WantOK(t).Out
		}
		want := "\uFEFF" + export("-o", "csv")
		if slices.Contains(marked, text) {
			before, after, _ := strings.Cut(want, "Began")
			want = before + "Began" + strings.Replace(after, text, "'"+text, 1)
		}
		assert.Equal(t, want, export("--spreadsheet"), text)
		assert.Equal(t, want, export("--spreadsheet", "-o", "csv"), text)
		assert.NotContains(t, export("--spreadsheet", "--no-headers"), "\uFEFF", text)
	}
	newSession(night()).Run(t, "journal", "--spreadsheet", "-o", "json").WantRefused(t)
}

// Req: R-06
func TestCSVHasTheTypedReason(t *testing.T) {
	for _, reason := range []string{`Frost; -5 °C at the 2" pipe`, "ポンプ\u3000交換", "5\u00a0bar", `-5 °C; see "D:\log"`} {
		for _, flag := range []string{"--spreadsheet", "-ocsv"} {
			s := newSession(newJournal(record{Type: "Write", Reason: reason, OccurredAt: ago(time.Minute)}))
			rows, err := csv.NewReader(strings.NewReader(s.RunUnrecorded("journal", flag).WantOK(t).Out)).ReadAll()
			require.NoError(t, err)
			assert.Equal(t, reason, strings.TrimPrefix(rows[1][slices.Index(rows[0], "reason")], "'"))
		}
	}
}

// Req
func TestReportOfBatchHasEachRunInOrder(t *testing.T) {
	j := newJournal()
	add := func(unit string, minutes time.Duration, r record) {
		r.Unit = unit
		r.OccurredAt = ago(minutes * time.Minute)
		if r.Type != "Gap" {
			r.RunID = "run-of-" + unit
		}
		j.Add(r)
	}
	began := record{Type: "Run", Action: "Began", Subject: "B-1", Object: of("Batch", "B-1"), Actor: "alice"}
	add("mixer", 60, began)
	add("mixer", 60, record{Type: "Run", Action: "Rules", Changes: slices.Concat(
		changed("interlock overfill", "", "tank/level is above 90"), changed("start step 1", "", "write true to pump/on"))})
	add("mixer", 60, record{Type: "Run", Action: "Parameters", Changes: changed("size", "", "40")})
	add("mixer", 30, record{Type: "Run", Action: "Ended", Subject: "Complete"})
	// These events come after an outage of the server.
	add("mixer", 59, record{Type: "Step", Action: "start", Outcome: "Done", Message: "write true to pump/on"})
	add("mixer", 50, record{Type: "Gap", Until: new(ago(49 * time.Minute)), Message: "no runtime observed the Unit"})
	add("mixer", 31, record{
		Type: "Run", Action: "Result", Outcome: "Complete", Message: "pump/dosed is above 40", Changes: changed("pump/dosed", "", "41 l"),
	})
	add("packer", 40, record{Type: "Gap", Message: "before the run of the packer, and not of the mixer"})
	add("packer", 20, began)
	add("", 10, record{Type: "Gap", Message: "after the run of the mixer"})
	add("filler", 5, record{Type: "Run", Action: "Began"})
	newSession(j).Run(t, "journal", "--batch", "B-1").WantOK(t)
	assert.Equal(t, []int{1, 2, 3, 5, 6, 7, 4, 9, 10}, numbers(t, newSession(j).RunUnrecorded("journal", "--batch=B-1", "-ojson").Out))
	assert.Contains(t, newSession(j).RunUnrecorded("journal", "-owide").Out, "interlock overfill = tank/level is above 90")
}

// Req: R-07
func TestReportBeginsWithHoldsAndAlarms(t *testing.T) {
	j := newJournal()
	for i, r := range []record{
		{Type: "Run", Action: "Began"},
		{Type: "Step", Action: "start", Outcome: "Done", Message: "write true to pump/on"},
		{Type: "Alarm", Action: "Began", Priority: "Low", Message: "Oil is above 60 °C"},
		{Type: "Alarm", Action: "Ended", Message: "Oil is above 60 °C"},
		{Type: "Alarm", Action: "Began", Priority: "Low", Message: "Oil is above 60 °C", Count: 3},
		{Type: "Hold", Action: "Began", Subject: "Interlock(overfill)", Message: "interlock overfill"},
		{Type: "Step", Action: "hold", Outcome: "Failed", Message: "write false to pump/on"},
		{Type: "Run", Action: "Result", Outcome: "Complete"},
	} {
		r.Unit = "mixer"
		r.RunID = "R1"
		r.OccurredAt = ago(time.Duration(60-i) * time.Minute)
		j.Add(r)
	}
	newSession(j).Run(t, "journal", "--run=R1").WantOK(t)
	for _, flag := range []string{"-owide", "-ocsv", "--type=Step"} {
		assert.Contains(t, newSession(j).RunUnrecorded("journal", "--run=R1", flag).Out, "write true to pump/on", flag)
	}
}

// Req: R-07
func TestReportShowsWhatItLacks(t *testing.T) {
	j := newJournal()
	j.Add(record{Type: "Gap", Action: "Trimmed", OccurredAt: ago(time.Hour), Until: new(ago(50 * time.Minute))})
	j.Add(record{
		Type: "Run", Action: "Result", Outcome: "Aborted", Unit: "mixer", RunID: "R1", OccurredAt: ago(30 * time.Minute),
		Changes: changed("amount", "", "about 36 l"),
	})
	j.Add(record{Type: "Run", Action: "Ended", Subject: "Aborted", Unit: "mixer", RunID: "R1", OccurredAt: ago(30 * time.Minute)})
	report := newSession(j).RunUnrecorded("journal", "--run=R1").Out
	assert.Contains(t, report, "Gaps:", "the gap has taken the beginning of the run")
	assert.Regexp(t, "Amount: +about 36 l", report)
}

func TestErrorsSayWhatToDo(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "cursor")
	require.NoError(t, os.WriteFile(empty, nil, 0o600))
	for _, args := range []string{
		"--run B-2",
		"--batch B-2",
		"--run B-1 -w",
		"--after 1",
		"--after 1 -w",
		"--after x",
		"--cursor-file " + empty,
		"--after 1 --cursor-file other",
		"--since yesterday",
		"--since 1h --before 2h",
		"--before 1h -w",
		"--type Lunch",
		"-o name",
		"a b",
	} {
		j := night()
		j.Trimmed = 2
		newSession(j).Run(t, strings.Fields("journal "+args)...).WantRefused(t)
	}
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no"))
	newSession(night()).Deny("*", forbidden).Run(t, "journal", "-w").WantRefused(t)
}

// Req: R-04
func TestPagesHaveEachRecordOfOneInstant(t *testing.T) {
	have := numbers(t, newSession(newJournal(make([]record, 1000)...)).RunUnrecorded("journal", "-o", "json").WantOK(t).Out)
	require.Len(t, have, 1000)
	for i, number := range have {
		require.Equal(t, i+1, number)
	}
}

// The follower loses its connection, and is stopped for longer than --since. Some rounds end with an error between two pages.
//
// Req: R-04
func TestFollowerPrintsEachRecordOnce(t *testing.T) {
	for failEvery := 3; failEvery < 9; failEvery++ {
		j := &plugintest.Journal{FailEvery: failEvery}
		file := filepath.Join(t.TempDir(), "cursor")
		var have, want []int
		count := 0
		next := func(n int, age time.Duration) (records []record) {
			for range n {
				count++
				records = append(records, record{Unit: "filler", OccurredAt: ago(age)})
				if count%5 != 0 {
					records[len(records)-1].Unit = "mixer"
					want = append(want, count)
				}
			}
			return records
		}
		args := []string{"journal", "mixer", "--since", "1h", "-o", "json", "--cursor-file", file}
		for round := range 4 {
			j.Add(next(50, time.Duration(round)*2*time.Hour)...)
			have = append(have, numbers(t, newSession(j).RunUnrecorded(args...).Out)...)
			j.Later = next(25, 0)
			s := newSession(j).RunUnrecorded(append(args, "-w")...).WantOK(t)
			have = append(have, numbers(t, s.Out)...)
			assert.Contains(t, s.ErrOut, "Retrying.")
		}
		require.Equal(t, want, have)
		saved, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.Equal(t, "300\n", string(saved), "the cursor must pass records that are not selected")
	}
}

func TestResumedCSVHasNoSecondHeader(t *testing.T) {
	args := []string{"journal", "-o", "csv", "--cursor-file", filepath.Join(t.TempDir(), "cursor")}
	j := night()
	out := newSession(j).RunUnrecorded(args...).WantOK(t).Out
	out += newSession(j.Add(record{})).RunUnrecorded(args...).WantOK(t).Out
	assert.Equal(t, 1+11, strings.Count(out, "\n"))
}

func TestCursorStaysIfOutputFails(t *testing.T) {
	c := &command{cursor: &cursor{}, print: func([]record) error { return errors.New("no space") }}
	records := make([]record, 1)
	records[0].ResourceVersion = "7"
	assert.True(t, explained(c.emit(records)), "a follower must not try again")
	assert.Empty(t, c.cursor.String())
}
