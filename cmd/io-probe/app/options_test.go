package app

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
)

func TestValidateNamesInvalidFlags(t *testing.T) {
	valid := Options{Flags: pod.Flags{Config: "c", TLSDir: "t", Namespace: "site-a", Listen: "127.0.0.1:9443", HealthListen: ":9080"}}
	require.NoError(t, valid.Validate())
	for _, c := range []struct {
		name    string
		change  func(*Options)
		message string
	}{
		{"no config", func(o *Options) { o.Config = "" }, "--config is missing"},
		{"no certificates", func(o *Options) { o.TLSDir = "" }, "--tls-dir is missing"},
		{"no namespace", func(o *Options) { o.Namespace = "" }, "--namespace is missing"},
		{"invalid namespace", func(o *Options) { o.Namespace = "Site/A" }, "--namespace"},
		{"address without port", func(o *Options) { o.Listen = "10.0.0.1" }, "--listen"},
		{"empty address", func(o *Options) { o.Listen = "" }, "--listen"},
		{"port is not a number", func(o *Options) { o.HealthListen = ":http" }, "--health-listen"},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := valid
			c.change(&o)
			assert.ErrorContains(t, o.Validate(), c.message)
		})
	}
}

func TestCommandChecksFlagsBeforeItListens(t *testing.T) {
	cmd := NewCommand()
	cmd.SetArgs([]string{"--listen=127.0.0.1:0"})
	assert.ErrorContains(t, cmd.ExecuteContext(t.Context()), "--config", "want one about --config")
}
