package app

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

// ovenWith returns the manifest of a ControlModule whose only tag has the additional fields.
func ovenWith(fields string) []byte {
	return fmt.Appendf(nil, `{"apiVersion":"physical.fieldplane.dev/v1alpha1","kind":"ControlModule","metadata":{"name":"oven"},
"spec":{"unitRef":{"name":"baking"},
"tags":[{"name":"heater","ioModuleRef":{"name":"io"},"address":"holding:0","dataType":"uint16","access":"ReadWrite",%s}]}}`, fields)
}

// Without strict field validation, the decoder drops a misspelled safeValue. The tag must not become an Output without one.
// Req: S-16
func TestOutputWithoutSafeValueIsRefused(t *testing.T) {
	const collection = "/apis/physical.fieldplane.dev/v1alpha1/namespaces/default/controlmodules"
	s := startServer(t)
	for _, fields := range []string{`"role":"Output"`, `"role":"Output","saveValue":"0"`, `"saveValue":"0"`} {
		code, response := s.send(t, http.MethodPost, collection+"?fieldValidation=Ignore", "application/json", ovenWith(fields))
		assert.Equal(t, http.StatusUnprocessableEntity, code, fields)
		assert.Contains(t, string(response), "safeValue", fields)
		// The commands validate and plant simulate use this check.
		assert.NotEmpty(t, manifest.Check(t.Context(), ovenWith(fields), &physical.ControlModule{}, "default"), fields)
	}
	code, response := s.send(t, http.MethodPost, collection, "application/json", ovenWith(`"safeValue":"0"`))
	require.Equal(t, http.StatusCreated, code, "%s", response)
}
