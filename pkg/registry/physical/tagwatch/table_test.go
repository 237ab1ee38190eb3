package tagwatch

import (
	"slices"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func TestChangeReusesNameOfItsTag(t *testing.T) {
	// As one text, pump-3/speed is before pump/speed.
	values := []runtimeapi.TagValue{
		{ControlModule: "pump", Name: "motor/current"}, {ControlModule: "pump", Name: "speed"}, {ControlModule: "pump-3", Name: "speed"},
	}
	var tags table
	require.NoError(t, tags.extend(values))
	for i := range values {
		values[i].Message = values[i].Key().Path()
	}
	before := slices.Clone(tags.tags)
	require.NoError(t, tags.update(&runtimeapi.TagEvent{Tags: values}))
	for i, tag := range tags.tags {
		assert.Equal(t, tag.Tag, tag.Message, "the change went to another tag")
		assert.Same(t, unsafe.StringData(before[i].Tag), unsafe.StringData(tag.Tag), "the change allocated the name %s", tag.Tag)
	}
}
