package shortlist_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

func TestJoinCountsItemsAboveTheLimit(t *testing.T) {
	assert.Empty(t, shortlist.Join(nil, 2))
	assert.Equal(t, "a", shortlist.Join([]string{"a"}, 2))
	assert.Equal(t, "a, b", shortlist.Join([]string{"a", "b"}, 2))
	assert.Equal(t, "a, b and 1 more", shortlist.Join([]string{"a", "b", "c"}, 2))
}

func TestJoinWithSeparatesTheCount(t *testing.T) {
	assert.Equal(t, "a; b", shortlist.JoinWith([]string{"a", "b"}, 2, "; "))
	assert.Equal(t, "a; b; and 2 more", shortlist.JoinWith([]string{"a", "b", "c", "d"}, 2, "; "))
}
