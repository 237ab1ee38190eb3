package protocol

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: F-08
func TestSecurityOfNewOPCUAModules(t *testing.T) {
	for offered, want := range map[string]string{
		"":          "/",
		"None/None": "None/None",
		"Basic256/SignAndEncrypt Basic256Sha256/Sign None/None":                    "Basic256Sha256/Sign",
		"Aes256_Sha256_RsaPss/SignAndEncrypt Basic256Sha256/SignAndEncrypt":        "Aes256_Sha256_RsaPss/SignAndEncrypt",
		"Aes256_Sha256_RsaPss/Sign Aes128_Sha256_RsaOaep/SignAndEncrypt None/None": "Aes128_Sha256_RsaOaep/SignAndEncrypt",
	} {
		policy, mode := strongestSecurity(strings.Fields(offered))
		assert.Equal(t, want, string(policy)+"/"+string(mode), offered)
	}
}

// Req: P-13
func TestReadableChannelComesFirst(t *testing.T) {
	valve := driver.Channel{Name: "valve", Access: driver.AccessWrite}
	pump := driver.Channel{Name: "pump", Access: driver.AccessWrite}
	level := driver.Channel{Name: "level"}
	assert.Equal(t, []driver.Channel{level, valve, pump}, readableFirst([]driver.Channel{valve, pump, level}))
}
