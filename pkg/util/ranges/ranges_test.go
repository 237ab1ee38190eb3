package ranges_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// Req: T-01
func TestValidateNamesEntryAndRule(t *testing.T) {
	many := make([]string, 65)
	for i := range many {
		many[i] = fmt.Sprintf("192.0.2.%d", i)
	}
	for _, tc := range []struct {
		name      string
		addresses []string
		cidrs     []string
		list      string
		index     int
		value     string
		rule      string // a part of it; empty means that the declaration is valid
	}{
		{name: "no declarations"},
		{name: "address", addresses: []string{"192.0.2.1"}},
		{name: "loopback address", addresses: []string{"127.0.50.1"}},
		{name: "64 addresses", addresses: many[:64]},
		{name: "a /24", cidrs: []string{"192.0.2.0/24"}},
		{name: "a /32", cidrs: []string{"192.0.2.7/32"}},
		{name: "4 CIDRs", cidrs: []string{"192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "10.0.0.0/24"}},
		{name: "duplicate address", addresses: []string{"192.0.2.1", "192.0.2.1"}},
		{name: "overlapping CIDRs", cidrs: []string{"192.0.2.0/24", "192.0.2.0/25"}},

		{name: "65 addresses", addresses: many, list: "addresses", index: -1, value: "65", rule: "at most 64"},
		{name: "5 CIDRs", cidrs: slices.Repeat([]string{"192.0.2.0/24"}, 5), list: "cidrs", index: -1, value: "5", rule: "at most 4"},
		{
			name:      "IPv6 address",
			addresses: []string{"192.0.2.1", "2001:db8::1"},
			list:      "addresses",
			index:     1,
			value:     "2001:db8::1",
			rule:      "IPv6 is not supported",
		},
		{
			name:      "IPv4-mapped IPv6 address",
			addresses: []string{"::ffff:192.0.2.1"},
			list:      "addresses",
			value:     "::ffff:192.0.2.1",
			rule:      "write 192.0.2.1",
		},
		{name: "IPv6 address with a zone", addresses: []string{"fe80::1%eth0"}, list: "addresses", value: "fe80::1%eth0", rule: "IPv6"},
		{name: "leading zeros", addresses: []string{"192.0.02.1"}, list: "addresses", value: "192.0.02.1", rule: "leading zeros"},
		{name: "short form", addresses: []string{"10.1"}, list: "addresses", value: "10.1", rule: "dotted-decimal"},
		{name: "name", addresses: []string{"node-1.example"}, list: "addresses", value: "node-1.example", rule: "names are not resolved"},
		{name: "empty entry", addresses: []string{""}, list: "addresses", rule: "dotted-decimal"},
		{name: "outer space", addresses: []string{" 192.0.2.1"}, list: "addresses", value: " 192.0.2.1", rule: "dotted-decimal"},
		{
			name:      "address with a port",
			addresses: []string{"192.0.2.1:50000"},
			list:      "addresses",
			value:     "192.0.2.1:50000",
			rule:      "without a port",
		},
		{
			name:      "CIDR in addresses",
			addresses: []string{"192.0.2.0/28"},
			list:      "addresses",
			value:     "192.0.2.0/28",
			rule:      "belongs in cidrs",
		},
		{name: "unspecified address", addresses: []string{"0.0.0.0"}, list: "addresses", value: "0.0.0.0", rule: "unspecified"},
		{name: "multicast address", addresses: []string{"224.0.0.1"}, list: "addresses", value: "224.0.0.1", rule: "multicast"},
		{name: "broadcast address", addresses: []string{"255.255.255.255"}, list: "addresses", value: "255.255.255.255", rule: "broadcast"},

		{
			name:  "a /23",
			cidrs: []string{"192.0.2.0/24", "198.18.0.0/23"},
			list:  "cidrs",
			index: 1,
			value: "198.18.0.0/23",
			rule:  "must be /24 or smaller",
		},
		{name: "a /0", cidrs: []string{"0.0.0.0/0"}, list: "cidrs", value: "0.0.0.0/0", rule: "/0 has 4294967296"},
		{name: "a /33", cidrs: []string{"192.0.2.0/33"}, list: "cidrs", value: "192.0.2.0/33", rule: "CIDR form"},
		{name: "IPv6 range", cidrs: []string{"2001:db8::/120"}, list: "cidrs", value: "2001:db8::/120", rule: "IPv6 is not supported"},
		{name: "IPv4-mapped range", cidrs: []string{"::ffff:192.0.2.0/120"}, list: "cidrs", value: "::ffff:192.0.2.0/120", rule: "IPv4"},
		{name: "host bits", cidrs: []string{"192.0.2.7/24"}, list: "cidrs", value: "192.0.2.7/24", rule: "write 192.0.2.0/24"},
		{name: "address in cidrs", cidrs: []string{"192.0.2.7"}, list: "cidrs", value: "192.0.2.7", rule: "belongs in addresses"},
		{name: "multicast range", cidrs: []string{"224.0.0.0/24"}, list: "cidrs", value: "224.0.0.0/24", rule: "addresses of hosts"},
		{
			name:  "range with the broadcast address",
			cidrs: []string{"255.255.255.0/24"},
			list:  "cidrs",
			value: "255.255.255.0/24",
			rule:  "255.255.255.255",
		},
		{name: "range with the unspecified address", cidrs: []string{"0.0.0.0/24"}, list: "cidrs", value: "0.0.0.0/24", rule: "0.0.0.0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			errs := ranges.Validate(tc.addresses, tc.cidrs)
			if tc.rule == "" {
				require.Empty(t, errs, "refused")
				return
			}
			require.Len(t, errs, 1)
			e := errs[0]
			assert.Equal(t, tc.list, e.List)
			assert.Equal(t, tc.index, e.Index)
			assert.Equal(t, tc.value, e.Value)
			assert.Contains(t, e.Rule, tc.rule)
			_, err := ranges.Parse(tc.addresses, tc.cidrs)
			assert.ErrorAs(t, err, new(ranges.Errors))
		})
	}
}

// Req: T-01
func TestEveryBrokenEntryIsReported(t *testing.T) {
	errs := ranges.Validate([]string{"x", "192.0.2.1", "::1"}, []string{"10.0.0.0/8", "192.0.2.0/24", "y"})
	var where []string
	for _, e := range errs {
		where = append(where, fmt.Sprintf("%s[%d]", e.List, e.Index))
	}
	assert.Equal(t, []string{"addresses[0]", "addresses[2]", "cidrs[0]", "cidrs[2]"}, where)
}

func TestErrorShortensLongEntry(t *testing.T) {
	errs := ranges.Validate([]string{strings.Repeat("9", 1<<20)}, nil)
	require.Len(t, errs, 1)
	assert.LessOrEqual(t, len(errs.Error()), 300)
}

// Req: T-02
func TestCandidates(t *testing.T) {
	var most []string
	for i := range 64 {
		most = append(most, fmt.Sprintf("203.0.113.%d", i))
	}
	for _, tc := range []struct {
		name      string
		addresses []string
		cidrs     []string
		count     int
		first     []string
		last      string
	}{
		{name: "no declarations"},
		{
			name:      "addresses before CIDRs",
			addresses: []string{"192.0.2.9", "192.0.2.1"},
			cidrs:     []string{"198.51.100.0/30"},
			count:     6,
			first:     []string{"192.0.2.9", "192.0.2.1", "198.51.100.0", "198.51.100.1"},
			last:      "198.51.100.3",
		},
		{
			name:      "duplicate addresses",
			addresses: []string{"192.0.2.1", "192.0.2.1", "192.0.2.2"},
			cidrs:     []string{"192.0.2.0/30", "192.0.2.0/30", "192.0.2.0/31"},
			count:     4,
			first:     []string{"192.0.2.1", "192.0.2.2", "192.0.2.0"},
			last:      "192.0.2.3",
		},
		{
			name:  "all 256 addresses of a /24",
			cidrs: []string{"192.0.2.0/24"},
			count: 256,
			first: []string{"192.0.2.0"},
			last:  "192.0.2.255",
		},
		{
			name:      "maximum number of candidates",
			addresses: most,
			cidrs:     []string{"192.0.2.0/24", "198.51.100.0/24", "198.18.0.0/24", "198.18.1.0/24"},
			count:     ranges.MaxCandidates,
			first:     []string{"203.0.113.0"},
			last:      "198.18.1.255",
		},
		{
			name:  "range at the end of the address space",
			cidrs: []string{"255.255.254.0/24"},
			count: 256,
			first: []string{"255.255.254.0"},
			last:  "255.255.254.255",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			set, err := ranges.Parse(tc.addresses, tc.cidrs)
			require.NoError(t, err)
			have := set.Candidates()
			require.Len(t, have, tc.count)
			assert.Equal(t, tc.count == 0, set.Empty())
			for i, want := range tc.first {
				assert.Equal(t, want, have[i].String(), i)
			}
			if tc.last != "" {
				assert.Equal(t, tc.last, have[len(have)-1].String())
			}
			for _, addr := range have {
				assert.True(t, set.Contains(addr.String()), "candidate %s is not contained", addr)
			}
		})
	}
	assert.Equal(t, 1088, ranges.MaxCandidates)
}

// Req: T-14
func TestContains(t *testing.T) {
	set, err := ranges.Parse([]string{"192.0.2.1"}, []string{"198.51.100.0/28"})
	require.NoError(t, err)
	for endpoint, want := range map[string]bool{
		"192.0.2.1":                true,
		"192.0.2.1:50000":          true,
		"192.0.2.1:50001":          false,
		"192.0.2.2":                false,
		"198.51.100.0":             true,
		"198.51.100.15":            true,
		"198.51.100.16":            false,
		"::ffff:192.0.2.1":         false,
		"[::ffff:192.0.2.1]:50000": false,
		"192.0.2.1 ":               false,
		"node":                     false,
		"":                         false,
	} {
		assert.Equal(t, want, set.Contains(endpoint), "%q", endpoint)
	}
	assert.False(t, (ranges.Set{}).Contains("192.0.2.1"), "the empty set contains an address")
}

func FuzzParse(f *testing.F) {
	f.Add("192.0.2.1", "192.0.2.0/24")
	f.Add("::ffff:1.2.3.4", "255.255.255.255/32")
	f.Add("0.0.0.0", "0.0.0.0/24")
	f.Fuzz(func(t *testing.T, address, cidr string) {
		set, err := ranges.Parse([]string{address}, []string{cidr})
		if err != nil {
			return
		}
		for _, addr := range set.Candidates() {
			require.True(t, addr.Is4(), "%q, %q", address, cidr)
			require.False(t, addr.IsUnspecified())
			require.False(t, addr.IsMulticast())
			require.NotEqual(t, netip.MustParseAddr("255.255.255.255"), addr)
		}
	})
}
