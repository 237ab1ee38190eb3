package controllers_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

func TestTextIsCutBetweenCharacters(t *testing.T) {
	short := strings.Repeat("a", notice.Max)
	assert.Equal(t, short, notice.Bounded(short), "want the complete short text")

	for shift := range 4 {
		cut := notice.Bounded(strings.Repeat("a", shift) + strings.Repeat("€", notice.Max))
		require.LessOrEqual(t, len(cut), notice.Max)
		require.GreaterOrEqual(t, len(cut), notice.Max-8)
		assert.True(t, utf8.ValidString(cut))
		assert.True(t, strings.HasSuffix(cut, "…"))
	}
}

// Req: T-15
func TestSecretsAreRemovedBeforeCutting(t *testing.T) {
	const secret = "Zm9yLXRlc3RzLWFsb25lLW5vdC1hLXNlY3JldA=="

	bundle := &secrets.Bundle{Cluster: &secrets.Cluster{Secret: secret}}
	have := notice.Redacted(strings.Repeat("a", notice.Max-20)+secret, bundle)
	assert.NotContains(t, have, secret[:10])
	assert.Contains(t, have, "***")
}

// Two attempts that fail for the same reason have the same text, so the second one does not write the status.
func TestRetriesHaveSameText(t *testing.T) {
	for _, tc := range []struct{ first, second, want string }{
		{
			"read tcp 10.0.0.1:40001->10.0.0.9:502: i/o timeout", "read tcp 10.0.0.1:40002->10.0.0.9:502: i/o timeout",
			"read tcp 10.0.0.9:502: i/o timeout",
		},
		{"write tcp [fd00::1]:40001->[fd00::9]:502: EOF", "write tcp [fd00::1]:5->[fd00::9]:502: EOF", "write tcp [fd00::9]:502: EOF"},
		{
			"certificate has expired or is not yet valid: current time 2026-01-01T00:00:00Z is after 2025-01-01T00:00:00Z",
			"certificate has expired or is not yet valid: current time 2026-01-01T00:00:30Z is after 2025-01-01T00:00:00Z",
			"certificate has expired or is not yet valid: now is after 2025-01-01T00:00:00Z",
		},
		{
			"modbus: response transaction id '7' does not match request '8'",
			"modbus: response transaction id '9' does not match request '10'",
			"modbus: response transaction id does not match the request",
		},
	} {
		first := notice.Bounded(tc.first)
		second := notice.Bounded(tc.second)
		assert.Equal(t, tc.want, first)
		assert.Equal(t, tc.want, second)
	}
}
