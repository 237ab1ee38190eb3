package decision

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: P-16c
func TestRuntimeReplacesNoFirstMeasurement(t *testing.T) {
	m := &v1alpha1.IOModule{}
	m.CreationTimestamp = *at(0)
	assert.False(t, wasProbed(m), "without a status")
	m.Status.LastTransitionTime = at(0)
	assert.False(t, wasProbed(m), "Unknown since its creation")
	m.Status.LastTransitionTime = at(time.Minute)
	assert.True(t, wasProbed(m))
	m.Spec.Protocol = v1alpha1.ProtocolSimulation
	assert.False(t, wasProbed(m), "a simulation")
}
