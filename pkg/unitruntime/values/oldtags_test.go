package values

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Req: F-12
func TestTagsWithoutValuesAreNotTooOld(t *testing.T) {
	now := time.Now()
	g := &group{tags: []*config.Tag{{}, {}}, ageing: ageing{since: now, until: now.Add(oldAfter)}}
	g.failedTags.count = 1
	assert.NotEmpty(t, oldTags([]*group{g}))
	g.failedTags.count = 2
	assert.Empty(t, oldTags([]*group{g}))
	g.unfinished = true
	assert.NotEmpty(t, oldTags([]*group{g}))
}
