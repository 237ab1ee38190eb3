package ioprobe

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

func channelList(n int) driver.ChannelList {
	var list driver.ChannelList
	for i := range n {
		list.Items = append(list.Items, driver.ChannelInfo{Name: fmt.Sprint("c", i), Address: fmt.Sprint("a", i)})
	}
	return list
}

// Req: P-06
func TestPagesHaveAllChannelsOfDiscovery(t *testing.T) {
	c := newCatalogue("boot")
	m := device.Module{Name: "a", UID: "uid-a"}
	summary := c.put(m, 4, channelList(1003), time.Unix(9, 0))
	require.Equal(t, 1003, summary.Count)
	require.False(t, summary.Truncated)
	require.NotEmpty(t, summary.Revision)
	for _, limit := range []int{1, 7, 500, 1002, 1003, 5000} {
		var items []driver.ChannelInfo
		token := ""
		pages := 0
		for {
			page, err := c.page("a", probeapi.ChannelQuery{Limit: limit, Continue: token})
			require.Nil(t, err)
			require.Equal(t, summary.Revision, page.Revision)
			require.Equal(t, 1003, page.Total)
			require.Equal(t, "uid-a", page.UID)
			require.EqualValues(t, 4, page.Generation)
			require.True(t, page.DiscoveredAt.Equal(time.Unix(9, 0)), page)
			items = append(items, page.Items...)
			assert.Equal(t, 1003-len(items), page.Remaining)
			pages++
			if token = page.Continue; token == "" {
				break
			}
		}
		assert.Equal(t, channelList(1003).Items, items, "limit %d", limit)
		assert.Equal(t, (1003+limit-1)/limit, pages, "limit %d", limit)
	}
}

// Req: F-07
func TestPagesOfFilterHaveOnlyMatchingChannels(t *testing.T) {
	c := newCatalogue("boot")
	c.put(device.Module{Name: "a", UID: "uid-a"}, 1, channelList(1000), time.Unix(1, 0))
	var names []string
	for query := (probeapi.ChannelQuery{Limit: 4, Filter: "c*7"}); ; {
		page, err := c.page("a", query)
		require.Nil(t, err)
		for _, item := range page.Items {
			names = append(names, item.Name)
		}
		assert.Equal(t, 100-len(names), page.Remaining)
		if query.Continue = page.Continue; query.Continue == "" {
			break
		}
	}
	require.Len(t, names, 100)
	assert.Equal(t, "c7", names[0])
	assert.Equal(t, "c997", names[99])
	page, err := c.page("a", probeapi.ChannelQuery{Limit: 4, Filter: "x"})
	require.Nil(t, err)
	require.NotNil(t, page.Items)
	assert.Empty(t, page.Items)
	assert.Empty(t, page.Continue)
	page, err = c.page("a", probeapi.ChannelQuery{Limit: 4, Filter: "a7"})
	require.Nil(t, err)
	assert.Equal(t, []driver.ChannelInfo{{Name: "c7", Address: "a7"}}, page.Items, "by address")
}

// Req: P-06
func TestContinueTokenExpiresWithItsList(t *testing.T) {
	c := newCatalogue("boot")
	m := device.Module{Name: "a", UID: "uid-a"}
	first := c.put(m, 1, channelList(10), time.Unix(1, 0))
	page, err := c.page("a", probeapi.ChannelQuery{Limit: 5})
	require.Nil(t, err)
	token := page.Continue

	assert.Equal(t, first, c.put(m, 2, channelList(10), time.Unix(2, 0)), "the same channels have a new revision")
	page, err = c.page("a", probeapi.ChannelQuery{Limit: 5, Continue: token})
	require.Nil(t, err)
	require.Len(t, page.Items, 5)
	assert.Equal(t, "c5", page.Items[0].Name)
	for name, change := range map[string]func(){
		"other channels":            func() { c.put(m, 2, channelList(11), time.Unix(3, 0)) },
		"another module's channels": func() { c.put(device.Module{Name: "a", UID: "uid-b"}, 1, channelList(10), time.Unix(4, 0)) },
		"no channels":               func() { c.remove("a") },
	} {
		c.put(m, 1, channelList(10), time.Unix(1, 0))
		page, err := c.page("a", probeapi.ChannelQuery{Limit: 5})
		require.Nil(t, err)
		change()
		page, err = c.page("a", probeapi.ChannelQuery{Limit: 5, Continue: page.Continue})
		require.NotNil(t, err, "%s: %+v", name, page)
		assert.Equal(t, 410, err.Code, name)
		assert.Equal(t, wire.ErrorExpired, err.Reason, name)
	}
	c.put(m, 1, channelList(10), time.Unix(1, 0))
	for _, bad := range []string{"?", "YQ", tokenOf(first.Revision, -1), tokenOf(first.Revision, 0) + "=", "MTIzOmFiYw"} {
		page, err := c.page("a", probeapi.ChannelQuery{Limit: 5, Continue: bad})
		require.NotNil(t, err, "token %q: %+v", bad, page)
		assert.Equal(t, 400, err.Code, "token %q", bad)
	}
	page, err = c.page("b", probeapi.ChannelQuery{Limit: 5})
	require.NotNil(t, err, page)
	assert.Equal(t, wire.ErrorNotDiscovered, err.Reason)
	assert.Equal(t, 409, err.Code)
}

// Req: P-06 (bounded)
func TestChannelStringsAreShortAndPrintable(t *testing.T) {
	c := newCatalogue("boot")
	hostile := driver.ChannelList{Items: []driver.ChannelInfo{
		{
			Name:       "a\x1b[2Jb\nc\u202e",
			Address:    "s=1",
			Unit:       "bar\x00",
			DeviceType: string([]byte{'x', 0xff}),
			Message:    strings.Repeat("ü", 1000),
			Problem:    driver.ReasonAccessDenied,
		},
		{Name: "long address", Address: strings.Repeat("x", maxAddress+1)},
		{Name: "no text", Address: string([]byte{0xff})},
		{Name: "range", Address: "s=2", Range: &driver.Range{Low: math.NaN(), High: math.Inf(1)}},
		{Name: "good range", Address: "s=3", Range: &driver.Range{Low: -1, High: 1}},
	}}
	summary := c.put(device.Module{Name: "a"}, 1, hostile, time.Unix(1, 0))
	assert.Equal(t, 3, summary.Count)
	assert.Equal(t, 1, summary.Refused)
	assert.True(t, summary.Truncated)
	page, failure := c.page("a", probeapi.ChannelQuery{Limit: 10})
	require.Nil(t, failure)
	_, err := json.Marshal(page)
	assert.NoError(t, err, "the page cannot be sent")
	got := page.Items[0]
	assert.Equal(t, "a[2Jbc", got.Name)
	assert.Equal(t, "bar", got.Unit)
	require.LessOrEqual(t, len(got.Message), maxText)
	assert.NotEmpty(t, got.Message)
	require.Nil(t, page.Items[1].Range)
	assert.Equal(t, driver.Range{Low: -1, High: 1}, *page.Items[2].Range)

	summary = c.put(device.Module{Name: "b"}, 1, channelList(driver.MaxChannels+1), time.Unix(1, 0))
	assert.Equal(t, driver.MaxChannels, summary.Count)
	assert.True(t, summary.Truncated)
	large := channelList(3000)
	for i := range large.Items {
		large.Items[i].Address += strings.Repeat("x", maxAddress-10)
	}
	summary = c.put(device.Module{Name: "c"}, 1, large, time.Unix(1, 0))
	assert.NotZero(t, summary.Count, "a list of 48 MiB")
	assert.Less(t, summary.Count, 3000, "a list of 48 MiB")
	assert.True(t, summary.Truncated, "a list of 48 MiB")
	// A page is limited too, but never empty.
	page, failure = c.page("c", probeapi.ChannelQuery{Limit: probeapi.MaxPage})
	assert.Nil(t, failure)
	require.NotEmpty(t, page.Items)
	assert.LessOrEqual(t, len(page.Items), maxPageBytes/(maxAddress-10))
	assert.NotEmpty(t, page.Continue)
	for i := range 50 {
		c.put(device.Module{Name: fmt.Sprint("d", i)}, 1, channelList(0), time.Unix(1, 0))
		c.put(device.Module{Name: fmt.Sprint("d", i)}, 1, driver.ChannelList{Items: slices.Clone(large.Items)}, time.Unix(1, 0))
	}
	assert.LessOrEqual(t, c.size, maxCatalogueBytes)
	for name := range c.lists {
		c.remove(name)
	}
	assert.Zero(t, c.size)
	assert.Zero(t, c.items.Len())
}

// Req: F-05
func TestOnlyEqualListsOfChannelsAreShared(t *testing.T) {
	c := newCatalogue("boot")
	put := func(name string, high float64, problem driver.Reason) *driver.ChannelInfo {
		list := channelList(3)
		list.Items[0].Range = &driver.Range{High: high}
		list.Items[2].Problem = problem
		c.put(device.Module{Name: name}, 1, list, time.Unix(1, 0))
		return &c.lists[name].list.Items[0]
	}
	first := put("a", 1, "")
	assert.Same(t, first, put("b", 1, ""))
	assert.NotSame(t, first, put("c", 2, ""))
	assert.NotSame(t, first, put("a", 1, driver.ReasonTimeout))
	assert.Same(t, first, put("d", 1, ""))
}

// Req: P-06
func TestDeclaredChannelsHaveSettingsOfSpecification(t *testing.T) {
	c := newCatalogue("boot")
	m := device.Module{Name: "a"}
	m.Spec.Channels = []v1alpha1.Channel{
		{
			Name:            "flow",
			EngineeringUnit: "m³/h",
			Access:          v1alpha1.AccessRead,
			Count:           ptr.To[int32](3),
			Range:           &v1alpha1.ValueRange{Low: new(0.), High: new(80.)},
		},
		{Name: "other", EngineeringUnit: "bar"},
	}
	c.put(m, 1, driver.ChannelList{Items: []driver.ChannelInfo{
		{Name: "flow", Address: "1", Declared: true},
		{Name: "other", Address: "2", Unit: "Pa", Access: driver.AccessRead},
	}}, time.Unix(1, 0))
	page, _ := c.page("a", probeapi.ChannelQuery{Limit: 10})
	got := page.Items[0]
	assert.Equal(t, "m³/h", got.Unit, "declared")
	assert.Equal(t, driver.AccessRead, got.Access, "declared")
	assert.Equal(t, 3, got.Count, "declared")
	require.NotNil(t, got.Range, "declared")
	assert.Equal(t, driver.Range{High: 80}, *got.Range, "declared")
	assert.Equal(t, "Pa", page.Items[1].Unit, "discovered channel with the name of a declared one")
}
