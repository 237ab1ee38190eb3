package pod

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
)

// DefaultCredentialsDir is where a pod mounts the Secret of the devices' credentials.
const DefaultCredentialsDir = "/etc/fieldplane/credentials"

// Flags are the flags that io-probe and unit-runtime share.
type Flags struct {
	Config         string
	TLSDir         string
	Listen         string
	HealthListen   string
	Namespace      string
	CredentialsDir string
}

// AddFlags registers the flags. named and owner complete the sentences "Config file with …" and "Namespace of …".
func (f *Flags) AddFlags(flags *pflag.FlagSet, named, owner string) {
	flags.StringVar(&f.Config, "config", "", "Config file with "+named+". Reloaded on change.")
	flags.StringVar(&f.TLSDir, "tls-dir", "", "Directory with ca.crt, tls.crt and tls.key. Reloaded on change.")
	flags.StringVar(&f.Listen, "listen", ":9443", "Address (host:port) of the API, with mutual TLS.")
	flags.StringVar(&f.HealthListen, "health-listen", ":9080",
		"Address (host:port) of /livez, /readyz and /metrics without device names, without TLS.")
	flags.StringVar(&f.Namespace, "namespace", "", "Namespace of "+owner+". Only pods of this namespace and the controllers have access.")
	flags.StringVar(&f.CredentialsDir, "credentials-dir", DefaultCredentialsDir,
		"Directory with the devices' credentials (passwords, certificates), one file per key. "+
			"It is optional, and read again for every connection.")
}

// Validate returns all invalid flags.
func (f *Flags) Validate() error {
	var errs []error
	for _, needed := range []struct{ flag, value, why string }{
		{"--config", f.Config, "set the path of the config file"},
		{"--tls-dir", f.TLSDir, "set the directory with ca.crt, tls.crt and tls.key"},
		{"--namespace", f.Namespace, "set the namespace of this pod"},
	} {
		if needed.value == "" {
			errs = append(errs, fmt.Errorf("%s is missing: %s", needed.flag, needed.why))
		}
	}
	if f.Namespace != "" {
		if problems := validation.IsDNS1123Label(f.Namespace); len(problems) > 0 {
			errs = append(errs, fmt.Errorf("--namespace %q is invalid: %s", f.Namespace, strings.Join(problems, "; ")))
		}
	}
	for _, address := range []struct{ flag, value string }{{"--listen", f.Listen}, {"--health-listen", f.HealthListen}} {
		_, port, err := net.SplitHostPort(address.value)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %q is not host:port: %w", address.flag, address.value, err))
		} else if _, err := strconv.ParseUint(port, 10, 16); err != nil {
			errs = append(errs, fmt.Errorf("%s %q: the port must be a number from 0 to 65535", address.flag, address.value))
		}
	}
	return errors.Join(errs...)
}
