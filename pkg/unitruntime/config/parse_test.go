package config

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func packed(t *testing.T, text string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write([]byte(text))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return b.Bytes()
}

// Req: P-15
func TestParseConfigAcceptsCompressedFiles(t *testing.T) {
	const text = `{"unit":{"name":"mixer","uid":"u1"},"modules":[],"tags":[{"controlModule":"drive","name":"speed","ioModule":"m",` +
		`"address":"holding:0"}]}`
	data := packed(t, text)
	c, err := Parse(data)
	require.NoError(t, err)
	require.Equal(t, "mixer", c.Unit.Name)
	require.Len(t, c.Tags, 1)
	// The hash is the hash of the compressed file, which the server knows.
	sum := sha256.Sum256(data)
	assert.Equal(t, hex.EncodeToString(sum[:]), c.Hash)
	for name, broken := range map[string][]byte{
		"cut short":                     data[:len(data)-4],
		"only the magic number of gzip": {0x1f, 0x8b, 'x'},
		"decompression bomb":            packed(t, text+strings.Repeat(" ", maxUnpacked)),
	} {
		_, err := Parse(broken)
		assert.Error(t, err, "%s was accepted", name)
	}
}

// fileOf returns a config file in which each choice, from 0 to 2, changes one thing that tags depend on.
func fileOf(choices [8]int) []byte {
	pick := func(choice int, texts ...string) string { return texts[choices[choice]] }
	module := func(name, wordOrder string) string {
		return fmt.Sprintf(`{"name":%q,"uid":"1","spec":{"protocol":"modbus","profileRef":{"name":"meter"},
			"modbus":{"endpoint":"127.0.0.1:502"%s}}}`, name, wordOrder)
	}
	return fmt.Appendf(nil, `{"unit":{"name":"mixer","uid":"1"},
		"profiles":{"meter":{"protocol":"modbus","modbus":{"wordOrder":"ABCD"},"channels":[
			{"name":"a","address":"holding:0","dataType":"uint32"},{"name":"b","address":"holding:2","dataType":"uint16"%s}%s]}},
		"modules":[%s,%s],
		"tags":[{"controlModule":"y","name":%q,"ioModule":"one","channel":"b","access":"ReadWrite","safeValue":"0"}],
		"tagsFrom":[{"controlModule":"x","ioModule":%q,"channels":["a"]},{"controlModule":"y","ioModule":"two","channels":["*"]%s},
			{"controlModule":"x","ioModule":"one","channels":[%q]}],
		"logic":{%s}}`,
		pick(0, "", `,"scaling":{"factor":0.1}`, `,"engineeringUnit":"bar"`),
		pick(1, "", `,{"name":"c","address":"holding:3","dataType":"uint16"}`, `,{"name":"0","address":"holding:3","dataType":"uint16"}`),
		module("one", ""), module("two", pick(2, "", `,"wordOrder":"CDAB"`, `,"unitID":7`)),
		pick(3, "a", "b", "valve"), pick(4, "one", "two", "missing"),
		pick(5, "", `,"period":"2s"`, `,"prefix":"p"`), pick(6, "*", "a", "b"),
		pick(7, "", `"completeWhen":{"tag":"x/a","above":1}`, `"sequences":{"start":[{"write":{"tag":"x/b","value":"1"}}]}`))
}

// Req: F-05, P-15
func TestPreviousConfigChangesNothingButMemory(t *testing.T) {
	parse := func(previous *Config, file []byte) *Config {
		c, err := ParseNext(previous, file)
		require.NoError(t, err)
		require.NoError(t, c.NotUnderstood)
		return c
	}
	random := rand.New(rand.NewPCG(1, 2))
	var choices [8]int
	previous := parse(&Config{}, fileOf(choices))
	for range 150 {
		choices[random.IntN(len(choices))] = random.IntN(3)
		next := parse(previous, fileOf(choices))
		require.Equal(t, parse(&Config{}, next.File), next, "choices %v", choices)
		require.Equal(t, parse(&Config{}, previous.File), previous, "choices %v have changed the previous config", choices)
		require.Same(t, next.Tag(next.Outputs[0].TagKey), next.Outputs[0])

		again := parse(next, next.File)
		for i, tag := range next.Tags {
			require.Same(t, tag, next.Tag(tag.TagKey), "two tags have one name")
			require.Equal(t, !tag.Writable(), tag == again.Tags[i], "choices %v: sharing of %s", choices, tag.Path())
		}
		previous = next
	}
}

func TestGroupsAndFiltersKeepOrderAndInput(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		tags := make([]*Tag, random.IntN(8))
		for i := range tags {
			tags[i] = &Tag{IOModule: fmt.Sprint(random.IntN(3)), Index: int32(i)}
		}
		input := slices.Clone(tags)
		groups := ByModule(tags)
		for _, module := range []string{"0", "1", "2"} {
			want := slices.DeleteFunc(slices.Clone(input), func(t *Tag) bool { return t.IOModule != module })
			require.True(t, slices.Equal(want, groups[module]))
			require.True(t, slices.Equal(want, Filter(tags, func(t *Tag) bool { return t.IOModule == module })))
		}
		require.Equal(t, input, tags)
	}
}
