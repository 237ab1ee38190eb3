package networkprobe

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func names(from, to int) []string {
	var list []string
	for i := from; i < to; i++ {
		list = append(list, fmt.Sprintf("m-%05d", i))
	}
	return list
}

func itemsOf(size int, lists ...[]string) []item {
	var items []item
	for _, name := range slices.Sorted(slices.Values(slices.Concat(lists...))) {
		items = append(items, item{name: name, size: size})
	}
	return items
}

func sizes(assigned map[string]int) map[int]int {
	count := map[int]int{}
	for _, n := range assigned {
		count[n]++
	}
	return count
}

// Req: P-09
func TestModulesAreSpreadOverShards(t *testing.T) {
	for _, tc := range []struct {
		name   string
		items  []item
		listed map[int][]string
		want   map[int]int
	}{
		{name: "no modules", want: map[int]int{}},
		{name: "maximum number of modules for one shard", items: itemsOf(100, names(0, MaxModules)), want: map[int]int{1: MaxModules}},
		{name: "one module more than the maximum", items: itemsOf(100, names(0, MaxModules+1)), want: map[int]int{1: MaxModules, 2: 1}},
		{name: "large specifications", items: itemsOf(100<<10, names(0, 9)), want: map[int]int{1: 8, 2: 1}},
		{name: "new module, space in the first shard", items: itemsOf(100, names(0, 1999)),
			listed: map[int][]string{1: names(0, 998), 2: names(1000, 1999)}, want: map[int]int{1: 1000, 2: 999}},
		{name: "first shard empty", items: itemsOf(100, names(1000, 1005)),
			listed: map[int][]string{1: names(0, 1000), 2: names(1000, 1005)}, want: map[int]int{1: 5}},
		{name: "middle shard empty", items: itemsOf(100, names(0, 1), names(2000, 2001)),
			listed: map[int][]string{1: names(0, 1), 2: names(1, 2), 3: names(2000, 2001)}, want: map[int]int{1: 1, 3: 1}},
		{name: "module listed in two shards", items: itemsOf(100, names(0, 1)),
			listed: map[int][]string{1: names(0, 1), 2: names(0, 1)}, want: map[int]int{1: 1}},
		{name: "module too large for its shard", items: itemsOf(300<<10, names(0, 3)),
			listed: map[int][]string{1: names(0, 3)}, want: map[int]int{1: 2, 2: 1}},
		{name: "deleted modules", items: itemsOf(100, names(0, 1)),
			listed: map[int][]string{1: names(0, 5), 2: names(5, 9)}, want: map[int]int{1: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := sizes(assign(tc.items, tc.listed))
			assert.Equal(t, tc.want, got)
		})
	}
}

// Req: P-09
func TestNewModulesMoveNoOther(t *testing.T) {
	first := names(10, 10+MaxModules)
	second := names(5000, 5010)
	// These names sort before all others. If the order decided, they would move the others to new shards.
	newcomers := names(0, 10)
	before := map[int][]string{1: first, 2: second}
	after := assign(itemsOf(100, first, second, newcomers), before)
	for n, list := range before {
		for _, name := range list {
			require.Equal(t, n, after[name], name)
		}
	}
	for _, name := range newcomers {
		assert.Equal(t, 2, after[name], "%s: want 2, which has space", name)
	}
	again := assign(itemsOf(100, first, second, newcomers), map[int][]string{1: first, 2: slices.Concat(second, newcomers)})
	assert.Equal(t, after, again)
}

// An IOModule that moves is Unknown for a short time. A user with thousands of channels in one IOModule must not move other IOModules.
//
// Req: P-09
func TestGrowingModuleMovesNoOther(t *testing.T) {
	items := []item{{name: "a-grows", size: MaxConfigBytes - 100}, {name: "b-stays", size: 200}}
	got := assign(items, map[int][]string{1: {"a-grows", "b-stays"}})
	assert.Equal(t, 1, got["b-stays"])
	assert.Equal(t, 2, got["a-grows"])
}

// Req: P-09
func TestTenThousandNewModulesFillTenShards(t *testing.T) {
	got := sizes(assign(itemsOf(200, names(0, 10*MaxModules)), nil))
	assert.Len(t, got, 10)
	for n, count := range got {
		assert.Equal(t, MaxModules, count, "shard %d", n)
	}
}
