package app

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
)

func TestValidateNamesInvalidFlags(t *testing.T) {
	valid := Options{
		Flags:     pod.Flags{Config: "c", TLSDir: "t", Namespace: "site-a", Listen: ":9443", HealthListen: "127.0.0.1:9080"},
		StateFile: "/var/lib/fieldplane/state.json",
	}
	for _, c := range []struct {
		name    string
		change  func(*Options)
		message string
	}{
		{"valid", func(*Options) {}, ""},
		{"no config", func(o *Options) { o.Config = "" }, "--config is missing"},
		{"no certificates", func(o *Options) { o.TLSDir = "" }, "--tls-dir is missing"},
		{"no namespace", func(o *Options) { o.Namespace = "" }, "--namespace is missing"},
		{"invalid namespace", func(o *Options) { o.Namespace = "Site A" }, "is invalid"},
		{"no state file", func(o *Options) { o.StateFile = "" }, "--state-file is missing"},
		{"relative state file", func(o *Options) { o.StateFile = "state.json" }, "must be an absolute path"},
		{"no port", func(o *Options) { o.Listen = "127.0.0.1" }, "--listen"},
		{"invalid port", func(o *Options) { o.HealthListen = ":99999" }, "--health-listen"},
	} {
		o := valid
		c.change(&o)
		err := o.Validate()
		if c.message == "" {
			assert.NoError(t, err, c.name)
		}
		assert.False(t, c.message != "" && (err == nil || !strings.Contains(err.Error(), c.message)), "%s: %v, %q", c.name, err, c.message)
	}
}
