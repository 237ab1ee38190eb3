package connection

import (
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
)

func TestDurationFlagsTakeWholeDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"2d": 48 * time.Hour, "1d12h": 36 * time.Hour, "90s": 90 * time.Second, "1.5d": 0, "d": 0, "1d2": 0, "2days": 0,
	} {
		root := &cobra.Command{}
		child := &cobra.Command{}
		root.AddCommand(child)
		have := child.Flags().Duration("for", 0, "")
		AcceptDays(root)
		err := child.Flags().Set("for", text)
		assert.Equal(t, want == 0, err != nil, text)
		assert.Equal(t, want, *have, text)
	}
}

func TestDurationErrorsHaveCauseAndExample(t *testing.T) {
	for text, cause := range map[string]string{
		"1h 30m": "spaces", "30 m": "spaces", "1h\u00a030m": "spaces", "1,5h": "comma",
		"30": "unit", "30min": "unit", "1:30": "unit", "1.5d": "whole days", "": "unit",
	} {
		_, err := ParseDuration(text)
		assert.ErrorContains(t, err, cause, text)
		assert.ErrorContains(t, err, "1h30m", text)
	}
}
