package frontend

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestOverrideEndsInLocalTime(t *testing.T) {
	end := time.Date(2026, 3, 1, 23, 30, 0, 0, time.UTC)
	now := end.Add(-time.Hour).In(time.FixedZone("CET", 3600))
	assert.Contains(t, DescribeOverride("", physical.TimedOverride{Until: metav1.NewTime(end)}, now), "until 2026-03-02 00:30:00")
}
