package wildcard_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

func TestPatternsMatchWholeNames(t *testing.T) {
	for _, tc := range []struct {
		patterns []string
		name     string
		want     bool
	}{
		{nil, "power", false},
		{[]string{"power"}, "power", true},
		{[]string{"power"}, "power-1", false},
		{[]string{"pow*"}, "power", true},
		{[]string{"*"}, "", true},
		{[]string{"*"}, "two\nlines", true},
		{[]string{"phase-*/current"}, "phase-1/current", true},
		{[]string{"phase-*/current"}, "phase-1/voltage", false},
		{[]string{"a", "b*"}, "bc", true},
		{[]string{"a.c"}, "abc", false},
		{[]string{"(", "[x"}, "[x", true},
		{[]string{"a*b*a"}, "aba", true},
		{[]string{"a*a"}, "a", false},
		{[]string{"*ab*ab"}, "abab", true},
		{[]string{"*ab*ab"}, "ab", false},
		{[]string{"a**b"}, "ab", true},
		{[]string{"*\xff*"}, "a\xffb", true},
	} {
		assert.Equal(t, tc.want, wildcard.Patterns(tc.patterns).Match(tc.name), "%q matches %q", tc.patterns, tc.name)
	}
}
