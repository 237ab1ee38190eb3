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

func TestFormerNameOfSafeValueIsRefused(t *testing.T) {
	const (
		collection = "/apis/physical.fieldplane.dev/v1alpha1/namespaces/default/controlmodules"
		oven       = collection + "/oven"
		strategic  = "application/strategic-merge-patch+json"
		advice     = "rename it to safeValue"
	)
	s := startServer(t)
	code, response := s.send(t, http.MethodPost, collection, "application/json", ovenWith(`"safeValue":"0"`))
	require.Equal(t, http.StatusCreated, code, "%s", response)

	requests := []struct{ method, path, media string }{
		{http.MethodPost, collection, "application/json"},
		{http.MethodPut, oven, "application/yaml"},
		{http.MethodPatch, oven, strategic},
		{http.MethodPatch, oven, "application/merge-patch+json"},
		{http.MethodPatch, oven, "application/apply-patch+yaml"},
	}
	for _, others := range []string{"", `,"role":"Output"`, `,"role":"Setpoint"`, `,"role":"Command","pulse":"1s"`, `,"safeValue":"0"`} {
		old := ovenWith(`"holdValue":"1"` + others)
		for _, request := range requests {
			for _, validation := range []string{"Ignore", "Warn", "Strict"} {
				code, response = s.send(t, request.method, request.path+"?fieldManager=a&fieldValidation="+validation, request.media, old)
				assert.Equal(t, http.StatusBadRequest, code, "%v %s %s", request, validation, others)
				assert.Contains(t, string(response), advice)
			}
		}
		// The commands validate and plant simulate use this check.
		errs := manifest.Check(t.Context(), old, &physical.ControlModule{}, "default")
		require.Len(t, errs, 1, others)
		assert.Contains(t, errs[0].Detail, advice)
	}

	// kubectl apply sends this patch after the user has renamed the field.
	code, response = s.send(t, http.MethodPatch, oven+"?fieldValidation=Strict", strategic, ovenWith(`"holdValue":null,"safeValue":"2"`))
	require.Equal(t, http.StatusOK, code, "%s", response)
	assert.Contains(t, string(response), `"safeValue":"2"`)
}
