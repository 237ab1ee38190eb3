package apiserver

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/endpoints/request"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestUnquotedTextIsExplained(t *testing.T) {
	scheme := NewScheme()
	const limit = 1000
	bodies := bodyTypes{
		physical.Resource("controllers"):    reflect.TypeFor[physical.Controller](),
		physical.Resource("controlmodules"): reflect.TypeFor[physical.ControlModule](),
		physical.Resource("iomodules"):      reflect.TypeFor[physical.IOModule](),
		physical.Resource("units"):          reflect.TypeFor[physical.Unit](),
		physical.Resource("units/command"):  reflect.TypeFor[physical.UnitCommand](),
	}
	for _, tc := range []struct {
		name, resource, subresource, contentType, body string
		refused                                        bool
	}{
		{"safe value", "controlmodules", "", "application/json", `{"spec":{"tags":[{"name":"a"},{"safeValue":0}]}}`, true},
		{"boolean", "controlmodules", "", "application/json", `{"spec":{"tags":[{"safeValue":false}]}}`, true},
		{"address in YAML", "iomodules", "", "application/apply-patch+yaml", "spec:\n  channels:\n  - address: 40001\n", true},
		{"value that YAML changes", "iomodules", "", "application/apply-patch+yaml", "spec:\n  channels:\n  - address: 40010.10\n", true},
		{"node label", "units", "", "application/merge-patch+json", `{"spec":{"nodeSelector":{"line":1}}}`, true},
		{"label", "units", "", "application/strategic-merge-patch+json", `{"metadata":{"labels":{"line":1}}}`, true},
		{"text in place of an object", "controlmodules", "", "application/json", `{"spec":{"unitRef":"mixer"}}`, true},
		{"value of an inlined condition", "units", "", "application/json", `{"spec":{"interlocks":[{"in":[17]}]}}`, true},
		{"duration without a unit", "units", "", "application/json", `{"spec":{"sequences":{"reset":[{"wait":5}]}}}`, true},
		{"text that is no duration", "units", "", "application/json", `{"spec":{"interlocks":[{"for":"2 s"}]}}`, true},
		{"quoted number", "units", "", "application/json", `{"spec":{"interlocks":[{"above":"90"}]}}`, true},
		{"quoted lower limit", "units", "", "application/json", `{"spec":{"interlocks":[{"below":"2 bar"}]}}`, true},
		{"quoted range", "controlmodules", "", "application/json", `{"spec":{"tags":[{"range":{"low":"0"}}]}}`, true},
		{"quoted limit of an alarm", "controlmodules", "", "application/json", `{"spec":{"tags":[{"alarm":{"high":"80"}}]}}`, true},
		{"boolean as a limit", "controlmodules", "", "application/json", `{"spec":{"tags":[{"alarm":{"high":false}}]}}`, true},
		{"number in place of an object", "controlmodules", "", "application/json", `{"spec":{"tags":[{"range":100}]}}`, true},
		{"value in place of a list", "units", "", "application/json", `{"spec":{"interlocks":[{"in":"17"}]}}`, true},
		{"value of a step", "units", "", "application/json", `{"spec":{"sequences":{"reset":[{"write":{"value":1}}]}}}`, true},
		{"inlined setting", "iomodules", "", "application/json", `{"spec":{"modbus":{"closeAfterPoll":"false"}}}`, true},
		{"quoted whole number", "iomodules", "", "application/json", `{"spec":{"modbus":{"unitID":"1"}}}`, true},
		{"quoted boolean", "controllers", "", "application/json", `{"spec":{"simulation":"true"}}`, true},
		{"quoted", "controlmodules", "", "application/json", `{"spec":{"tags":[{"safeValue":"0","address":"40001"}]}}`, false},
		{
			"valid numbers", "iomodules", "", "application/json",
			`{"spec":{"modbus":{"unitID":1},"channels":[{"scaling":{"factor":0.1}}],"probe":{"period":"1s"}}}`, false,
		},
		{"null", "controlmodules", "", "application/json", `{"spec":{"tags":null,"unitRef":{"name":null}}}`, false},
		{"another structure", "controlmodules", "", "application/json", `{"spec":[1,{"tags":{"a":1}}]}`, false},
		{"neither JSON nor YAML", "controlmodules", "", "application/json", "{\x00", false},
		{"subresource", "units", "command", "application/json", `{"spec":{"id":1}}`, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			arrived := ""
			handler := checkRequests(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				assert.NoError(t, err)
				arrived = string(body)
			}), queueWith(t), scheme, bodies, serializer.NewCodecFactory(scheme), limit)
			r := httptest.NewRequest(http.MethodPatch, "/", strings.NewReader(tc.body))
			r.Header.Set("Content-Type", tc.contentType)
			group := "physical.fieldplane.dev"
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r.WithContext(request.WithRequestInfo(r.Context(), &request.RequestInfo{
				IsResourceRequest: true, APIGroup: group, APIVersion: "v1alpha1", Resource: tc.resource, Subresource: tc.subresource,
			})))
			if !tc.refused {
				assert.Equal(t, tc.body, arrived, w.Body)
				return
			}
			assert.Empty(t, arrived)
			assert.Equal(t, http.StatusBadRequest, w.Code)
			var status struct{ Message string }
			require.NoError(t, json.Unmarshal(w.Body.Bytes(), &status))
			golden.Record(t, status.Message)
		})
	}
}
