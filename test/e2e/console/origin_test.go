//go:build extended

package console

import (
	"testing"

	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-01
func TestSecretStaysInItsOrigin(t *testing.T) {
	browser.Run(t, "origin.mjs", dayShift(t).serve(t), nil)
}
