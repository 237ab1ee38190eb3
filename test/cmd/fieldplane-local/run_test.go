package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: T-18
func TestApprovalExampleUsesFingerprint(t *testing.T) {
	text := suggestedCommands(localPaths{}, "", "FINGERPRINT=")
	assert.Contains(t, text, "--fingerprint 'FINGERPRINT='\n")
	assert.NotContains(t, text, "--accept-unverified")
}
