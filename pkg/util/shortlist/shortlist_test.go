package shortlist

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestJoinCountsItemsAboveTheLimit(t *testing.T) {
	assert.Empty(t, Join(nil, 2))
	assert.Equal(t, "a", Join([]string{"a"}, 2))
	assert.Equal(t, "a, b", Join([]string{"a", "b"}, 2))
	assert.Equal(t, "a, b and 1 more", Join([]string{"a", "b", "c"}, 2))
}

func TestJoinWithSeparatesTheCount(t *testing.T) {
	assert.Equal(t, "a; b", JoinWith([]string{"a", "b"}, 2, "; "))
	assert.Equal(t, "a; b; and 2 more", JoinWith([]string{"a", "b", "c", "d"}, 2, "; "))
}
