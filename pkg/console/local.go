package console

import (
	"context"
	"net/http"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Local is the console of one user on this computer.
type Local struct {
	frontend.Timers
	// Target is that of the selected context of the kubeconfig.
	Target frontend.Target
	// Contexts has the names of all contexts, and ConnectTo connects to one of them.
	Contexts  []string
	Selected  string
	ConnectTo func(context string) (frontend.Target, error)
}

// NewServer returns a server for the address HOST:PORT, and the link that opens its page once. The server closes with the context.
func (l Local) NewServer(ctx context.Context, address string) (*http.Server, string) {
	handler := newServer(newClusters(ctx, l), address)
	server := &http.Server{Handler: handler, ReadHeaderTimeout: frontend.ReadTimeout}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server, handler.loginURL()
}
