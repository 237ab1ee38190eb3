package adoption

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// talosContext is one context of a talosconfig.
type talosContext struct {
	Endpoints, Nodes []string
	CA, Crt, Key     string
}

// parseTalosconfig returns the user and the addresses of a context. An empty name selects the current one.
func parseTalosconfig(text []byte, name string) (machine.User, []string, error) {
	var file struct {
		Context  string
		Contexts map[string]talosContext
	}
	// Leave out the parser's error, because it may quote a key.
	if yaml.Unmarshal(text, &file) != nil || len(file.Contexts) == 0 {
		return machine.User{}, nil, refuse("Use the file with which talosctl reaches the cluster.", "the file is not a talosconfig")
	}
	name = cmp.Or(name, file.Context)
	selected, ok := file.Contexts[name]
	if !ok {
		names := strings.Join(slices.Sorted(maps.Keys(file.Contexts)), ", ")
		return machine.User{}, nil, refuse("Choose one with --talos-context: "+names, "the talosconfig has no context %q", name)
	}
	decode := func(text string) []byte {
		data, _ := base64.StdEncoding.DecodeString(text) // Ignore the error: NewUser refuses data that are not valid.
		return data
	}
	user, err := machine.NewUser(decode(selected.CA), decode(selected.Crt), decode(selected.Key))
	if err != nil {
		return machine.User{}, nil, refuse("Use a talosconfig with a client certificate of the role os:admin.",
			"context %q of the talosconfig: %v", name, err)
	}
	return user, slices.Concat(selected.Endpoints, selected.Nodes), nil
}

// resolve returns the addresses of an endpoint: a name or an address, with an optional port.
func resolve(ctx context.Context, endpoint string) ([]netip.AddrPort, error) {
	endpoint = strings.TrimPrefix(endpoint, "https://")
	host, portText, err := net.SplitHostPort(endpoint)
	if err != nil {
		host = strings.Trim(endpoint, "[]")
		portText = strconv.Itoa(constants.ApidPort)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, errors.New("the port is not a number up to 65535")
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, fmt.Errorf("cannot resolve the name: %w", err)
	}
	return xslices.Map(found, func(address netip.Addr) netip.AddrPort { return netip.AddrPortFrom(address.Unmap(), uint16(port)) }), nil
}
