package physical

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: A-08, P-14
func TestTableOfControlModules(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	module := &physical.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: "pump", CreationTimestamp: metav1.NewTime(now.Add(-time.Hour))},
		Spec:       physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: "reactor"}, Tags: make([]physical.Tag, 3)},
		Status: physical.ControlModuleStatus{Conditions: []metav1.Condition{
			{Type: "ReferencesResolved", Status: metav1.ConditionFalse, Reason: "ReferenceNotFound", Message: "there is no Unit reactor"},
		}},
	}
	table, err := newControlModuleTable(clocktesting.NewFakePassiveClock(now)).ConvertToTable(context.Background(), module, nil)
	require.NoError(t, err)
	assert.Equal(t, []any{"pump", "reactor", int64(3), "ReferenceNotFound", "there is no Unit reactor", "60m"}, table.Rows[0].Cells)
}
