package integration

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// records waits until the journal has a number of Done records that a selector matches, and returns them, the oldest first.
func (e equipment) records(t testing.TB, selector string, count int) (found []v1alpha1.JournalRecord) {
	t.Helper()
	journal := env.Admin(t).PhysicalV1alpha1().JournalRecords(e.namespace)
	harness.Within(stepLimit).Until(t, func() string {
		list, err := journal.List(t.Context(), metav1.ListOptions{FieldSelector: selector})
		require.NoError(t, err)
		found = slices.DeleteFunc(list.Items, func(record v1alpha1.JournalRecord) bool { return record.Outcome != "Done" })
		return testkit.Unless(len(found) == count, "%s has %d records", selector, len(found))
	})
	return found
}

// Req: A-04
func TestReasonNeverRefusesAStop(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	e.run(t)
	operator := user{t, e.namespace}
	const spaces = "漏れ\u3000at\u00a0pump"
	reason := spaces + "\r\n\x1b\xff\ufffd" + strings.Repeat("泵", 2000)
	cleaned := string([]rune(spaces + " \ufffd\ufffd" + strings.Repeat("泵", 2000))[:1024])

	operator.plugin("hold", "mixer", "--no-wait", "--reason", reason)
	assert.Equal(t, cleaned, e.unit(t).Status.LastCommand.Reason)
	for _, command := range []v1alpha1.UnitCommandName{v1alpha1.CommandStop, v1alpha1.CommandAbort} {
		response, err := e.command(t, "", v1alpha1.UnitCommandSpec{Command: command, Reason: reason})
		require.NoError(t, err, command)
		assert.Equal(t, cleaned, response.Status.Record.Reason, command)
	}
	for _, record := range e.records(t, "type=Command", 4)[1:] {
		assert.Contains(t, record.Reason, spaces+" ", record.Action)
	}

	operator.plugin("unlock", "mixer", "--for", "1m", "--reason", spaces)
	operator.kubectl("patch", "unit", "mixer", "--type=merge", "-p", toJSON(fields{"spec": fields{"description": spaces}}))
	assert.Contains(t, operator.pluginFails("unlock", "mixer", "--for", "1m", "--reason", "a\x1bb"), "printable")
}

// Req
func TestJournalOrdersWritesOfTwoClients(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	e.waitForTags(t)
	e.run(t)
	units := env.Admin(t).PhysicalV1alpha1().Units(e.namespace)
	write := func(value int) error {
		_, err := units.WriteTags(t.Context(), "mixer", &v1alpha1.UnitTags{
			ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Writes: []v1alpha1.TagWrite{{Tag: "drive/speed", Value: fmt.Sprint(value)}},
		}, metav1.UpdateOptions{})
		return err
	}
	// The runtime receives the new state shortly after it is stored.
	harness.Within(stepLimit).For(t, "the first write", func() bool { return write(0) == nil })
	const rounds = 5
	for round := range rounds {
		var clients sync.WaitGroup
		for client := range 2 {
			clients.Go(func() { assert.NoError(t, write(1+2*round+client)) })
		}
		clients.Wait()
	}

	// The runtime reports the value that each write has replaced.
	records := e.records(t, "type=Write", 1+2*rounds)
	last := "0"
	for _, record := range records[1:] {
		assert.Equal(t, last, record.Changes[0].From, "before %s", record.Changes[0].To)
		last = record.Changes[0].To
	}
	assert.Equal(t, last, e.unit(t).Status.Writes[0].Value)
}
