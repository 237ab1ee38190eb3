package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/endpoints/request"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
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
		want                                           string
	}{
		{"hold value", "controlmodules", "", "application/json", `{"spec":{"tags":[{"name":"a"},{"holdValue":0}]}}`,
			`spec.tags[1].holdValue: must be text, not 0: put quotes`},
		{"boolean", "controlmodules", "", "application/json", `{"spec":{"tags":[{"holdValue":false}]}}`,
			`must be text, not false: put quotes`},
		{"address in YAML", "iomodules", "", "application/apply-patch+yaml", "spec:\n  channels:\n  - address: 40001\n",
			`spec.channels[0].address: must be text, not 40001: put quotes`},
		{"value that YAML changes", "iomodules", "", "application/apply-patch+yaml", "spec:\n  channels:\n  - address: 40010.10\n",
			`put quotes around the value in your manifest`},
		{"node label", "units", "", "application/merge-patch+json", `{"spec":{"nodeSelector":{"line":1}}}`,
			`spec.nodeSelector[line]: must be text, not 1: put quotes`},
		{"label", "units", "", "application/strategic-merge-patch+json", `{"metadata":{"labels":{"line":1}}}`,
			`metadata.labels[line]: must be text, not 1: put quotes`},
		{"text in place of an object", "controlmodules", "", "application/json", `{"spec":{"unitRef":"mixer"}}`,
			`spec.unitRef: must be an object, not a single value. Its fields are name`},
		{"value of an inlined condition", "units", "", "application/json", `{"spec":{"interlocks":[{"in":[17]}]}}`,
			`spec.interlocks[0].in[0]: must be text, not 17: put quotes`},
		{"duration without a unit", "units", "", "application/json", `{"spec":{"sequences":{"reset":[{"wait":5}]}}}`,
			`spec.sequences.reset[0].wait: must be a duration with a unit`},
		{"text that is no duration", "units", "", "application/json", `{"spec":{"interlocks":[{"for":"2 s"}]}}`,
			`spec.interlocks[0].for: must be a duration with a unit`},
		{"quoted number", "units", "", "application/json", `{"spec":{"interlocks":[{"above":"90"}]}}`,
			`spec.interlocks[0].above: must be a number without quotes`},
		{"quoted lower limit", "units", "", "application/json", `{"spec":{"interlocks":[{"below":"2 bar"}]}}`,
			`spec.interlocks[0].below: must be a number without quotes and unit`},
		{"quoted range", "controlmodules", "", "application/json", `{"spec":{"tags":[{"range":{"low":"0"}}]}}`,
			`spec.tags[0].range.low: must be a number without quotes`},
		{"quoted limit of an alarm", "controlmodules", "", "application/json", `{"spec":{"tags":[{"alarm":{"high":"80"}}]}}`,
			`spec.tags[0].alarm.high: must be a number without quotes`},
		{"boolean as a limit", "controlmodules", "", "application/json", `{"spec":{"tags":[{"alarm":{"high":false}}]}}`,
			`spec.tags[0].alarm.high: must be a number, not false. In a limit, write 0 for false`},
		{"number in place of an object", "controlmodules", "", "application/json", `{"spec":{"tags":[{"range":100}]}}`,
			`spec.tags[0].range: must be an object, not a single value. Its fields are low, high`},
		{"value in place of a list", "units", "", "application/json", `{"spec":{"interlocks":[{"in":"17"}]}}`,
			`spec.interlocks[0].in: must be a list, not a single value`},
		{"value of a step", "units", "", "application/json", `{"spec":{"sequences":{"reset":[{"write":{"value":1}}]}}}`,
			`spec.sequences.reset[0].write.value: must be text, not 1: put quotes`},
		{"inlined setting", "iomodules", "", "application/json", `{"spec":{"modbus":{"closeAfterPoll":"false"}}}`,
			`spec.modbus.closeAfterPoll: must be true or false without quotes`},
		{"quoted whole number", "iomodules", "", "application/json", `{"spec":{"modbus":{"unitID":"1"}}}`,
			`spec.modbus.unitID: must be a number without quotes`},
		{"quoted boolean", "controllers", "", "application/json", `{"spec":{"simulation":"true"}}`,
			`spec.simulation: must be true or false without quotes`},
		{"quoted", "controlmodules", "", "application/json", `{"spec":{"tags":[{"holdValue":"0","address":"40001"}]}}`, ""},
		{"valid numbers", "iomodules", "", "application/json",
			`{"spec":{"modbus":{"unitID":1},"channels":[{"scaling":{"factor":0.1}}],"probe":{"period":"1s"}}}`, ""},
		{"null", "controlmodules", "", "application/json", `{"spec":{"tags":null,"unitRef":{"name":null}}}`, ""},
		{"another structure", "controlmodules", "", "application/json", `{"spec":[1,{"tags":{"a":1}}]}`, ""},
		{"neither JSON nor YAML", "controlmodules", "", "application/json", "{\x00", ""},
		{"subresource", "units", "command", "application/json", `{"spec":{"id":1}}`, `spec.id: must be text, not 1: put quotes`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			arrived := ""
			handler := checkRequests(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				assert.NoError(t, err)
				arrived = string(body)
			}), scheme, bodies, serializer.NewCodecFactory(scheme), limit)
			r := httptest.NewRequest(http.MethodPatch, "/", strings.NewReader(tc.body))
			r.Header.Set("Content-Type", tc.contentType)
			group := "physical.fieldplane.dev"
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r.WithContext(request.WithRequestInfo(r.Context(), &request.RequestInfo{
				IsResourceRequest: true, APIGroup: group, APIVersion: "v1alpha1", Resource: tc.resource, Subresource: tc.subresource,
			})))
			switch {
			case tc.want == "" && arrived != tc.body:
				t.Errorf("the handler got %q, and the client %s", arrived, w.Body)
			case tc.want != "" && (arrived != "" || w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), tc.want)):
				t.Errorf("%d %s, want %s", w.Code, w.Body, tc.want)
			}
		})
	}
}
