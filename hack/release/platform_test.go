package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPlatformsAreSortedAndUnique(t *testing.T) {
	for list, want := range map[string]string{
		"":                                       "[linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64]",
		"linux/arm64":                            "[linux/arm64]",
		"darwin/arm64, linux/amd64 linux/amd64,": "[linux/amd64 darwin/arm64]",
	} {
		platforms, err := parsePlatforms(list)
		require.NoError(t, err, list)
		assert.Equal(t, want, fmt.Sprint(platforms))
	}
}

func TestBadPlatformsAreRefusedBeforeTheBuild(t *testing.T) {
	for list, want := range map[string]string{
		"amd64":                    `unknown platform "amd64"`,
		"linux/amd64,linux/x86_64": `unknown platform "linux/x86_64"`,
		"darwin/arm64":             "Add the platform of your nodes",
	} {
		assert.ErrorContains(t, run(t.Context(), []string{"all", "-version", "v0.1.0", "-platforms", list}), want)
	}
}
