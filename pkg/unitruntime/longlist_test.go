package unitruntime_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Req: F-06. Equal devices share the settings of their tags, and a list that is too long is refused with a way out.
func TestHundredThousandTagsOfOneProfile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var modules, sources []string
		var channels []string
		for i := range 1000 {
			channels = append(channels, strings.ReplaceAll(`{"name":"c#","address":"holding:#","dataType":"uint16"}`, "#", strconv.Itoa(i)))
		}
		for i := range 100 {
			modules = append(modules, strings.ReplaceAll(`{"name":"m#","uid":"m#","generation":1,"spec":{"protocol":"modbus",`+
				`"profileRef":{"name":"p"},"modbus":{"endpoint":"tcp://127.0.0.1:#1"}}}`, "#", strconv.Itoa(i)))
			sources = append(sources, strings.ReplaceAll(`{"controlModule":"m#","ioModule":"m#","channels":["*"]}`, "#", strconv.Itoa(i)))
		}
		c, err := config.Parse([]byte(
			`{"unit":{"name":"u","uid":"u"},"tags":[],"profiles":{"p":{"protocol":"modbus","channels":[` + strings.Join(channels, ",") +
				`]}},"modules":[` + strings.Join(modules, ",") + `],"tagsFrom":[` + strings.Join(sources, ",") + `]}`))
		require.NoError(t, err)
		require.Len(t, c.Tags, 100_000)
		require.NoError(t, c.NotUnderstood)
		first := c.Tag(runtimeapi.TagKey{ControlModule: "m0", Name: "c7"})
		other := c.Tag(runtimeapi.TagKey{ControlModule: "m99", Name: "c7"})
		assert.Same(t, &other.Point, &first.Point)
		assert.Equal(t, "m0", first.IOModule)
		assert.Equal(t, "m99", other.IOModule)
		assert.Equal(t, "holding:7", first.Address)
		assert.Nil(t, c.Tag(runtimeapi.TagKey{ControlModule: "m0", Name: "c"}), "found a tag that does not exist")

		s := serve(t)
		s.Apply(c)
		code, body := s.do(t, s.controllers, http.MethodGet, runtimeapi.TagsPath+"?tags=m7/c10*&tags=*/c5", nil)
		assert.Equal(t, http.StatusOK, code, "a part of the tags: want m7/c10, m7/c100 to m7/c109 and the c5 of each module")
		assert.Equal(t, 11+100, strings.Count(body, `"name"`), "a part of the tags")
		for _, path := range []string{runtimeapi.TagsPath, runtimeapi.TagsPath + "?tags=*"} {
			code, body := s.do(t, s.controllers, http.MethodGet, path, nil)
			assert.Equal(t, http.StatusBadRequest, code, path)
			assert.Contains(t, body, "at most 30000 tags, but this one would have 100000", path)
		}
	})
}
