package ioprobe

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
)

// filled returns a message with all fields.
func filled(t *testing.T, message any) []byte {
	t.Helper()
	skewtest.Fill(message)
	document, err := json.Marshal(message)
	require.NoError(t, err)
	return document
}

// statusOf returns the status of a POST with one header.
func statusOf(s *site, path string, body []byte, header, value string) int {
	request := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body))
	request.Header.Set(header, value)
	response := httptest.NewRecorder()
	s.Handler().ServeHTTP(response, request)
	return response.Code
}

// Req: S-16
func TestUnknownFieldsRefuseOnlyUsersWrites(t *testing.T) {
	for path, message := range map[string]any{
		probeapi.CheckPath("uid-a"):    &probeapi.CheckRequest{},
		probeapi.IdentifyPath("uid-a"): &probeapi.CheckRequest{},
		probeapi.ReadPath("uid-a"):     &probeapi.ReadRequest{},
		probeapi.WritePath("uid-a"):    new(write(1, "closed")),
	} {
		_, writes := message.(*probeapi.WriteRequest)
		for level, variant := range skewtest.Variants(filled(t, message)) {
			for _, hold := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					s, d, _ := shared(t)
					written := false
					d.read = func(context.Context, []driver.Channel) ([]driver.Sample, error) { return []driver.Sample{{}}, nil }
					d.write = func(context.Context, driver.Channel, any) error {
						written = true
						return nil
					}
					code := statusOf(s, path, variant, probeapi.HoldHeader, strconv.FormatBool(hold))
					assert.Equal(t, hold || !writes, code == http.StatusOK, "%s at %s, hold %t", path, level, hold)
					assert.Equal(t, hold && writes, written, "%s at %s, hold %t", path, level, hold)
				})
			}
		}
	}
}

// isMap reports whether the object at a path has keys of the user's choice.
func isMap(path string) bool {
	return path == "$.profiles" || strings.HasSuffix(path, ".nodeSelector") || strings.HasSuffix(path, ".texts")
}

// Req: S-16
func TestUnknownFieldsOfConfigAreReported(t *testing.T) {
	settings := &v1alpha1.ProbeSettings{}
	v1alpha1.SetDefaults_ProbeSettings(settings)
	module := filled(t, &configfile.Module{Name: "a", UID: "uid-a", Spec: &v1alpha1.IOModuleSpec{Probe: settings}})
	file := fmt.Appendf(nil, `{"profiles":{"1":%s},"modules":[%s]}`, filled(t, &v1alpha1.DeviceProfileSpec{}), module)
	for path, variant := range skewtest.Variants(file) {
		if isMap(path) {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			s, _, _ := shared(t)
			s.until(t, "a", "Online", online)
			if config, err := ParseConfig(variant); err != nil {
				s.Refuse(err)
			} else {
				s.Apply(config)
			}
			time.Sleep(10 * time.Second)
			state := s.state(t, "a")
			previous := online(state) && strings.Contains(s.Info().ConfigError, skewtest.Field)
			unknown := !state.Found && strings.Contains(state.Message, skewtest.Field)
			if !previous && !unknown {
				t.Errorf("%s: %+v", path, state)
			}
		})
	}
}

// Req: S-16
func TestProbeServesOnlyTheSameDevice(t *testing.T) {
	for connection, want := range map[string]int{
		`"endpoint":"tcp://a"`: http.StatusOK,
		`"endpoint":"tcp://a:502","unitID":1,"wordOrder":"ABCD","maxConnections":1`: http.StatusOK,
		`"endpoint":"tcp://b"`:                          http.StatusNotFound,
		`"endpoint":"tcp://a","unitID":2`:               http.StatusNotFound,
		`"endpoint":"tcp://a","wordOrder":"CDAB"`:       http.StatusNotFound,
		`"endpoint":"tcp://a","addressing":"Reference"`: http.StatusNotFound,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, d, _ := shared(t)
			d.write = func(context.Context, driver.Channel, any) error { return nil }
			meant := device.ParseModule(fmt.Appendf(nil, `{"spec":{"protocol":"modbus","modbus":{%s}}}`, connection), nil)
			for _, path := range []string{probeapi.CheckPath("uid-a"), probeapi.WritePath("uid-a")} {
				have := statusOf(s, path, filled(t, new(write(1, "closed"))), probeapi.DeviceHeader, probeapi.DeviceOf(&meant.Spec))
				assert.Equal(t, want, have, "%s with %s", path, connection)
			}
		})
	}
}

// Req: S-16
func TestHoldsUseLastValidEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d, _ := shared(t)
		d.write = func(context.Context, driver.Channel, any) error { return nil }
		var sequence uint64
		accepts := func(hold bool) bool {
			sequence++
			body := filled(t, new(write(sequence, "closed")))
			return statusOf(s, probeapi.WritePath("uid-a"), body, probeapi.HoldHeader, strconv.FormatBool(hold)) == http.StatusOK
		}
		for _, step := range []struct {
			entry       string
			hold, valid bool
		}{
			{`{"name":"a","uid":"uid-a","later":1}`, true, false},
			{`{"name":"a","uid":"uid-a","later":2}`, true, false},
			{entry("a", "tcp://a", 1), true, true},
			{`{"name":"a","uid":"uid-a","later":1}`, true, false},
			{`{"name":"a","uid":"uid-b","later":1}`, false, false},
		} {
			s.apply(t, step.entry)
			time.Sleep(10 * time.Second)
			hold := accepts(true)
			user := accepts(false)
			state := s.state(t, "a")
			assert.Equal(t, step.hold, hold, step)
			assert.Equal(t, step.valid, user, step)
			assert.Equal(t, step.valid, state.Found, step)
		}
	})
}
