package integration

import (
	"slices"
	"strings"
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
